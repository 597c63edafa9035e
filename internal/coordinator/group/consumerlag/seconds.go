package consumerlag

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/metric"
	"chronik/internal/coordinator/share/sharestate"
)

// This file computes the lag in seconds: for how long the oldest record that a group has not processed has waited.
// timeline.go knows when an offset arrived. These cases are special:
//
//   - A record that arrived before a coordinator watched it counts from the largest timestamp of its batch. If it is
//     only in the object store or is not backfilled, that of its segment counts, so nothing is downloaded. Without a
//     timestamp, or with one in the future, it counts from the first sample.
//   - Before markers or aborted records, the next record counts. Without one the lag is 0 s, although offsets remain.
//   - Without a committed offset, the record at the first fetch offset counts. Without a fetch, or below the log's
//     start, the first record of the log does.
//   - A record that compaction removes while the group stands there still counts.
//   - A share group's record in flight counts from its arrival. With delays, and for a retry after a backoff, it counts
//     from its acquisition. One that waits behind its key counts from the later of its arrival and its due time.

// A sample has the seconds of at most maxTimed partitions of groups of each rank. A topic counts for at least minTimed.
const maxTimed, minTimed = 100_000, 10

// topicLag is the lag in seconds of a group in a topic.
type topicLag struct {
	api.TopicLag
	groupTopic
	active, isNote bool
	// isBeyondEnd: a partition has that state. It must neither hide the lag of the others nor look like none.
	isBeyondEnd bool
	// before has the offsets of the last sample.
	before []int64
}

// wait is a record that may be the oldest one of a group in a partition.
type wait struct {
	// seconds is the result. It is the largest one of the partition's waits.
	seconds   *int64
	of        *topicLag
	partition int32
	shard     ident.RaftGroupID
	in        *timeline
	from      int64
	probe     *probe
	// due is the time since the record became due. ago is the time since the leader has named the record.
	due, ago time.Duration
	// moves: the group had another offset in the last sample.
	moves bool
}

// times is the part of a sample with the lag in seconds. It does not change after finish.
type times struct {
	of      map[groupTopic]*topicLag
	ofGroup map[string][]*topicLag
	all     []*topicLag
	series  selection

	last    *times // until finish
	waits   []wait
	room    quota
	refused int
}

func newTimes(last *times) *times {
	t := &times{of: map[groupTopic]*topicLag{}, ofGroup: map[string][]*topicLag{}, last: last}
	if last != nil {
		t.waits = make([]wait, 0, last.room[0]+last.room[1])
	}
	return t
}

// topic returns the entry of a position, or nil if there is no room. The earlier positions of a new entry had no lag.
func (t *times) topic(p *groupPosition, lags bool) *topicLag {
	key := groupTopic{p.Group, p.Topic}
	if n := len(t.all); n > 0 && t.all[n-1].groupTopic == key {
		return t.all[n-1]
	}
	if found := t.of[key]; found != nil {
		return found
	}

	// Once a lag was refused, a position without lag may belong to a topic whose maximum would be too low.
	cost, rank := max(p.partitions, minTimed), series{active: p.active, lag: 1}.rank()
	if t.room[rank]+cost > maxTimed {
		if lags {
			t.refused++
		}
		return nil
	}
	if !lags {
		rank = series{active: p.active}.rank()
	}
	if t.room[rank]+cost > maxTimed {
		return nil
	}
	t.room[rank] += cost

	added := &topicLag{groupTopic: key, active: p.active, isNote: p.IsNote}
	added.Offsets, added.Seconds = slices.Repeat([]int64{-1}, p.partitions), make([]int64, p.partitions)
	if t.last != nil && t.last.of[key] != nil {
		added.before = t.last.of[key].Offsets
	}
	t.of[key], t.ofGroup[p.Group], t.all = added, append(t.ofGroup[p.Group], added), append(t.all, added)
	return added
}

// add adds a position in a partition. backlog is Options.Backlog.
func (t *times) add(p *groupPosition, in *timeline, state string, backlog Backlog) {
	lags := state != api.LagCaughtUp && state != api.LagBeganAtEnd && api.IsRead(state)
	topic := t.topic(p, lags)
	n := int(p.Partition)
	if topic == nil || n >= len(topic.Offsets) {
		return
	}
	topic.Offsets[n] = p.Offset
	switch state {
	case api.LagUnknown, api.LagUnsubscribed:
		topic.Seconds[n] = unknown
		return
	case api.LagBeyondEnd:
		topic.isBeyondEnd = true
		return
	case api.LagCaughtUp, api.LagBeganAtEnd, api.LagUnassigned:
		return
	}

	w := wait{seconds: &topic.Seconds[n], shard: p.shard.id, in: in, due: math.MaxInt64}
	w.of, w.partition = topic, p.Partition
	w.from = p.facts(in.span).Next()
	w.moves = n < len(topic.before) && topic.before[n] != p.Offset
	var due sharestate.Backlog
	scheduled := false
	if p.share != nil {
		due, w.ago, scheduled = backlog(p.Group, p.partition)
	}
	switch {
	case scheduled && due == nil:
		*w.seconds = unknown
	case !scheduled:
		t.waits = append(t.waits, w)
	default:
		for _, job := range due {
			w.from, w.due = max(job.Offset, in.span.start), math.MaxInt64
			if job.DueMs >= 0 {
				w.due = time.Duration(min(job.DueMs, maxAge.Milliseconds())) * time.Millisecond
			}
			t.waits = append(t.waits, w)
		}
	}
}

// wanted returns the probes that the leaders shall answer now. If there are too many, they take turns.
func (t *times) wanted(now instant, turn int) []wantedProbe {
	var needed, spare []wantedProbe
	for i := range t.waits {
		w := &t.waits[i]
		p, from := w.in.probes[w.from], w.from
		if p != nil {
			w.probe, p.used, from = p, true, p.offset
		}
		if (p != nil && (p.final || p.wanted)) || w.in.find(from) == len(w.in.marks) {
			continue
		}

		list := &needed
		if age, known := w.in.age(w.from, p, now); known && (w.moves || age < api.HistoryStep/2) {
			if len(spare) == spareProbes {
				continue
			}
			list = &spare
		}
		if p == nil {
			if w.in.probes == nil {
				w.in.probes = map[int64]*probe{}
			}
			p = &probe{offset: w.from, used: true}
			w.probe, w.in.probes[w.from] = p, p
		}
		p.wanted = true
		*list = append(*list, wantedProbe{p, w.in.partition})
	}

	if len(needed) > 0 {
		// A leader may answer only the first ones, and a read may fail each time. So no probe is always the first.
		first := turn * (maxProbes + 1) % len(needed)
		needed = slices.Concat(needed[first:], needed[:first])
	}
	needed = append(needed, spare...)
	return needed[:min(len(needed), maxProbes)]
}

// finish computes the seconds and selects their series.
func (t *times) finish(now instant) {
	for _, w := range t.waits {
		switch age, known := w.in.age(w.from, w.probe, now); {
		case !known:
			*w.seconds = unknown
		case *w.seconds != unknown:
			*w.seconds = max(*w.seconds, int64(min(age-w.ago, w.due)/time.Second))
		}
	}
	t.waits, t.last = nil, nil

	for _, topic := range t.all {
		topic.before = nil
		if topic.isNote || len(topic.Seconds) == 0 || slices.Min(topic.Seconds) == unknown {
			continue
		}
		if most := slices.Max(topic.Seconds); most > 0 || !topic.isBeyondEnd {
			t.series.add(series{groupPartition{topic.group, topic.topic, 0}, topic.active, most})
		}
	}
	t.series.cut()
}

// sweep forgets the probes of offsets at which no group stands any more.
func (t *timeline) sweep() {
	maps.DeleteFunc(t.probes, func(_ int64, p *probe) bool {
		used := p.used
		p.used, p.wanted = false, false
		return !used
	})
	if len(t.probes) == 0 {
		t.probes = nil
	}
}

// sampleTimes completes the seconds of a sample, and keeps them.
func (l *Lag) sampleTimes(ctx context.Context, t *times) {
	l.samples++
	l.askProbes(ctx, t.wanted(l.now(), l.samples))
	t.finish(l.now())
	for _, in := range l.timelines {
		in.sweep()
	}
	l.times.Store(t)
}

func (t *times) collect(ch chan<- prometheus.Metric) {
	metric.Dropped(ch, "lag_seconds", t.series.dropped+t.refused)
	for _, s := range t.series.kept {
		metric.Gauge(ch, "chronik_group_consumer_lag_seconds{group,topic}",
			"How long the oldest record that a group has not committed or finished has waited, in any partition of "+
				"the topic; 0 without one. A delayed record counts since it is due. The group's coordinator "+
				"measures it every 10 s, and leaves it out while it is unknown or no member subscribes to the topic.",
			s.lag, metric.Name(s.group), s.topic)
	}
}
