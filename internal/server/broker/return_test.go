//go:build integration

package broker

import (
	"fmt"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
)

// unsettled counts the groups that wait for a change of their members, and those without a leader.
func unsettled(s *parts) (n int) {
	for p := range s.meta.Image().RaftGroups() {
		if !p.Settled() || s.leaders.Get(p.RaftGroup).Node == 0 {
			n++
		}
	}
	return n
}

// TestManyReplicasReturnTogether: a node loses its disk, and loses the next one in the middle of its return.
func TestManyReplicasReturnTogether(t *testing.T) {
	const partitions = 600
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		s := c.parts(1)
		_, err := s.controller.Submit(t.Context(), &metadata.CreateTopics{Topics: []metadata.NewTopic{
			{Name: "t", ID: metadata.NewTopicID(), Partitions: partitions, ReplicationFactor: 3},
		}})
		if err != nil {
			t.Fatal(err)
		}
		whole := func() error {
			if n := unsettled(s); n > 0 {
				return fmt.Errorf("%d are not", n)
			}
			return nil
		}
		eventually(t, "the new groups are whole", whole)
		before := s.meta.Image().Index
		for range 2 {
			c.Crash(3)
			time.Sleep(3 * time.Second)
			c.Node(3).Disk = vfs.NewCrashableMem()
			c.Start(3)
			c.serving(3)
			time.Sleep(60 * time.Millisecond)
		}
		eventually(t, "the groups are whole again", whole)
		if entries := s.meta.Image().Index - before; entries > ident.Index(partitions/2) {
			t.Errorf("%d entries of the metadata for %d partitions", entries, partitions)
		}
	})
}

// Rule 18: a replica waits for the nodes of its present voters. Those of its last checkpoint may be gone for good.
func TestReplicaIsReleasedByItsNewestVoters(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		s := c.parts(1)
		submit := func(cmd metadata.Command) {
			if _, err := s.controller.Submit(t.Context(), cmd); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Second)
		}
		submit(&metadata.CreateTopics{Topics: []metadata.NewTopic{
			{Name: "t", ID: metadata.NewTopicID(), Partitions: 1, ReplicationFactor: 3},
		}})
		p := s.meta.Image().TopicPartition("t", 0)
		submit(&metadata.AssignReplicas{RaftGroups: []metadata.NewAssignment{
			{RaftGroup: p.RaftGroup, Generation: p.Generation, Nodes: []ident.NodeID{1}},
		}})
		if st := s.host.Replica(p.RaftGroup).Status(); len(st.Members) != 1 || st.CheckpointIndex != 0 {
			t.Fatalf("want a sole voter without a checkpoint: %+v", st)
		}
		c.Crash(1)
		c.Crash(2)
		c.Crash(3)
		c.Start(1)
		time.Sleep(10 * time.Second)
		if r := c.parts(1).host.Replica(p.RaftGroup); !r.IsLeader() {
			t.Errorf("the sole voter does not lead: it is %v", r.Status().State)
		}
	})
}
