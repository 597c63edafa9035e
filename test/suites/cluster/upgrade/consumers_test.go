//go:build long

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/harness"
)

func rack(id int) string { return fmt.Sprint("rack-", id) }

// exact is a consumer of the rolled topic that must get each record once and in order.
type exact struct {
	t    *testing.T
	name string
	stop func()
	// late is true for a share group, which begins at the end.
	late bool
	// repeats is true while the protocol allows them: when the leader of a share group's partition changes, and when
	// a classic member gives up its coordinator.
	repeats bool

	mu   sync.Mutex
	next map[int32]int64   // the first offset that is missing
	seen map[[2]int64]bool // partition and offset
}

func newExact(t *testing.T, name string) *exact {
	return &exact{t: t, name: name, next: map[int32]int64{}, seen: map[[2]int64]bool{}}
}

// start starts a client. It goes on after errors, as an application would that is started again.
func (e *exact) start(c *harness.Cluster, opts ...kgo.Opt) *exact {
	cl := c.Client(append(opts, kgo.ConsumeTopics(rolled), kgo.FetchMaxWait(100*time.Millisecond))...)
	ctx, cancel := context.WithCancel(e.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			cl.PollFetches(ctx).EachRecord(e.check)
		}
	})
	e.stop = sync.OnceFunc(func() {
		cancel()
		wg.Wait()
		cl.Close()
	})
	e.t.Cleanup(e.stop)
	return e
}

func (e *exact) check(r *kgo.Record) {
	e.mu.Lock()
	defer e.mu.Unlock()
	next, begun := e.next[r.Partition]
	if e.late && !begun {
		next = r.Offset
	}
	if r.Offset != next && !e.repeats {
		e.t.Errorf("%s got offset %d of partition %d in place of %d", e.name, r.Offset, r.Partition, next)
	}
	if string(r.Value) != content(int(r.Partition), int(r.Offset)) {
		e.t.Errorf("%s got %.30q at offset %d of partition %d", e.name, r.Value, r.Offset, r.Partition)
	}
	e.seen[[2]int64{int64(r.Partition), r.Offset}] = true
	for e.seen[[2]int64{int64(r.Partition), next}] {
		next++
	}
	e.next[r.Partition] = next
}

func (e *exact) reached(ends kadm.ListedOffsets) (err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	ends.Each(func(end kadm.ListedOffset) {
		if e.next[end.Partition] < end.Offset {
			err = fmt.Errorf("%s is at %d of %d in partition %d", e.name, e.next[end.Partition], end.Offset,
				end.Partition)
		}
	})
	return err
}

// newcomers are the consumers that use the features of 0.6: one in each rack, and two groups of the new kinds.
type newcomers struct {
	t       *testing.T
	c       *harness.Cluster
	admin   *kadm.Client
	working []*exact
	nextGen *exact
	sharing *exact
}

func startNewcomers(t *testing.T, c *harness.Cluster) *newcomers {
	n := &newcomers{t: t, c: c, admin: kadm.NewClient(c.Client())}
	for id := 1; id <= 3; id++ {
		n.working = append(n.working, newExact(t, rack(id)).start(c, kgo.Rack(rack(id))))
	}
	return n
}

// goOn waits until the consumers have all records that exist now.
func (n *newcomers) goOn(when string) {
	n.t.Helper()
	var ends kadm.ListedOffsets
	n.c.Eventually(time.Minute, "the consumers go on "+when, func() error {
		if ends == nil {
			listed, err := n.admin.ListEndOffsets(n.t.Context(), rolled)
			if err := errors.Join(err, listed.Error()); err != nil {
				return err
			}
			ends = listed
		}
		var err error
		for _, e := range n.working {
			err = errors.Join(err, e.reached(ends))
		}
		return err
	})
}

// wait starts the groups before the upgrade.
func (n *newcomers) wait() {
	n.nextGen, n.sharing = newExact(n.t, "the new group"), newExact(n.t, "the share group")
	n.sharing.late, n.sharing.repeats, n.nextGen.repeats = true, true, true
	n.startNextGen()
	n.sharing.start(n.c, kgo.ShareGroup("sharing"))
	n.working = append(n.working, n.nextGen)
}

func (n *newcomers) startNextGen() {
	n.nextGen.start(n.c, kgo.ConsumerGroup("modern"), kgo.ServerSideBalancer(), kgo.DisableAutoCommit(),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, lost map[string][]int32) {
			n.t.Logf("the new group has lost %v", lost)
		}))
}

// upgraded checks that the groups work with the new protocols now, and that followers serve.
func (n *newcomers) upgraded() {
	n.t.Helper()
	n.nextGen.stop()
	var offsets kadm.Offsets
	for p, next := range n.nextGen.next {
		offsets.AddOffset(rolled, p, next, -1)
	}
	n.c.Eventually(time.Minute, "the group is empty and has its offsets", func() error {
		return n.admin.CommitAllOffsets(n.t.Context(), "modern", offsets)
	})
	n.nextGen.repeats = false
	n.startNextGen()
	n.c.Eventually(time.Minute, "the share group has begun in all partitions", func() error {
		n.sharing.mu.Lock()
		defer n.sharing.mu.Unlock()
		if len(n.sharing.next) < rolledPartitions {
			return fmt.Errorf("it is at %v", n.sharing.next)
		}
		return nil
	})
	n.working = append(n.working, n.sharing)
	n.goOn("after the upgrade")
	listed, err := n.admin.ListGroupsByType(n.t.Context(), []string{"consumer"})
	if _, found := listed["modern"]; !found {
		n.t.Errorf("the groups with the new protocol are %v: %v", listed, err)
	}

	// The leaders keep a client for five minutes if its follower has restarted (rule R2). So new ones are needed.
	for id := 1; id <= 3; id++ {
		n.working = append(n.working, newExact(n.t, "a later client in "+rack(id)).start(n.c, kgo.Rack(rack(id))))
	}
	n.goOn("with new clients")
	n.c.Eventually(time.Minute, "a follower serves records", func() (err error) {
		served := 0.0
		for id := 1; id <= 3; id++ {
			bytes, failed := harness.Metric(n.c.Node(id).Admin, "chronik_kafka_follower_fetch_bytes_total")
			served, err = served+bytes, errors.Join(err, failed)
		}
		if served == 0 {
			return errors.Join(err, errors.New("none does"))
		}
		return nil
	})
}
