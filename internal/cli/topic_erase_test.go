//go:build integration

package cli

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

var maskErasure = testkit.MaskPattern(`\b[0-9a-f]{12}\b`, "<erasure>")

func (o *operator) withCustomers() {
	o.shows("topic create people --partitions 1")
	o.feeds("produce people --input json", `{"key":"c-7","value":"1"}
{"key":"c-8","value":"2"}
{"key":"Jürgen","value":"3"}
{"key_base64":"AAAABw==","value":"4"}
{"key":"c-7","value":"5"}
{"key":"c-9","value":"6"}
`)
}

func (o *operator) values(topic string) string {
	return strings.Join(strings.Fields(o.shows("consume "+topic+" --from-beginning --exit-at-end --format %v")), " ")
}

func TestErase(t *testing.T) {
	o := newOperator(t)
	o.withCustomers()
	o.says("topic erase people --key c-7 --key c-7 --dry-run", "2 records of 1 key")
	o.says("topic erase people --key c-77 --dry-run")
	o.shows("topic erase people --key c-8 --key c-8 --key c-77 --key c-9 --dry-run", "positions: 3.")
	for _, line := range []string{
		"people", "people --key c-7 --partition 0", "people --offset 1", "people orders --partition 0 --offset 1",
		"people --key c-7 --key-format hex", "people --key c-7 --key-format avro", "people --key=",
	} {
		o.misused("topic erase " + line)
	}
	o.refuses("topic erase people peeple --key c-7")
	o.refuses("topic erase people --key c-7 --reference c-7")
	o.refuses("topic erasures 123")
	for _, input := range []string{"", "c-8\nc-7 \n", "c-8\n\xfc\n", strings.Repeat("c-8\n", api.MaxErasedKeys+1)} {
		o.fed("topic erase people --keys-file -", input, 1)
	}

	out, code, _ := o.atTerminal("topic erase orders --partition 0 --offset 1", func() { createAgain(o) })
	if code != 1 || o.values("orders") != "a b c d e" || o.values("people") != "1 2 3 4 5 6" {
		t.Fatalf("exit code %d, or a refused command has erased:\n%s", code, out)
	}

	utf16 := "\xff\xfe" + strings.Join(strings.Split("c-7\r\n\r\nJ\xfcrgen\r\n", ""), "\x00") + "\x00"
	out = o.shows("topic erase people --wait --reference ticket-1 --keys-file " + o.fileWith(utf16))
	id := regexp.MustCompile(`erasure: (\w+)`).FindStringSubmatch(out)[1]
	o.golden("the receipt", o.shows("topic erasures "+id), maskErasure)
	o.golden("the list", o.shows("topic erasures --topic people"), maskErasure)

	o.shows("topic erase people --key 00000007 --key-format hex")
	var e api.Erasure
	out, _ = o.run("topic erase people --partition 0 --offset 5 --wait --json", "")
	testkit.NoErr(t, json.NewDecoder(strings.NewReader(out)).Decode(&e))
	if got := o.values("people"); got != "2" || e.State != api.ErasureDone || e.Records != 1 {
		t.Errorf("people has %q after %+v", got, e)
	}
}

func TestEraseNeedsReadAndDelete(t *testing.T) {
	t.Parallel()
	o := withUser(t)
	o.withCustomers()
	o.shows("acl create --user anna --consume people")
	o.shows("acl create --user anna --cluster --operation Describe --operation DescribeConfigs")
	anna := &operator{t: t, kafka: o.kafka, login: strings.Replace(o.login, "admin.", "anna.", 1)}
	anna.check("topic erase people --key c-7", 1, []string{"Delete and Read"})

	o.shows("topic create secrets")
	o.shows("topic erase secrets --key c-7 --reference hidden")
	o.mustPost("/v1/acls?user=anna&right=Delete:Topic:people", "")
	anna.shows("topic erase people --key c-7 --wait", "2 records", "User:anna")
	if list := anna.shows("topic erasures"); strings.Contains(list, "hidden") || !strings.Contains(list, "people") {
		t.Errorf("anna sees\n%s", list)
	}
}

func TestOldPasswordStaysOnRequest(t *testing.T) {
	t.Parallel()
	o := withUser(t)
	logins := []string{strings.Replace(o.login, "admin.", "anna.", 1)}
	rotate := func(flags string, want ...bool) {
		t.Helper()
		logins = append(logins, t.TempDir()+"/anna.properties")
		o.shows("user password anna --out " + logins[len(logins)-1] + flags)
		var got []bool
		for _, login := range logins {
			_, code := (&operator{t: t, kafka: o.kafka, login: login}).run("topic list", "")
			got = append(got, code == 0)
		}
		listed := strings.Contains(o.shows("user list --json"), "old_password_until")
		if !slices.Equal(got, want) || listed != (flags != "") {
			t.Errorf("after%s, the passwords work: %v, want %v; the list has an old one: %t", flags, got, want, listed)
		}
	}
	rotate(" --keep-old 1h", true, true)
	rotate(" --keep-old 1d", true, true, true)
	rotate("", false, false, false, true)
	o.misused("user password anna --keep-old 91d")
}
