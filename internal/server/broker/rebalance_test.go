package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/controller"
	"chronik/internal/cluster/metadata"
)

// uneven makes topic t of nine partitions on nodes 1 and 2, and returns their groups.
func uneven(t *testing.T, s *session) []ident.RaftGroupID {
	t.Helper()
	nt := metadata.NewTopic{Name: "t", ID: metadata.TopicID{7}}
	for range 9 {
		nt.Assignments = append(nt.Assignments, []ident.NodeID{1, 2})
	}
	res, err := s.controller.Submit(t.Context(), &metadata.CreateTopics{Topics: []metadata.NewTopic{nt}})
	if err != nil {
		t.Fatal(err)
	}
	if err := res.(*metadata.CreateTopicsResult).Topics[0].Err; err != nil {
		t.Fatal(err)
	}
	var groups []ident.RaftGroupID
	for _, p := range s.meta.Image().Topic("t").Partitions {
		groups = append(groups, p.RaftGroup)
	}
	return groups
}

// TestRebalanceMovesReplicas spreads nine partitions with two replicas each from nodes 1 and 2 over three nodes, with
// one request. The replicas that move lead their groups, and transfer the leadership first. No record is lost.
func TestRebalanceMovesReplicas(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	for i := 1; i <= 3; i++ {
		c.cfg[i].Cluster.BalanceLeaders = false // leadByMovers places the leaders
	}
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	s := c.b[1].session()
	groups := uneven(t, s)
	cl := client(t, c.cfg[1], kgo.RecordPartitioner(kgo.ManualPartitioner()))
	spreadRecords(t, cl, 0)
	records := 1
	dry := rebalance(t, c.b[2], true)
	if len(dry.Planned) != 6 || len(dry.Begun)+len(dry.UnderWay)+len(dry.Unreachable) != 0 ||
		dry.Planned[0].Bytes == 0 {
		t.Fatalf("%+v", dry)
	}
	for p := range s.meta.Image().RaftGroups() {
		if p.Move != nil {
			t.Fatalf("a dry run has stored a move of %s", p.Name())
		}
	}
	leadByMovers(t, c, dry.Planned)
	got := rebalance(t, c.b[3], false)
	if fmt.Sprint(got.Begun) != fmt.Sprint(dry.Planned) || len(got.UnderWay)+len(got.Planned) != len(got.Begun) {
		t.Errorf("%+v, planned %+v", got, dry.Planned)
	}
	eventually(t, "all is moved", func() error {
		spreadRecords(t, cl, records) // each record is acknowledged, and in its place, during the moves
		records++
		now, err := (view{c.b[2]}).Rebalance(t.Context(), true)
		if err == nil && len(now.UnderWay)+len(now.Planned)+len(now.Unreachable) > 0 {
			err = fmt.Errorf("%d under way, %d planned, nodes %v do not answer", len(now.UnderWay), len(now.Planned),
				now.Unreachable)
		}
		return err
	})
	if n := c.logged.of("handed over leadership of a replica that moves"); n < len(got.Begun) {
		t.Errorf("%d of %d leaders were handed over", n, len(got.Begun))
	}
	for i := 1; i <= 3; i++ {
		eventually(t, fmt.Sprintf("node %d has six", i), func() error { return holds(c.b[i].session(), groups, 6) })
	}
	for _, g := range groups {
		eventually(t, "equal replicas", func() error { return equal(c, g, records) })
	}
}

// rebalance repeats a request until all nodes answer in time. A busy one may be late.
func rebalance(t *testing.T, b *Broker, dryRun bool) (got api.Rebalance) {
	t.Helper()
	eventually(t, "all nodes answer", func() (err error) {
		if got, err = (view{b}).Rebalance(t.Context(), dryRun); err == nil && len(got.Unreachable) > 0 {
			err = fmt.Errorf("nodes %v do not", got.Unreachable)
		}
		return err
	})
	return got
}

// leadByMovers makes the replicas that will move the leaders of their groups.
func leadByMovers(t *testing.T, c *trio, moves []api.Move) {
	t.Helper()
	for _, m := range moves {
		g, id := ident.RaftGroupID(m.RaftGroupID), ident.ReplicaID(m.ReplicaID)
		eventually(t, m.RaftGroup+" is led by who moves", func() error {
			if r := c.b[m.From].session().host.Replica(g); r != nil && r.IsLeader() {
				return nil
			}
			for i := 1; i <= 3; i++ {
				if r := c.b[i].session().host.Replica(g); r != nil && r.IsLeader() {
					r.TransferLeadership(id)
				}
			}
			return errors.New("another leads")
		})
	}
}

// spreadRecords writes record i into each of the nine partitions.
func spreadRecords(t *testing.T, cl *kgo.Client, i int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	var rs []*kgo.Record
	for p := range int32(9) {
		rs = append(rs, &kgo.Record{Topic: "t", Partition: p, Value: fmt.Append(nil, i)})
	}
	if err := cl.ProduceSync(ctx, rs...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	for _, r := range rs {
		if r.Offset != int64(i) {
			t.Fatalf("record %d of partition %d got offset %d", i, r.Partition, r.Offset)
		}
	}
}

// holds returns nil if the node has n replicas of groups.
func holds(s *session, groups []ident.RaftGroupID, n int) error {
	got := 0
	for _, g := range groups {
		if s.host.Replica(g) != nil {
			got++
		}
	}
	if got != n {
		return fmt.Errorf("%d replicas", got)
	}
	return nil
}

// equal returns nil if two nodes have the group, with the same records.
func equal(c *trio, g ident.RaftGroupID, records int) error {
	var seen []string
	for i := 1; i <= 3; i++ {
		p := c.b[i].session().served.partitions.Get(g)
		if p == nil {
			continue
		}
		d, err := p.Digest(0, p.HighWatermark())
		if err != nil {
			return err
		}
		seen = append(seen, d.SHA256)
		if d.Records != int64(records) {
			return fmt.Errorf("node %d: %d records", i, d.Records)
		}
	}
	if len(seen) != 2 || seen[0] != seen[1] {
		return fmt.Errorf("group %d: %v", g, seen)
	}
	return nil
}

// refused checks that a request was refused, with the reason and with advice.
func refused(t *testing.T, err error, why, advice string) {
	t.Helper()
	if !errors.Is(err, controller.ErrRefused) || !strings.Contains(err.Error(), why) ||
		!strings.Contains(hint.Of(err), advice) {
		t.Errorf("%v; %s\nwant %s; %s", err, hint.Of(err), why, advice)
	}
}

// TestNodeLeaves takes node 3 out of a cluster of three: its topic gets fewer replicas, the node is drained and
// removed. Records are accepted all the time.
func TestNodeLeaves(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	c.produce(0, 1)
	ctl := c.b[1].session().controller
	if _, err := ctl.Submit(t.Context(), &metadata.CreateCoordinators{ReplicationFactor: 3}); err != nil {
		t.Fatal(err)
	}
	refused(t, ctl.RemoveNode(t.Context(), 3), "node 3 still has 2 replicas", "chronik cluster drain 3")
	_, err := ctl.Drain(t.Context(), 3, true, false)
	refused(t, err, "t-0: ", "")
	_, err = ctl.SetReplication(t.Context(), "t", 4, false)
	refused(t, err, "t-0: ", "")
	_, err = ctl.SetReplication(t.Context(), "nothing", 2, false)
	refused(t, err, "no topic nothing", "topic list")
	_, err = ctl.SetReplication(t.Context(), "t", 0, false)
	refused(t, err, "at least one", "delete")

	records := 1
	await := func(what string, ok func(img *metadata.Image) bool) {
		t.Helper()
		eventually(t, what, func() error {
			c.produce(records, 1)
			records++
			if !ok(c.b[1].session().meta.Image()) {
				return errors.New("not yet")
			}
			return nil
		})
	}
	plan, err := ctl.SetReplication(t.Context(), "t", 2, false)
	if err != nil || len(plan.Changes) != 1 {
		t.Fatalf("%+v %v", plan, err)
	}
	await("two replicas", func(img *metadata.Image) bool { return len(img.Topic("t").Partitions[0].Replicas) == 2 })
	if plan, err = ctl.Drain(t.Context(), 3, true, true); err != nil ||
		c.b[1].session().meta.Image().Broker(3).Draining {
		t.Fatalf("dry run: %+v %v", plan, err)
	}
	if _, err := ctl.Drain(t.Context(), 3, true, false); err != nil {
		t.Fatal(err)
	}
	await("node 3 is empty", func(img *metadata.Image) bool {
		for p := range img.PartitionsOn(3) {
			if p.Kind != ident.KindMetadata {
				return false
			}
		}
		return true
	})
	if err := ctl.RemoveNode(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	if err := c.b[3].Wait(t.Context()); err == nil || !strings.Contains(err.Error(), "removed from the cluster") {
		t.Errorf("node 3 ended with %v", err)
	}
	c.b[3] = nil
	c.produce(records, 1)
	c.records(1, records+1)
	c.records(2, records+1)
	refused(t, ctl.RemoveNode(t.Context(), 3), "node 3 is not in the cluster", "chronik status")
}

// TestFirstNodeLeaves removes the node that has the only vote in the metadata group of two nodes.
func TestFirstNodeLeaves(t *testing.T) {
	t.Parallel()
	c := newPair(t)
	c.start(1, 2)
	c.serving(1, 2)
	ctl := c.b[2].session().controller
	refused(t, ctl.RemoveNode(t.Context(), 1), "node 1 has the only replica of __meta that votes",
		"chronik cluster drain 1")
	if _, err := ctl.Drain(t.Context(), 1, true, false); err != nil {
		t.Fatal(err)
	}
	if err := ctl.RemoveNode(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	if err := c.b[1].Wait(t.Context()); err == nil || !strings.Contains(err.Error(), "removed from the cluster") {
		t.Errorf("node 1 ended with %v", err)
	}
	c.b[1] = nil
	c.produce(0, 3)
	c.records(2, 3)
	refused(t, ctl.RemoveNode(t.Context(), 2), "node 2 is the only node of the cluster", "add another node")
}

// TestRebalanceWithoutMetadata: a node that cannot read the metadata answers that it is unavailable.
func TestRebalanceWithoutMetadata(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	c.stop(2, 3)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	if _, err := (view{c.b[1]}).Rebalance(ctx, false); !errors.Is(err, api.ErrUnavailable) {
		t.Errorf("%v", err)
	}
}

// TestNodeIsReplaced: after cluster.replace_after, another node has the replicas of a dead one. When that returns, it
// is an empty node of the cluster.
func TestNodeIsReplaced(t *testing.T) {
	t.Parallel()
	c := newNodes(t, 4)
	for i := 1; i <= 4; i++ {
		c.cfg[i].Cluster.ReplaceAfter = time.Second
	}
	c.start(1, 2, 3, 4)
	c.serving(1, 2, 3, 4)
	s := c.b[1].session()
	topic := metadata.NewTopic{Name: "t", ID: metadata.TopicID{7}, Assignments: [][]ident.NodeID{{2, 3, 4}}}
	if _, err := s.controller.Submit(t.Context(),
		&metadata.CreateTopics{Topics: []metadata.NewTopic{topic}}); err != nil {
		t.Fatal(err)
	}
	c.produce(0, 3)
	c.stop(4)
	part := func() *metadata.Partition { return s.meta.Image().TopicPartition("t", 0) }
	eventually(t, "node 4 is replaced", func() error {
		if slices.Contains(part().ReplicaNodes(), 4) {
			return fmt.Errorf("%+v", part())
		}
		return nil
	})
	c.records(1, 3)
	c.start(4)
	c.serving(4)
	eventually(t, "node 4 is empty", func() error {
		return holds(c.b[4].session(), []ident.RaftGroupID{part().RaftGroup}, 0)
	})
}
