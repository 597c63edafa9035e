package group

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
)

const (
	keptTopicID    = "t\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x09"
	keptBoundEntry = "\x01\x0f\x00\x00\x00\x00\x00\x00\x00\x05" + "\x01g\x01" + "\x01t" + keptTopicID + "\x07\x01\x04\x06" +
		"\x01\x01\x00\x00\x00\x00\x00\x00\x00\x05" + "\x01g\x01\x01t\x00\x0e\x06\x01m\x00"
	keptBoundState = "CHRKGRP6\x0a\x00\x01" + "\x01g\x01t\x00\x0e\x06\x01m\x0a\x00" + "\x00\x00" + "\x00" + "\x00\x00" +
		"\x01\x01g\x01t" + keptTopicID + "\x07\x01\x04" + "END"
)

func TestKeptFormatsOfBindings(t *testing.T) {
	b := binding{metadata.TopicID{0: 't', 15: 9}, 7, true, 2}
	commit := encodeCommit(5, "g", []committed{{"t", 0, Offset{Offset: 7, LeaderEpoch: 3, Metadata: "m"}}})
	if entry := encodeBound(5, boundEntry{"g", []boundTopic{{"t", b, 6}}, commit}); string(entry) != keptBoundEntry {
		t.Errorf("the entry is %q", entry)
	}
	st := newState()
	if err := st.apply([]byte(keptBoundEntry)); err != nil || string(stateBytes(t, st)) != keptBoundState {
		t.Errorf("the state is %q, %v", stateBytes(t, st), err)
	}
	back, err := readState([]byte(keptBoundState))
	if err != nil || string(stateBytes(t, back)) != keptBoundState {
		t.Errorf("the state differs when it is read: %v", err)
	}

	for i := range keptBoundState {
		if _, err := readState([]byte(keptBoundState[:i])); !errors.Is(err, ErrCorrupt) {
			t.Errorf("the first %d bytes: %v", i, err)
		}
	}
	nested := encodeBound(5, boundEntry{group: "g", commit: []byte(keptBoundEntry)})
	if err := newState().apply(nested); !errors.Is(err, ErrCorrupt) {
		t.Errorf("bindings within bindings: %v", err)
	}
}

// createWithID creates the topic "t" with two partitions and an id that ends with a byte.
func (c *testCluster) createWithID(last byte) {
	c.apply(&metadata.CreateTopics{Topics: []metadata.NewTopic{
		{Name: "t", ID: metadata.TopicID{0: 't', 15: last}, Partitions: 2, ReplicationFactor: 1},
	}})
}

// delete deletes "t", and tells no coordinator.
func (c *testCluster) delete() {
	c.apply(&metadata.DeleteTopics{Topics: []metadata.TopicRef{{Name: "t"}}})
}

func (c *testCluster) recreate() {
	c.delete()
	c.createWithID(1)
}

func (c *testCluster) grow(partitions int32) {
	c.apply(&metadata.CreatePartitions{Topics: []metadata.MorePartitions{{Name: "t", Count: partitions}}})
}

// mirror lets a mirror replace "t" with a topic of the same id.
func (c *testCluster) mirror() {
	if c.Image().Mirror("east") == nil {
		c.apply(&metadata.PutMirror{Mirror: metadata.Mirror{Name: "east", Cluster: "east", From: []string{"h:1"}}})
	}
	old := c.Image().Topic("t")
	c.apply(&metadata.CreateTopics{Topics: []metadata.NewTopic{{
		Name: "t", ID: old.ID, Partitions: 2, ReplicationFactor: 1, FirstTerm: 5_000_000, Replaces: old.Revision(),
		Mirroring: &metadata.Mirroring{Mirror: "east", SourceID: old.ID, Via: []string{"east"}, State: metadata.Following},
	}}})
	if c.Image().Topic("t").CreatedAt == old.CreatedAt {
		c.t.Fatal("the topic was not replaced")
	}
}

// starts returns the answer to a consumer of "g" that asks for the first partitions of "t".
func starts(c *Coordinator, partitions int32) string {
	asked := kmsg.OffsetFetchRequestGroupTopic{Topic: "t"}
	for n := range partitions {
		asked.Partitions = append(asked.Partitions, n)
	}
	resp := c.Fetch(context.Background(), "g", []kmsg.OffsetFetchRequestGroupTopic{asked}, true)
	if resp.ErrorCode != 0 {
		return kerr.TypedErrorForCode(resp.ErrorCode).Message
	}

	var all []string
	for _, p := range resp.Topics[0].Partitions {
		if p.ErrorCode != 0 {
			all = append(all, "unstable")
		} else {
			all = append(all, fmt.Sprint(p.Offset))
		}
	}
	return strings.Join(all, " ")
}

func (s *scene) expectFetched(want string) {
	s.t.Helper()
	if got := starts(s.c, int32(len(strings.Fields(want)))); got != want {
		s.t.Fatalf("a consumer starts at %q, want %q", got, want)
	}
}

// expectListed compares the offsets that tools get, and those that have a lag.
func (s *scene) expectListed(want string) {
	s.t.Helper()
	withLag := ""
	for o := range s.c.Positions().Committed() {
		withLag += fmt.Sprintf("%s-%d=%d ", o.Topic, o.Partition, o.Offset)
	}
	if got := fetchAll(s.c, "g"); got != want || withLag != want {
		s.t.Fatalf("the offsets are %q, those with a lag %q, want %q", got, withLag, want)
	}
}

func (s *scene) commitAlone(offsets ...tp) {
	s.t.Helper()
	s.wantCode(commitCode(commit(s.t, s.c, "", -1, offsets...)), nil)
}

// joinClassic makes "g" a classic group with one subscriber of "t".
func (s *scene) joinClassic() (id string, generation int32) {
	joined := join(s.t, s.c, subscribe(3, "", nil, subscription(0, "t"))).get()
	s.wantCode(syncGroup(s.t, s.c, joined.MemberID, joined.Generation, nil).get().ErrorCode, nil)
	return joined.MemberID, joined.Generation
}

func TestOffsetsOfAnEarlierTopicAreIgnored(t *testing.T) {
	runScene(t, func(s *scene) {
		x := txn{7, 1}
		s.commitAlone(tp{"t", 0, 60})
		s.wantCode(pend(s.t, s.c, x, "", -1, tp{"t", 1, 61}), nil)
		s.expectFetched("60 unstable")

		s.cluster.recreate()
		s.expectFetched("-1 -1")
		testkit.NoErr(t, mark(s.t, s.c, x.marker(true)))
		s.expectFetched("-1 -1")
		s.expectListed("")
		p, _ := s.c.Position("g")
		_, topics := s.c.Subscribers("g")
		stands := s.c.StandsAt(CommittedOffset{Group: "g", Topic: "t", Offset: 60})
		if len(p.Offsets)+len(topics) > 0 || s.c.OffsetOf("g", "t", 0) >= 0 || stands {
			t.Fatalf("the group still has %v in %v", p.Offsets, topics)
		}

		s.commitAlone(tp{"t", 1, 3})
		s.expectFetched("-1 3")
	})
}

func TestACommitInANewTopicDropsThePendingOffsetsOfTheOldOne(t *testing.T) {
	runScene(t, func(s *scene) {
		x := txn{7, 1}
		s.wantCode(pend(s.t, s.c, x, "", -1, tp{"t", 0, 60}), nil)
		s.cluster.recreate()
		s.commitAlone(tp{"t", 1, 3})
		testkit.NoErr(t, mark(s.t, s.c, x.marker(true)))
		s.expectFetched("-1 3")
	})
}

func TestANewLeaderDeletesTheOffsetsOfDeletedTopics(t *testing.T) {
	runScene(t, func(s *scene) {
		s.commitAlone(tp{"t", 0, 60})
		s.cluster.recreate()
		s.failOver()
		if st := s.c.sm.view(); st.offsets.Len()+st.bindings.Len() > 0 {
			t.Fatalf("%d offsets and %d bindings are left", st.offsets.Len(), st.bindings.Len())
		}
	})
}

// A late report of the deletion must not take the offsets of the next topic.
func TestDropTopicsSparesBoundOffsets(t *testing.T) {
	runScene(t, func(s *scene) {
		s.cluster.recreate()
		s.commitAlone(tp{"t", 0, 3})
		s.c.DropTopics(func(string) bool { return true })
		synctest.Wait()
		s.expectFetched("3 -1")
	})
}

func TestMirroredTopicsWithTheSameID(t *testing.T) {
	runScene(t, func(s *scene) {
		s.commitAlone(tp{"t", 0, 60})
		s.cluster.mirror() // it has the records of another cluster
		s.expectFetched("-1 -1")

		followed := []PartitionOffset{{Topic: "t", Partition: 1, Offset: Offset{Offset: 5}}}
		testkit.NoErr(t, s.c.Follow(s.t.Context(), "g", followed, false))
		s.cluster.mirror() // it copies the same records again
		s.failOver()
		s.expectFetched("-1 5")
	})
}

// laggingLeader makes a replica lead that has the Image of a new cluster with "t". It calls catchUp to get a newer one.
func (s *scene) laggingLeader(catchUp func(*testCluster) error) *testCluster {
	old := newTestCluster(s.t)
	old.create("t", 2)
	n := s.nodes[1]
	n.c.Close()
	n.c = New(n, n.sm, Options{Cluster: old, ReadMetadata: func(context.Context) error { return catchUp(old) }})
	s.c = s.elect(1)
	return old
}

func TestAnOldImageNeitherHidesNorReplacesOffsets(t *testing.T) {
	runScene(t, func(s *scene) {
		s.cluster.recreate()
		s.commitAlone(tp{"t", 0, 3})

		reachable := false
		s.laggingLeader(func(c *testCluster) error {
			if !reachable {
				return errBoom
			}
			c.recreate()
			return nil
		})
		s.wantCode(commitCode(commit(s.t, s.c, "", -1, tp{"t", 1, 60})), kerr.CoordinatorLoadInProgress)
		if got := starts(s.c, 2); got != "COORDINATOR_LOAD_IN_PROGRESS" {
			t.Fatalf("without a current Image: %s", got)
		}
		reachable = true
		s.expectFetched("3 -1")
	})
}

func TestAnOldImageDoesNotHideAnAddedPartition(t *testing.T) {
	runScene(t, func(s *scene) {
		s.commitAlone(tp{"t", 0, 3})
		s.laggingLeader(func(c *testCluster) error {
			c.grow(3)
			return nil
		})
		s.expectFetched("3 -1 0 -1")
	})
}

func TestAGroupStartsAnAddedPartitionAtItsFirstRecord(t *testing.T) {
	for name, join := range map[string]func(*scene){
		"classic":  func(s *scene) { s.joinClassic() },
		"consumer": func(s *scene) { work(aRebalance, s.consumer("a")) },
	} {
		t.Run(name, func(t *testing.T) {
			runScene(t, func(s *scene) {
				join(s)
				s.expectFetched("-1 -1") // it has committed nothing
				s.cluster.grow(4)
				s.failOver()
				s.expectFetched("-1 -1 0 0 -1")
				s.expectListed("t-2=0 t-3=0 ")
				for o := range s.c.Positions().Uncommitted() {
					if o.Partition >= 2 {
						t.Errorf("%+v counts as uncommitted", o)
					}
				}
			})
		})
	}
}

func TestAddedPartitionsOfAStoppedGroup(t *testing.T) {
	runScene(t, func(s *scene) {
		id, generation := s.joinClassic()
		s.wantCode(commitCode(commit(s.t, s.c, id, generation, tp{"t", 0, 5})), nil)
		s.wantCode(leave(s.c, id, nil), nil)
		s.cluster.grow(5)
		s.commitAlone(tp{"t", 0, 6}, tp{"t", 3, 9}) // a later commit does not make the partitions old
		s.failOver()
		s.expectFetched("6 -1 0 9 0")
		s.expectListed("t-0=6 t-2=0 t-3=9 t-4=0 ")

		want := []ClonedOffset{{0, 6, 3, "note"}, {2, 0, -1, ""}, {3, 9, 3, "note"}, {4, 0, -1, ""}}
		if got := s.cloned(); len(got) != 1 || !reflect.DeepEqual(got[0].Offsets, want) {
			t.Errorf("a clone gets %+v", got)
		}

		// Without its offsets, the group is new to the topic.
		deleted := newAnswer[*kmsg.OffsetDeleteResponse](t)
		s.c.DeleteOffsets(s.t.Context(), &kmsg.OffsetDeleteRequest{Group: "g", Topics: []kmsg.OffsetDeleteRequestTopic{{
			Topic: "t", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: 0}, {Partition: 3}},
		}}}, deleted.reply)
		s.wantCode(deleted.get().ErrorCode, nil)
		s.expectFetched("-1 -1 -1 -1 -1")
	})
}

func (s *scene) cloned() []ClonedGroup {
	img := s.cluster.Image()
	return testkit.Must(ReadClonedGroups(stateBytes(s.t, s.c.sm.view()), img, img.Topic("t")))["t"]
}

func TestANewGroupDoesNotStartAnAddedPartitionAtItsFirstRecord(t *testing.T) {
	runScene(t, func(s *scene) {
		s.expectFetched("-1 -1") // a question alone does not make a reader
		s.cluster.grow(3)
		id, generation := s.joinClassic()
		s.expectFetched("-1 -1 -1")
		s.wantCode(commitCode(commit(s.t, s.c, id, generation, tp{"t", 0, 5})), nil)
		s.expectFetched("5 -1 -1")
	})
}

// Its consumers may never assign that partition to themselves, so it has no lag there.
func TestAddedPartitionsOfAGroupWithoutMembers(t *testing.T) {
	runScene(t, func(s *scene) {
		s.commitAlone(tp{"t", 0, 5})
		s.cluster.grow(3)
		s.expectFetched("5 -1 0")
		s.expectListed("t-0=5 ")
	})
}

func TestClonedOffsetsBelongToTheClone(t *testing.T) {
	clone := ClonedTopic{"t", metadata.TopicID{0: 't', 15: 1}, 2}
	groups := []ClonedGroup{{Group: "g", Offsets: []ClonedOffset{{0, 5, 1, ""}}}}

	t.Run("that replaces a closed topic", func(t *testing.T) {
		runScene(t, func(s *scene) {
			s.commitAlone(tp{"t", 1, 60})
			s.cluster.apply(&metadata.CloseTopic{Topic: s.cluster.Image().Topic("t").ID})
			testkit.Must(s.c.ReplaceOffsets(s.t.Context(), clone, groups))
			s.wantCode(commitCode(commit(s.t, s.c, "", -1, tp{"t", 1, 61})), kerr.CoordinatorLoadInProgress)
			s.cluster.delete()
			s.failOver()
			s.cluster.createWithID(1)
			s.cluster.grow(3)
			s.expectFetched("5 -1 0")
		})
	})

	t.Run("and not to a topic that takes its name", func(t *testing.T) {
		runScene(t, func(s *scene) {
			s.cluster.delete()
			testkit.Must(s.c.ReplaceOffsets(s.t.Context(), clone, groups))
			s.cluster.createWithID(2)
			s.expectFetched("-1 -1")
			if got := s.cloned(); got != nil {
				t.Errorf("a clone of that topic gets %+v", got)
			}
		})
	})
}

func TestUpgradeAndDowngradeOfBindings(t *testing.T) {
	runScene(t, func(s *scene) {
		expectOldFormat := func() {
			t.Helper()
			synctest.Wait()
			for _, n := range s.nodes {
				if blob := stateBytes(t, n.sm.view()); !bytes.HasPrefix(blob, []byte("CHRKGRP5")) {
					t.Fatalf("the state is %q", blob)
				}
			}
		}
		s.cluster.olders.Store(true)
		s.commitAlone(tp{"t", 0, 5})
		s.failOver()
		s.expectFetched("5 -1")
		expectOldFormat()

		s.cluster.olders.Store(false)
		s.c.DropTopics(nil)
		synctest.Wait()
		s.cluster.grow(3)
		s.expectFetched("5 -1 0")

		// A node that has just started does not know the version, and must keep the bindings.
		s.cluster.olders.Store(true)
		s.cluster.stale.Store(true)
		s.failOver()
		s.expectFetched("5 -1 0")

		before := s.entries()
		s.cluster.stale.Store(false)
		s.set(func() { s.fail = errBoom })
		s.c.DropTopics(nil)
		synctest.Wait()
		s.set(func() { s.fail = nil })
		time.Sleep(unbindRetry)
		expectOldFormat()
		s.expectFetched("5 -1 -1")
		for _, e := range s.log[before:] {
			if entryKind(e.Data[1]) == kindBound {
				t.Errorf("release 0.10 cannot apply the entry %d", e.Index)
			}
		}
	})
}

func TestRestoreOfBindings(t *testing.T) {
	for name, tc := range map[string]struct {
		recreated bool
		end       int64
		want      string
	}{
		"the same topic":                {end: 100, want: "60 -1 0"},
		"another topic":                 {recreated: true, end: 100, want: "-1 -1 -1"},
		"another topic without records": {recreated: true, want: "0 -1 0"},
	} {
		t.Run(name, func(t *testing.T) {
			runScene(t, func(s *scene) {
				restored := s.cluster.Image()
				s.cluster.grow(3) // the metadata's backup is older than this
				s.commitAlone(tp{"t", 0, 60})
				if tc.recreated {
					s.cluster.recreate()
					restored = s.cluster.Image()
					s.cluster.grow(3)
				}

				ends := map[ident.RaftGroupID]int64{}
				for _, p := range restored.Topic("t").Partitions {
					ends[p.RaftGroup] = tc.end
				}
				s.c.sm.Limit(restored, ends)
				s.expectFetched(tc.want)
			})
		})
	}
}
