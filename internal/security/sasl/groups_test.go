package sasl

import (
	"encoding/json"
	"testing"

	"chronik/internal/base/testkit"
)

// Rule A33.
func TestGroupsInClaims(t *testing.T) {
	for _, c := range []struct {
		path, claims, want string
		refused            bool
	}{
		{"groups", `{"groups":["b","/a"]}`, "/a, b", false},
		{"groups", `{"groups":"CN=a,OU=b"}`, "CN=a,OU=b", false},
		{"groups", `{"groups":null}`, "unknown", false},
		{"groups", `{"groups":[]}`, "", false},
		{"groups", `{"groups":["\u0000"]}`, "", false},
		{"groups", `{}`, "unknown", false},
		{"", `{"groups":7,"":["a"]}`, "unknown", false},
		{"realm_access.roles", `{"realm_access":{"roles":["a"]}}`, "a", false},
		{"https://localhost/v1.0/groups", `{"https://localhost/v1.0/groups":["a"]}`, "a", false},
		{"access.my.app.roles", `{"access":{"my.app":{"roles":["a"]}}}`, "a", false},
		{"roles", `{"_claim_names":{"groups":"src1"},"hasgroups":true}`, "unknown", false},
		{"groups", `{"_claim_names":{"groups":"src1"}}`, "", true},
		{"groups", `{"hasgroups":true}`, "", true},
		{"groups", `{"groups":["a",{"name":"b"}]}`, "", true},
		{"groups", `{"groups":{"a":true}}`, "", true},
	} {
		var fields map[string]any
		testkit.NoErr(t, json.Unmarshal([]byte(c.claims), &fields))
		got, err := groupsIn(fields, c.path)
		if got.String() != c.want || (err != nil) != c.refused {
			t.Errorf("%s in %s: %q, %v", c.path, c.claims, got, err)
		}
		if c.refused {
			testkit.GoldenErr(t, c.claims, err)
		}
	}
}
