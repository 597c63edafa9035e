package broker

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
)

// place creates topic t with replicas on these nodes, the preferred leader first.
func (c *trio) place(nodes ...ident.NodeID) ident.RaftGroupID {
	c.t.Helper()
	cmd := &metadata.CreateTopics{
		Topics: []metadata.NewTopic{{Name: "t", ID: metadata.TopicID{1}, Assignments: [][]ident.NodeID{nodes}}},
	}
	if _, err := c.b[1].session().controller.Submit(c.t.Context(), cmd); err != nil {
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
		p := c.b[1].session().meta.Image().Partition(g)
		if p.Move != nil || fmt.Sprint(p.ReplicaNodes()) != fmt.Sprint(nodes) || !p.Settled() {
			return fmt.Errorf("%+v %+v", p, p.Move)
		}
		var on []ident.NodeID
		for i, b := range c.b {
			if b == nil {
				continue
			}
			for _, r := range b.session().host.Replicas() {
				if r.Group() == g && p.Replica(r.ID()) == nil {
					return fmt.Errorf("replica %d is left on node %d", r.ID(), i)
				} else if r.Group() == g {
					on = append(on, ident.NodeID(i))
				}
			}
		}
		if len(on) != len(nodes) {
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
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.cfg[1].Kafka.Listen), kgo.DefaultProduceTopic("t"),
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
	c.start(1, 2, 3, 4, 5, 6)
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
	if n := c.logged.of("handed over leadership of a replica that moves"); n < 2 {
		t.Errorf("%d leaderships were handed over", n)
	}
	c.records(1, w.n)
}

// TestRedirectedMove assigns other nodes while a move is under way, several times. Some nodes get a new replica while
// they still have one of an earlier move.
func TestRedirectedMove(t *testing.T) {
	t.Parallel()
	c := newNodes(t, 5)
	c.start(1, 2, 3, 4, 5)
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
	c.start(1, 2, 3, 4, 5, 6)
	c.serving(1, 2, 3, 4, 5, 6)
	from, to := []ident.NodeID{1, 2, 3}, []ident.NodeID{4, 5, 6}
	topic := metadata.NewTopic{Name: "t", ID: metadata.TopicID{1}}
	for range partitions {
		topic.Assignments = append(topic.Assignments, from)
	}
	c.submit(&metadata.CreateTopics{Topics: []metadata.NewTopic{topic}})
	c.fill(partitions)
	image := func() *metadata.Image { return c.b[1].session().meta.Image() }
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
		res, err = c.b[1].session().controller.Submit(c.t.Context(), cmd)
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
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.cfg[1].Kafka.Listen), kgo.DefaultProduceTopic("t"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		c.t.Fatal(err)
	}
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
	s := c.b[i].session()
	want := map[string]bool{}
	for p, r := range s.meta.Image().PartitionsOn(ident.NodeID(i)) {
		if p.Move != nil || !p.Settled() && p.Kind != ident.KindMetadata {
			return fmt.Errorf("%+v", p)
		}
		want[fmt.Sprintf("%s.%d", p.Key(), r.ID)] = true
	}
	dirs, err := vfs.List(c.fs[i], s.replicasDir())
	if err != nil {
		return err
	}
	for _, d := range dirs {
		if !want[d] {
			return fmt.Errorf("directory %s is left", d)
		}
		gens, err := vfs.List(c.fs[i], path.Join(s.replicasDir(), d))
		if err != nil || len(gens) != 1 {
			return fmt.Errorf("%s has %v, %w", d, gens, err)
		}
	}
	if st := s.server.Stats(); len(dirs) != len(want) || len(s.host.Replicas()) != len(want) || st.Pins > 0 {
		return fmt.Errorf("%d directories, %d replicas, %d pins; want %d replicas", len(dirs), len(s.host.Replicas()),
			st.Pins, len(want))
	}
	return nil
}
