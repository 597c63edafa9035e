package metadata

import (
	"bytes"
	"maps"
	"slices"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
)

// TestWithFound: groups that are younger than an Image are added from their backups;
// the others are left out, with a reason.
func TestWithFound(t *testing.T) {
	m := cluster(t, 3)
	old := m.topic("old", 2, 2)
	gone := m.topic("gone", 1, 1)
	m.must(&DeleteTopics{Topics: []TopicRef{{Name: "gone"}}})
	img := m.img()
	next := img.NextRaftGroup
	whole := func() []Found {
		return []Found{
			// 0 and 1 have no backup
			{RaftGroup: next + 2, Kind: ident.KindPartition, Topic: "young", TopicID: topicID(70), Partition: 2},
			{RaftGroup: next + 3, Kind: ident.KindPartition, Topic: "young", TopicID: topicID(70), Partition: 3},
			{RaftGroup: next + 4, Kind: ident.KindPartition, Topic: "old", TopicID: old.ID, Partition: 2}, // newer
			{RaftGroup: next + 6, Kind: ident.KindOffsets, Partition: 1},
			{RaftGroup: next + 8, Kind: ident.KindTxn, Partition: 1},
		}
	}
	for _, tc := range []struct {
		name  string
		found []Found
		added []string
		left  []ident.RaftGroupID
	}{
		{"nothing", nil, nil, nil},
		{
			"known", []Found{{
				RaftGroup: old.Partitions[0].RaftGroup, Kind: ident.KindPartition, Topic: "x",
				TopicID: topicID(71),
			}}, nil, nil,
		},
		{
			"deleted", []Found{{
				RaftGroup: gone.Partitions[0].RaftGroup, Kind: ident.KindPartition, Topic: "gone",
				TopicID: gone.ID,
			}}, nil, []ident.RaftGroupID{gone.Partitions[0].RaftGroup},
		},
		{
			"younger", whole(),
			[]string{
				"young-0", "young-1", "young-2", "young-3", "old-2", "__consumer_offsets-0",
				"__consumer_offsets-1", "__transaction_state-0", "__transaction_state-1",
			},
			nil,
		},
		{
			"a name that is taken",
			[]Found{{RaftGroup: next, Kind: ident.KindPartition, Topic: "old", TopicID: topicID(72)}},
			nil,
			[]ident.RaftGroupID{next},
		},
		{
			"no id for the partition before",
			[]Found{{RaftGroup: next, Kind: ident.KindPartition, Topic: "young", TopicID: topicID(70), Partition: 1}},
			nil,
			[]ident.RaftGroupID{next},
		},
		{
			"the id before is another's",
			[]Found{
				{RaftGroup: next + 1, Kind: ident.KindPartition, Topic: "young", TopicID: topicID(70), Partition: 1},
				{RaftGroup: next, Kind: ident.KindPartition, Topic: "other", TopicID: topicID(73)},
			},
			[]string{"other-0"},
			[]ident.RaftGroupID{next + 1},
		},
		{
			"falling ids",
			[]Found{
				{RaftGroup: next + 1, Kind: ident.KindPartition, Topic: "young", TopicID: topicID(70)},
				{RaftGroup: next, Kind: ident.KindPartition, Topic: "young", TopicID: topicID(70), Partition: 1},
			},
			nil,
			[]ident.RaftGroupID{next, next + 1},
		},
		{
			"twice",
			[]Found{
				{RaftGroup: next, Kind: ident.KindPartition, Topic: "young", TopicID: topicID(70)},
				{RaftGroup: next + 1, Kind: ident.KindPartition, Topic: "young", TopicID: topicID(70)},
			},
			nil,
			[]ident.RaftGroupID{next, next + 1},
		},
		{
			"unknown kind",
			[]Found{{RaftGroup: next, Kind: 9, Topic: "young", TopicID: topicID(70)}},
			nil,
			[]ident.RaftGroupID{next},
		},
		{
			"no topic",
			[]Found{{RaftGroup: next, Kind: ident.KindPartition}},
			nil,
			[]ident.RaftGroupID{next},
		},
		{
			"too many shards",
			[]Found{{RaftGroup: next + 9, Kind: ident.KindOffsets, Partition: 2}},
			nil,
			[]ident.RaftGroupID{next + 9},
		},
		{
			"absurd partition",
			[]Found{{
				RaftGroup: 1 << 60, Kind: ident.KindPartition, Topic: "young", TopicID: topicID(70),
				Partition: 1<<31 - 1,
			}},
			nil,
			[]ident.RaftGroupID{1 << 60},
		},
		{
			"partition below those known",
			[]Found{{RaftGroup: next, Kind: ident.KindPartition, Topic: "old", TopicID: old.ID, Partition: 1}},
			nil,
			[]ident.RaftGroupID{next},
		},
	} {
		got, left := img.WithFound(tc.found)
		for _, g := range tc.left {
			if left[g] == "" {
				t.Errorf("%s: group %d is not left out", tc.name, g)
			}
			testkit.GoldenStep(t, tc.name, left[g])
		}
		if len(left) != len(tc.left) {
			t.Errorf("%s: left out %v", tc.name, slices.Collect(maps.Keys(left)))
		}
		var added []string
		for p := range got.RaftGroups() {
			if img.Partition(p.RaftGroup) == nil {
				added = append(added, p.Name())
				if nodes := p.ReplicaNodes(); len(nodes) != 3 || nodes[0] == nodes[1] {
					t.Errorf("%s: %s on nodes %v", tc.name, p.Name(), nodes)
				}
			}
		}
		slices.Sort(added)
		slices.Sort(tc.added)
		if !slices.Equal(added, tc.added) {
			t.Errorf("%s: added %v, want %v", tc.name, added, tc.added)
		}
		// It is an Image like any other, also after a recovery.
		rec := got.Recovered(Recovery{ClusterID: "new", Index: 99, Node: 7, DirectoryID: dirID(9)})
		if _, err := ReadImage(bytes.NewReader(encoded(t, rec))); err != nil {
			t.Errorf("%s: %v", tc.name, err)
		}
	}
	if got, _ := img.WithFound(whole()); got.Topic("young").Partitions[2].RaftGroup != next+2 ||
		got.Topic("young").Partitions[0].RaftGroup != next || got.NextRaftGroup != next+9 {
		t.Errorf("group ids: %+v", got.Topic("young"))
	}
}
