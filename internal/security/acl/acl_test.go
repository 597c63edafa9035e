package acl

import (
	"fmt"
	"net/netip"
	"testing"

	"chronik/internal/base/testkit"
)

var near = netip.MustParseAddr("10.0.0.8")

func allow(principal string, op Operation, typ Resource, pattern Pattern, name string) ACL {
	return ACL{typ, name, pattern, principal, Wildcard, op, Allow}
}

func deny(principal string, op Operation, typ Resource, pattern Pattern, name string) ACL {
	a := allow(principal, op, typ, pattern, name)
	a.Permission = Deny
	return a
}

func TestDecide(t *testing.T) {
	r := New([]ACL{
		allow("User:a", Read, Topic, Literal, "orders"),
		allow("User:a", Write, Topic, Prefixed, "team-"),
		deny("User:a", Write, Topic, Literal, "team-closed"),
		deny("User:b", Describe, Topic, Literal, "orders"),
		allow(Everybody, Read, Topic, Literal, "orders"),
		allow("User:c", AlterConfigs, Group, Literal, Wildcard),
		allow("User:d", Read, Group, Literal, "team-*"),
	}, []string{"User:admin"})
	for _, c := range []struct {
		user string
		op   Operation
		typ  Resource
		name string
		want bool
	}{
		{"a", Read, Topic, "orders", true},
		{"a", Describe, Topic, "orders", true}, // follows from Read
		{"a", Write, Topic, "orders", false},
		{"a", Read, Group, "orders", false},
		{"a", Write, Topic, "team-x", true},
		{"a", Write, Topic, "team", false},
		{"a", Write, Topic, "team-closed", false},
		{"b", Describe, Topic, "orders", false},
		{"b", Read, Topic, "orders", true}, // a DENY covers only its own operation
		{"c", DescribeConfigs, Group, "*x", true},
		{"c", Describe, Group, "x", false},
		{"d", Read, Group, "team-*", true},
		{"d", Read, Group, "team-x", false}, // A16: a star inside a name is an ordinary character
		{"admin", ClusterAction, Cluster, ClusterName, true},
		{"ANONYMOUS", Read, Topic, "orders", true},
	} {
		d := r.Decide(Question{member(c.user), near, c.op, c.typ, c.name})
		if d.Allowed != c.want {
			t.Errorf("%s %v %v %s: allowed %v, want %v, by %v", c.user, c.op, c.typ, c.name, d.Allowed, c.want, d.By)
		}
	}
}

// A17: a DENY for an address also matches a client that appears with the same address in IPv6.
func TestMappedAddress(t *testing.T) {
	for _, host := range []string{"10.0.0.9", "::ffff:10.0.0.9"} {
		no := deny(Everybody, Read, Topic, Literal, "orders")
		no.Host = host
		r := New([]ACL{allow(Everybody, All, Topic, Literal, Wildcard), no}, nil)
		for client, want := range map[string]bool{"::ffff:10.0.0.9": false, "10.0.0.9": false, "10.0.0.8": true} {
			if got := r.Decide(Question{
				member("a"), netip.MustParseAddr(client), Read, Topic,
				"orders",
			}).Allowed; got != want {
				t.Errorf("denied %s, client %s: allowed %v", host, client, got)
			}
		}
		other := "0:0:0:0:0:ffff:a00:9"
		if !(&Filter{AnyResource, nil, AnyPattern, nil, &other, AnyOperation, AnyPermission}).Selects(&no) {
			t.Errorf("a filter for %s does not select an ACL for %s", other, host)
		}
	}
}

func TestDecideAny(t *testing.T) {
	q := Question{Principal: member("a"), Host: near, Operation: Write, Resource: Topic}
	for _, c := range []struct {
		name string
		acls []ACL
		want bool
	}{
		{"none", nil, false},
		{"one topic", []ACL{allow("User:a", Write, Topic, Literal, "x")}, true},
		{"another user", []ACL{allow("User:b", Write, Topic, Literal, "x")}, false},
		{
			"denied topic", []ACL{
				allow("User:a", Write, Topic, Literal, "x"),
				deny("User:a", Write, Topic, Prefixed, "x"),
			}, false,
		},
		{
			"prefix without one name",
			[]ACL{allow("User:a", Write, Topic, Prefixed, "x"), deny("User:a", Write, Topic, Literal, "x")},
			true,
		},
		{
			"denied prefix", []ACL{
				allow("User:a", Write, Topic, Prefixed, "xy"),
				deny(Everybody, All, Topic, Prefixed, "x"),
			}, false,
		},
		{
			"all but a prefix",
			[]ACL{allow("User:a", Write, Topic, Literal, Wildcard), deny("User:a", Write, Topic, Prefixed, "x")},
			true,
		},
		{
			"all denied", []ACL{
				allow("User:a", Write, Topic, Prefixed, "x"),
				deny("User:a", Write, Topic, Literal, Wildcard),
			}, false,
		},
	} {
		if got := New(c.acls, nil).DecideAny(q).Allowed; got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
	if !New(nil, []string{"User:a"}).DecideAny(q).Allowed {
		t.Error("a superuser has no topic")
	}
}

func TestOperationNamed(t *testing.T) {
	for _, name := range []string{"DescribeConfigs", "DESCRIBE_CONFIGS", "describe-configs "} {
		if op, err := OperationNamed(name); op != DescribeConfigs || err != nil {
			t.Errorf("%q: %v, %v", name, op, err)
		}
	}
	_, err := OperationNamed("any")
	testkit.GoldenErr(t, "unknown operation", err)
}

// Equal ACLs are kept once, and the order does not depend on that of their creation.
func TestOrder(t *testing.T) {
	a, b, c := allow("User:a", Read, Topic, Literal, "x"), allow("User:a", Read, Topic, Prefixed, "x"), deny("User:b",
		All, Group, Literal, "g")
	got := New([]ACL{c, b, a, b}, nil).ACLs()
	if fmt.Sprint(got) != fmt.Sprint([]ACL{a, b, c}) {
		t.Error(got)
	}
}

// large returns 11,000 ACLs.
func large() []ACL {
	var acls []ACL
	for i := range 10_000 {
		acls = append(acls, allow(fmt.Sprint("User:app", i), Read, Topic, Literal, fmt.Sprintf("team-%d.orders", i)))
	}
	for i := range 1000 {
		acls = append(acls, allow(fmt.Sprint("User:app", i), Write, Topic, Prefixed, fmt.Sprintf("team-%d.", i)))
	}
	return acls
}

func BenchmarkDecide(b *testing.B) {
	r, q := New(large(), nil), Question{member("app777"), near, Write, Topic, "team-777.orders"}
	b.ReportAllocs()
	for b.Loop() {
		if !r.Decide(q).Allowed {
			b.Fatal("refused")
		}
	}
}

func BenchmarkNew(b *testing.B) {
	acls := New(large(), nil).ACLs() // in order, as after each change of the cluster's ACLs
	for b.Loop() {
		New(acls, nil)
	}
}

func TestAllowsAll(t *testing.T) {
	r := New([]ACL{
		allow("Group:staff", Read, Topic, Literal, Wildcard),
		allow("Group:shop", All, Topic, Prefixed, "shop-"),
		deny("Group:guests", Describe, Topic, Prefixed, "cards-"),
		deny("Group:staff", Write, Topic, Literal, "orders"),
		deny("Group:staff", All, Group, Literal, "billing"),
	}, []string{"User:admin"})
	for p, want := range map[Principal]bool{
		member("a"): false, member("a", "shop"): false, member("a", "staff"): true,
		member("a", "staff", "guests"): false, member("admin", "guests"): true,
	} {
		if got := r.AllowsAll(Question{p, near, Describe, Topic, ""}); got != want {
			t.Errorf("%v: %v", p, got)
		}
	}
}
