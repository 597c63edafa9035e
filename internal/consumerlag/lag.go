// Package consumerlag knows how far consumer groups are behind the records of their partitions. The node that
// coordinates a group knows its offsets, and asks the leaders of the partitions for theirs.
package consumerlag

import (
	"cmp"
	"context"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/admin"
	"chronik/internal/group"
	"chronik/internal/ident"
	"chronik/internal/leaders"
	"chronik/internal/metadata"
	"chronik/internal/metric"
	"chronik/internal/peers"
	"chronik/internal/serving"
	"chronik/internal/task"
)

// Options of a Lag. All are needed.
type Options struct {
	Node     ident.NodeID
	Log      *slog.Logger
	Metadata *metadata.Store
	Leaders  *leaders.Table
	Serving  *serving.Registry
	Peers    peers.Peers
}

// Lag knows the lag of the consumer groups that this node coordinates.
type Lag struct {
	opt   Options
	spans spans
	past  lags
}

// New returns a Lag that asks no node before Run.
func New(opt Options) *Lag { return &Lag{opt: opt} }

// committed yields the committed offsets of the consumer groups that this node coordinates, with the Raft group of
// their partition. For a share group, the offset is where it would be if it had finished its records in order.
func (l *Lag) committed() iter.Seq2[group.CommittedOffset, ident.GroupID] {
	return func(yield func(group.CommittedOffset, ident.GroupID) bool) {
		img, coords := l.opt.Metadata.Image(), l.opt.Serving.Coordinators.All()
		for _, id := range slices.Sorted(maps.Keys(coords)) { // always in the same order, for maxLagSeries
			for _, o := range coords[id].Committed() {
				if p := img.TopicPartition(o.Topic, o.Partition); p != nil && !yield(o, p.Group) {
					return
				}
			}
			for name, pp := range coords[id].AllProgress() {
				p := img.Partition(pp.Partition)
				if p == nil {
					continue
				}
				o := group.CommittedOffset{Group: name, Topic: p.Topic, Partition: p.Partition, Offset: pp.End()}
				o.Offset -= pp.Lag(0, pp.End())
				if !yield(o, p.Group) {
					return
				}
			}
		}
	}
}

// Offsets yields the same offsets with their lag, if it is known. Without a replica of the partition here, it is
// unknown until the leader has answered once.
func (l *Lag) Offsets() iter.Seq2[group.CommittedOffset, int64] {
	return func(yield func(group.CommittedOffset, int64) bool) {
		for o, g := range l.committed() {
			if of, ok := l.span(g); ok && !yield(o, of.lag(o.Offset)) {
				return
			}
		}
	}
}

// maxLagSamples is the number of steps of the history for which the lag of a consumer group is kept: 5 minutes.
const maxLagSamples = 31

// Run updates the lag at every step of the history until ctx ends.
func (l *Lag) Run(ctx context.Context) {
	for range task.Every(ctx, admin.HistoryStep) {
		l.Update(ctx)
	}
}

// Update asks the leaders for the spans of their partitions, and keeps the lag. A leader that does not answer delays
// this by at most askTimeout.
func (l *Lag) Update(ctx context.Context) {
	l.askSpans(ctx)
	sum := map[string]int64{}
	for o, lag := range l.Offsets() {
		sum[o.Group] += lag
	}
	l.past.add(sum)
}

// Worst returns the groups here that lag, those whose lag grows first.
func (l *Lag) Worst() []admin.GroupLag { return l.past.worst() }

// lags has the lag of consumer groups in the last minutes.
type lags struct {
	mu sync.Mutex
	// of has at most maxLagSamples values for each group, the oldest first.
	of map[string][]int64
}

// add adds the present lag of all groups. Groups that are not in it are forgotten.
func (l *lags) add(now map[string]int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := make(map[string][]int64, len(now))
	for name, lag := range now {
		all := l.of[name]
		if len(all) == maxLagSamples {
			all = append(all[:0], all[1:]...)
		}
		next[name] = append(all, lag)
	}
	l.of = next
}

// growingSteps is the number of steps for which the lag of a group must rise.
const growingSteps = 3

// maxShownLags is the number of consumer groups in an overview.
const maxShownLags = 20

// worst returns the groups that lag, those whose lag grows first.
func (l *lags) worst() []admin.GroupLag {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []admin.GroupLag
	for name, samples := range l.of {
		n := len(samples)
		if samples[n-1] > 0 {
			all = append(all, admin.GroupLag{
				Group:   name,
				Lag:     samples[n-1],
				Before:  samples[0],
				Seconds: (n - 1) * int(admin.HistoryStep/time.Second),
				Growing: rises(samples),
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

// Worst returns at most maxShownLags of the groups: those whose lag grows first, then the highest lag.
func Worst(all []admin.GroupLag) []admin.GroupLag {
	slices.SortFunc(all, func(a, b admin.GroupLag) int {
		if a.Growing != b.Growing {
			if a.Growing {
				return -1
			}
			return 1
		}
		return cmp.Or(cmp.Compare(b.Lag, a.Lag), cmp.Compare(a.Group, b.Group))
	})
	return all[:min(len(all), maxShownLags)]
}

// maxLagSeries bounds the series of consumer lag: groups are named by clients.
const maxLagSeries = 5000

// Collect writes the lag of the consumer groups that this node coordinates.
func (l *Lag) Collect(ch chan<- prometheus.Metric) {
	n := 0
	for o, lag := range l.Offsets() {
		n++
		if n > maxLagSeries {
			return
		}
		metric.Gauge(ch, "chronik_group_consumer_lag_records{group,topic,partition}",
			"Records that a consumer group can still read and has not committed yet, or that a share group has not "+
				"finished, as its coordinator sees it. A node has at most 5000 of these series.",
			lag, o.Group, o.Topic, metric.Label(o.Partition))
	}
}
