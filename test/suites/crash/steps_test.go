//go:build integration

package crash

import (
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/test/lib/harness/inproc"
)

// long selects the form of the tests that leaves out no moment: 'make crash'.
var long = os.Getenv("CHRONIK_FULL") != ""

// walks are the finished walks, by the name of their scenario.
var walks = struct {
	sync.Mutex
	done map[string]*walk
}{done: map[string]*walk{}}

// stories are the scenarios. Each creates, runs and ends a walk.
var stories = map[string]func(*testing.T, func(*disk)) *walk{
	"life":       lifeStory,
	"rejoin":     rejoinStory,
	"compaction": compactionStory,
	"erasure":    erasureStory,
	"placed":     placedStory,
	"tiers":      tiersStory,
	"witness":    witnessStory,
}

// walked returns the walk through a scenario, which runs only once. Tests must not run in parallel, because points
// do not know to which test they belong.
func walked(t *testing.T, name string) *walk {
	t.Helper()
	walks.Lock()
	defer walks.Unlock()
	w := walks.done[name]
	if w == nil {
		w = stories[name](t, nil)
		walks.done[name] = w
		w.report()
	}
	return w
}

func lifeStory(t *testing.T, tune func(*disk)) *walk {
	t.Helper()
	f := newLife(t, tune)
	f.w.begins(tune == nil)
	defer f.w.finish()
	records := 120
	if long {
		records *= 3
	}
	f.run(records)
	f.w.finish()
	return f.w
}

// TestLongEveryStepOfALife cuts the power at every change of a node's disk: first start, log, segments,
// checkpoints, trims, topics that are created and deleted, uploads into a directory, graceful stop, start, recovery.
// Then it starts a node from a moment of each kind.
func TestLongEveryStepOfALife(t *testing.T) {
	testkit.Long(t)
	w := walked(t, "life")
	t.Run("again", func(t *testing.T) {
		for _, s := range w.kept {
			t.Run(s.String(), func(t *testing.T) {
				t.Parallel()
				again(t, s, tuneLife)
			})
		}
	})
}

// rejoinStory founds a cluster of three. The third node returns, first with its
// disk and then without, after the others have trimmed their logs. The second time, it votes first and backfills. All
// three lose their power at once.
func rejoinStory(t *testing.T, tune func(*disk)) *walk {
	t.Helper()
	c := newCluster(t, tune)
	c.Configure(func(cfg *config.Config) {
		cfg.Raft.ElectionTimeout, cfg.Raft.HeartbeatInterval = 1500*time.Millisecond, 150*time.Millisecond
		inproc.SetClusterValue(cfg, "snapshot.backfill_above_bytes", 1<<10)
	})
	l := newLoad(c, nil)
	var member, joining atomic.Bool
	w := &walk{t: t, power: c.power, disks: func() []*disk { return slices.Clone(c.disks) }, check: readable}
	w.promised = func() promise {
		acks := l.sofar()
		p := promise{version: 4 * len(acks), member: member.Load(), joining: joining.Load(), acks: acks}
		if p.member {
			p.version++
		}
		if p.joining {
			p.version += 2
		}
		return p
	}
	w.begins(tune == nil)
	defer w.finish()
	// Cuts at every change would stop the nodes for so long that they only elect leaders.
	w.most, w.thin, w.rare = 0, 1, 100 // TestLongRestartFromPowerCuts starts clusters again.
	if long {
		w.thin, w.rare = 8, 16
	}
	c.startAll()
	member.Store(true)
	c.createTopicWith(4 * smallBytes) // each segment costs the backfill twenty steps
	for _, d := range c.disks {
		d.watch.Store(nil)
	}
	l.run()
	defer l.stop()
	l.await(600, w.found) // about two segments in each partition
	c.outrun(2)
	w.watch(c.disks[2])
	c.start(2)
	c.eventually("node 3 has installed snapshots", func() error { return c.installed(2) })
	c.outrun(2) // a record that node 3 has acknowledged must be on both other disks before its own is lost
	joining.Store(true)
	w.exchange(c, 2)
	l.await(len(l.sofar())+100, w.found)
	midway := c.backfill(2, l)
	joining.Store(false)
	l.await(len(l.sofar())+20, w.found)
	l.stop()
	w.finish()

	c.eventually("each replica has each record", func() error { return c.allHold(l.sofar()) })
	c.stopAll()
	c.Configure(quickElections)
	c.restartFrom(t, midway)
	for _, d := range c.disks {
		w.places.add(d.places.all())
	}
	return w
}

// exchange gives a stopped node an empty disk.
func (w *walk) exchange(c *cluster, i int) {
	d := newDisk(vfs.NewCrashableMem(), c.power)
	c.power.mu.Lock()
	w.places.add(c.disks[i].places.all())
	c.disks[i] = d
	c.power.mu.Unlock()
	w.watch(d)
}

// TestLongEveryStepOfARejoin cuts the power of three nodes at every change of a disk while they found a cluster,
// and at every change of the third one's disk while it returns through snapshots and backfills. Then it starts the
// cluster from a power cut in the middle of the backfill.
func TestLongEveryStepOfARejoin(t *testing.T) {
	testkit.Long(t)
	walked(t, "rejoin")
}
