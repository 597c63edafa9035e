package tiering

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/scheduler"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

var errDown = errors.New("the store is down")

// fakePartition has segments of one record each. As in a real one, only the oldest local segment can become remote.
type fakePartition struct {
	size int64

	mu          sync.Mutex
	remote, end int64
}

func (p *fakePartition) Offload(
	ctx context.Context, i segment.Info, put func(context.Context, segment.Info, io.Reader) error,
) error {
	if err := put(ctx, i, nil); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if i.BaseOffset != p.remote {
		return partition.ErrSegmentsChanged
	}
	p.remote++
	return nil
}

func (p *fakePartition) local() (all []segment.Info) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for base := p.remote; base < p.end; base++ {
		all = append(all, segment.Info{BaseOffset: base, NextOffset: base + 1, Size: p.size})
	}
	return all
}

// node has uploads, and the partitions that they serve, with their group ids as indexes.
type node struct {
	*uploads
	ctx        context.Context
	partitions []*fakePartition
	unusable   error

	mu            sync.Mutex
	began         []time.Time // of each put
	running, most int
}

// withNode runs a test in virtual time. put returns the duration and the result of each upload.
func withNode(
	t *testing.T, put func(g ident.RaftGroupID, base int64) (time.Duration, error), test func(*testing.T, *node),
) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		n := &node{ctx: ctx}
		n.uploads = newUploads(func(ctx context.Context, g ident.RaftGroupID, i segment.Info, _ io.Reader) error {
			n.mu.Lock()
			takes, err := put(g, i.BaseOffset)
			n.began, n.running = append(n.began, time.Now()), n.running+1
			n.most = max(n.most, n.running)
			n.mu.Unlock()
			if !task.Sleep(ctx, takes) {
				err = ctx.Err()
			}
			n.mu.Lock()
			defer n.mu.Unlock()
			n.running--
			return err
		}, slog.New(slog.DiscardHandler))
		defer n.wait()
		defer cancel()
		test(t, n)
	})
}

// run searches for overdue segments, as the node does, until the time has passed.
func (n *node) run(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		var all []overdue
		for g, p := range n.partitions {
			all = append(all, overdue{ident.RaftGroupID(g), "t", p, p.local()})
		}
		n.update(n.ctx, all, n.unusable)
		time.Sleep(lookEvery)
		synctest.Wait()
	}
}

func oneSecond(ident.RaftGroupID, int64) (time.Duration, error) { return time.Second, nil }

// A single partition uses all the memory, although later uploads end before earlier ones.
func TestSegmentsBecomeRemoteInOrder(t *testing.T) {
	laterIsFaster := func(_ ident.RaftGroupID, base int64) (time.Duration, error) {
		return time.Second - time.Duration(base%4)*time.Millisecond, nil
	}
	for size, most := range map[int64]int{1 << 30: 4, 1 << 20: 16} {
		withNode(t, laterIsFaster, func(t *testing.T, n *node) {
			n.partitions = []*fakePartition{{size: size, end: int64(3 * most)}}
			n.run(3 * time.Second)
			c, waiting := n.totals()
			if want := (counts{int64(3 * most), int64(3*most) * size, 0}); c != want || waiting != 0 {
				t.Errorf("the counts are %+v, want %+v; %d bytes wait", c, want, waiting)
			}
			if n.most != most || len(n.began) != 3*most {
				t.Errorf("%d uploads of %d bytes, %d at a time", len(n.began), size, n.most)
			}
		})
	}
}

func TestPartitionsTakeTurns(t *testing.T) {
	withNode(t, oneSecond, func(t *testing.T, n *node) {
		n.partitions = []*fakePartition{{size: 1 << 20, end: 1000}}
		n.run(lookEvery)
		for range 3 {
			n.partitions = append(n.partitions, &fakePartition{size: 1 << 30, end: 1})
		}
		n.run(3 * time.Second)
		for g, p := range n.partitions[1:] {
			if len(p.local()) > 0 {
				t.Errorf("partition %d still waits behind the many small segments of another one", g+1)
			}
		}
	})
}

func TestPausesGrowAfterFailures(t *testing.T) {
	failure := errDown
	put := func(ident.RaftGroupID, int64) (time.Duration, error) { return time.Millisecond, failure }
	withNode(t, put, func(t *testing.T, n *node) {
		n.partitions = []*fakePartition{{size: 1 << 30, end: 10}}
		n.run(time.Minute)
		var pauses []int
		for i := 4; i < len(n.began); i++ { // the first four begin together
			pauses = append(pauses, int(n.began[i].Sub(n.began[i-1]).Seconds()))
		}
		if !slices.Equal(pauses, []int{1, 2, 4, 8, 16, 16}) {
			t.Errorf("the pauses are %v s", pauses)
		}
		if w := n.waiting(0); w == nil || w.Bytes != 10<<30 || w.Seconds != 60 || w.Problem != errDown.Error() {
			t.Errorf("the report is %+v", w)
		}
		n.mu.Lock()
		failure = nil
		n.mu.Unlock()
		n.run(longestPause)
		if c, _ := n.totals(); c.segments != 10 || c.failures != 10 || n.waiting(0) != nil {
			t.Errorf("with a working store: %+v, %+v", c, n.waiting(0))
		}
	})
}

// The uploads behind a failed one are in vain. If further ones kept joining them, no segment would ever become remote.
func TestOneFailureEndsItsFollowers(t *testing.T) {
	failed := false
	put := func(_ ident.RaftGroupID, base int64) (time.Duration, error) {
		if base == 1 && !failed {
			failed = true
			return time.Millisecond, errDown
		}
		return time.Second + time.Duration(base%4)*700*time.Millisecond, nil
	}
	withNode(t, put, func(t *testing.T, n *node) {
		n.partitions = []*fakePartition{{size: 1 << 30, end: 20}}
		n.run(time.Minute)
		if c, _ := n.totals(); c.segments != 20 || c.failures != 1 || len(n.began) != 20+3 {
			t.Errorf("%+v after %d uploads", c, len(n.began))
		}
	})
}

func TestAFailingPartitionDelaysNoOther(t *testing.T) {
	put := func(g ident.RaftGroupID, _ int64) (time.Duration, error) {
		if g == 0 {
			return time.Millisecond, partition.ErrStorage
		}
		return time.Second, nil
	}
	withNode(t, put, func(t *testing.T, n *node) {
		n.partitions = []*fakePartition{{size: 1 << 30, end: 5}}
		n.run(time.Minute)
		n.partitions = append(n.partitions, &fakePartition{size: 1 << 30, end: 3})
		n.run(time.Second)
		if left := n.partitions[1].local(); len(left) > 0 {
			t.Errorf("%d segments still wait", len(left))
		}
	})
}

func TestUploadsEndWithTheLeadership(t *testing.T) {
	hangs := func(ident.RaftGroupID, int64) (time.Duration, error) { return time.Hour, nil }
	withNode(t, hangs, func(t *testing.T, n *node) {
		n.partitions = []*fakePartition{{size: 1 << 30, end: 10}}
		n.run(lookEvery)
		n.partitions = nil
		n.run(lookEvery)
		if c, waiting := n.totals(); c != (counts{}) || waiting != 0 || n.running != 0 || n.memory != 0 {
			t.Errorf("%+v; %d bytes wait, %d uploads hold %d bytes", c, waiting, n.running, n.memory)
		}
	})
}

// Rule S30.
func TestNoUploadsToAnotherStore(t *testing.T) {
	withNode(t, oneSecond, func(t *testing.T, n *node) {
		n.partitions, n.unusable = []*fakePartition{{size: 100, end: 2}}, ErrOtherStore
		n.run(5 * time.Second)
		if w := n.waiting(0); len(n.began) > 0 || w == nil || w.Bytes != 200 || w.Problem != ErrOtherStore.Error() {
			t.Errorf("%d uploads; the report is %+v", len(n.began), w)
		}
	})
}

// Audits find unreadable segments without a reader, and end their report when the objects are back. Another store
// has lost nothing.
func TestAudits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		n, store := c.prepared()
		i := segment.Info{BaseOffset: 5, NextOffset: 9, Size: 1, Folder: segment.Folder{Term: 1, Count: 1}}
		folder := "c/groups/7/segments/" + i.FolderName() + "/"
		put := func() {
			c.must(store.Put(t.Context(), folder+"0", []byte("x")))
			c.must(store.Put(t.Context(), folder+"index", []byte("x")))
		}
		put()
		n.audits.remote = func() map[ident.RaftGroupID][]segment.Info {
			return map[ident.RaftGroupID][]segment.Info{7: {i}}
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { n.audits.run(ctx) })
		defer running.Wait()
		defer cancel()
		time.Sleep(time.Second)
		for step, tc := range []struct {
			change func()
			want   string
		}{
			{func() {}, ""},
			{func() { store.Archive(folder+"0", true) }, layout.Archived},
			{func() { store.Lose(folder + "index") }, layout.Missing},
			{put, ""},
			{func() { store.Lose(folder + "0"); store.Lose("c/store") }, ""},
		} {
			tc.change()
			time.Sleep(scheduler.AuditPause(0))
			if got := n.Unreadable(7, 8); got.State != tc.want || n.Unreadable(7, 9).State != "" {
				t.Errorf("step %d: %v", step, got)
			}
		}
	})
}

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}
