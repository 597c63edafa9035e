package auth

import (
	"slices"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
)

func TestDeniedTopics(t *testing.T) {
	for _, c := range []struct {
		name    string
		pattern acl.Pattern
		warns   bool
	}{
		{"cards", acl.Literal, false},
		{"*", acl.Literal, false},
		{"card", acl.Prefixed, false},
		{"card", acl.Literal, true},
		{"cart", acl.Prefixed, true},
		{"z", acl.Prefixed, true},
	} {
		var f findings
		f.addDeniedTopics([]acl.ACL{
			{Resource: acl.Topic, Name: c.name, Pattern: c.pattern, Permission: acl.Deny},
			{Resource: acl.Topic, Name: "later", Pattern: acl.Literal, Permission: acl.Allow},
		}, []string{"cards", "orders"})
		if len(f) > 0 != c.warns {
			t.Errorf("%+v: %v", c, f)
		}
	}
}

func TestDeniedPrincipals(t *testing.T) {
	for _, c := range []struct {
		principals    []string
		finds, unsafe bool
	}{
		{[]string{"User:app", acl.Everybody}, false, false},
		{[]string{"Group:guests"}, true, false},
		{[]string{"User:guests"}, true, false},
		{[]string{"User:anna"}, true, true},
		{[]string{"User:anna", "User:3f2a"}, true, false},
	} {
		var acls []acl.ACL
		for _, p := range c.principals {
			acls = append(acls, acl.ACL{Principal: p, Permission: acl.Deny})
		}

		var f findings
		f.addDeniedPrincipals(&metadata.Security{Users: map[string]*metadata.User{"app": {}}, Rules: acl.New(acls, nil)},
			[]api.Session{{User: "3f2a", Login: "anna"}})
		unsafe := slices.ContainsFunc(f, func(one api.TokenFinding) bool { return one.Unsafe })
		if len(f) > 0 != c.finds || unsafe != c.unsafe {
			t.Errorf("%+v: %v", c, f)
		}
	}
}
