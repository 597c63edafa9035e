package metadata

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/security/acl"
)

func TestGenesisOnceAndFirst(t *testing.T) {
	m := newMeta(t)
	if r := m.do(registration(1, 1, 0)); !errors.Is(r.Err, ErrNoCluster) {
		t.Fatalf("register before genesis: %v", r.Err)
	}
	g := &Genesis{
		ClusterID: "c", Members: founders(map[ident.NodeID]ident.DirectoryID{1: dirID(1)}), Coordinators: 1,
	}
	m.must(g)
	if r := m.do(g); !errors.Is(r.Err, ErrClusterExists) {
		t.Fatalf("second genesis: %v", r.Err)
	}
	if got := m.img().Meta.Founders; len(got) != 1 || got[0].Replica != 1 {
		t.Fatalf("founders %v", got)
	}
	for name, bad := range map[string]*Genesis{
		"no members": {ClusterID: "c", Coordinators: 1},
		"no voter": {
			ClusterID:    "c",
			Coordinators: 1,
			Members:      []GenesisMember{{Node: 1, DirectoryID: dirID(1), Replica: 1, Learner: true}},
		},
		"twice": {ClusterID: "c", Coordinators: 1, Members: []GenesisMember{
			{Node: 1, DirectoryID: dirID(1), Replica: 1}, {Node: 2, DirectoryID: dirID(2), Replica: 1},
		}},
		"no coordinators": {ClusterID: "c", Members: g.Members},
	} {
		if r := newMeta(t).do(bad); !errors.Is(r.Err, ErrBadCommand) {
			t.Errorf("%s: %v", name, r.Err)
		}
	}
}

func TestRefusedCommandChangesNothing(t *testing.T) {
	m := cluster(t, 3)
	m.topic("a", 2, 3)
	before := encoded(t, m.img())
	v := "x"
	for _, c := range []Command{
		&CreateTopics{Topics: []NewTopic{{Name: "b", ID: topicID(90), Partitions: 1, ReplicationFactor: 4}}},
		&CreateTopics{Topics: []NewTopic{{Name: "b", ID: topicID(90), Assignments: [][]ident.NodeID{{1, 1}}}}},
		&CreatePartitions{Topics: []MorePartitions{{Name: "a", Count: 2}}},
		&DeleteTopics{Topics: []TopicRef{{Name: "zz"}}},
		&AlterConfigs{
			Resources: []AlterResource{
				{Type: ResourceTopic, Name: "a", Ops: []ConfigAlterOp{{Name: "retention.ms", Value: &v}}},
			},
		},
		&AlterConfigs{Resources: []AlterResource{{Type: ResourceBroker, Name: "9"}}},
		&AllocateProducerIDs{Node: 9},
		&ReplaceReplica{RaftGroup: 99, Replica: 1},
		&ReplaceReplica{RaftGroup: 2, Replica: 99},
		&ReportMembership{RaftGroup: 2, Generation: 7, Voters: []ident.ReplicaID{1}},
		&SwapMetaVoter{Generation: 99},
		&RetireBroker{Node: 1},
		&RetireBroker{Node: 9},
		registration(1, 9, 8),
	} {
		m.do(c)
		after := encoded(t, m.img())
		after = bytes.Replace(after, fmt.Appendf(nil, `"index":%d`, m.index), fmt.Appendf(nil, `"index":%d`, m.index-1),
			1)
		if !bytes.Equal(before, after) {
			t.Fatalf("%s %+v changed the image:\n%s\n%s", c.Kind(), c, before, after)
		}
		before = encoded(t, m.img())
	}
}

func TestUndecodableEntryIsRefusedLikeAnyOther(t *testing.T) {
	m := cluster(t, 1)
	res, err := m.sm.Apply([]raftgroup.Entry{{Index: m.index + 1, Data: []byte(`{"t":7}`)}})
	if err != nil {
		t.Fatal(err)
	}
	if r := res[0].(*Reply); !errors.Is(r.Err, ErrBadCommand) || m.img().Index != m.index+1 {
		t.Fatalf("%v at %d", r.Err, m.img().Index)
	}
}

// TestNewerCommandStopsTheReplica: nodes of a newer release apply its commands. An
// older node must not continue with another Image.
func TestNewerCommandStopsTheReplica(t *testing.T) {
	for _, data := range []string{
		`{"t":"nonsense"}`, `{"t":"drain_broker","c":{"node":1,"draining":true,"gently":true}}`,
	} {
		m := cluster(t, 1)
		before := encoded(t, m.img())
		_, err := m.sm.Apply([]raftgroup.Entry{{Index: m.index + 1, Data: []byte(data)}})
		if !errors.Is(err, codec.ErrNewer) {
			t.Errorf("%s: %v", data, err)
		}
		if !bytes.Equal(before, encoded(t, m.img())) {
			t.Errorf("%s changed the image", data)
		}
	}
	b := encoded(t, cluster(t, 1).img())
	newer := bytes.Replace(b, []byte(`"version":14`), []byte(`"version":99`), 1)
	if _, err := ReadImage(bytes.NewReader(newer)); !errors.Is(err, codec.ErrNewer) {
		t.Errorf("a snapshot of version 99: %v", err)
	}
}

// drawCommand draws a command that mostly fits the current image.
func drawCommand(t *rapid.T, img *Image, seq *int) Command {
	*seq++
	node := ident.NodeID(rapid.IntRange(1, 6).Draw(t, "node"))
	name := rapid.SampledFrom([]string{"a", "b", "c.d", "c_d", "e"}).Draw(t, "topic")
	groups := slices.Collect(img.RaftGroups())
	group := func() *Partition { return groups[rapid.IntRange(0, len(groups)-1).Draw(t, "group")] }
	replica := func(p *Partition) ident.ReplicaID {
		return p.Replicas[rapid.IntRange(0, len(p.Replicas)-1).Draw(t, "replica")].ID
	}
	switch rapid.IntRange(0, 15).Draw(t, "kind") {
	case 14, 15:
		return drawSecurity(t)
	case 0, 1:
		c := registration(int(node), rapid.IntRange(1, 20).Draw(t, "store"), 0)
		c.Previous = img.DirectoryIDOf(node)
		c.Rack = rapid.SampledFrom([]string{"", "x", "y"}).Draw(t, "rack")
		return c
	case 2, 3:
		return &CreateTopics{Topics: []NewTopic{{
			Name: name, ID: topicID(*seq), Partitions: rapid.Int32Range(0, 5).Draw(t, "partitions"),
			ReplicationFactor: int16(rapid.IntRange(0, 4).Draw(t, "rf")), ClampReplication: rapid.Bool().Draw(t,
				"clamp"),
			Configs: map[string]string{"retention.ms": "5", "cleanup.policy": "compact"},
		}}}
	case 4:
		return &CreatePartitions{Topics: []MorePartitions{{Name: name, Count: rapid.Int32Range(1, 8).Draw(t, "count")}}}
	case 5:
		return &DeleteTopics{Topics: []TopicRef{{Name: name}}}
	case 6:
		v := rapid.SampledFrom([]string{"1", "compact", "x"}).Draw(t, "value")
		return &AlterConfigs{Resources: []AlterResource{
			{
				Type: ResourceTopic,
				Name: name,
				Ops: []ConfigAlterOp{
					{Name: "cleanup.policy", Op: ConfigOp(rapid.IntRange(0, 4).Draw(t, "op")), Value: &v},
				},
			},
			{
				Type: ResourceBroker,
				Name: rapid.SampledFrom([]string{"", "1", "7"}).Draw(t, "broker"),
				Ops:  []ConfigAlterOp{{Name: "log.retention.ms", Value: &v}},
			},
		}}
	case 7:
		return &AllocateProducerIDs{Node: node}
	case 8:
		if rapid.Bool().Draw(t, "transactions") {
			return &CreateTxnCoordinators{Partitions: rapid.Int32Range(0, 3).Draw(t, "shards"), ReplicationFactor: 2}
		}
		return &CreateCoordinators{ReplicationFactor: 3}
	case 9:
		p := group()
		return &ReplaceReplica{
			RaftGroup: p.RaftGroup, Replica: replica(p), Node: node, Move: rapid.Bool().Draw(t, "move"),
		}
	case 10:
		p := group()
		var voters []ident.ReplicaID
		for _, r := range p.Replicas {
			if r.Joining || p.Successor(r.ID) == nil {
				voters = append(voters, r.ID)
			}
		}
		return &ReportMembership{RaftGroup: p.RaftGroup, Generation: p.Generation, Voters: voters}
	case 11:
		return &AssignReplicas{RaftGroups: []NewAssignment{{
			RaftGroup: group().RaftGroup, Nodes: rapid.SliceOfN(rapid.Map(rapid.IntRange(1, 5),
				func(n int) ident.NodeID { return ident.NodeID(n) }), 0, 3).Draw(t, "assignment"),
		}}}
	case 12:
		return &BeginMoves{RaftGroups: []ident.RaftGroupID{group().RaftGroup, group().RaftGroup, 999}}
	default:
		if rapid.Bool().Draw(t, "retire") {
			return &RetireBroker{Node: node, Forever: rapid.Bool().Draw(t, "forever")}
		}
		return &SwapMetaVoter{Generation: img.Meta.Generation, Dead: replica(img.Meta), With: replica(img.Meta)}
	}
}

// A history of commands gives the same bytes in batches of any size, also from a snapshot on,
// and all indexes of the image agree.
func TestApplyIsDeterministic(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		m := cluster(t, 4)
		prefix := encoded(t, m.img())
		var entries []raftgroup.Entry
		seq := 0
		for range rapid.IntRange(1, 40).Draw(rt, "commands") {
			c := drawCommand(rt, m.img(), &seq)
			b, err := Encode(c)
			if err != nil {
				rt.Fatal(err)
			}
			m.do(c)
			entries = append(entries, raftgroup.Entry{Index: m.index, Data: b})
			checkImage(rt, m.img())
		}
		want := encoded(t, m.img())

		other := newMeta(t)
		if err := other.sm.Install("g2", prefix); err != nil {
			rt.Fatal(err)
		}
		for len(entries) > 0 {
			n := rapid.IntRange(1, len(entries)).Draw(rt, "batch")
			if _, err := other.sm.Apply(entries[:n]); err != nil {
				rt.Fatal(err)
			}
			entries = entries[n:]
		}
		if got := encoded(t, other.img()); !bytes.Equal(got, want) {
			rt.Fatalf("one by one:\n%s\nin batches from a snapshot:\n%s", want, got)
		}
	})
}

type fataler interface{ Fatalf(string, ...any) }

// checkImage checks that the image's indexes agree and that ids are unique.
func checkImage(t fataler, img *Image) {
	checkCensus(t, img)
	seen := map[ident.ReplicaID]bool{}
	onNodes := 0
	for p := range img.RaftGroups() {
		if read := (&raftGroupLine{
			RaftGroup: p.RaftGroup, Txn: p.Kind == ident.KindTxn,
			TopicID: p.TopicID,
		}).kind(); read != p.Kind {
			t.Fatalf("%s has kind %d, which is read back as %d", p.Name(), p.Kind, read)
		}
		for _, r := range p.Replicas {
			if seen[r.ID] || r.ID >= img.NextReplica {
				t.Fatalf("%s: replica id %d twice or never given", p.Name(), r.ID)
			}
			seen[r.ID] = true
			if r.Replaces != 0 && (!r.Joining || p.Replica(r.Replaces) == nil) {
				t.Fatalf("%s: %+v replaces nobody", p.Name(), r)
			}
		}
		if m := p.Move; m != nil {
			possible := len(m.Nodes) > 0
			if m.Cancelled {
				possible = m.Begun
			}
			if !possible || m.Cancelled != (len(m.Abandoned) > 0) {
				t.Fatalf("%s: %+v", p.Name(), m)
			}
		}
		for _, id := range p.Removing {
			if p.Replica(id) != nil {
				t.Fatalf("%s: %d is wanted and to be removed", p.Name(), id)
			}
		}
		onNodes += len(p.Replicas)
		if p.RaftGroup >= img.NextRaftGroup {
			t.Fatalf("%s: group id %d never given", p.Name(), p.RaftGroup)
		}
	}
	indexed := 0
	for _, k := range img.tree.byNode.Scan {
		_ = k
		indexed++
	}
	if indexed != onNodes {
		t.Fatalf("%d replicas by node, %d in groups", indexed, onNodes)
	}
	groups := 1 + len(img.Coordinators) + len(img.TxnCoordinators)
	for _, shards := range [][]*Partition{img.Coordinators, img.TxnCoordinators} {
		for i, p := range shards {
			if img.Partition(p.RaftGroup) != p || int(p.Partition) != i {
				t.Fatalf("%s is not the group's", p.Name())
			}
		}
	}
	for tp := range img.Topics() {
		if img.TopicByID(tp.ID) != tp {
			t.Fatalf("topic %s by id differs", tp.Name)
		}
		for i, p := range tp.Partitions {
			if img.Partition(p.RaftGroup) != p || int(p.Partition) != i {
				t.Fatalf("%s is not the group's", p.Name())
			}
		}
		groups += len(tp.Partitions)
	}
	if groups != img.RaftGroupCount() {
		t.Fatalf("%d groups by owner, %d by id", groups, img.RaftGroupCount())
	}
	if img.Meta != img.Partition(ident.MetaRaftGroup) {
		t.Fatalf("Meta is not group 1")
	}
}

func TestPublishedImageNeverChanges(t *testing.T) {
	m := cluster(t, 3)
	m.topic("a", 3, 3)
	old := m.img()
	before := encoded(t, old)
	m.must(registration(2, 22, 2))
	m.must(&CreatePartitions{Topics: []MorePartitions{{Name: "a", Count: 9}}})
	m.must(&DeleteTopics{Topics: []TopicRef{{Name: "a"}}})
	m.topic("a", 1, 1)
	old.DryRun(&DeleteTopics{Topics: []TopicRef{{Name: "a"}}})
	if !bytes.Equal(before, encoded(t, old)) {
		t.Fatal("an image changed after it was published")
	}
}

func TestCheckpointOfTenThousandPartitions(t *testing.T) {
	if testkit.Racing {
		t.Skip("a large image and one goroutine: slow, and no races to find")
	}
	m := cluster(t, 5)
	start := time.Now()
	m.topic("big", 10_000, 3)
	took := time.Since(start)
	start = time.Now()
	b := encoded(t, m.img())
	wrote := time.Since(start)
	start = time.Now()
	img, err := ReadImage(bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}
	read := time.Since(start)
	if !bytes.Equal(b, encoded(t, img)) {
		t.Fatal("the image read back differs")
	}
	checkImage(t, img)
	start = time.Now()
	res := m.must(registration(3, 33, 3)).(*RegisterResult)
	if res.Lost < 5_000 {
		t.Fatalf("only %d replicas lost", res.Lost)
	}
	t.Logf("create %v, write %v (%d bytes), read %v, lose a store %v", took, wrote, len(b), read, time.Since(start))
	if testkit.JudgesTimes && took+wrote+read+time.Since(start) > time.Minute {
		t.Fatal("far too slow")
	}
}

func TestReadImageRefuses(t *testing.T) {
	m := cluster(t, 3)
	m.topic("a", 2, 3)
	m.must(&CreateCoordinators{ReplicationFactor: 3})
	good := string(encoded(t, m.img()))
	lines := strings.SplitAfter(strings.TrimSuffix(good, "\n"), "\n")
	without := func(i int) string {
		return strings.Join(slices.Delete(slices.Clone(lines), i, i+1), "")
	}
	for name, bad := range map[string]string{
		"empty":         "",
		"no end":        without(len(lines) - 1),
		"a line lost":   without(2),
		"version":       strings.Replace(good, `"version":14`, `"version":99`, 1),
		"format":        strings.Replace(good, "chronik-metadata", "chronik-other", 1),
		"unknown field": strings.Replace(good, `"broker":`, `"brokers":`, 1),
		"id not given":  strings.Replace(good, `"next_replica":`, `"next_replica":1,"x":`, 1),
		"behind":        good + "{}\n",
	} {
		if _, err := ReadImage(strings.NewReader(bad)); !errors.Is(err, ErrCorruptImage) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := ReadImage(strings.NewReader(good)); err != nil {
		t.Fatal(err)
	}
}

// TestUnreadableImageDoesNotOpen: a replica whose image cannot be read does not open, not even as
// an empty one, and the node's Image stays (docs/internals/architecture.md, "What never happens", 7).
func TestUnreadableImageDoesNotOpen(t *testing.T) {
	m := cluster(t, 3)
	m.topic("a", 2, 3)
	good := encoded(t, m.img())
	bad := good[:len(good)/2]
	cache := NewCache()
	if sm, err := Open(cache)(nil, "g1", bad, nil); !errors.Is(err, ErrCorruptImage) {
		t.Errorf("opened %v, %v", sm, err)
	}
	before := m.img()
	if err := m.sm.Install("g2", bad); !errors.Is(err, ErrCorruptImage) {
		t.Errorf("installed: %v", err)
	}
	if m.img() != before || m.sm.Image() != before || cache.Image().Index != 0 {
		t.Error("an image changed")
	}
}

func FuzzReadImage(f *testing.F) {
	testkit.AddCorpus(f)
	m := cluster(f, 3)
	m.topic("a", 2, 3)
	m.must(&CreateCoordinators{ReplicationFactor: 3})
	m.must(registration(2, 22, 2))
	f.Add(encoded(f, m.img()))
	m.must(registration(4, 4, 0))
	p := m.placed("b", 1, 2)
	m.place(p.RaftGroup, 1, 4)
	m.begin(p.RaftGroup)
	m.place(p.RaftGroup, 2)
	m.must(registration(5, 5, 0))
	m.must(&RetireBroker{Node: 5, Forever: true})
	f.Add(encoded(f, m.img()))
	m.must(&CreateTxnCoordinators{Partitions: 2, ReplicationFactor: 1})
	f.Add(encoded(f, m.img()))
	m.superuser("admin")
	m.must(&AlterACLs{Create: []acl.ACL{allow("a", "orders")}, At: 8})
	m.must(&AlterQuotas{
		Quotas: []QuotaChange{
			{
				Entity: map[string]string{QuotaIP: ""},
				Limits: map[string]*float64{"connection_creation_rate": new(12.0)},
			},
		},
	})
	m.must(&RevokeCertificates{Serials: []string{"1a"}, At: 10})
	f.Add(encoded(f, m.img()))
	m.must(&SetObjectStore{ID: "s"})
	m.must(&CreateTopics{Topics: []NewTopic{cloneOf(m.img().Topic("a"), "c")}})
	f.Add(encoded(f, m.img()))
	f.Add(encoded(f, emptyImage()))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		img, err := ReadImage(bytes.NewReader(b))
		if err != nil {
			return
		}
		again, err := ReadImage(bytes.NewReader(encoded(t, img)))
		if err != nil {
			t.Fatalf("cannot read back: %v", err)
		}
		if !bytes.Equal(encoded(t, img), encoded(t, again)) {
			t.Fatal("differs when read back")
		}
	})
}

func FuzzDecodeCommand(f *testing.F) {
	testkit.AddCorpus(f)
	v := "compact"
	for _, c := range []Command{
		&Genesis{
			ClusterID: "c", Members: []GenesisMember{{Node: 1, DirectoryID: dirID(1), Replica: 1}}, Coordinators: 1,
		},
		registration(1, 2, 1),
		&CreateTopics{
			Topics: []NewTopic{
				{
					Name:        "a",
					ID:          topicID(1),
					Assignments: [][]ident.NodeID{{1, 2}},
					Configs:     map[string]string{"x": "y"},
				},
			},
		},
		&CreatePartitions{Topics: []MorePartitions{{Name: "a", Count: 3}}},
		&DeleteTopics{Topics: []TopicRef{{ID: topicID(4)}}},
		&AlterConfigs{
			Resources: []AlterResource{
				{Type: ResourceTopic, Name: "a", Ops: []ConfigAlterOp{{Name: "cleanup.policy", Value: &v}}},
			},
		},
		&AllocateProducerIDs{Node: 1}, &CreateCoordinators{ReplicationFactor: 3},
		&CreateTxnCoordinators{Partitions: 2, ReplicationFactor: 3},
		&ReplaceReplica{RaftGroup: 2, Replica: 3, Node: 1, Move: true}, &SwapMetaVoter{1, 2, 3},
		&ReportMembership{RaftGroup: 2, Generation: 3, Voters: []ident.ReplicaID{1}}, &RetireBroker{1, true},
		&DrainBroker{1, true},
		&AssignReplicas{
			RaftGroups: []NewAssignment{{RaftGroup: 2, Generation: 1, Nodes: []ident.NodeID{3}}, {RaftGroup: 2}},
		},
		&BeginMoves{RaftGroups: []ident.RaftGroupID{2}},
		&AlterUsers{
			Users: []UserChange{
				{Name: "a", Superuser: new(true), Set: map[string]Verifier{"SCRAM-SHA-256": verifier(32)}},
			},
			Secret: NewSecret(),
		},
		&AlterACLs{Create: []acl.ACL{allow("a", "x")}, Delete: []acl.Filter{{Host: new("*")}}},
		&SetACLMode{Mode: ACLAudit},
		&AlterQuotas{
			Quotas: []QuotaChange{
				{Entity: map[string]string{QuotaUser: ""}, Limits: map[string]*float64{"request_percentage": new(1.5)}},
			},
		},
		&RevokeCertificates{Serials: []string{"1f"}},
		&SetListeners{Node: 1, Listeners: []Listener{{"outside", "h", 9094}}},
		&SetObjectStore{ID: "s"}, &ClearAncestors{}, &ClearOrigin{Topic: topicID(1)},
		&CreateTopics{
			Topics: []NewTopic{cloneOf(&Topic{ID: topicID(1), Partitions: []*Partition{{RaftGroup: 2}}}, "c")},
		},
		forClient(f, "a", &DeleteTopics{Topics: []TopicRef{{Name: "a"}}}),
	} {
		b, err := Encode(c)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		c, err := Decode(b)
		if err != nil {
			if !errors.Is(err, ErrBadCommand) && !errors.Is(err, codec.ErrNewer) {
				t.Fatalf("error of another kind: %v", err)
			}
			return
		}
		m := cluster(t, 3)
		m.topic("a", 1, 2)
		m.do(c)
		checkImage(t, m.img())
		again, err := Encode(c)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Decode(again); err != nil {
			t.Fatal(err)
		}
	})
}

func TestRepliesSurviveForwarding(t *testing.T) {
	m := cluster(t, 3)
	for _, c := range []Command{
		registration(1, 1, 0),
		&CreateTopics{
			Topics: []NewTopic{{Name: "a", ID: topicID(1), Partitions: 1, ReplicationFactor: 1}, {Name: "b"}},
		},
		&AllocateProducerIDs{Node: 1},
		&AllocateProducerIDs{Node: 9},
		&DeleteTopics{Topics: []TopicRef{{Name: "a"}}},
		&DrainBroker{Node: 1, Draining: true},
		&CreateCoordinators{ReplicationFactor: 1},
		&CreateTxnCoordinators{ReplicationFactor: 1},
		&CreateTxnCoordinators{Partitions: 2, ReplicationFactor: 1},
		&AssignReplicas{
			RaftGroups: []NewAssignment{{RaftGroup: ident.MetaRaftGroup}, {RaftGroup: 3, Nodes: []ident.NodeID{2}}},
		},
		&BeginMoves{RaftGroups: []ident.RaftGroupID{3}},
		&AlterUsers{Users: []UserChange{{Name: "a", Superuser: new(true)}, {Name: ""}}, Secret: NewSecret()},
		&AlterACLs{Create: []acl.ACL{allow("a", "x"), {}}},
		&AlterACLs{
			Delete: []acl.Filter{
				{
					Resource:   acl.AnyResource,
					Pattern:    acl.AnyPattern,
					Operation:  acl.AnyOperation,
					Permission: acl.AnyPermission,
				}, {},
			},
		},
		&AlterQuotas{Quotas: []QuotaChange{{}}},
		&SetACLMode{Mode: "x"},
		forClient(t, "a", &CreateTopics{Topics: []NewTopic{{Name: "b"}}}),
		forClient(t, "b", &SetACLMode{}),
	} {
		r := m.do(c)
		b, err := EncodeReply(r)
		if err != nil {
			t.Fatal(err)
		}
		got, err := DecodeReply(c.Kind(), b)
		if err != nil {
			t.Fatal(err)
		}
		if r.Err != nil && (!errors.Is(got.Err, r.Err) || codeOf(got.Err) != codeOf(r.Err)) {
			t.Errorf("%s: error %v became %v", c.Kind(), r.Err, got.Err)
		}
		if got.Index != r.Index || fmt.Sprintf("%#v", got.Result) == "" || (got.Result == nil) != (r.Result == nil) {
			t.Errorf("%s: %+v became %+v", c.Kind(), r, got)
		}
		b2, err := EncodeReply(got)
		if err != nil || !bytes.Equal(b, b2) {
			t.Errorf("%s: %s became %s (%v)", c.Kind(), b, b2, err)
		}
	}
	b, err := EncodeReply(&Reply{Err: errors.New("boom")})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := DecodeReply("retire_broker", b); err != nil || got.Err == nil || codeOf(got.Err) != -1 {
		t.Fatalf("%+v %v", got, err)
	}
	if codeOf(ErrTopicExists.with("x")) != 36 || !errors.Is(ErrTopicExists.with("x"), ErrTopicExists) ||
		errors.Is(ErrTopicExists, ErrUnknownTopic) {
		t.Fatal("error codes")
	}
}
