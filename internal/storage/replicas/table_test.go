package replicas

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/partition"
)

// Replica 12 has succeeded replica 11 on this node. Late events about the former one must not reach it.
func TestAFormerReplicaDoesNotGetItsSuccessor(t *testing.T) {
	table := Table[string]{of: map[ident.RaftGroupID]Entry[string]{7: {12, "successor"}}}
	if got := table.OfReplica(7, 11); got != "" {
		t.Errorf("the former replica finds %q", got)
	}
	if got, ok := table.Take(7, 11); ok || got != "" {
		t.Errorf("the former replica takes %q, %v", got, ok)
	}

	if got := table.OfReplica(7, 12); got != "successor" {
		t.Errorf("the successor finds %q", got)
	}
	if got, ok := table.Take(7, 12); !ok || got != "successor" || table.Get(7) != "" {
		t.Errorf("the successor takes %q, %v, and leaves %q", got, ok, table.Get(7))
	}
}

func TestPutReturnsTheObjectThatItReplaces(t *testing.T) {
	var table Table[string]
	r := new(raftgroup.Replica)
	first := table.Put(r, "a")
	before := table.All()
	second := table.Put(r, "b")

	if first != "" || second != "a" || table.Get(r.Group()) != "b" || len(table.List()) != 1 {
		t.Errorf("%q and %q were replaced, and the table has %v", first, second, table.List())
	}
	if before[r.Group()] != "a" {
		t.Errorf("an earlier result of All has %v", before)
	}
}

// role is a replica that only knows whether it leads.
type role struct {
	partition.Replica
	leads bool
}

func (r role) IsLeader() bool { return r.leads }

func partitionOf(t *testing.T, leads bool) Entry[*partition.Partition] {
	sm := testkit.Must(partition.Opener{}.Open(vfs.NewCrashableMem(), "p", nil, nil)).(*partition.StateMachine)
	t.Cleanup(func() { testkit.NoErr(t, sm.Close()) })
	sm.RoleChanged(1, 1, leads)
	return Entry[*partition.Partition]{Serves: partition.New(role{leads: leads}, sm)}
}

// twoTopics returns metadata in which the topic a has the Raft groups 10 to 12, and b has 13 to 15.
func twoTopics() *metadata.Image {
	const node = `"node":1,"store":"00000000000000000000000000000001"`
	lines := []string{
		`{"format":"chronik-metadata","version":13,"index":9,"level":1,"cluster_id":"c","coordinators":1,` +
			`"next_group":99,"next_replica":99,"next_producer_id":0}`,
		`{"broker":{` + node + `}}`,
		`{"group":{"group":1,"generation":1,"replicas":[{"id":1,` + node + `}]}}`,
	}
	for i, name := range []string{"a", "b"} {
		id := name + strings.Repeat("A", 21)
		lines = append(lines, fmt.Sprintf(`{"topic":{"id":%q,"name":%q,"partitions":3}}`, id, name))
		for p := range 3 {
			lines = append(lines, fmt.Sprintf(
				`{"group":{"group":%d,"topic_id":%q,"partition":%d,"generation":1,"replicas":[{"id":%[1]d,`+node+`}]}}`,
				10+3*i+p, id, p))
		}
	}

	lines = append(lines, fmt.Sprintf(`{"end":%d}`, len(lines)-1))
	return testkit.Must(metadata.ReadImage(strings.NewReader(strings.Join(lines, "\n"))))
}

func TestOnlyPartitionsThatThisNodeLeadsAreListed(t *testing.T) {
	var p Partitions
	p.of = map[ident.RaftGroupID]Entry[*partition.Partition]{
		11: partitionOf(t, false), 12: partitionOf(t, true), 13: partitionOf(t, true),
	}
	wantLed := func(led []LedPartition, want ...ident.RaftGroupID) {
		t.Helper()
		var got []ident.RaftGroupID
		for _, l := range led {
			got = append(got, l.RaftGroup)
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("%v, want %v", got, want)
		}
	}

	wantLed(p.Led(), 12, 13)
	wantLed(p.LedOf(twoTopics(), func(topic *metadata.Topic) bool { return topic.Name == "a" }), 12)
}
