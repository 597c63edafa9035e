package metadata

import (
	"bytes"
	"errors"
	"maps"
	"strings"
	"testing"

	"chronik/internal/cluster/topicconfig"
	"chronik/internal/security/acl"
)

const remote = topicconfig.RemoteStorage

// cloneOf returns a topic "copy" that begins with the backups of a topic of that cluster.
func cloneOf(source *Topic, cluster string) NewTopic {
	o := &Origin{Cluster: cluster, Topic: source.ID, At: 60_000}
	for _, p := range source.Partitions {
		o.Backups = append(o.Backups, OriginBackup{RaftGroup: p.RaftGroup, Index: 5, LeaderTerm: 2})
	}
	return NewTopic{
		Name: "copy", ID: topicID(800), Partitions: int32(len(o.Backups)), ReplicationFactor: 1, FirstTerm: 3,
		Configs: map[string]string{remote: "true"}, Origin: o,
	}
}

func (m *meta) create(n NewTopic) error {
	return asError(m.must(&CreateTopics{Topics: []NewTopic{n}}).(*CreateTopicsResult).Topics[0].Err)
}

func TestUsesTiers(t *testing.T) {
	m := cluster(t, 1)
	m.topic("a", 1, 1)
	for _, step := range []struct {
		op   ConfigAlterOp
		want bool
	}{
		{op("retention.ms", OpSet, "5"), false},
		{op(topicconfig.LocalRetentionMs, OpSet, "4"), true},
		{ConfigAlterOp{Name: topicconfig.LocalRetentionMs, Op: OpDelete}, false},
	} {
		if err := alter(m, ResourceTopic, "a", false, step.op); err != nil || m.img().UsesTiers() != step.want {
			t.Errorf("after the change of %s, it is not %t: %v", step.op.Name, step.want, err)
		}
	}
	m.must(&SetObjectStore{ID: "s"})
	if !m.img().UsesTiers() {
		t.Error("the id of a store does not count")
	}
}

// Rule S30.
func TestTheFirstObjectStoreStays(t *testing.T) {
	m := cluster(t, 1)
	for _, id := range []string{"", strings.Repeat("a", maxObjectStoreID+1)} {
		if err := m.do(&SetObjectStore{ID: id}).Err; !errors.Is(err, ErrBadCommand) {
			t.Errorf("the id %q: %v", id, err)
		}
	}
	m.must(&SetObjectStore{ID: "first"})
	m.must(&SetObjectStore{ID: "first"})
	if err := m.do(&SetObjectStore{ID: "second"}).Err; !errors.Is(err, ErrOtherObjectStore) {
		t.Errorf("a second store: %v", err)
	}
	m.sm.img.Tiers.Ancestors = []string{"old"}
	m.must(&ClearAncestors{})
	if got := m.img().Tiers; got.StoreID != "first" || got.Ancestors != nil {
		t.Errorf("the Image has %+v", got)
	}
}

func TestOriginStaysUntilItIsCleared(t *testing.T) {
	m := cluster(t, 1)
	if err := m.create(cloneOf(m.topic("a", 2, 1), "c")); err != nil {
		t.Fatal(err)
	}
	m.must(&CreatePartitions{Topics: []MorePartitions{{Name: "copy", Count: 3}}})
	before, err := ReadImage(bytes.NewReader(encoded(t, m.img())))
	if err != nil {
		t.Fatal(err)
	}
	c := before.Topic("copy")
	if s := c.Origin.Backup(1); s == nil || s.RaftGroup != before.Topic("a").Partitions[1].RaftGroup {
		t.Errorf("partition 1 begins with %+v", s)
	}
	if c.Origin.Backup(2) != nil || c.Partitions[1].FirstTerm != 3 {
		t.Errorf("the added partition has a snapshot, or the first term is %d", c.Partitions[1].FirstTerm)
	}
	m.must(&ClearOrigin{Topic: c.ID})
	if o := m.img().Topic("copy").Origin; o != nil || o.Backup(0) != nil {
		t.Errorf("the origin is still %+v", o)
	}
	if err := m.do(&ClearOrigin{Topic: topicID(77)}).Err; !errors.Is(err, ErrUnknownTopicID) {
		t.Errorf("an unknown topic: %v", err)
	}
}

func TestRefusedOrigins(t *testing.T) {
	m := cluster(t, 1)
	source := m.topic("a", 2, 1)
	for name, change := range map[string]func(*NewTopic){
		"a path as cluster id": func(n *NewTopic) { n.Origin.Cluster = "../x" },
		"no topic id":          func(n *NewTopic) { n.Origin.Topic = TopicID{} },
		"no snapshots":         func(n *NewTopic) { n.Origin.Backups = nil },
		"too few partitions":   func(n *NewTopic) { n.Partitions = 1 },
	} {
		n := cloneOf(source, "c")
		change(&n)
		if err := m.create(n); !errors.Is(err, ErrBadCommand) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Rule K4.
func TestRightsForAnOrigin(t *testing.T) {
	m := cluster(t, 1)
	m.superuser("admin")
	m.must(&SetACLMode{Mode: ACLOn})
	open, secret, deleted := m.topic("open", 1, 1), m.topic("secret", 1, 1), m.topic("deleted", 1, 1)
	m.must(&DeleteTopics{Topics: []TopicRef{{Name: "deleted"}}})
	creates, reads, readsDeleted := allow("a", "copy"), allow("a", "open"), allow("a", "deleted")
	creates.Operation, reads.Operation, readsDeleted.Operation = acl.Create, acl.Read, acl.Read
	m.must(&AlterACLs{Create: []acl.ACL{creates, reads, readsDeleted}})
	for name, tc := range map[string]struct {
		topic NewTopic
		want  error
	}{
		"a topic that the user may read": {cloneOf(open, "c"), nil},
		"another topic":                  {cloneOf(secret, "c"), ErrTopicForbidden},
		"a deleted topic":                {cloneOf(deleted, "c"), ErrClusterForbidden},
		"a topic of another cluster":     {cloneOf(open, "other"), ErrClusterForbidden},
	} {
		cmd := forClient(t, "a", &CreateTopics{Topics: []NewTopic{tc.topic}})
		if err := m.do(cmd).Err; !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", name, err, tc.want)
		}
	}
}

func TestTieredTopicsAreNeverCompacted(t *testing.T) {
	m := cluster(t, 1)
	m.topic("tiered", 1, 1)
	m.topic("plain", 1, 1)
	tier, compact := op(remote, OpSet, "true"), op("cleanup.policy", OpAppend, "compact")
	allCompact := op("log.cleanup.policy", OpSet, "compact")
	if err := alter(m, ResourceTopic, "tiered", false, tier); err != nil {
		t.Fatal(err)
	}
	internal := NewTopic{Name: "i", ID: topicID(700), Partitions: 1, ReplicationFactor: 1, Internal: true}
	internal.Configs = map[string]string{remote: "true"}
	refused := map[string]error{
		"compaction of a tiered topic": alter(m, ResourceTopic, "tiered", false, compact),
		"both at once":                 alter(m, ResourceTopic, "plain", false, tier, compact),
		"compaction of all topics":     alter(m, ResourceBroker, "", false, allCompact),
		"an internal topic":            m.create(internal),
	}
	err := errors.Join(alter(m, ResourceTopic, "tiered", false, op("cleanup.policy", OpSet, "delete")),
		alter(m, ResourceBroker, "", false, allCompact))
	if err != nil {
		t.Fatalf("compaction of all topics but the tiered one: %v", err)
	}
	refused["tiers while all topics are compacted"] = alter(m, ResourceTopic, "plain", false, tier)
	refused["a clone while all topics are compacted"] = m.create(cloneOf(m.img().Topic("tiered"), "c"))
	for name, err := range refused {
		if !errors.Is(err, ErrInvalidConfig) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAMirrorKeepsItsSettingsForTiers(t *testing.T) {
	m := mirrored(t)
	if err := alter(m, ResourceTopic, "orders", false, op(remote, OpSet, "true")); err != nil {
		t.Fatal(err)
	}
	cmd := m.change("orders", Following)
	cmd.Topics[0].Configs = map[string]string{}
	m.must(cmd)
	if got := m.img().Topic("orders").Configs; !maps.Equal(got, map[string]string{remote: "true"}) {
		t.Errorf("after a change in the source, the settings are %v", got)
	}
	err := m.mirrored("orders", int(m.img().Topic("orders").Revision()))
	if err != nil || !m.img().Topic("orders").Tiered() {
		t.Errorf("after a new copy, the settings are %v: %v", m.img().Topic("orders").Configs, err)
	}
}
