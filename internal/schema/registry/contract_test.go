package registry

import (
	"fmt"
	"strings"
	"testing"

	"chronik/internal/schema"
)

const (
	encryptRule = `"ruleSet":{"domainRules":[{"name":"pii","type":"ENCRYPT"}]}`
	checkRule   = `"ruleSet":{"domainRules":[{"name":"short","type":"CEL"}]}`
)

// whole returns a version of the subject a, as an answer has it.
func whole(version, id int, schema string, more ...string) string {
	return fmt.Sprintf(`{"subject":"a","version":%d,"id":%d,%s"schema":%q}`, version, id,
		strings.Join(append(more, ""), ","), schema)
}

func property(name, value string) string {
	return fmt.Sprintf(`"metadata":{"properties":{%q:%q}}`, name, value)
}

func TestRegistrationAnswersWithInheritedRules(t *testing.T) { // rule G18
	runScene(t, func(s *scene) {
		s.ask(post("a", `"int"`, checkRule))
		for range 2 { // the version is new, and then it exists
			s.expect(post("a", `"long"`), whole(2, 2, `"long"`, checkRule))
		}
		s.expect(post("a", `"int"`), whole(1, 1, `"int"`, checkRule))
		s.ask(`PUT /mode?force=true {"mode":"IMPORT"}`)
		s.expect(post("a", `"long"`), whole(2, 2, `"long"`, checkRule))
	})
}

// fromTool turns a registration into that of a client that writes no records.
func fromTool(request string) string {
	return strings.Replace(request, "/versions ", "/versions?"+schema.InheritEncryption+"=true ", 1)
}

func TestSerializerWithoutTheEncryptionRuleGetsNoID(t *testing.T) { // rule G18
	runScene(t, func(s *scene) {
		s.ask(post("a", `"int"`))
		s.ask(post("a", `"long"`, encryptRule))
		for _, text := range []string{`"int"`, `"long"`, `"double"`} { // an older, the latest and a new version
			s.expect(post("a", text), "42205 use.latest.version")
		}
		s.expect("GET /subjects/a/versions", "[1,2]")

		s.expect(post("a", `"long"`, encryptRule), whole(2, 2, `"long"`, encryptRule))
		s.expect(fromTool(post("a", `"double"`)), whole(3, 3, `"double"`, encryptRule))
	})
}

func TestLookupInherits(t *testing.T) { // rule G18
	runScene(t, func(s *scene) {
		s.ask(post("a", `"int"`, checkRule))
		s.expect(asLookup(post("a", `"int"`)), whole(1, 1, `"int"`, checkRule))
		s.ask(post("a", `"long"`, encryptRule))
		s.expect(asLookup(post("a", `"long"`)), "40403 use.latest.version")
		s.expect(asLookup(post("a", `"long"`, encryptRule)), whole(2, 2, `"long"`, encryptRule))
	})
}

func TestRulesOfAnotherRegistrysConfigStay(t *testing.T) {
	runScene(t, func(s *scene) {
		s.copied(stored("a", 1, 1, `"int"`), stored("a", 2, 2, `"int"`, encryptRule),
			`{"keytype":"CONFIG","subject":"a"} = {"overrideRuleSet":{"domainRules":[{"type":"ENCRYPT"}]}}`)
		s.expect(fromTool(post("a", `"int"`)), whole(2, 2, `"int"`, encryptRule))
	})
}

func TestContractWithoutText(t *testing.T) {
	runScene(t, func(s *scene) {
		const addRule = "POST /subjects/a/versions {" + encryptRule + "}"
		s.expect(addRule, "42201 <golden>")
		s.ask(post("T", recordText("T")))
		owner := property("owner", "billing")
		s.ask(post("a", `["null","T"]`, refs("T"), owner))
		for range 2 {
			s.expect(addRule, whole(2, 3, `["null","T"]`, refs("T"), owner, encryptRule))
		}
		s.expect("POST /subjects/a/versions {}", "42201 <golden>")
		s.expect(asLookup(addRule), "42201 <golden>")
		s.ask(`PUT /mode?force=true {"mode":"IMPORT"}`)
		s.expect(`POST /subjects/a/versions {"id":9,`+checkRule+"}", "42201 <golden>")
	})
}

func TestContractWithoutTextChangesTheLatestVersion(t *testing.T) {
	runScene(t, func(s *scene) {
		const (
			addRule = "POST /subjects/a/versions {" + encryptRule + "}"
			endRule = `POST /subjects/a/versions {"ruleSet":{}}`
			newest  = "GET /subjects/a/versions/latest"
		)
		s.ask(post("a", `"int"`))
		s.ask(addRule)
		for range 2 { // the version is new, and then it exists
			s.expect(endRule, `{"id":1}`)
			s.expect(newest, whole(3, 1, `"int"`))
		}
		for range 2 {
			s.expect(addRule, whole(4, 2, `"int"`, encryptRule))
		}
		s.expect(`POST /subjects/a/versions {"version":3,"ruleSet":{}}`, "42201 <golden>")
		s.expect(post("a", `"int"`, `"ruleSet":{}`), `{"id":1}`) // with a text, an older version counts
		s.expect(newest, whole(4, 2, `"int"`, encryptRule))

		// An id stays as long as one of its versions does.
		s.expect("GET /schemas/ids/1/versions", `[{"subject":"a","version":1},{"subject":"a","version":3}]`)
		s.expect(asLookup(post("a", `"int"`)), whole(3, 1, `"int"`))
		s.ask("DELETE /subjects/a/versions/1")
		s.ask("DELETE /subjects/a/versions/1?permanent=true")
		s.expect("GET /schemas/ids/1/versions", `[{"subject":"a","version":3}]`)

		s.ask(`PUT /mode?force=true {"mode":"IMPORT"}`)
		s.expect(endRule, "42205 IMPORT")
	})
}

func TestVersionInMetadata(t *testing.T) {
	runScene(t, func(s *scene) {
		number := func(n int) string { return property("confluent:version", fmt.Sprint(n)) }
		s.ask(post("a", `"int"`, number(1)))
		for range 2 {
			s.expect(post("a", `"long"`), whole(2, 2, `"long"`, number(2)))
			s.expect(post("a", `"long"`, number(1)), whole(2, 2, `"long"`, number(2)))
			s.expect(post("a", `"int"`), whole(1, 1, `"int"`, number(1)))
		}
		s.ask(`PUT /config {"compatibility":"NONE"}`)
		for range 2 {
			s.expect(post("a", `"int"`, `"version":-1`), whole(3, 3, `"int"`, number(3)))
		}
		for range 2 {
			s.expect(post("a", `"long"`, number(4)), whole(4, 4, `"long"`, number(4)))
		}
		s.expect(post("a", `"long"`, `"version":9`), "42201 <golden>")
	})
}

func TestGroupIsInherited(t *testing.T) {
	runScene(t, func(s *scene) {
		s.ask(`PUT /config {"compatibility":"BACKWARD_TRANSITIVE","compatibilityGroup":"major"}`)
		s.ask(post("a", `"string"`, property("major", "1")))
		s.ask(post("a", `"int"`, property("major", "2")))
		s.expect(strings.Replace(post("a", `"long"`), "/", "/compatibility/", 1), `{"is_compatible":true}`)
		s.expect(post("a", `"long"`), whole(3, 3, `"long"`, property("major", "2")))
		s.expect(post("a", `"string"`, checkRule), "409")
	})
}
