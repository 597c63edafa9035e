package registry

import (
	"crypto/md5"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/schema"
	"chronik/internal/schema/formats"
)

const protobuf = `"schemaType":"PROTOBUF"`

// serialized returns a Protobuf schema as the serializer for Python sends it.
func serialized(text string) string {
	parsed := testkit.Must(formats.Parse(&schema.Source{Format: schema.Protobuf, Text: text}))
	return parsed.(interface{ Serialized() string }).Serialized()
}

func TestFormats(t *testing.T) {
	runScene(t, func(s *scene) {
		s.ask(post("T", recordText("T")))
		s.ask(post("a", `["null","T"]`, refs("T")))
		resolved := `["null",` + recordText("T") + `]`
		s.expect("GET /schemas/ids/2/schema?format=resolved", resolved)
		s.expect("GET /subjects/a/versions/1?format=RESOLVED", whole(1, 2, resolved, refs("T")))
		s.expect(strings.Replace(post("a", `["null","T"]`, refs("T")), " {", "?format=resolved {", 1),
			whole(1, 2, resolved, refs("T")))
		s.expect("GET /schemas/ids/2/schema?format=serialized", `["null","T"]`)
		s.expect("GET /schemas/ids/2?format=logical", "400 <golden>")

		s.ask(post("p", `syntax = "proto2"; import "google/protobuf/descriptor.proto";
			extend google.protobuf.FieldOptions { optional int32 size = 5000; }
			message M { optional int32 a = 1 [(size) = 4, deprecated = true]; extensions 10 to 20; }`, protobuf))
		s.expect("GET /schemas/ids/3/schema?format=ignore_extensions", "syntax = \"proto2\";\n\n"+
			"import \"google/protobuf/descriptor.proto\";\n\n"+
			"message M {\n  optional int32 a = 1 [deprecated = true];\n}\n")
	})
}

func TestSerializerFindsItsProtoFile(t *testing.T) {
	runScene(t, func(s *scene) {
		const file = `syntax = "proto3"; message M { map<string, int64> m = 2; string a = 1; message N {} }`
		s.expect(post("text", file, protobuf), id(1))
		s.expect(post("text", serialized(file), protobuf), id(1))
		s.expect(post("sent", serialized(file), protobuf), id(2))
		s.expect(post("sent", file, protobuf), id(2))

		var answer registered
		testkit.NoErr(t, json.Unmarshal([]byte(s.ask(post("rules", serialized(file), protobuf, checkRule))), &answer))
		if answer.Schema == "" || strings.Contains(answer.Schema, " ") {
			t.Errorf("the answer has another form than the request: %q", answer.Schema)
		}
	})
}

func TestParameters(t *testing.T) { // rule G15
	for request, want := range map[string]string{
		"GET /subjects/a/versions?deletedAsNegative=true":        "[-1,2]",
		"GET /subjects/a/versions?deleted_only=True":             "[1]",
		"GET /subjects/a/versions?deleted=None&deletedOnly=0":    "[2]",
		"GET /subjects/T/versions/1/referencedby?deleted=true":   "[2]",
		"GET /contexts?contextPrefix=.e":                         `[".eu"]`,
		"GET /schemas?ruleType=CEL":                              "[" + whole(2, 3, `"int"`, checkRule) + "]",
		"GET /schemas?ruleType=ENCRYPT":                          "[]",
		"GET /schemas/ids/1?findTags=PII":                        "400 <golden>",
		"GET /schemas?lifecycle=STRONG":                          "400 <golden>",
		"DELETE /subjects/a?permanent=yes":                       "400 <golden>",
		`POST /subjects/a/versions?force=true ` + text(`"null"`): "409 <golden>",

		"GET /schemas?aliases=true&subjectPrefix=old": "[" +
			strings.TrimSuffix(whole(2, 3, `"int"`, checkRule), "}") + `,"aliases":["old"]}]`,
		"GET /schemas/ids/2?subject=:.eu:&referenceFormat=qualified": `{"references":[{"name":"T","subject":":.eu:T",` +
			`"version":1}],"schema":"\"T\""}`,

		"GET /subjects/a/versions/0":                    "42202 <golden>",
		`PUT /config {"compatibility":"UP"}`:            "42203 <golden>",
		`PUT /config {"normalize":"yes"}`:               "42203 <golden>",
		`PUT /config []`:                                "400 <golden>",
		`POST /subjects/a {"schema":{"type":"int"}}`:    "400 <golden>",
		`POST /subjects/a {"references":[{"name":1}]}`:  "400 <golden>",
		`POST /subjects/a {"schema":"1","version":1.5}`: "400 <golden>",
	} {
		t.Run(request, func(t *testing.T) {
			runScene(t, func(s *scene) {
				s.copied(stored("T", 1, 1, recordText("T")), stored("a", 1, 2, `"T"`, refs("T")),
					stored("a", 2, 3, `"int"`, checkRule),
					stored(":.eu:T", 1, 1, recordText("T")), stored(":.eu:a", 1, 2, `"T"`, refs("T")))
				s.takeOver()
				s.ask("DELETE /subjects/a/versions/1")
				s.ask(`PUT /config/old {"alias":"a"}`)
				s.expect(request, want)
			})
		})
	}
}

func TestModesAreDeletedRecursively(t *testing.T) {
	runScene(t, func(s *scene) {
		for _, subject := range []string{"a", ":.eu:a"} {
			s.ask("PUT /mode/" + subject + ` {"mode":"READONLY"}`)
		}
		s.ask("DELETE /mode?recursive=true")
		s.expect("GET /mode/a", "40409")
		s.expect("GET /mode/:.eu:a", `{"mode":"READONLY"}`)
	})
}

// guidOf returns the hash of the bytes that Confluent's registry collects for a schema.
func guidOf(input string) string {
	g := md5.Sum([]byte(input))
	return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
}

func TestGUIDs(t *testing.T) {
	runScene(t, func(s *scene) {
		const contract = `"metadata":{"tags":{"T.a":["y","x"]},"properties":{"b":"2","a":"1"},"sensitive":["b"]},` +
			`"ruleSet":{"domainRules":[{"name":"r","type":"CEL","params":{"k":"v"},"expr":"e","disabled":true}]}`
		s.copied(stored("T", 1, 1, recordText("T")), stored("a", 1, 2, `"T"`, refs("T"), contract),
			stored("empty", 1, 3, `"int"`, `"metadata":{}`))
		s.takeOver()
		found := func(g, fields string) {
			t.Helper()
			s.expect("GET /schemas/guids/"+g, fmt.Sprintf(`{%s,"guid":%q}`, fields, g))
		}
		g := guidOf(`"T"` + "TT\x00\x00\x00\x01" + "\x01T.axya1b2b" + "\x01rTRANSFORMWRITEREADCELkve\x01")
		found(g, refs("T")+","+contract+`,"schema":"\"T\""`)
		s.expect("GET /schemas/guids/"+g+"/ids", `[{"context":".","id":2}]`)
		s.expect("GET /schemas/guids/"+guidOf("other"), "40403")
		s.expect("GET /schemas/guids/7", "400 <golden>")

		// A soft deletion and an import keep a guid that is not the hash of the stored fields.
		s.ask("DELETE /subjects/empty/versions/1")
		s.ask(`PUT /mode?force=true {"mode":"IMPORT"}`)
		s.expect(post("b", `"long"`, fmt.Sprintf(`"id":9,"guid":%q`, guidOf("old"))), id(9))
		s.compactAndElect()
		found(guidOf(`"int"`+"\x01"), `"schema":"\"int\""`)
		found(guidOf("old"), `"schema":"\"long\""`)

		s.tolerant = true
		s.expect(post("b", `"long"`), fmt.Sprintf(`{"guid":%q,"id":9,"version":1}`, guidOf("old")))
		s.expect("GET /schemas/ids/9", fmt.Sprintf(`{"schema":"\"long\"","guid":%q}`, guidOf("old")))

		s.user = "anna"
		s.expect("GET /schemas/guids/"+g, "40403")
	})
}

func TestDryRun(t *testing.T) { // rule G19
	runScene(t, func(s *scene) {
		dry := func(request string) string { return strings.Replace(request, "/", "/chronik/dry-run/", 1) }
		const accepted = `{"is_compatible":true}`
		s.copied(stored("a", 1, 1, `"int"`), stored("a", 2, 2, `"long"`), stored("T", 1, 3, recordText("T")))
		s.expect(dry(post("a", `"double"`)), "42205 takeover")
		s.expect(dry(takeOverRequest), "404")
		s.takeOver()
		s.ask("DELETE /subjects/T")
		s.ask(`PUT /mode/closed {"mode":"READONLY"}`)
		before := len(s.log.records())
		for request, want := range map[string]string{
			post("a", `"int"`):                    accepted, // it cannot read version 2, but it exists
			post("a", `"double"`):                 accepted,
			post("a", `"string"`):                 `{"is_compatible":false}`,
			post("closed", `"int"`):               "42205 READONLY",
			post("b", `"T"`, refs("T")):           "42201 <golden>",
			post("b", `"U"`, refs("U"), `"id":9`): accepted,
			post("b", `"null"`, `"id":1`):         "42205 <golden>",
			"DELETE /subjects/a":                  "[1,2]",
			`PUT /config {"validateFields":true}`: "42203",

			post("b", `{"type":"int","x":"`+strings.Repeat("x", 1<<20)+`"}`): "42209",
		} {
			s.expect(dry(request), want)
		}
		verbose := func(text string) string {
			return strings.Replace(dry(post("a", text)), "/versions", "/versions?verbose=true", 1)
		}
		s.expect(verbose(`"int"`), `{"existing_version":1,"is_compatible":true,"messages":[]}`)
		s.expect(verbose(`"double"`), `{"is_compatible":true,"messages":[]}`)
		s.user, s.cluster.rights = "anna", []string{"anna Describe a"}
		s.expect(dry(post("a", `"double"`)), accepted)
		s.expect(dry(post("a", `"double"`, `"id":9`)), "40301 Write")
		if after := s.log.records(); len(after) != before {
			t.Error(after[before:])
		}
	})
}

func TestPanicOfAParserFailsOnlyItsRequest(t *testing.T) {
	runScene(t, func(s *scene) {
		s.r.opt.Parse = func(*schema.Source) (schema.Schema, error) { panic("a bug") }
		s.expect(post("a", `"int"`), "50001 <golden>")
		s.r.opt.Parse = formats.Parse
		s.expect(post("a", `"int"`), id(1))
	})
}
