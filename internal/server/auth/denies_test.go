package auth

import (
	"slices"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/security/acl"
	"chronik/internal/security/sasl"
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
	deny := func(principal string, op acl.Operation, topic string) acl.ACL {
		return acl.ACL{
			Principal: principal, Permission: acl.Deny, Operation: op, Resource: acl.Topic, Name: topic,
			Pattern: acl.Literal, Host: acl.Wildcard,
		}
	}
	anna := deny("User:anna", acl.Read, "cards")

	for _, c := range []struct {
		acls          []acl.ACL
		finds, unsafe bool
	}{
		{[]acl.ACL{deny(acl.Everybody, acl.Read, "cards")}, false, false},
		{[]acl.ACL{deny("Group:guests", acl.Read, "cards")}, true, false},
		{[]acl.ACL{deny("User:guests", acl.Read, "cards")}, true, false},
		{[]acl.ACL{deny("User:root", acl.Read, "cards")}, true, true},
		{[]acl.ACL{anna}, true, true},
		{[]acl.ACL{anna, deny("User:3f2a", acl.Read, "cards")}, true, false},
		{[]acl.ACL{anna, deny("User:3f2a", acl.All, "*")}, true, false},
		{[]acl.ACL{anna, deny("User:3f2a", acl.Write, "cards")}, true, true},
		{[]acl.ACL{anna, deny("User:3f2a", acl.Read, "orders")}, true, true},
	} {
		var f findings
		f.addDeniedPrincipals(acl.New(c.acls, []string{"User:root"}), []api.Session{{User: "3f2a", Login: "anna"}})
		unsafe := slices.ContainsFunc(f, func(one api.TokenFinding) bool { return one.Unsafe })
		if len(f) > 0 != c.finds || unsafe != c.unsafe {
			t.Errorf("%+v: %v", c, f)
		}
	}
}

func TestDeniesThatMissAToken(t *testing.T) {
	id := sasl.Identity{User: "3f2a", Profile: sasl.Profile{Login: "anna"}, Groups: testkit.Must(acl.NewGroups("guests"))}
	for _, c := range []struct {
		denied, superuser string
		missed            bool
	}{
		{"User:3f2a", "User:root", false},
		{"Group:guests", "User:root", false},
		{"User:bert", "User:3f2a", false},
		{"User:anna", "User:root", true},
		{"User:guests", "User:root", true},
		{"Group:Guests", "User:root", true},
		{"User:3f2a", "User:3f2a", true},
		{"Group:guests", "User:3f2a", true},
	} {
		rules := acl.New([]acl.ACL{{Principal: c.denied, Permission: acl.Deny}}, []string{c.superuser})
		if f := missedDenies(rules, id); len(f) > 0 != c.missed {
			t.Errorf("%+v: %v", c, f)
		}
	}
}
