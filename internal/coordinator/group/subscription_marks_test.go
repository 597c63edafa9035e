package group

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/coordinator/share/sharestate"
)

// worker returns a member of the share group "g" that has its partitions.
func (s *scene) worker(id string, topics ...string) *consumer {
	m := s.consumer(id)
	m.Kind, m.Topics = nextgen.Share, topics
	work(aRebalance, m)
	return m
}

func (s *scene) partition(topic string, number int32) ident.RaftGroupID {
	return s.cluster.Image().TopicPartition(topic, number).RaftGroup
}

// expectBeginning lets the leader of a partition propose its end, 100, and compares the beginning that counts.
func (s *scene) expectBeginning(member, topic string, number int32, want int64) {
	s.t.Helper()
	answers, err := s.c.UpdateShareState(s.t.Context(),
		[]sharestate.Update{openOf(member, s.partition(topic, number), 100)})
	testkit.NoErr(s.t, err)
	if p := answers[0].State; p == nil || p.Start != want {
		s.t.Fatalf("%s-%d begins with %+v, want offset %d", topic, number, p, want)
	}
}

// expectStarts compares the start offsets that operators see.
func (s *scene) expectStarts(want string) {
	s.t.Helper()
	var got []string
	all, _ := s.c.ShareState(s.t.Context(), "g")
	for _, p := range all {
		got = append(got, fmt.Sprintf("%s=%d", s.cluster.Image().Partition(p.Partition).Name(), p.Start))
	}
	slices.Sort(got)
	if strings.Join(got, " ") != want {
		s.t.Fatalf("the start offsets are %v, want %q", got, want)
	}
}

func (s *scene) grow(topic string, partitions int32) {
	s.cluster.apply(&metadata.CreatePartitions{Topics: []metadata.MorePartitions{{Name: topic, Count: partitions}}})
}

func (s *scene) deleteTopic(topic string) {
	s.cluster.apply(&metadata.DeleteTopics{Topics: []metadata.TopicRef{{Name: topic}}})
	img := s.cluster.Image()
	s.c.DropShareState(s.t.Context(), func(g ident.RaftGroupID) bool {
		return g < img.NextRaftGroup && img.Partition(g) == nil
	})
}

// Rule Q10.
func TestShareGroupBeginsAtZeroInANewPartition(t *testing.T) {
	runScene(t, func(s *scene) {
		a := s.worker("a", "t")
		s.expectBeginning("a", "t", 0, 100)
		s.grow("t", 3)
		s.expectBeginning("a", "t", 2, 0)
		a.leave()
		s.grow("t", 4)
		s.failOver()
		s.expectStarts("t-0=100 t-2=0 t-3=0")
		s.cluster.create("u", 1)
		s.worker("b", "t", "u")
		s.expectBeginning("b", "t", 3, 0)
		s.expectBeginning("b", "t", 1, 100) // it is older than the group
		s.expectBeginning("b", "u", 0, 100) // it is older than the subscription
	})
}

func TestShareGroupBeginsAtZeroInATopicThatItHasWaitedFor(t *testing.T) {
	runScene(t, func(s *scene) {
		a := s.worker("a", "later", "t")
		s.expectBeginning("a", "t", 0, 100)
		s.cluster.create("later", 1)
		s.expectBeginning("a", "later", 0, 0)
		a.leave()
		s.deleteTopic("t")
		s.deleteTopic("later")
		time.Sleep(30 * time.Minute)
		s.cluster.create("t", 1)
		s.expectStarts("t-0=0")
		s.worker("b", "t").leave()
		s.expectStarts("t-0=0")
		time.Sleep(2 * time.Hour)
		s.expect("none") // subscription marks alone do not keep a group
	})
}

func TestOperatorDecidesWhereAShareGroupIsNew(t *testing.T) {
	runScene(t, func(s *scene) {
		s.wantCode(s.c.ResetShareState(s.t.Context(), "g", []StartOffset{{s.partition("t", 0), 5}}), nil)
		s.grow("t", 3)
		s.expectStarts("t-0=5 t-2=0")
		s.wantCode(s.c.DeleteShareState(s.t.Context(), "g", []ident.RaftGroupID{s.partition("t", 0)}), nil)
		s.expectStarts("")
		s.worker("a", "t")
		s.expectBeginning("a", "t", 2, 100)
	})
}

func TestShareStateWithoutASubscriptionMarkMakesTheOtherPartitionsNew(t *testing.T) {
	runScene(t, func(s *scene) {
		cloned := []ClonedGroup{{Group: "g", Share: true, Offsets: []ClonedOffset{{Offset: 5}}}}
		_, err := s.c.CloneShareState(s.t.Context(), cloned, []ident.RaftGroupID{s.partition("t", 0)})
		testkit.NoErr(s.t, err)
		s.expectStarts("t-0=5 t-1=0")
		s.worker("a", "t")
		s.expectBeginning("a", "t", 1, 0)
	})
}

func TestShareGroupSkipsNothingInACloneThatLacksItsShareState(t *testing.T) {
	runScene(t, func(s *scene) {
		testkit.NoErr(s.t, s.c.ExpectTopic(s.t.Context(), "clone", []ClonedGroup{{Group: "g", Share: true}}))
		s.cluster.create("clone", 1)
		s.worker("a", "clone")
		s.expectBeginning("a", "clone", 0, 0)
	})
}

func TestCoordinatorWithOldMetadataStoresNoBeginning(t *testing.T) {
	runScene(t, func(s *scene) {
		s.worker("a", "t")
		next := s.cluster.Image().NextRaftGroup
		answers, err := s.c.UpdateShareState(s.t.Context(), []sharestate.Update{openOf("a", next, 100)})
		if err != nil || answers[0].Code != sharestate.NoMember {
			s.t.Fatalf("%+v, %v", answers, err)
		}
		s.grow("t", 3)
		s.expectBeginning("a", "t", 2, 0)
	})
}

func TestEndsAreStoredBeforeTheAssignment(t *testing.T) {
	runScene(t, func(s *scene) {
		s.c.ends = func(all []*metadata.Partition) map[ident.RaftGroupID]int64 {
			time.Sleep(2 * time.Second)
			return map[ident.RaftGroupID]int64{all[0].RaftGroup: 40} // the other leader is silent
		}
		a := s.consumer("a")
		a.Kind = nextgen.Share
		work(2*time.Second, a)
		a.expectOwned("")
		work(aRebalance, a)
		a.expectOwned("t0 t1")
		s.expectBeginning("a", "t", 0, 40)
		s.expectBeginning("a", "t", 1, 100)
	})
}
