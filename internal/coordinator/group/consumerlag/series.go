package consumerlag

import (
	"cmp"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/metric"
)

// Clients choose the number of groups. This file chooses those that get series of metrics and room in the samples.

// maxLagSeries bounds the series of consumer lag.
const maxLagSeries = 5000

// series is the lag of a group in a partition.
type series struct {
	groupPartition
	active bool
	lag    int64
}

func (p *groupPosition) series(of span) series {
	return series{p.key(), p.active, p.lag(of)}
}

// rank is 0 for the most important series, and below ranks for all. Alerts need those with lag.
func (s series) rank() int {
	switch {
	case s.lag > 0 && s.active:
		return 0
	case s.lag > 0:
		return 1
	case s.active:
		return 2
	}
	return 3
}

const ranks = 4

func (s series) compare(o series) int {
	return cmp.Or(cmp.Compare(s.rank(), o.rank()), cmp.Compare(o.lag, s.lag))
}

// selection keeps the most important series. Of equal ones, it keeps the first.
type selection struct {
	kept    []series
	dropped int
}

func (c *selection) add(s series) {
	if c.dropped > 0 && s.compare(c.kept[maxLagSeries-1]) >= 0 {
		c.dropped++
		return
	}
	c.kept = append(c.kept, s)
	if len(c.kept) == 2*maxLagSeries {
		c.cut()
	}
}

// cut drops the series beyond the bound. It must follow the last add.
func (c *selection) cut() {
	if len(c.kept) > maxLagSeries {
		slices.SortStableFunc(c.kept, series.compare)
		c.dropped += len(c.kept) - maxLagSeries
		c.kept = c.kept[:maxLagSeries]
	}
}

// quota counts the entries of a table by their rank. So abandoned groups take no room from those that run.
type quota [ranks]int

// take reports whether there is room for a series, and counts it then.
func (q *quota) take(s series, limit int) bool {
	if q[s.rank()] == limit {
		return false
	}
	q[s.rank()]++
	return true
}

// selected returns the series for the metrics. With too many groups, it returns the last sample, because a pass over
// all of them takes too long.
func (l *Lag) selected() *selection {
	if sample := l.sampled.Load(); sample != nil && sample.dropped > 0 {
		return sample
	}
	c := &selection{}
	for p, of := range l.known {
		c.add(p.series(of))
	}
	c.cut()
	return c
}

// Collect writes the lag and the removed records of the groups that this node coordinates.
func (l *Lag) Collect(ch chan<- prometheus.Metric) {
	c := l.selected()
	metric.Dropped(ch, "lag", c.dropped)
	for _, s := range c.kept {
		metric.Gauge(ch, "chronik_group_consumer_lag_records{group,topic,partition}",
			"Records that a consumer group can still read and has not committed yet, or that a share group has not "+
				"finished, as its coordinator sees it. Without a committed offset, they count from the consumer's "+
				"first fetch. A partition in the state beyond_end, unsubscribed, unassigned or unknown has no series. "+
				"A node has at most 5000 of these series, and prefers those with lag and with members.",
			s.lag, metric.Name(s.group), s.topic, metric.Label(s.partition))
	}
	l.times.Load().collect(ch)
	l.states.Load().collect(ch)
	l.losses.collect(ch)
	metric.Dropped(ch, "lag_handover", int(l.summaries.dropped.Load()))
}

// Problems returns the notes about removed records, special states, groups that are held up, and dropped series.
func (l *Lag) Problems() []api.GroupProblem {
	notes := slices.Concat(l.losses.notes(l.opt.Wall()), l.states.Load().notes(), l.heldUpNotes())
	if sample := l.sampled.Load(); sample != nil && sample.dropped > 0 {
		notes = append(notes, api.GroupProblem{Problem: finding.SeriesDropped.Textf(
			"the metrics of node %d have only %d of %d series of lag, first those with lag and with members",
			l.opt.Node, maxLagSeries, maxLagSeries+sample.dropped)})
	}
	return notes
}
