package acl

import (
	"fmt"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

func member(user string, groups ...string) Principal {
	return Principal{User(user), testkit.Must(NewGroups(groups...))}
}

// Rule A32.
func TestGroupsDecide(t *testing.T) {
	r := New([]ACL{
		allow("Group:shop", Read, Topic, Prefixed, "shop-"),
		deny("Group:guests", Read, Topic, Literal, "shop-cards"),
		deny("Group:suspended", All, Topic, Literal, Wildcard),
		allow("User:anna", Read, Topic, Literal, "shop-cards"),
		deny("User:bert", Read, Topic, Literal, "shop-orders"),
	}, []string{"User:admin", ""})
	for _, c := range []struct {
		who        Principal
		topic      string
		want, some bool // some is the answer about any topic
	}{
		{member("x", "other", "shop"), "shop-orders", true, true},
		{member("x", "shop"), "payroll", false, true},
		{member("x", "Shop", "sho", "admin", "User:anna"), "shop-cards", false, false},
		{member("shop"), "shop-orders", false, false},
		{member("x", "guests", "shop"), "shop-cards", false, true},
		{member("x", "shop", "suspended"), "shop-orders", false, false},
		{member("anna", "guests"), "shop-cards", false, false},
		{member("bert", "shop"), "shop-orders", false, true},
		{member("admin", "suspended"), "payroll", true, true},
		{PrincipalOf("Group:shop"), "shop-orders", true, true},
		{PrincipalOf("Group:shop"), "payroll", false, true},
	} {
		for _, who := range []Principal{c.who, r.Reduce(c.who)} {
			q := Question{who, near, Read, Topic, c.topic}
			if got, some := r.Decide(q).Allowed, r.DecideAny(q).Allowed; got != c.want || some != c.some {
				t.Errorf("%v reads %s: %v; any topic: %v", who, c.topic, got, some)
			}
		}
	}
	if got := r.Reduce(member("x", "a", "shop", "z")); got != member("x", "shop") {
		t.Errorf("reduced to %v", got)
	}
}

func TestNewGroups(t *testing.T) {
	if got := member("a", "z", "", "b\nadmins", "ä b", "z").String(); got != "User:a (groups: z, ä b)" {
		t.Error(got)
	}

	var names []string
	for i := range MaxGroups + 1 {
		names = append(names, fmt.Sprintf("group-%04d", i))
	}
	testkit.Golden(t, "many groups", member("a", names[1:]...).String())
	for _, tooMany := range [][]string{names, {strings.Repeat("g", MaxGroupsBytes)}} {
		if _, err := NewGroups(tooMany...); err == nil {
			t.Errorf("%d groups are accepted", len(tooMany))
		}
	}
}

// FuzzPrincipal checks that no name of a user or a group changes the groups on the way through the encoding.
func FuzzPrincipal(f *testing.F) {
	testkit.AddCorpus(f)
	f.Fuzz(func(t *testing.T, user, names string) {
		defer testkit.Bound(t, len(user)+len(names))()
		DecodePrincipal(user)
		groups, _ := NewGroups(strings.Split(names, ",")...) // too many become none
		p := Principal{User(user), groups}
		if got := DecodePrincipal(p.Encode()); got != p {
			t.Errorf("%q becomes %q", p.Encode(), got.Encode())
		}
	})
}

// Rule A33.
func TestUnknownGroups(t *testing.T) {
	read := func(permission Permission, principal, topic string) ACL {
		return ACL{
			Permission: permission, Principal: principal, Operation: Read, Resource: Topic, Name: topic,
			Pattern: Literal, Host: Wildcard,
		}
	}
	r := New([]ACL{
		read(Allow, "User:anna", Wildcard), read(Allow, "User:bert", "cards"),
		read(Deny, "Group:guests", "cards"), read(Allow, "Group:guests", "lobby"),
	}, nil)
	ask := func(user, topic string) Question {
		p := DecodePrincipal(r.Reduce(Principal{User(user), UnknownGroups}).Encode())
		return Question{Principal: p, Operation: Read, Resource: Topic, Name: topic}
	}

	if r.Decide(ask("anna", "cards")).Allowed || r.AllowsAll(ask("anna", "")) || r.DecideAny(ask("bert", "")).Allowed {
		t.Error("the ACL that denies the group does not apply")
	}
	if r.Decide(ask("bert", "lobby")).Allowed {
		t.Error("the ACL that allows the group applies")
	}
	if !r.Decide(ask("anna", "orders")).Allowed {
		t.Error("the user has lost its own ACL")
	}
}
