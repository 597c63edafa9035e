package metadata

import (
	"bytes"
	"errors"
	"net/netip"
	"testing"

	"chronik/internal/base/codec"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/groupconfig"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/security/acl"
)

var clientHost = netip.MustParseAddr("10.0.0.9")

// forClient returns cmd as a user's command, as if the ACL mode were on.
func forClient(t testing.TB, user string, cmd Command) *ForClient {
	t.Helper()
	b, err := Encode(cmd)
	if err != nil {
		t.Fatal(err)
	}
	return &ForClient{Principal: acl.User(user), Host: clientHost, Command: b, cmd: cmd}
}

// TestApplyDecidesAgain holds rule A12 of the design of security: a client whose right was revoked cannot use a node
// with an older Image, which still lets it pass.
func TestApplyDecidesAgain(t *testing.T) {
	m := cluster(t, 1)
	m.topic("orders", 1, 1)
	m.superuser("admin")
	m.must(&SetACLMode{Mode: ACLOn})
	right := allow("a", "orders")
	right.Operation = acl.Delete
	m.must(&AlterACLs{Create: []acl.ACL{right}})
	cmd, err := NewForClient(acl.PrincipalOf("User:a"), clientHost,
		&DeleteTopics{Topics: []TopicRef{{ID: m.img().Topic("orders").ID}}})
	if err != nil || cmd.Kind() != "delete_topics" || FeatureOf(cmd) != feature.Base {
		t.Fatalf("%T, %v", cmd, err)
	}
	if r := m.img().DryRun(cmd); r.Err != nil {
		t.Errorf("with the right: %v", r.Err)
	}
	m.must(&AlterACLs{
		Delete: []acl.Filter{
			{Resource: acl.Topic, Pattern: acl.AnyPattern, Operation: acl.AnyOperation, Permission: acl.AnyPermission},
		},
	})
	if r := m.do(cmd); !errors.Is(r.Err, ErrTopicForbidden) || m.img().Topic("orders") == nil {
		t.Errorf("without the right: %v", r.Err)
	}
	m.must(&AlterACLs{Create: []acl.ACL{right}})
	if res := m.must(cmd).(*DeleteTopicsResult); res.Topics[0].Err != nil || m.img().Topic("orders") != nil {
		t.Errorf("with the right again: %+v", res)
	}
}

// A command that was made before the cluster had any user is still checked when it is applied.
func TestApplyDecidesAfterTheModeIsTurnedOn(t *testing.T) {
	m := cluster(t, 1)
	m.topic("orders", 1, 1)
	cmd, err := NewForClient(acl.PrincipalOf("User:ANONYMOUS"), clientHost,
		&DeleteTopics{Topics: []TopicRef{{Name: "orders"}}})
	if err != nil {
		t.Fatal(err)
	}

	m.superuser("admin")
	m.must(&SetACLMode{Mode: ACLOn})
	if r := m.do(cmd); !errors.Is(r.Err, ErrTopicForbidden) || m.img().Topic("orders") == nil {
		t.Errorf("the deletion: %v", r.Err)
	}
}

// TestRightsOfCommands tries each command with a user that has exactly the permission that it needs, and with one
// without it.
func TestRightsOfCommands(t *testing.T) {
	right := func(op acl.Operation, typ acl.Resource, name string) acl.ACL {
		return acl.ACL{
			Resource:   typ,
			Name:       name,
			Pattern:    acl.Literal,
			Principal:  "User:a",
			Host:       acl.Wildcard,
			Operation:  op,
			Permission: acl.Allow,
		}
	}
	cluster0 := func(op acl.Operation) acl.ACL { return right(op, acl.Cluster, acl.ClusterName) }
	for _, tc := range []struct {
		cmd     Command
		refused *Error
		rights  []acl.ACL // each is enough
	}{
		{
			&CreateTopics{Topics: []NewTopic{{Name: "x"}}}, ErrTopicForbidden, []acl.ACL{
				cluster0(acl.Create), right(acl.Create, acl.Topic, "x"),
			},
		},
		{
			&DeleteTopics{Topics: []TopicRef{{Name: "x"}}}, ErrTopicForbidden,
			[]acl.ACL{cluster0(acl.All), right(acl.Delete, acl.Topic, "x")},
		},
		{
			&CreatePartitions{Topics: []MorePartitions{{Name: "x"}}}, ErrTopicForbidden,
			[]acl.ACL{right(acl.Alter, acl.Topic, "x")},
		},
		{
			&AlterConfigs{Resources: []AlterResource{{Type: ResourceTopic, Name: "x"}}}, ErrTopicForbidden,
			[]acl.ACL{right(acl.AlterConfigs, acl.Topic, "x")},
		},
		{
			&AlterConfigs{Resources: []AlterResource{{Type: ResourceBroker}}}, ErrClusterForbidden,
			[]acl.ACL{cluster0(acl.AlterConfigs)},
		},
		{
			&AlterNodeConfigs{Resources: []AlterResource{{Type: ResourceBroker, Name: "1"}}}, ErrClusterForbidden,
			[]acl.ACL{cluster0(acl.AlterConfigs)},
		},
		{
			&AlterGroupConfigs{Resources: []AlterResource{{Type: ResourceGroup, Name: "x"}}}, ErrGroupForbidden,
			[]acl.ACL{right(acl.AlterConfigs, acl.Group, "x")},
		},
		{&AlterQuotas{Quotas: []QuotaChange{{}}}, ErrClusterForbidden, []acl.ACL{cluster0(acl.AlterConfigs)}},
		{
			&AlterUsers{Users: []UserChange{{Name: "x", Delete: true}}}, ErrClusterForbidden,
			[]acl.ACL{cluster0(acl.Alter)},
		},
		{&AlterACLs{}, ErrClusterForbidden, []acl.ACL{cluster0(acl.Alter)}},
		{&SetACLMode{Mode: ACLOn}, ErrClusterForbidden, []acl.ACL{cluster0(acl.Alter)}},
		{&RevokeCertificates{}, ErrClusterForbidden, []acl.ACL{cluster0(acl.Alter)}},
		{&AssignReplicas{}, ErrClusterForbidden, []acl.ACL{cluster0(acl.Alter)}},
		{&DrainBroker{Node: 1}, ErrClusterForbidden, []acl.ACL{cluster0(acl.Alter)}},
		{&RetireBroker{Node: 9}, ErrClusterForbidden, []acl.ACL{cluster0(acl.Alter)}},
	} {
		m := cluster(t, 1)
		m.superuser("admin")
		m.must(&SetACLMode{Mode: ACLOn})
		if r := m.do(forClient(t, "a", tc.cmd)); !errors.Is(r.Err, tc.refused) {
			t.Errorf("%s without a right: %v", tc.cmd.Kind(), r.Err)
		}
		if r := m.do(forClient(t, "admin", tc.cmd)); errors.Is(r.Err, tc.refused) {
			t.Errorf("%s by a superuser: %v", tc.cmd.Kind(), r.Err)
		}
		for _, right := range tc.rights {
			m := cluster(t, 1)
			m.superuser("admin")
			m.must(&SetACLMode{Mode: ACLOn})
			m.must(&AlterACLs{Create: []acl.ACL{right}})
			if r := m.do(forClient(t, "a", tc.cmd)); errors.Is(r.Err, tc.refused) {
				t.Errorf("%s with %+v: %v", tc.cmd.Kind(), right, r.Err)
			}
		}
	}
}

// TestOnlySuperusersGiveRights holds rule A9 of the design of security.
func TestOnlySuperusersGiveRights(t *testing.T) {
	m := cluster(t, 1)
	m.superuser("admin")
	m.must(&AlterACLs{Create: []acl.ACL{{
		Resource: acl.Cluster, Name: acl.ClusterName, Pattern: acl.Literal,
		Principal: "User:a", Host: acl.Wildcard, Operation: acl.All, Permission: acl.Allow,
	}}})
	password := map[string]Verifier{"SCRAM-SHA-512": verifier(64)}
	user := &AlterUsers{Users: []UserChange{{Name: "x", Set: password}}}
	for _, mode := range []ACLMode{ACLOff, ACLAudit} {
		m.must(&SetACLMode{Mode: mode})
		for _, c := range []Command{user, &AlterACLs{}, &SetACLMode{Mode: ACLAudit}, &RevokeCertificates{}} {
			for name, want := range map[string]*Error{
				"a": ErrSecurityDisabled, "ANONYMOUS": ErrSecurityDisabled, "admin": nil,
			} {
				cmd, err := NewForClient(acl.PrincipalOf(acl.User(name)), clientHost, c)
				if err != nil {
					t.Fatal(err)
				}
				if r := m.img().DryRun(cmd); (r.Err == nil) != (want == nil) || (want != nil && !errors.Is(r.Err, want)) {
					t.Errorf("mode %q, %s by %s: %v", mode, c.Kind(), name, r.Err)
				}
			}
		}
		if r := m.img().DryRun(forClient(t, "b", &DrainBroker{Node: 1})); errors.Is(r.Err, ErrClusterForbidden) {
			t.Errorf("mode %q: %v", mode, r.Err)
		}
	}
	m.must(&SetACLMode{Mode: ACLOn})
	for name, tc := range map[string]struct {
		change UserChange
		want   *Error
	}{
		"a user":                   {user.Users[0], nil},
		"a new superuser":          {UserChange{Name: "a", Superuser: new(true)}, ErrClusterForbidden},
		"a superuser's password":   {UserChange{Name: "admin", Set: password}, ErrClusterForbidden},
		"a superuser's deletion":   {UserChange{Name: "admin", Delete: true}, ErrClusterForbidden},
		"a superuser's revocation": {UserChange{Name: "admin", Superuser: new(false)}, ErrClusterForbidden},
	} {
		r := m.do(forClient(t, "a", &AlterUsers{Users: []UserChange{tc.change}}))
		if (r.Err == nil) != (tc.want == nil) || (tc.want != nil && !errors.Is(r.Err, tc.want)) {
			t.Errorf("%s: %v", name, r.Err)
		}
	}
}

func TestForClientIsDecodedAsAWhole(t *testing.T) {
	m := cluster(t, 1)
	for _, cmd := range []Command{
		&AllocateProducerIDs{Node: 1}, registration(1, 1, 0), &CreateCoordinators{ReplicationFactor: 1},
	} {
		if got, err := NewForClient(acl.PrincipalOf("User:a"), clientHost, cmd); err != nil || got != cmd {
			t.Errorf("%s is %T, %v", cmd.Kind(), got, err)
		}
		if r := m.do(forClient(t, "a", cmd)); !errors.Is(r.Err, ErrBadCommand) {
			t.Errorf("%s: %v", cmd.Kind(), r.Err)
		}
	}
	nested, err := Encode(forClient(t, "a", &DrainBroker{Node: 1}))
	if err != nil {
		t.Fatal(err)
	}
	outer := func(inner string) []byte {
		return []byte(`{"t":"for_client","c":{"principal":"User:a","host":"","command":` + inner + `}}`)
	}
	for _, inner := range []string{string(nested), `7`, `{"t":"drain_broker","c":[]}`} {
		if _, err := Decode(outer(inner)); !errors.Is(err, ErrBadCommand) {
			t.Errorf("%s: %v", inner, err)
		}
	}
	before := encoded(t, m.img())
	if _, err := m.sm.Apply([]raftgroup.Entry{{Index: m.index + 1, Data: outer(`{"t":"newer"}`)}}); !errors.Is(err,
		codec.ErrNewer) {
		t.Errorf("a newer command: %v", err)
	}
	if !bytes.Equal(before, encoded(t, m.img())) {
		t.Error("a newer command changed the image")
	}
}

// Nodes of 0.10 apply the command without the permission, so this one must, too, while they can be its peers.
func TestApplyChecksTheDeadLetterTopic(t *testing.T) {
	for version, want := range map[feature.Version]error{feature.V010: nil, feature.V011: ErrTopicForbidden} {
		m := cluster(t, 1)
		m.must(&SetClusterVersion{Version: version, Nodes: m.img().Nodes()})
		m.superuser("admin")
		m.must(&SetACLMode{Mode: ACLOn})
		right := allow("a", "g")
		right.Resource, right.Operation = acl.Group, acl.AlterConfigs
		m.must(&AlterACLs{Create: []acl.ACL{right}})

		r := m.do(forClient(t, "a", &AlterGroupConfigs{Resources: []AlterResource{{
			Type: ResourceGroup, Name: "g", Ops: []ConfigAlterOp{op(groupconfig.DeadLetterTopic, OpSet, "dlq.other")},
		}}}))
		if !errors.Is(r.Err, want) {
			t.Errorf("version %d: %v", version, r.Err)
		}
	}
}
