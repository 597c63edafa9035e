package group

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
	"testing/synctest"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
)

// clonedGroupOf returns the offsets in a topic of two partitions, as a snapshot of the shard has them.
func clonedGroupOf(t *testing.T, c *Coordinator, topic string) []ClonedGroup {
	t.Helper()
	var blob bytes.Buffer
	testkit.Must(c.sm.view().WriteTo(&blob))
	of := &metadata.Topic{Name: topic, Partitions: []*metadata.Partition{{RaftGroup: 7}, {RaftGroup: 8, Partition: 1}}}
	return testkit.Must(ReadClonedGroups(blob.Bytes(), c.cluster.Image(), of))[topic]
}

// TestReplaceOffsets: offsets of an earlier attempt go, and those of a topic that exists stay (rule K1).
func TestReplaceOffsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newTestCluster(t)
		s := newShard(t, 1, Options{Cluster: cluster})
		defer s.close()
		c := s.elect(0)
		earlier := []ClonedGroup{
			{Group: "a", Offsets: []ClonedOffset{{0, 5, 1, ""}, {1, 6, 1, ""}}},
			{Group: "b", Offsets: []ClonedOffset{{0, 9, 1, ""}}},
		}
		later := []ClonedGroup{{Group: "a", Offsets: []ClonedOffset{{1, 3, 2, "note"}}}}
		testkit.Must(c.ReplaceOffsets(t.Context(), ClonedTopic{Name: "other"}, earlier))
		testkit.Must(c.ReplaceOffsets(t.Context(), ClonedTopic{Name: "new"}, earlier))
		testkit.Must(c.ReplaceOffsets(t.Context(), ClonedTopic{Name: "new"}, later))
		cluster.create("new", 2)
		if _, err := c.ReplaceOffsets(t.Context(), ClonedTopic{Name: "new"}, earlier); !errors.Is(err, ErrTopicExists) {
			t.Errorf("the topic exists: %v", err)
		}
		for topic, want := range map[string][]ClonedGroup{"other": earlier, "new": later} {
			if got := clonedGroupOf(t, c, topic); !reflect.DeepEqual(got, want) {
				t.Errorf("%s has %+v, want %+v", topic, got, want)
			}
		}
	})
}

// TestClonedOffsetsKeepTheKindOfAGroup: a name may belong to the other kind of group by now.
func TestClonedOffsetsKeepTheKindOfAGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{Cluster: newTestCluster(t)})
		defer s.close()
		c := s.elect(0)
		offsets := []ClonedOffset{{1, 4, -1, ""}}
		both := []ClonedGroup{{Group: "billing", Offsets: offsets}, {Group: "jobs", Share: true, Offsets: offsets}}
		testkit.Must(c.ReplaceOffsets(t.Context(), ClonedTopic{Name: "new"}, both[:1]))
		consumers := testkit.Must(c.CloneShareState(t.Context(), both, []ident.RaftGroupID{7, 8}))
		shares := testkit.Must(c.ReplaceOffsets(t.Context(), ClonedTopic{Name: "new"}, both))
		if !reflect.DeepEqual(consumers, []string{"billing"}) || !reflect.DeepEqual(shares, []string{"jobs"}) {
			t.Errorf("left out: %q and %q", consumers, shares)
		}
		if got := clonedGroupOf(t, c, "new"); !reflect.DeepEqual(got, both) {
			t.Errorf("%+v", got)
		}
	})
}
