package metadata

import (
	"bytes"
	"errors"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/feature"
	"chronik/internal/security/acl"
)

func forGroup(group string, permission acl.Permission) acl.ACL {
	a := allow("", "orders")
	a.Principal, a.Operation, a.Permission = acl.GroupPrefix+group, acl.Delete, permission
	return a
}

// Rule A34.
func TestGroupACLsAndOlderReleasesExcludeEachOther(t *testing.T) {
	m := cluster(t, 1)
	anna := acl.Principal{Name: "User:anna", Groups: "shop\n"}
	create := &AlterACLs{Create: []acl.ACL{
		forGroup("shop", acl.Allow), forGroup("*", acl.Allow), forGroup("", acl.Deny),
	}}
	if res := m.must(create).(*AlterACLsResult); len(res.Errs) != 3 || m.img().Storable(anna).Groups != "" {
		t.Errorf("an entry of an earlier release: %v", res.Errs)
	}
	if FeatureOf(create) != feature.GroupACLs {
		t.Errorf("the command needs %s", FeatureOf(create))
	}

	m.must(m.raise(true))
	if res := m.must(create).(*AlterACLsResult); len(res.Errs) != 2 || m.img().Storable(anna) != anna {
		t.Errorf("after the upgrade: %v", res.Errs)
	}
	if img := testkit.Must(ReadImage(bytes.NewReader(encoded(t, m.img())))); !img.Security().Rules.HasGroups() {
		t.Error("the checkpoint lacks the ACL")
	}
	if r := m.do(m.holdAt(feature.V07)); !errors.Is(r.Err, ErrInvalidRequest) {
		t.Errorf("the version is lowered: %v", r.Err)
	}

	m.must(&AlterACLs{Delete: []acl.Filter{
		{Resource: acl.Topic, Pattern: acl.AnyPattern, Operation: acl.AnyOperation, Permission: acl.AnyPermission},
	}})
	m.must(m.holdAt(feature.V07))
}

func TestApplyDecidesWithGroups(t *testing.T) {
	m := cluster(t, 1)
	m.must(m.raise(true))
	m.topic("orders", 1, 1)
	m.superuser("admin")
	m.must(&SetACLMode{Mode: ACLOn})
	m.must(&AlterACLs{Create: []acl.ACL{forGroup("shop", acl.Allow), forGroup("guests", acl.Deny)}})
	deletion := &DeleteTopics{Topics: []TopicRef{{Name: "orders"}}}
	for groups, want := range map[acl.Groups]bool{"": false, "shop\n": true, "guests\nshop\n": false} {
		cmd := testkit.Must(NewForClient(acl.Principal{Name: "User:a", Groups: groups}, clientHost, deletion))
		cmd = cmd.(*ForClient).with(deletion) // as after the placement of replicas
		cmd = testkit.Must(Decode(testkit.Must(Encode(cmd))))
		if r := m.img().DryRun(cmd); (r.Err == nil) != want {
			t.Errorf("groups %v: %v", groups, r.Err)
		}
	}
}
