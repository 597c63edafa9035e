//go:build integration

package broker

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/controller"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/test/lib/harness/inproc"
)

// TestRequestErrors: the admin server refuses a request only if every node would refuse it. Text and advice stay.
func TestRequestErrors(t *testing.T) {
	for _, c := range []struct {
		err  error
		mark error
	}{
		{hint.With(fmt.Errorf("node 3 is the only node: %w", controller.ErrRefused), "add a node"), api.ErrRefused},
		{fmt.Errorf("submit: %w", metadata.ErrBrokerInUse), api.ErrRefused},
		{fmt.Errorf("%w: no leader", controller.ErrNotRead), api.ErrUnavailable},
	} {
		got := requestError(c.err)
		if !errors.Is(got, c.mark) || got.Error() != c.err.Error() || hint.Of(got) != hint.Of(c.err) {
			t.Errorf("%v: %v, hint %q", c.err, got, hint.Of(got))
		}
		if errors.Is(got, api.ErrRefused) && errors.Is(got, api.ErrUnavailable) {
			t.Errorf("%v has both marks", c.err)
		}
	}
	if requestError(nil) != nil {
		t.Error("no error became one")
	}
}

// place creates topic t with replicas on these nodes, the preferred leader first.
func (c *trio) place(nodes ...ident.NodeID) ident.RaftGroupID {
	c.t.Helper()
	cmd := &metadata.CreateTopics{
		Topics: []metadata.NewTopic{{Name: "t", ID: metadata.TopicID{1}, Assignments: [][]ident.NodeID{nodes}}},
	}
	if _, err := c.parts(1).controller.Submit(c.t.Context(), cmd); err != nil {
		c.t.Fatal(err)
	}
	return c.group()
}

// move assigns the replicas of topic t and begins the move. Without nodes, it cancels the move.
func (c *trio) move(nodes ...ident.NodeID) {
	c.t.Helper()
	g := c.group()
	for _, cmd := range []metadata.Command{
		&metadata.AssignReplicas{RaftGroups: []metadata.NewAssignment{{RaftGroup: g, Nodes: nodes}}},
		&metadata.BeginMoves{RaftGroups: []ident.RaftGroupID{g}},
	} {
		if r, ok := c.submit(cmd).(*metadata.AssignReplicasResult); ok && r.Errors[0] != nil {
			c.t.Fatal(r.Errors[0])
		}
	}
}

// moved waits until topic t has replicas on exactly these nodes, in the metadata and on the disks.
func (c *trio) moved(nodes ...ident.NodeID) {
	c.t.Helper()
	g := c.group()
	eventually(c.t, fmt.Sprintf("the replicas are on nodes %v", nodes), func() error {
		p := c.parts(1).meta.Image().Partition(g)
		if p.Move != nil || fmt.Sprint(p.ReplicaNodes()) != fmt.Sprint(nodes) || !p.Settled() {
			return fmt.Errorf("%+v %+v", p, p.Move)
		}
		var on []ident.NodeID
		for i, b := range c.brokers() {
			for _, r := range partsOf(b).host.Replicas() {
				if r.Group() == g && p.Replica(r.ID()) == nil {
					return fmt.Errorf("replica %d is left on node %d", r.ID(), i)
				} else if r.Group() == g {
					on = append(on, ident.NodeID(i))
				}
			}
		}
		if len(on) != len(p.VoterNodes()) {
			return fmt.Errorf("replicas on nodes %v", on)
		}
		return nil
	})
}

// writer produces one record after another to topic t until it is stopped.
type writer struct {
	stop context.CancelFunc
	wg   sync.WaitGroup
	// After stop: the number of records, and the longest time without an acknowledgement.
	n     int
	pause time.Duration
	err   error
}

func (c *trio) write() *writer {
	c.t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.Addr(1)), kgo.DefaultProduceTopic("t"),
		kgo.ProducerLinger(0),
		kgo.MetadataMinAge(10*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 5 * time.Millisecond }))
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(c.t.Context())
	w := &writer{stop: cancel}
	w.wg.Go(func() {
		defer cl.Close()
		var last time.Time
		for ; ctx.Err() == nil; w.n++ {
			r := kgo.StringRecord(strings.Repeat("x", 1000))
			if w.err = cl.ProduceSync(context.WithoutCancel(ctx), r).FirstErr(); w.err == nil &&
				r.Offset != int64(w.n) {
				w.err = fmt.Errorf("record %d got offset %d", w.n, r.Offset)
			}
			if w.err != nil {
				return
			}
			now := time.Now()
			if w.n > 0 {
				w.pause = max(w.pause, now.Sub(last))
			}
			last = time.Now()
		}
	})
	return w
}

// TestMoveToOtherNodes moves all replicas of a partition to other nodes while a client writes, and back.
func TestMoveToOtherNodes(t *testing.T) {
	t.Parallel()
	c := newNodes(t, 6)
	c.Start(1, 2, 3, 4, 5, 6)
	c.serving(1, 2, 3, 4, 5, 6)
	c.place(1, 2, 3)
	w := c.write()
	for _, to := range [][]ident.NodeID{{4, 5, 6}, {5}, {1}, {3, 2, 1}} {
		c.move(to...)
		c.moved(to...)
	}
	w.stop()
	w.wg.Wait()
	if w.err != nil {
		t.Fatal(w.err)
	}
	t.Logf("%d records, the longest pause was %v", w.n, w.pause)
	// otherwise the group waits for an election
	if n := c.logged("handed over leadership of a replica that moves"); n < 2 {
		t.Errorf("%d leaderships were handed over", n)
	}
	c.records(1, w.n)
}

// TestRedirectedMove assigns other nodes while a move is under way, several times. Some nodes get a new replica while
// they still have one of an earlier move.
func TestRedirectedMove(t *testing.T) {
	t.Parallel()
	c := newNodes(t, 5)
	c.Start(1, 2, 3, 4, 5)
	c.serving(1, 2, 3, 4, 5)
	c.place(1, 2, 3)
	w := c.write()
	for _, to := range [][]ident.NodeID{{4, 5, 1}, {5, 2, 3}, {4, 5}, {3, 2, 1}, {5, 4, 1}} {
		c.move(to...)
		time.Sleep(100 * time.Millisecond) // so that the next one meets another step
	}
	c.moved(5, 4, 1)
	w.stop()
	w.wg.Wait()
	if w.err != nil {
		t.Fatal(w.err)
	}
	for _, n := range []int{1, 4, 5} {
		c.records(n, w.n)
		eventually(t, fmt.Sprintf("node %d has only its replicas", n), func() error { return c.tidy(n) })
	}
}

// TestLongCancelledMovesLeaveNothing cancels the moves of many partitions half-way. Each partition is either on the old
// nodes or on the new ones, in the metadata and on the disks, and nothing is staged or pinned.
func TestLongCancelledMovesLeaveNothing(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const partitions = 20
	c := newNodes(t, 6)
	c.Start(1, 2, 3, 4, 5, 6)
	c.serving(1, 2, 3, 4, 5, 6)
	from, to := []ident.NodeID{1, 2, 3}, []ident.NodeID{4, 5, 6}
	topic := metadata.NewTopic{Name: "t", ID: metadata.TopicID{1}}
	for range partitions {
		topic.Assignments = append(topic.Assignments, from)
	}
	c.submit(&metadata.CreateTopics{Topics: []metadata.NewTopic{topic}})
	c.fill(partitions)
	image := func() *metadata.Image { return c.parts(1).meta.Image() }
	move, cancel := &metadata.AssignReplicas{}, &metadata.AssignReplicas{}
	var begin [2]metadata.BeginMoves
	for i, p := range image().Topic("t").Partitions {
		move.RaftGroups = append(move.RaftGroups, metadata.NewAssignment{RaftGroup: p.RaftGroup, Nodes: to})
		begin[i%2].RaftGroups = append(begin[i%2].RaftGroups, p.RaftGroup)
		cancel.RaftGroups = append(cancel.RaftGroups, metadata.NewAssignment{RaftGroup: p.RaftGroup})
	}
	c.submit(move)
	c.submit(&begin[0])
	count := func() (moved, moving int) {
		for _, p := range image().Topic("t").Partitions {
			if p.ReplicaNodes()[0] == to[0] {
				moved++
			}
			if !p.Settled() {
				moving++
			}
		}
		return moved, moving
	}
	eventually(t, "the first partition has moved", func() error {
		if moved, _ := count(); moved == 0 {
			return errors.New("none has")
		}
		return nil
	})
	c.submit(&begin[1])
	c.submit(cancel)
	eventually(t, "nothing moves any more", func() error {
		if _, moving := count(); moving > 0 {
			return fmt.Errorf("%d do", moving)
		}
		return nil
	})
	moved, _ := count()
	t.Logf("%d of %d partitions have moved", moved, partitions)
	if moved == 0 || moved == partitions {
		t.Error("the cancellation came too early or too late to test anything")
	}
	for i := 1; i <= 6; i++ {
		eventually(t, fmt.Sprintf("node %d has only its replicas", i), func() error { return c.tidy(i) })
	}
}

// submit has a command applied, which must have the same effect if it is applied twice: a leader that steps down, as on
// a busy machine, leaves the outcome unknown.
func (c *trio) submit(cmd metadata.Command) (res any) {
	c.t.Helper()
	eventually(c.t, cmd.Kind()+" is applied", func() (err error) {
		res, err = c.parts(1).controller.Submit(c.t.Context(), cmd)
		if err != nil && !errors.Is(err, raftgroup.ErrLeadershipLost) && !errors.Is(err, raftgroup.ErrTimeout) {
			c.t.Fatal(err)
		}
		return err
	})
	return res
}

// fill writes some records to each partition of topic t.
func (c *trio) fill(partitions int32) {
	c.t.Helper()
	cl := c.client(1, kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer cl.Close()
	var rs []*kgo.Record
	for p := range partitions {
		for range 10 {
			rs = append(rs, &kgo.Record{Partition: p, Value: make([]byte, 10_000)})
		}
	}
	if err := cl.ProduceSync(c.t.Context(), rs...).FirstErr(); err != nil {
		c.t.Fatal(err)
	}
}

// tidy returns an error if the node has a replica, a directory or a pin that its Image does not explain.
func (c *trio) tidy(i int) error {
	s := c.parts(i)
	want := map[string]bool{}
	for p, r := range s.meta.Image().PartitionsOn(ident.NodeID(i)) {
		if p.Move != nil || (!p.Settled() && p.Kind != ident.KindMetadata) {
			return fmt.Errorf("%+v", p)
		}
		want[fmt.Sprintf("%s.%d", p.Key(), r.ID)] = true
	}
	dirs, err := vfs.List(c.Disk(i), s.store.replicasDir())
	if err != nil {
		return err
	}
	for _, d := range dirs {
		if !want[d] {
			return fmt.Errorf("directory %s is left", d)
		}
		gens, err := vfs.List(c.Disk(i), path.Join(s.store.replicasDir(), d))
		if err != nil || len(gens) != 1 {
			return fmt.Errorf("%s has %v, %w", d, gens, err)
		}
	}
	if st := s.server.Stats(); len(s.host.Replicas()) != len(want) || st.Pins > 0 {
		return fmt.Errorf("%d directories, %d replicas, %d pins; want %d replicas", len(dirs), len(s.host.Replicas()),
			st.Pins, len(want))
	}
	return nil
}

// TestLeadershipMovesOnce: node 4 gets the place of the leader, and is the next preferred one. The leadership goes
// there at once, and not to an old voter first.
func TestLeadershipMovesOnce(t *testing.T) {
	inVirtualTime(t, 4, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3, 4)
		c.serving(1, 2, 3, 4)
		group := c.place(1, 2, 3)
		leaders := c.parts(1).leaders
		leads := func(node ident.NodeID) {
			t.Helper()
			eventually(t, fmt.Sprintf("node %d leads", node), func() error {
				if l := leaders.Get(group); l.Node != node {
					return fmt.Errorf("%+v", l)
				}
				return nil
			})
		}
		leads(1)
		term := leaders.Get(group).Term
		c.move(4, 2, 3)
		c.moved(4, 2, 3)
		leads(4)
		if l := leaders.Get(group); l.Term != term+1 {
			t.Errorf("%+v after term %d", l, term)
		}
	})
}

// uneven makes topic t of nine partitions on nodes 1 and 2, and returns their groups.
func uneven(t *testing.T, s *parts) []ident.RaftGroupID {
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
		inproc.SetClusterValue(c.config(i), "cluster.balance_leaders", false) // leadByMovers places the leaders
	}
	c.Start(1, 2, 3)
	c.serving(1, 2, 3)
	c.holdAt(feature.V09) // with witnesses, the replicas would only change their roles
	s := c.parts(1)
	groups := uneven(t, s)
	cl := c.client(1, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	spreadRecords(t, cl, 0)
	records := 1
	dry := rebalance(t, c.broker(2), true)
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
	got := rebalance(t, c.broker(3), false)
	if fmt.Sprint(got.Begun) != fmt.Sprint(dry.Planned) || len(got.UnderWay)+len(got.Planned) != len(got.Begun) {
		t.Errorf("%+v, planned %+v", got, dry.Planned)
	}
	eventually(t, "all is moved", func() error {
		spreadRecords(t, cl, records) // each record is acknowledged, and in its place, during the moves
		records++
		now, err := c.broker(2).Source().Placement.Rebalance(t.Context(), true)
		if err == nil && len(now.UnderWay)+len(now.Planned)+len(now.Unreachable) > 0 {
			err = fmt.Errorf("%d under way, %d planned, nodes %v do not answer", len(now.UnderWay), len(now.Planned),
				now.Unreachable)
		}
		return err
	})
	if n := c.logged("handed over leadership of a replica that moves"); n < len(got.Begun) {
		t.Errorf("%d of %d leaders were handed over", n, len(got.Begun))
	}
	for i := 1; i <= 3; i++ {
		eventually(t, fmt.Sprintf("node %d has six", i), func() error { return holds(c.parts(i), groups, 6) })
	}
	for _, g := range groups {
		eventually(t, "equal replicas", func() error { return equal(c, g, records) })
	}
}

// rebalance repeats a request until all nodes answer in time. A busy one may be late.
func rebalance(t *testing.T, b *Broker, dryRun bool) (got api.Rebalance) {
	t.Helper()
	eventually(t, "all nodes answer", func() (err error) {
		if got, err = b.Source().Placement.Rebalance(t.Context(), dryRun); err == nil && len(got.Unreachable) > 0 {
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
			if r := c.parts(int(m.From)).host.Replica(g); r != nil && r.IsLeader() {
				return nil
			}
			for i := 1; i <= 3; i++ {
				if r := c.parts(i).host.Replica(g); r != nil && r.IsLeader() {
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
func holds(s *parts, groups []ident.RaftGroupID, n int) error {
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
		p := c.parts(i).served.partitions.Get(g)
		if p == nil {
			continue
		}
		d, err := p.Digest(context.Background(), 0, p.HighWatermark())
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
func refused(t *testing.T, err error) {
	t.Helper()
	testkit.WantErr(t, err, controller.ErrRefused)
	testkit.GoldenStep(t, "refusal", err.Error()+"\n"+hint.Of(err))
}

// TestNodeLeaves takes node 3 out of a cluster of three: its topic gets fewer replicas, the node is drained and
// removed. Records are accepted all the time.
func TestNodeLeaves(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.produce(0, 1)
		ctl := c.parts(1).controller
		if _, err := ctl.Submit(t.Context(), &metadata.CreateCoordinators{ReplicationFactor: 3}); err != nil {
			t.Fatal(err)
		}
		refused(t, ctl.RemoveNode(t.Context(), 3))
		_, err := ctl.Drain(t.Context(), 3, true, false)
		refused(t, err)
		_, err = ctl.SetReplication(t.Context(), "t", 4, false)
		refused(t, err)
		_, err = ctl.SetReplication(t.Context(), "nothing", 2, false)
		refused(t, err)
		_, err = ctl.SetReplication(t.Context(), "t", 0, false)
		refused(t, err)

		records := 1
		await := func(what string, ok func(img *metadata.Image) bool) {
			t.Helper()
			eventually(t, what, func() error {
				c.produce(records, 1)
				records++
				if !ok(c.parts(1).meta.Image()) {
					return errors.New("not yet")
				}
				return nil
			})
		}
		plan, err := ctl.SetReplication(t.Context(), "t", 2, false)
		if err != nil || len(plan.Changes) != 1 {
			t.Fatalf("%+v %v", plan, err)
		}
		await("two replicas", func(img *metadata.Image) bool {
			return len(img.TopicPartition("t", 0).ReplicaNodes()) == 2
		})
		if plan, err = ctl.Drain(t.Context(), 3, true, true); err != nil ||
			c.parts(1).meta.Image().Broker(3).Draining {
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
		testkit.GoldenErr(t, "the end of node 3", c.Wait(t.Context(), 3), testkit.MaskIDs)
		c.produce(records, 1)
		c.records(1, records+1)
		c.records(2, records+1)
		refused(t, ctl.RemoveNode(t.Context(), 3))
	})
}

// TestFirstNodeLeaves removes the node that has the only vote in the metadata group of two nodes.
func TestFirstNodeLeaves(t *testing.T) {
	inVirtualTime(t, 2, func(t *testing.T, c *trio) {
		c.Start(1, 2)
		c.serving(1, 2)
		ctl := c.parts(2).controller
		refused(t, ctl.RemoveNode(t.Context(), 1))
		if _, err := ctl.Drain(t.Context(), 1, true, false); err != nil {
			t.Fatal(err)
		}
		if err := ctl.RemoveNode(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		testkit.GoldenErr(t, "the end of node 1", c.Wait(t.Context(), 1), testkit.MaskIDs)
		c.produce(0, 3)
		c.records(2, 3)
		refused(t, ctl.RemoveNode(t.Context(), 2))
	})
}

// TestRebalanceWithoutMetadata: a node that cannot read the metadata answers that it is unavailable.
func TestRebalanceWithoutMetadata(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.Stop(2, 3)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if _, err := c.broker(1).Source().Placement.Rebalance(ctx, false); !errors.Is(err, api.ErrUnavailable) {
			t.Errorf("%v", err)
		}
	})
}

// TestNodeIsReplaced: after cluster.replace_after, another node has the replicas of a dead one. When that returns, it
// is an empty node of the cluster.
func TestNodeIsReplaced(t *testing.T) {
	inVirtualTime(t, 4, func(t *testing.T, c *trio) {
		for i := 1; i <= 4; i++ {
			inproc.SetClusterValue(c.config(i), "cluster.replace_after", 10*time.Second)
		}
		c.Start(1, 2, 3, 4)
		c.serving(1, 2, 3, 4)
		s := c.parts(1)
		topic := metadata.NewTopic{Name: "t", ID: metadata.TopicID{7}, Assignments: [][]ident.NodeID{{2, 3, 4}}}
		if _, err := s.controller.Submit(t.Context(),
			&metadata.CreateTopics{Topics: []metadata.NewTopic{topic}}); err != nil {
			t.Fatal(err)
		}
		c.produce(0, 3)
		c.Stop(4)
		part := func() *metadata.Partition { return s.meta.Image().TopicPartition("t", 0) }
		eventually(t, "node 4 is replaced", func() error {
			if slices.Contains(part().ReplicaNodes(), 4) {
				return fmt.Errorf("%+v", part())
			}
			return nil
		})
		c.records(1, 3)
		c.Start(4)
		c.serving(4)
		eventually(t, "node 4 is empty", func() error {
			return holds(c.parts(4), []ident.RaftGroupID{part().RaftGroup}, 0)
		})
	})
}

// TestLeadershipGoesToWhoReachesAll: a node that its leaders do not reach still comes back, because a third node
// reaches both.
func TestLeadershipGoesToWhoReachesAll(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.produce(0, 4)
		var leader ident.NodeID
		eventually(t, "a metadata leader", func() error {
			leader = c.parts(1).leaders.Get(ident.MetaRaftGroup).Node
			if leader == 0 {
				return errors.New("none")
			}
			return nil
		})
		away := 1 + int(leader)%3
		third := 6 - away - int(leader)
		c.Stop(away)
		c.env.Net.Cut(c.Host(int(leader)), c.RaftAddr(away))
		c.env.Net.Cut(c.Host(away), c.RaftAddr(int(leader)))
		c.Start(away)
		s := c.parts(away)
		eventually(t, "it says what it waits for", func() error {
			err := c.broker(away).Source().Ready()
			if err == nil || !strings.Contains(err.Error(), "no leader of it is heard; reachable: nodes ["+
				ident.NodeID(third).String()+"], unreachable: nodes ["+leader.String()+"]") {
				return errors.Join(errors.New("not yet"), err)
			}
			return nil
		})
		c.serving(away)
		eventually(t, "it is ready", func() error { return c.broker(away).Source().Ready() })
		for _, r := range s.host.Replicas() {
			if got := r.Status().LeaderNode; int(got) != third && int(got) != away {
				t.Errorf("%s is led by node %d, which node %d does not reach", r.Status().Name, got, away)
			}
		}
		c.records(away, 4)
	})
}
