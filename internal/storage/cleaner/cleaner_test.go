package cleaner

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"testing"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/replicas"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// TestQuietPartitionIsSealed: the active segment is sealed if no record comes and a pass is due with it, or if it is
// overdue.
func TestQuietPartitionIsSealed(t *testing.T) {
	set := topicconfig.Values{MinDirtyRatio: 0.5, MaxCompactionLagMs: time.Hour.Milliseconds()}
	quiet := noon.Add(-time.Minute)
	fresh := partition.Dirty{Total: 100, Active: 200, ActiveSince: quiet, Sealable: true}
	small := fresh
	overdue := fresh
	open := fresh
	asked := fresh
	small.Active = 90
	overdue.ActiveSince, overdue.Sealable = noon.Add(-2*time.Hour), false
	open.Sealable = false
	asked.Sealable, asked.ActiveFrom = false, 7
	asked.Active = 1
	for name, c := range map[string]struct {
		part *cleaning
		want bool
	}{
		"quiet":                  {&cleaning{dirty: fresh, quiet: quiet}, true},
		"a record came lately":   {&cleaning{dirty: fresh, quiet: noon.Add(-time.Second)}, false},
		"a small share":          {&cleaning{dirty: small, quiet: quiet}, false},
		"an open transaction":    {&cleaning{dirty: open, quiet: quiet}, false},
		"overdue":                {&cleaning{dirty: overdue, quiet: noon}, true},
		"a pass runs":            {&cleaning{dirty: overdue, quiet: quiet, running: noon}, false},
		"asked for":              {&cleaning{dirty: asked, quiet: noon, wanted: 8, held: true}, true},
		"asked for, and sealed":  {&cleaning{dirty: asked, quiet: noon, wanted: 7}, false},
		"sealed a moment ago":    {&cleaning{dirty: overdue, sealed: noon.Add(-time.Second)}, false},
		"asked for, but nothing": {&cleaning{dirty: partition.Dirty{Total: 9, Sealable: true}, asked: true}, false},
	} {
		if got := c.part.shouldSeal(set, noon, 15*time.Second); got != c.want {
			t.Errorf("%s: sealed %v", name, got)
		}
	}
}

// TestNextPartitions: overdue partitions come first, then those with the largest share of dirty records. Of those that
// were never compacted, only one runs at a time.
func TestNextPartitions(t *testing.T) {
	part := func(group, dirty int) *cleaning {
		return &cleaning{
			topic:    fmt.Sprint(group),
			minRatio: 0.5,
			dirty:    partition.Dirty{Bytes: int64(dirty), Total: 100},
		}
	}
	clean := part(1, 10)
	low := part(2, 60)
	high := part(3, 80)
	overdue := part(4, 1)
	failed := part(5, 100)
	tombs := part(6, 0)
	overdue.overdue, failed.retry, tombs.dirty.Tombstones = true, noon.Add(time.Second), true
	want := func(threads int, all []*cleaning, topics ...string) {
		t.Helper()
		var got []string
		for _, p := range next(all, threads, noon) {
			got = append(got, p.topic)
		}
		if fmt.Sprint(got) != fmt.Sprint(topics) {
			t.Errorf("with %d threads: %v, want %v", threads, got, topics)
		}
	}
	all := []*cleaning{clean, low, high, overdue, failed, tombs}
	want(9, all, "4", "3", "2", "6")
	want(2, all, "4", "3")
	overdue.turn = noon // the others have waited since
	want(9, all, "3", "2", "6", "4")
	overdue.turn = time.Time{}
	high.running = noon
	want(2, all, "4")
	low.dirty.First, overdue.dirty.First = true, true
	want(9, all, "4", "6")
	high.dirty.First = true
	want(9, all, "6")
}

// TestFailedPassIsRepeated: a failed pass is repeated after growing delays, without an end (rule S16).
func TestFailedPassIsRepeated(t *testing.T) {
	p := &cleaning{minRatio: 0.5, dirty: partition.Dirty{Bytes: 9, Total: 9}}
	last := time.Duration(0)
	for n := range 100 {
		if !p.record(errors.New("broken"), noon, 15*time.Second) || p.failures != n+1 {
			t.Fatalf("%+v", p)
		}
		delay := p.retry.Sub(noon)
		grows := delay > 0 && delay >= last && delay <= longestRetry
		if !grows || p.due(noon) || !p.due(noon.Add(delay)) {
			t.Fatalf("failure %d: %v after %v", n, delay, last)
		}
		last = delay
	}
	if last != longestRetry || p.record(partition.ErrNotLeader, noon, time.Second) || p.failures != 100 {
		t.Errorf("after %v: %+v", last, p)
	}
	p.record(nil, noon, time.Second)
	if p.failures != 0 || p.err != nil || !p.due(noon) {
		t.Errorf("after a good pass: %+v", p)
	}
	if d := milliseconds(math.MaxInt64); d < 200*365*24*time.Hour {
		t.Errorf("the longest setting is %v", d)
	}
}

// fakePartition has no records.
type fakePartition struct{}

func (fakePartition) Dirty(partition.CompactOptions) partition.Dirty { return partition.Dirty{} }

func (fakePartition) Seal(context.Context) error { return nil }

func (fakePartition) Compact(context.Context, partition.CompactOptions) (partition.CompactResult, error) {
	return partition.CompactResult{}, nil
}

// alone returns a node whose cluster has no other one.
func alone() peers.Self {
	cache := metadata.NewCache()
	return peers.Self{Log: slog.New(slog.DiscardHandler), Metadata: cache}
}

// TestRequestEnds: the wait for a pass ends when the pass will not come, because another node leads the partition now.
// If the segments change during the pass, it is repeated.
func TestRequestEnds(t *testing.T) {
	cfg := config.Default()
	c := newCleaner(Options{
		Self:       alone(),
		Config:     cfg,
		Partitions: &replicas.Partitions{},
		DiskTight:  func() bool { return false },
	})
	part := &cleaning{partition: fakePartition{}, group: 1, running: noon, granted: true, stop: func() {}}
	c.parts[1] = part
	c.finish(part, partition.CompactResult{}, partition.ErrSegmentsChanged)
	if !part.asked || part.due(time.Now()) || !part.due(time.Now().Add(cfg.Log.Cleaner.Backoff)) {
		t.Errorf("after a pass that was interrupted: %+v", part)
	}
	asked, end := c.ask(1)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { c.run(ctx) })
	defer running.Wait()
	defer cancel()
	if reason, err := c.await(t.Context(), asked, end, noon); reason == "" || err != nil || c.View(1) != nil {
		t.Error("the partition of another node is still waited for")
	}
}

// A request lasts for as many passes as its records need. Old tombstones alone get a smaller pass.
func TestWhichPassIsDue(t *testing.T) {
	few := partition.Dirty{Bytes: 1, Total: 100, Covered: 50, Reach: 80}
	tombstones := few
	tombstones.Tombstones = true
	for name, c := range map[string]struct {
		part      *cleaning
		due, full bool
	}{
		"few records":              {&cleaning{dirty: few}, false, false},
		"old tombstones":           {&cleaning{dirty: tombstones}, true, false},
		"overdue with tombstones":  {&cleaning{dirty: tombstones, overdue: true}, true, true},
		"the rest of a request":    {&cleaning{dirty: few, wanted: 60}, true, true},
		"the same during a hold":   {&cleaning{dirty: few, wanted: 60, held: true}, true, true},
		"records after a request":  {&cleaning{dirty: few, wanted: 50}, false, false},
		"tombstones during a hold": {&cleaning{dirty: tombstones, held: true}, false, false},
	} {
		c.part.minRatio = 0.5
		if due, full := c.part.due(noon), c.part.needsFullPass(); due != c.due || full != c.full {
			t.Errorf("%s: due %v, for all records %v", name, due, full)
		}
	}
}

func TestManyDuePartitionsShareALook(t *testing.T) {
	c := newCleaner(Options{
		Self:      alone(),
		Config:    config.Default(),
		DiskTight: func() bool { return false },
	})
	for g := range ident.RaftGroupID(3 * shortlistSize) {
		c.parts[g] = &cleaning{partition: fakePartition{}, group: g, dirty: partition.Dirty{Bytes: 9, Total: 9}}
	}
	nextLook := c.wake.Wait()
	c.mu.Lock()
	c.looked = c.opt.Metadata.Image()
	c.startDue(t.Context(), time.Now())
	c.mu.Unlock()
	<-nextLook
	c.passes.Wait()
	if c.stats.passes < shortlistSize {
		t.Errorf("one look has led to %d passes", c.stats.passes)
	}
}
