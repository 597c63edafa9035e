package metadata

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"chronik/internal/base/testkit"
	"chronik/internal/security/acl"
)

func verifier(n int) Verifier {
	key := bytes.Repeat([]byte{7}, n)
	return Verifier{Salt: []byte("salt"), StoredKey: key, ServerKey: key, Iterations: 4096}
}

// allow lets a user read a topic.
func allow(user, topic string) acl.ACL {
	return acl.ACL{
		Resource: acl.Topic, Name: topic, Pattern: acl.Literal, Principal: acl.User(user), Host: acl.Wildcard,
		Operation: acl.Read, Permission: acl.Allow,
	}
}

// users changes users and returns the error of the last change.
func (m *meta) users(changes ...UserChange) error {
	m.t.Helper()
	res := m.must(&AlterUsers{Users: changes, Secret: NewSecret(), At: 5}).(*AlterUsersResult)
	return asError(res.Errs[len(changes)-1])
}

func (m *meta) superuser(name string) {
	m.t.Helper()
	if err := m.users(UserChange{
		Name: name, Superuser: new(true),
		Set: map[string]Verifier{"SCRAM-SHA-256": verifier(32)},
	}); err != nil {
		m.t.Fatal(err)
	}
}

func drawSecurity(t *rapid.T) Command {
	name := rapid.SampledFrom([]string{"a", "b", "c", "", "*"}).Draw(t, "user")
	switch rapid.IntRange(0, 4).Draw(t, "security") {
	case 0:
		c := UserChange{Name: name, Delete: rapid.Bool().Draw(t, "delete")}
		if !c.Delete {
			c.Superuser = new(rapid.Bool().Draw(t, "superuser"))
			c.Set = map[string]Verifier{"SCRAM-SHA-512": verifier(rapid.SampledFrom([]int{32, 64}).Draw(t, "key"))}
		}
		return &AlterUsers{Users: []UserChange{c}, Secret: bytes.Repeat([]byte{1}, SecretBytes), At: 3}
	case 1:
		return &AlterACLs{Create: []acl.ACL{allow(name, "x")}, At: 4}
	case 2:
		return &AlterACLs{
			Delete: []acl.Filter{
				{
					Pattern:    acl.AnyPattern,
					Principal:  new(acl.User(name)),
					Resource:   acl.Topic,
					Operation:  acl.Read,
					Permission: acl.Allow,
				},
			},
			At: 5,
		}
	case 3:
		return &SetACLMode{Mode: rapid.SampledFrom([]ACLMode{ACLOff, ACLAudit, ACLOn}).Draw(t, "mode")}
	default:
		limits := map[string]*float64{"producer_byte_rate": nil}
		if rapid.Bool().Draw(t, "set") {
			limits["producer_byte_rate"] = new(1e6)
		}
		return &AlterQuotas{Quotas: []QuotaChange{{Entity: map[string]string{QuotaUser: name}, Limits: limits}}}
	}
}

// TestLastSuperuser holds rule A9 of the design of security: the last superuser cannot be removed in any way.
func TestLastSuperuser(t *testing.T) {
	m := cluster(t, 1)
	m.superuser("admin")
	for name, c := range map[string]UserChange{
		"deleted":            {Name: "admin", Delete: true},
		"without rights":     {Name: "admin", Superuser: new(false)},
		"without a password": {Name: "admin", Remove: []string{"SCRAM-SHA-256"}},
	} {
		if err := m.users(c); !errors.Is(err, ErrLastSuperuser) {
			t.Errorf("%s: %v", name, err)
		}
	}
	m.superuser("other")
	if err := m.users(UserChange{Name: "admin", Delete: true}, UserChange{Name: "other", Delete: true}); !errors.Is(err,
		ErrLastSuperuser) {
		t.Errorf("both deleted: %v", err)
	}
	if s := m.img().Security(); s.Superuser("User:admin") || !s.Superuser("User:other") || len(s.Users) != 1 {
		t.Errorf("users %v", s.Users)
	}
}

func TestUsers(t *testing.T) {
	m := cluster(t, 1)
	if r := m.do(&AlterUsers{Users: []UserChange{{Name: "a", Superuser: new(true)}}}); !errors.Is(r.Err,
		ErrBadCommand) {
		t.Errorf("no secret: %v", r.Err)
	}
	if r := m.do(&SetACLMode{Mode: ACLOn}); !errors.Is(r.Err, ErrInvalidRequest) {
		t.Errorf("ACLs without a superuser: %v", r.Err)
	}
	m.superuser("admin")
	set := func(mechanism string, v Verifier) UserChange {
		return UserChange{Name: "a", Set: map[string]Verifier{mechanism: v}}
	}
	few, many, noSalt := verifier(32), verifier(32), verifier(32)
	few.Iterations, many.Iterations, noSalt.Salt = 4095, 16385, nil
	for name, tc := range map[string]struct {
		change UserChange
		want   *Error
	}{
		"no name":    {UserChange{Name: "", Superuser: new(true)}, ErrInvalidName},
		"a line end": {UserChange{Name: "a\nb", Superuser: new(true)}, ErrInvalidName},
		"not UTF-8":  {UserChange{Name: "a\xff", Superuser: new(true)}, ErrInvalidName},
		"a long name": {
			UserChange{Name: strings.Repeat("a", MaxNameBytes+1), Superuser: new(true)}, ErrInvalidName,
		},
		"every user":        {UserChange{Name: "*", Superuser: new(true)}, ErrInvalidName},
		"no login":          {UserChange{Name: "ANONYMOUS", Superuser: new(true)}, ErrInvalidName},
		"nothing":           {UserChange{Name: "n"}, ErrInvalidRequest},
		"missing":           {UserChange{Name: "n", Delete: true}, ErrUnknownUser},
		"no such password":  {UserChange{Name: "admin", Remove: []string{"SCRAM-SHA-512"}}, ErrUnknownUser},
		"exists":            {UserChange{Name: "admin", New: true, Superuser: new(true)}, ErrUserExists},
		"unknown mechanism": {set("PLAIN", verifier(32)), ErrUnknownMechanism},
		"short keys":        {set("SCRAM-SHA-512", verifier(32)), ErrInvalidVerifier},
		"few iterations":    {set("SCRAM-SHA-256", few), ErrInvalidVerifier},
		"many iterations":   {set("SCRAM-SHA-256", many), ErrInvalidVerifier},
		"no salt":           {set("SCRAM-SHA-256", noSalt), ErrInvalidVerifier},
		"good":              {set("SCRAM-SHA-256", verifier(32)), nil},
		"also good":         {set("SCRAM-SHA-512", verifier(64)), nil},
	} {
		if err := m.users(tc.change); (tc.want == nil) != (err == nil) || (tc.want != nil && !errors.Is(err, tc.want)) {
			t.Errorf("%s: %v, want %v", name, err, tc.want)
		}
	}
	if n := len(m.img().Security().Users["a"].Verifiers); n != 2 {
		t.Errorf("%d verifiers", n)
	}
	if err := m.users(UserChange{Name: "a", Remove: []string{"SCRAM-SHA-256", "SCRAM-SHA-512"}}); err != nil ||
		m.img().Security().Users["a"] != nil {
		t.Errorf("a user without verifiers is left: %v", err)
	}
	if r := m.do(&AlterUsers{First: true, Users: []UserChange{{Name: "b", Superuser: new(true)}}}); !errors.Is(r.Err,
		ErrSuperuserExists) {
		t.Errorf("a second first user: %v", r.Err)
	}
}

func TestACLs(t *testing.T) {
	m := cluster(t, 1)
	mapped := allow("a", "orders")
	mapped.Host = "::ffff:10.0.0.9" // rule A17: the same address as 10.0.0.9
	plain := allow("a", "orders")
	plain.Host = "10.0.0.9"
	bad := []acl.ACL{
		{},
		allow("", "x"), allow("a", ""),
		{Resource: 6},
		func() acl.ACL { a := allow("a", "x"); a.Host = "host.example"; return a }(),
		func() acl.ACL { a := allow("a", "x"); a.Resource = acl.Cluster; return a }(),
		func() acl.ACL { a := allow("a", "x"); a.Principal = "Role:x"; return a }(),
	}
	res := m.must(&AlterACLs{
		Create: append([]acl.ACL{mapped, plain, allow("b", "x")}, bad...),
		At:     7,
	}).(*AlterACLsResult)
	if len(res.Errs) != len(bad) || res.Errs[0] != nil || res.Errs[3] == nil {
		t.Errorf("errors %v", res.Errs)
	}
	s := m.img().Security()
	if got := s.Rules.ACLs(); len(got) != 2 || s.ChangedAt != 7 {
		t.Fatalf("%d: %+v", s.ChangedAt, got)
	}
	ask := acl.Question{
		Principal: acl.PrincipalOf("User:a"),
		Host:      netip.MustParseAddr("10.0.0.9"),
		Operation: acl.Read,
		Resource:  acl.Topic,
		Name:      "orders",
	}
	if !s.Rules.Decide(ask).Allowed {
		t.Error("the ACL does not apply")
	}
	f := acl.Filter{
		Resource:   acl.Topic,
		Pattern:    acl.AnyPattern,
		Host:       &mapped.Host,
		Operation:  acl.AnyOperation,
		Permission: acl.AnyPermission,
	}
	res = m.must(&AlterACLs{Delete: []acl.Filter{f, f}}).(*AlterACLsResult)
	if len(res.Deleted) != 2 || len(res.Deleted[0]) != 1 || len(res.Deleted[1]) != 0 ||
		m.img().Security().Rules.Decide(ask).Allowed {
		t.Errorf("deleted %+v", res.Deleted)
	}
	if !s.Rules.Decide(ask).Allowed {
		t.Error("the old Image has changed")
	}
}

func TestQuotas(t *testing.T) {
	m := cluster(t, 1)
	alter := func(entity map[string]string, name string, value *float64) error {
		res := m.must(&AlterQuotas{Quotas: []QuotaChange{{
			entity,
			map[string]*float64{name: value},
		}}}).(*AlterQuotasResult)
		return asError(res.Errs[0])
	}
	user, both, ip := map[string]string{QuotaUser: "a"}, map[string]string{
		QuotaUser:     "",
		QuotaClientID: "x",
	}, map[string]string{QuotaIP: "::ffff:10.0.0.9"}
	for _, err := range []error{
		alter(user, "producer_byte_rate", new(5.0)), alter(user, "request_percentage", new(0.5)),
		alter(both, "consumer_byte_rate", new(7.0)),
		alter(ip, "connection_creation_rate", new(9.0)), alter(user, "consumer_byte_rate", nil),
	} {
		if err != nil {
			t.Error(err)
		}
	}
	if q := m.img().Security().Quotas; len(q) != 3 || q[0].Entity[QuotaIP] != "10.0.0.9" ||
		q[1].Limits["consumer_byte_rate"] != 7 || len(q[2].Limits) != 2 {
		t.Errorf("quotas %+v", q)
	}
	for name, err := range map[string]error{
		"no entity":     alter(nil, "producer_byte_rate", new(5.0)),
		"unknown kind":  alter(map[string]string{"group": "x"}, "producer_byte_rate", new(5.0)),
		"user and ip":   alter(map[string]string{QuotaUser: "a", QuotaIP: ""}, "producer_byte_rate", new(5.0)),
		"not an ip":     alter(map[string]string{QuotaIP: "x"}, "connection_creation_rate", new(5.0)),
		"for an ip":     alter(ip, "producer_byte_rate", new(5.0)),
		"unknown limit": alter(user, "speed", new(5.0)),
		"zero":          alter(user, "producer_byte_rate", new(0.0)),
		"a fraction":    alter(user, "producer_byte_rate", new(5.5)),
	} {
		if !errors.Is(err, ErrInvalidRequest) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for entity, names := range map[*map[string]string][]string{
		&user: {"producer_byte_rate", "request_percentage"}, &both: {"consumer_byte_rate"},
		&ip: {"connection_creation_rate"},
	} {
		for _, name := range names {
			if err := alter(*entity, name, nil); err != nil {
				t.Error(err)
			}
		}
	}
	if b := encoded(t, m.img()); bytes.Contains(b, []byte("quota")) {
		t.Errorf("after the last quota, the Image is %s", b)
	}
}

func TestRevokedCertificates(t *testing.T) {
	m := cluster(t, 1)
	m.must(&RevokeCertificates{Serials: []string{"1f", "2"}, At: 3})
	m.must(&RevokeCertificates{Serials: []string{"1f"}, At: 4})
	if s := m.img().Security(); !s.Revoked["1f"] || len(s.Revoked) != 2 || s.ChangedAt != 3 {
		t.Errorf("%+v", s)
	}
	for _, serial := range []string{"", "01", "1F", "0x1", strings.Repeat("1", 65)} {
		if r := m.do(&RevokeCertificates{Serials: []string{serial}}); !errors.Is(r.Err, ErrInvalidRequest) {
			t.Errorf("%q: %v", serial, r.Err)
		}
	}
}

// TestManyUsersAndACLs: a change in a large cluster takes milliseconds. Only a benchmark judges that.
func TestManyUsersAndACLs(t *testing.T) {
	if testkit.Racing {
		t.Skip("one goroutine: slow, and no races to find")
	}
	const n = 10_000
	m := cluster(t, 1)
	m.superuser("admin")
	users, acls := make([]UserChange, n), make([]acl.ACL, n)
	for i := range n {
		users[i] = UserChange{Name: fmt.Sprint("user-", i), Set: map[string]Verifier{"SCRAM-SHA-256": verifier(32)}}
		acls[i] = allow(users[i].Name, fmt.Sprint("topic-", i))
	}
	if err := m.users(users...); err != nil {
		t.Fatal(err)
	}
	m.must(&AlterACLs{Create: acls})
	start := time.Now()
	const changes = 20
	for i := range changes {
		m.must(&AlterACLs{Create: []acl.ACL{allow("admin", fmt.Sprint("t", i))}})
		if err := m.users(UserChange{
			Name: fmt.Sprint("new-", i),
			Set:  map[string]Verifier{"SCRAM-SHA-256": verifier(32)},
		}); err != nil {
			t.Fatal(err)
		}
	}
	each := time.Since(start) / (2 * changes)
	t.Logf("a change takes %v", each)
	if testkit.JudgesTimes && each > 500*time.Millisecond {
		t.Error("that is far too slow")
	}
	b := encoded(t, m.img())
	img, err := ReadImage(bytes.NewReader(b))
	if err != nil || !bytes.Equal(b, encoded(t, img)) {
		t.Fatalf("the image read back differs: %v", err)
	}
	if len(img.Security().Rules.ACLs()) != n+changes || !img.Security().Superuser("User:admin") {
		t.Error("rules are missing")
	}
}

func TestListeners(t *testing.T) {
	m := cluster(t, 1)
	plain := encoded(t, m.img())
	outside := Listener{"outside", "kafka-1.example.com", 9094}
	m.must(&SetListeners{Node: 1, Listeners: []Listener{{"host", "localhost", 19092}, outside}})
	m.must(registration(1, 1, 0))
	if l := m.img().Broker(1).Listeners; len(l) != 2 || l[1] != outside {
		t.Errorf("after another registration: %v", l)
	}
	for name, bad := range map[string]*SetListeners{
		"unknown node": {Node: 9}, "twice": {Node: 1, Listeners: []Listener{outside, outside}},
		"no port": {Node: 1, Listeners: []Listener{{"a", "b", 0}}},
		"many":    {Node: 1, Listeners: make([]Listener, maxListeners+1)},
	} {
		if r := m.do(bad); r.Err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	m.must(&SetListeners{Node: 1})
	if b := encoded(t, m.img()); len(b) > len(plain)+10 {
		t.Errorf("without further listeners: %s", b)
	}
}
