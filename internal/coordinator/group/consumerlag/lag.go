// Package consumerlag knows how far consumer groups are behind the records of their partitions. The node that
// coordinates a group knows its offsets, and asks the leaders of the partitions for theirs.
//
// These invariants hold:
//
//  1. Only api.LagFacts.Judge decides the state and the lag of a group in a partition, here and in the clients.
//  2. A state without a lag has no series of lag. It never makes a sum or a maximum 0.
//  3. Without a committed offset, the lag counts from the first fetch offset of the group's consumers. That offset never
//     rises, so neither prefetching nor a restart hides a consumer that fails at its first record (firstfetch.go).
//     A consumer that assigns its partitions itself must also have asked for the group's offset in that partition.
//  4. An offset is beyond the end only if the leader has named a lower end after the offset was read (states.go).
//  5. A new coordinator exports nothing about a shard before it has adopted the summary that it holds. From then on it
//     continues the measurements of its predecessor (handover.go).
//  6. Only evidence.cause decides whether a partition is stuck and why, for descriptions and for health (stuck.go).
//  7. Each table has a bound for the whole node. Nothing is stored.
package consumerlag

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/group/fetchers"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/storage/replicas"
)

// Options of a Lag. All are needed.
type Options struct {
	peers.Self
	Partitions   *replicas.Partitions
	Coordinators *replicas.Table[*group.Coordinator]
	Backlog      Backlog
	// Due returns the number of records that recently were due or in flight for a share group in a partition, or -1 if
	// that is unknown. scheduled is that of Backlog.
	Due func(group string, partition ident.RaftGroupID) (_ int64, scheduled bool)
	// Throttled asks all nodes for the clients that a quota slows, and returns them by the groups that they have used.
	Throttled func(context.Context) map[string][]api.ThrottledConsumer
}

// Backlog returns the records that were due for a share group in a partition some time ago. scheduled is false if all
// its records are due at once.
type Backlog func(group string, partition ident.RaftGroupID) (_ sharestate.Backlog, ago time.Duration, scheduled bool)

// Lag knows the lag of the consumer groups that this node coordinates.
type Lag struct {
	opt         Options
	spans       spans
	past        lags
	standstills standstills
	losses      losses
	// delayed has the part of past that was not due, for the share groups that had any.
	delayed lags
	// sampled has the series of the last Update.
	sampled atomic.Pointer[selection]
	// times has its lag in seconds.
	times atomic.Pointer[times]
	// states has its partitions in special states.
	states atomic.Pointer[states]
	// heldUp has its stalls and its throttled consumers.
	heldUp atomic.Pointer[heldUp]
	began  time.Time

	fetchers  *fetchers.Table
	consumers consumers
	// firstFetches and beyondEnd are replaced as a whole. beyondEnd has the offsets that were above the end.
	firstFetches atomic.Pointer[map[groupPartition]firstFetch]
	beyondEnd    atomic.Pointer[map[groupPartition]bool]
	summaries    summaries

	// adding is held while past and delayed get a sample, or are read together.
	adding sync.Mutex

	// updating is full during an Update. It guards the next fields. offsets counts those of the last sample.
	updating  chan struct{}
	timelines map[ident.RaftGroupID]*timeline
	samples   int
	offsets   int

	// peeking is set while the goroutine in reads answers the probes of this node.
	peeking atomic.Bool
	reads   sync.WaitGroup
}

// New returns a Lag that asks no node before Run.
func New(opt Options) *Lag {
	l := &Lag{
		opt: opt, losses: losses{of: map[groupTopic]*loss{}}, began: time.Now(),
		updating: make(chan struct{}, 1), timelines: map[ident.RaftGroupID]*timeline{},
		fetchers: fetchers.NewTable(), summaries: summaries{of: map[ident.RaftGroupID]*heldSummary{}},
	}
	l.states.Store(&states{})
	l.heldUp.Store(&heldUp{})
	l.firstFetches.Store(&map[groupPartition]firstFetch{})
	l.beyondEnd.Store(&map[groupPartition]bool{})
	l.times.Store(newTimes(nil))
	return l
}

func (l *Lag) now() instant { return time.Since(l.began) }

// Limits of the past lag of consumer groups. A sample is taken at each step of the history.
const (
	recentSamples = 31 // 5 minutes
	hourSamples   = int(api.HistoryLength / api.HistoryStep)
	// maxHistories is the number of groups up to which a node keeps an hour of each, together 15 MB. With more groups
	// it keeps the recent samples.
	maxHistories = 5000
)

// unknown is the sample of a group that this node did not coordinate at that time, or an unknown number of seconds.
const unknown = -1

// Run updates the lag at every step of the history until ctx ends.
func (l *Lag) Run(ctx context.Context) {
	defer l.reads.Wait()
	for range task.Every(ctx, api.HistoryStep) {
		l.Update(ctx)
	}
}

// Update asks the leaders for the spans of their partitions and for the records at which groups stand, and keeps the
// lag. A leader that does not answer delays each of these steps by at most askTimeout.
func (l *Lag) Update(ctx context.Context) {
	select {
	case l.updating <- struct{}{}:
		defer func() { <-l.updating }()
	case <-ctx.Done():
		return
	}

	l.fetchers.Sweep()
	l.consumers.sweep(l.now())
	l.copySummaries(ctx, slices.Collect(maps.Keys(l.opt.Coordinators.All())))
	shards := l.shards() // before the spans, for invariant 4
	l.adoptSummaries(shards)

	// The partitions and the first fetches are mostly those of the last sample, so one pass is enough.
	l.observe(ctx, slices.Sorted(maps.Keys(l.timelines)))
	s, added := l.pass(ctx, shards)
	if s != nil && (l.findFirstFetches(ctx, s.searches) || len(added) > 0) {
		l.observe(ctx, added)
		s, _ = l.pass(ctx, shards)
	}
	if s == nil {
		return
	}
	maps.DeleteFunc(l.timelines, func(_ ident.RaftGroupID, t *timeline) bool { return !t.isRead })
	l.spans.keep(l.timelines)

	s.series.cut()
	l.sampled.Store(s.series)
	l.losses.endSample(l.opt.Wall())
	l.standstills.add(s.committed)
	l.offsets = len(s.committed)
	l.keepStates(s)
	l.addHistory(s)

	waits := s.times.waits
	l.sampleTimes(ctx, s.times)
	l.summarize(shards, s, waits)
	l.sampleHeldUp(ctx, s, waits)
}

// pass makes a sample, which is nil if ctx has ended. It also returns the partitions that had no timeline.
func (l *Lag) pass(ctx context.Context, shards []shard) (s *sample, added []ident.RaftGroupID) {
	s = newSample()
	s.times, s.committed = newTimes(l.times.Load()), make([]committedLag, 0, l.offsets)
	n := 0
	for p := range l.positions(shards) {
		in := l.timelines[p.partition]
		if in == nil {
			in = &timeline{partition: p.partition}
			l.timelines[p.partition], added = in, append(added, p.partition)
		}
		in.isRead = true
		state, lag := l.sampleState(s, &p, in)
		s.times.add(&p, in, state, l.opt.Backlog)
		s.addSearch(&p)
		s.addReader(&p, in)
		if lag >= 0 {
			s.add(p, in.span)
			l.sampleDelayed(s, &p, in.span)
			l.sampleRemoved(p, in.span)
		}

		n++
		if n > maxLagSeries && n%sampleStep == 0 && !task.Sleep(ctx, samplePause) {
			return nil, nil
		}
	}
	return s, added
}

// With very many groups, a sample pauses after each step. Otherwise it would delay the requests of clients.
const (
	sampleStep  = 100
	samplePause = time.Millisecond
)

// A sample has at most so many groups and committed offsets of each rank.
const (
	maxSampled     = 10_000
	maxStandstills = 25_000
)

// sample is the result of one pass over the positions.
type sample struct {
	series    *selection
	times     *times
	sums      map[string]int64 // by group
	delayed   map[string]int64 // the part of sums that is not due
	committed []committedLag

	states    *states
	beyondEnd []groupPartition
	searches  []*search
	// lowest has the lowest offset that waits for a group of a shard in a partition.
	lowest map[shardPartition]int64

	sumsQuota, committedQuota, searchQuota quota
}

func newSample() *sample {
	return &sample{
		series: &selection{}, sums: map[string]int64{}, delayed: map[string]int64{},
		states: &states{}, lowest: map[shardPartition]int64{},
	}
}

func (s *sample) add(p groupPosition, of span) {
	one := p.series(of)
	s.series.add(one)
	// Once a lag was refused, a position without lag may belong to a group whose sum would be too low.
	lagging := series{active: p.active, lag: 1}
	complete := s.sumsQuota[lagging.rank()] < maxSampled
	if _, has := s.sums[p.Group]; has || (complete && s.sumsQuota.take(one, maxSampled)) {
		s.sums[p.Group] += one.lag
	}
	hasBegun := p.Offset >= 0 || p.first.Offset >= 0
	if hasBegun && p.share == nil && !p.IsNote && s.committedQuota.take(one, maxStandstills) {
		s.committed = append(s.committed, committedLag{one.groupPartition, p.Offset, one.lag})
	}
}

// Worst returns the groups here that lag, those whose lag grows first.
func (l *Lag) Worst() []api.GroupLag {
	l.adding.Lock()
	defer l.adding.Unlock()
	return l.past.worst(l.delayed.history(historyRequest{}))
}

// lags has the past lag of consumer groups.
type lags struct {
	mu sync.Mutex
	// of has the samples of each group, the oldest first. At least one is known.
	of map[string][]int64
}

// add adds the present lag of all groups. A group that is not in it keeps its past while there is room, because another
// node may coordinate it now.
func (l *lags) add(now map[string]int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	keep := hourSamples
	if len(now) > maxHistories {
		keep = recentSamples
	}
	next := make(map[string][]int64, len(now))
	for name, lag := range now {
		next[name] = push(l.of[name], lag, keep)
	}
	for name, samples := range l.of {
		if next[name] != nil || len(next) >= maxHistories {
			continue
		}
		samples = push(samples, unknown, keep)
		if slices.Max(samples) != unknown {
			next[name] = samples
		}
	}
	l.of = next
}

// push appends a sample, and returns the last n.
func push(samples []int64, sample int64, n int) []int64 {
	if len(samples) > n {
		samples = slices.Clone(last(samples, n)) // frees the memory of the others
	}
	if len(samples) == n {
		samples = append(samples[:0], samples[1:]...)
	}
	return append(samples, sample)
}

func last(samples []int64, n int) []int64 { return samples[max(0, len(samples)-n):] }

// recent returns the samples of the last minutes that follow the last unknown one.
func recent(samples []int64) []int64 {
	samples = last(samples, recentSamples)
	for i, lag := range slices.Backward(samples) {
		if lag == unknown {
			return samples[i+1:]
		}
	}
	return samples
}

// growingSteps is the number of steps for which the lag of a group must rise.
const growingSteps = 3

// maxShownLags is the number of consumer groups in an overview.
const maxShownLags = 20

// worst returns the groups that are known to have due records, those whose lag grows first. delayed has the part of
// the samples that was not due.
func (l *lags) worst(delayed map[string][]int64) []api.GroupLag {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []api.GroupLag
	for name, samples := range l.of {
		due := recent(samples)
		if delayed[name] != nil {
			due = slices.Clone(due)
			subtract(due, delayed[name])
			due = recent(due)
		}
		if n := len(due); n > 0 && due[n-1] > 0 {
			samples = last(samples, n)
			all = append(all, api.GroupLag{
				Group:        name,
				Lag:          samples[n-1],
				Before:       samples[0],
				Seconds:      (n - 1) * int(api.HistoryStep/time.Second),
				NotDue:       samples[n-1] - due[n-1],
				NotDueBefore: samples[0] - due[0],
				Growing:      rises(due),
			})
		}
	}
	return Worst(all)
}

// rises reports whether each of the last steps has more lag than the one before.
func rises(samples []int64) bool {
	n := len(samples)
	if n <= growingSteps {
		return false
	}
	for i := n - growingSteps; i < n; i++ {
		if samples[i] <= samples[i-1] {
			return false
		}
	}
	return true
}

// Worst returns at most maxShownLags of the groups: those whose lag grows first, then those with most due records.
func Worst(all []api.GroupLag) []api.GroupLag {
	slices.SortFunc(all, func(a, b api.GroupLag) int {
		if a.Growing != b.Growing {
			if a.Growing {
				return -1
			}
			return 1
		}
		return cmp.Or(cmp.Compare(b.Lag-b.NotDue, a.Lag-a.NotDue), cmp.Compare(a.Group, b.Group))
	})
	return all[:min(len(all), maxShownLags)]
}
