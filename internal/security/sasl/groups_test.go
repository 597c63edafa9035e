package sasl

import (
	"encoding/json"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// Rule A33.
func TestGroupsInClaims(t *testing.T) {
	for _, c := range []struct{ path, claims, want, refusal string }{
		{"groups", `{"groups":["b","/a"]}`, "/a, b", ""},
		{"groups", `{"groups":"CN=a,OU=b"}`, "CN=a,OU=b", ""},
		{"groups", `{"groups":null}`, "unknown", ""},
		{"groups", `{"groups":[]}`, "", ""},
		{"groups", `{"groups":["\u0000"]}`, "", ""},
		{"groups", `{}`, "unknown", ""},
		{"", `{"groups":7,"":["a"]}`, "unknown", ""},
		{"realm_access.roles", `{"realm_access":{"roles":["a"]}}`, "a", ""},
		{"https://localhost/v1.0/groups", `{"https://localhost/v1.0/groups":["a"]}`, "a", ""},
		{"access.my.app.roles", `{"access":{"my.app":{"roles":["a"]}}}`, "a", ""},
		{"roles", `{"_claim_names":{"groups":"src1"},"hasgroups":true}`, "unknown", ""},
		{"groups", `{"_claim_names":{"groups":"src1"}}`, "", "too many groups"},
		{"groups", `{"hasgroups":true}`, "", "too many groups"},
		{"groups", `{"groups":["a",{"name":"b"}]}`, "", "element 2 is no string"},
		{"groups", `{"groups":{"a":true}}`, "", "neither a string nor a list"},
	} {
		var fields map[string]any
		testkit.NoErr(t, json.Unmarshal([]byte(c.claims), &fields))
		got, err := groupsIn(fields, c.path)
		if got.String() != c.want || (err != nil) != (c.refusal != "") ||
			err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s in %s: %q, %v", c.path, c.claims, got, err)
		}
	}
}
