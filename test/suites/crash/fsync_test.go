//go:build integration

package crash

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
)

// inspection reads the disks of each cut in its own goroutines.
type inspection struct {
	gate     sync.RWMutex // held while a cut is passed to the workers
	finished bool
	c        *cluster
	l        *load
	cuts     chan cut
	wg       sync.WaitGroup
	// found is closed at the first lost record, or at the first lost replica if that is sufficient.
	found   chan struct{}
	replica bool

	once sync.Once

	mu     sync.Mutex
	n      int
	losses []*loss
}

type cut struct {
	left []*vfs.MemFS
	acks []acked
}

func newInspection(c *cluster) *inspection {
	in := &inspection{c: c, cuts: make(chan cut, 4), found: make(chan struct{})}
	for range 2 {
		in.wg.Go(in.work)
	}
	return in
}

func (in *inspection) work() {
	for k := range in.cuts {
		err := verdictOf(k.left, k.acks)
		var l *loss
		in.mu.Lock()
		in.n++
		if errors.As(err, &l) {
			in.losses = append(in.losses, l)
			if l.records > 0 || in.replica {
				in.once.Do(func() { close(in.found) })
			}
		}
		in.mu.Unlock()
	}
}

// cut cuts the power and checks the records acknowledged until now. A disk may still
// call it after the test has stopped watching.
func (in *inspection) cut(percent int) {
	in.gate.RLock()
	defer in.gate.RUnlock()
	if in.finished {
		return
	}
	acks := in.l.sofar()
	in.cuts <- cut{left: in.c.power.cut(in.c.disks, percent), acks: acks}
}

// atCheckpoints cuts the power each time a checkpoint has its name but the directory
// is not synced yet. A random part of the unsynced data survives.
func (in *inspection) atCheckpoints() {
	watch := func(s step) {
		if s.op == opRename && s.when == after && isCheckpoint(s.name) {
			in.cut(50)
		}
	}
	for _, d := range in.c.disks {
		d.watch.Store(&watch)
	}
}

func (in *inspection) unwatch() {
	for _, d := range in.c.disks {
		d.watch.Store(nil)
	}
}

// finish waits until every cut is checked.
func (in *inspection) finish() {
	in.gate.Lock() // the workers take the cut that is being passed
	in.finished = true
	in.gate.Unlock()
	close(in.cuts)
	in.wg.Wait()
}

// TestFsyncIsReal cuts the power at acknowledgements. All unsynced data is lost,
// or a random part of it, and every record acknowledged so far must be on a majority of the disks,
// at its offset. Meanwhile files roll, checkpoints are taken and the log is trimmed.
func TestFsyncIsReal(t *testing.T) {
	t.Parallel()
	every, acked := 6, 1320
	if long {
		every, acked = 1, 660 // each acknowledgement
	}
	c := newCluster(t, func(d *disk) { d.lag = 2 * time.Millisecond })
	c.startAll()
	c.createTopic(true)
	in := newInspection(c)
	in.l = newLoad(c, func(n int) {
		switch {
		case n%30 == 0:
			in.cut(50)
		case n%every == 0:
			in.cut(0)
		}
	})
	in.atCheckpoints()
	in.l.run()
	in.l.await(acked, nil)
	in.l.stop()
	in.unwatch()
	in.finish()
	for _, l := range in.losses {
		t.Errorf("power cut: %v", l)
	}
	if cuts := acked / every; in.n < cuts {
		t.Errorf("%d cuts, want %d", in.n, cuts)
	}
	r, err := c.replica(0, 0)
	if err != nil {
		t.Fatal(err)
	}
	if r.CheckpointIndex < 2*threshold || r.FirstIndex <= r.CheckpointIndex/2 {
		t.Errorf("no checkpoints were taken, or no log trimmed: %+v", r)
	}
	if n := c.segments(0); n < 2*partitions {
		t.Errorf("%d segments: none has rolled", n)
	}
	t.Logf("%d cuts, %d records; %s is at index %d, checkpoint %d, log from %d", in.n, len(in.l.sofar()), r.RaftGroup,
		r.LastIndex, r.CheckpointIndex, r.FirstIndex)
}

// faults are the kinds of sync, each left out by all three disks. If a cluster loses nothing
// then, it does not need the sync, or the test cannot see that it does.
var faults = []struct {
	name  string
	judge func(d *disk, name string, dir bool) verdict
	// replica: the cut leads to a replica that cannot be opened, not to a record on fewer than two disks.
	replica bool
	// segments: segments must roll.
	segments bool
}{
	{name: "raftlog data", judge: only(func(_ *disk, name string, dir bool) bool { return isLog(name) && !dir })},
	{name: "raftlog data in time", judge: func(_ *disk, name string, dir bool) verdict {
		if isLog(name) && !dir {
			return syncLate
		}
		return syncNow
	}},
	{
		name:  "raftlog directory",
		judge: only(func(_ *disk, name string, dir bool) bool { return dir && path.Base(name) == "raftlog" }),
	},
	{
		name:  "segment data",
		judge: only(func(_ *disk, name string, _ bool) bool { return strings.HasSuffix(name, ".seg") }),
	},
	{
		name: "checkpoint data",
		judge: only(func(_ *disk, name string, _ bool) bool {
			return strings.HasPrefix(path.Base(name), "checkpoint")
		}),
	},
	{name: "checkpoint directory", judge: only(func(d *disk, name string, dir bool) bool {
		return dir && isGeneration(name) && d.namedCheckpoint(name)
	})},
	// The sync of the same directory after the checkpoint follows before the log
	// is trimmed. In between, a power loss may keep the checkpoint's name and lose the segment's.
	{name: "segment directory", replica: true, segments: true, judge: only(func(d *disk, name string, dir bool) bool {
		return dir && isGeneration(name) && !d.namedCheckpoint(name)
	})},
	{name: "generation's parent", judge: only(func(_ *disk, name string, dir bool) bool {
		return dir && path.Base(path.Dir(name)) == "replicas"
	})},
	{
		name:  "replicas' parent",
		judge: only(func(_ *disk, name string, dir bool) bool { return dir && path.Base(name) == "replicas" }),
	},
	{
		name:  "store.id data",
		judge: only(func(_ *disk, name string, _ bool) bool { return strings.HasPrefix(path.Base(name), "store.id") }),
	},
	{
		name:  "store.id directory",
		judge: only(func(_ *disk, name string, dir bool) bool { return dir && name == dataDir }),
	},
}

// only leaves out the syncs that match.
func only(match func(d *disk, name string, dir bool) bool) func(*disk, string, bool) verdict {
	return func(d *disk, name string, dir bool) verdict {
		if match(d, name, dir) {
			return syncNot
		}
		return syncNow
	}
}

// isGeneration reports whether a path is a replica's generation directory.
func isGeneration(name string) bool {
	return path.Base(path.Dir(path.Dir(name))) == "replicas"
}

// TestLongMissingFsyncIsNoticed leaves out one kind of sync at a time: the same check
// as in TestFsyncIsReal must find that acknowledged records are lost.
func TestLongMissingFsyncIsNoticed(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, f := range faults {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			const every, most = 10, 2000
			c := newCluster(t, func(d *disk) { d.judge = f.judge })
			c.startAll()
			c.createTopic(f.segments)
			in := newInspection(c)
			in.replica = f.replica
			in.l = newLoad(c, func(n int) {
				if n%every == 0 {
					in.cut(0)
				}
			})
			if f.replica {
				in.atCheckpoints()
			}
			in.l.run()
			in.l.await(most, in.found)
			in.l.stop()
			in.unwatch()
			in.finish()
			select {
			case <-in.found:
				t.Logf("%d syncs left out: %d of %d cuts lost something, the first: %v", c.dropped(), len(in.losses),
					in.n, in.losses[0])
			default:
				t.Errorf("%d syncs were left out and nothing was lost in %d cuts", c.dropped(), in.n)
			}
		})
	}
}

// dropped counts the syncs left out.
func (c *cluster) dropped() (n int64) {
	for _, d := range c.disks {
		n += d.dropped.Load()
	}
	return n
}

// quietTime is how long a test waits for an event that must not happen.
const quietTime = 150 * time.Millisecond

// TestNoAckWhileTwoDisksSync lets the fsyncs of two disks hang. No record may be
// acknowledged until they return. If only a follower's disk hangs, records are acknowledged.
func TestNoAckWhileTwoDisksSync(t *testing.T) {
	t.Parallel()
	c := newCluster(t, nil)
	c.startAll()
	c.createTopic(false)
	cl := c.client(kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0))
	defer cl.Close()
	produce := func(what string) <-chan error {
		done := make(chan error, 1)
		cl.Produce(context.Background(), &kgo.Record{Partition: 0, Value: []byte(what)},
			func(_ *kgo.Record, err error) { done <- err })
		return done
	}
	acknowledged := func(what string, done <-chan error) {
		t.Helper()
		select {
		case err := <-done:
			if err != nil {
				t.Fatalf("%s: %v", what, err)
			}
		case <-time.After(settle):
			t.Fatalf("%s: not acknowledged in %v", what, settle)
		}
	}
	acknowledged("no disk hangs", produce("first"))
	leader := c.leaderOf(0)
	for i := range c.disks {
		if i == leader {
			continue
		}
		release := c.disks[i].hold()
		acknowledged(fmt.Sprintf("disk %d hangs", i+1), produce("one"))
		release()
	}
	for free := range c.disks {
		a, b := c.disks[(free+1)%3], c.disks[(free+2)%3]
		releaseA, releaseB := a.hold(), b.hold()
		done := produce("two")
		select {
		case err := <-done:
			t.Errorf("all disks but %d hang, and a record was answered: %v", free+1, err)
			done = produce("again")
		case <-time.After(quietTime):
		}
		releaseA()
		releaseB()
		acknowledged("the disks go on", done)
	}
}

// leaderOf returns the node that leads partition p.
func (c *cluster) leaderOf(p int32) (node int) {
	c.t.Helper()
	c.eventually("a node leads", func() error {
		for i := range c.disks {
			if r, err := c.replica(i, p); err == nil && r.Role == "leader" {
				node = i
				return nil
			}
		}
		return errors.New("none does")
	})
	return node
}

// inStaging reports whether a path is a file in a generation that is being staged.
func inStaging(name string) bool { return strings.HasSuffix(path.Dir(name), ".staging") }

// installFaults are the syncs of a snapshot's install, each left out on the disk
// of the receiving node. The last one leaves out nothing: then nothing may be lost.
var installFaults = []struct {
	name  string
	judge func(d *disk, name string, dir bool) verdict
	lost  bool
}{
	{name: "staged files", lost: true, judge: only(func(_ *disk, name string, dir bool) bool {
		return !dir && inStaging(name) && !strings.HasPrefix(path.Base(name), "checkpoint")
	})},
	{name: "staged checkpoint", lost: true, judge: only(func(_ *disk, name string, dir bool) bool {
		return !dir && inStaging(name) && strings.HasPrefix(path.Base(name), "checkpoint")
	})},
	{name: "staging directory", lost: true, judge: only(func(_ *disk, name string, dir bool) bool {
		return dir && strings.HasSuffix(name, ".staging")
	})},
	{name: "generation's parent", lost: true, judge: only(func(_ *disk, name string, dir bool) bool {
		return dir && path.Base(path.Dir(name)) == "replicas"
	})},
	{name: "none", judge: nil},
}

// TestLongMissingFsyncOfInstallIsNoticed lets a node install snapshots and cuts the power after
// each, before the node's next checkpoint repairs the missing sync.
func TestLongMissingFsyncOfInstallIsNoticed(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, f := range installFaults {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, nil)
			c.startAll()
			c.createTopic(false)
			l := newLoad(c, nil)
			l.run()
			l.await(100, nil)
			c.outrun(2)
			l.stop()
			var mu sync.Mutex
			var left []*vfs.MemFS
			watch := func(s step) {
				if stepOf(s) == "the old generation goes" {
					mu.Lock()
					defer mu.Unlock()
					left = append(left, c.power.cut(c.disks[2:], 0)...)
				}
			}
			c.disks[2].judge = f.judge
			c.disks[2].watch.Store(&watch)
			c.start(2)
			c.eventually("node 3 has installed snapshots", func() error {
				if err := c.installed(2); err != nil {
					return err
				}
				mu.Lock()
				defer mu.Unlock()
				if len(left) < partitions {
					return errors.New("an old generation is still there")
				}
				return nil
			})
			c.disks[2].watch.Store(nil)
			var errs []error
			for _, mem := range left {
				errs = append(errs, read(ident.NodeID(3), mem, nil).Lost...)
			}
			if err := errors.Join(errs...); (err != nil) != f.lost {
				t.Errorf("%d syncs left out, power cut after %d installs: lost: %v", c.dropped(), len(left), err)
			}
		})
	}
}
