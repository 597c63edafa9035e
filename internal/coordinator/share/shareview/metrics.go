package shareview

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
	"chronik/internal/base/metric"
	"chronik/internal/base/task"
	"chronik/internal/coordinator/share/sharestate"
)

// series is a group in a topic.
type series struct{ group, topic string }

// maxSharePartitions bounds the share-partitions in a sample, and so the series, because clients name the groups.
const maxSharePartitions = 5000

// Run samples the queues of the groups that this node coordinates, as often as the lag, until ctx ends.
func (v *Viewer) Run(ctx context.Context) {
	for range task.Every(ctx, api.HistoryStep) {
		all, of, dropped := v.sharePartitions()
		v.dropped.Store(int64(dropped))
		sums := map[series]api.Queue{}
		due := &backlogs{at: time.Now(), of: map[groupPartition]sharestate.Backlog{}, sizes: map[groupPartition]int64{}}
		for i, q := range v.ask(ctx, all, 0) {
			if q.Backlog != nil {
				key := groupPartition{all[i].group, all[i].Partition}
				due.of[key], due.sizes[key] = q.Backlog, q.Waiting+q.InFlight+q.DueBehindKey
			}
			sum := sums[of[i]]
			sum.Add(q.Queue)
			sums[of[i]] = sum
		}
		v.sampled.Store(&sums)
		v.backlogs.Store(due)
	}
}

type groupPartition struct {
	group     string
	partition ident.RaftGroupID
}

// backlogs has the known backlogs of a sample.
type backlogs struct {
	at time.Time
	of map[groupPartition]sharestate.Backlog
	// sizes has their numbers of records.
	sizes map[groupPartition]int64
}

// defers reports whether a group has delays or pauses in a partition.
func (v *Viewer) defers(id string, g ident.RaftGroupID) bool {
	p := v.opt.Metadata.Image().Partition(g)
	return p != nil && v.opt.Queues.Policy(id, p).Defers()
}

// Due returns the number of records that were due or in flight at the last sample, or -1 if that is unknown. defers is
// that of Backlog.
func (v *Viewer) Due(id string, g ident.RaftGroupID) (_ int64, defers bool) {
	if last := v.backlogs.Load(); last != nil {
		if n, known := last.sizes[groupPartition{id, g}]; known {
			return n, v.defers(id, g)
		}
	}
	return -1, v.defers(id, g)
}

// Backlog returns the backlog that a group here had in a partition at the last sample, and the age of that sample.
// defers is false if the group has no delays or pauses there, so that its first unfinished record is the oldest.
func (v *Viewer) Backlog(id string, g ident.RaftGroupID) (_ sharestate.Backlog, ago time.Duration, defers bool) {
	if !v.defers(id, g) {
		return nil, 0, false
	}
	last := v.backlogs.Load()
	if last == nil {
		return nil, 0, true
	}
	return last.of[groupPartition{id, g}], time.Since(last.at), true
}

// sharePartitions returns the partitions of the groups here in a fixed order, and the series of each. Groups with
// members come first. A group has all its partitions or none, so that no sum lacks a part. dropped counts the groups
// with none.
func (v *Viewer) sharePartitions() (all []sharePartition, of []series, dropped int) {
	img, shards := v.opt.Metadata.Image(), v.opt.Coordinators.All()
	taken := map[string]bool{}
	for _, withMembers := range []bool{true, false} {
		for _, shard := range slices.Sorted(maps.Keys(shards)) {
			last, wanted := "", false
			for id, state := range shards[shard].AllShownShareState() {
				if id != last {
					last = id
					wanted = !taken[id] && (!withMembers || shards[shard].HasMembers(id))
				}
				switch p := img.Partition(state.Partition); {
				case !wanted || p == nil:
				case len(all) < maxSharePartitions || taken[id]:
					taken[id] = true
					all, of = append(all, sharePartition{id, state}), append(of, series{id, p.Topic})
				case !withMembers:
					dropped++
					wanted = false
				}
			}
		}
	}
	return all, of, dropped
}

// Problems returns a note if the last sample has left out groups.
func (v *Viewer) Problems() []api.GroupProblem {
	dropped := v.dropped.Load()
	if dropped == 0 {
		return nil
	}
	return []api.GroupProblem{{Problem: finding.SeriesDropped.Textf(
		"the metrics of node %d leave out the queues of %d of its share groups, first of those without members",
		v.opt.Node, dropped)}}
}

// Collect writes the last sample, without unknown numbers and without the groups that have left this node since.
func (v *Viewer) Collect(ch chan<- prometheus.Metric) {
	metric.Dropped(ch, "queues", int(v.dropped.Load()))
	sampled := v.sampled.Load()
	if sampled == nil {
		return
	}
	sums := maps.Clone(*sampled)
	_, present, _ := v.sharePartitions()
	for _, s := range present {
		q, ok := sums[s]
		delete(sums, s)
		gauge := func(name, help string, value float64) {
			if ok && value >= 0 {
				metric.Gauge(ch, name, help, value, metric.Name(s.group), s.topic)
			}
		}
		gauge("chronik_share_waiting_jobs{group,topic}",
			"Records that a share group has not finished, and that no member has. The group's coordinator asks for "+
				"the numbers of its queue every 10 s, and leaves out those that are unknown.", float64(q.Waiting))
		gauge("chronik_share_delayed_jobs{group,topic}",
			"Records of a share group that are not due yet, in backoff, or behind such a record of their key. They do "+
				"not count as waiting.", float64(q.Delayed))
		gauge("chronik_share_jobs_in_work{group,topic}", "Records that members of a share group have.",
			float64(q.InFlight))
		gauge("chronik_share_retried_jobs{group,topic}",
			"Unfinished records of a share group of which a delivery has failed.", float64(q.Retried))
		gauge("chronik_share_given_up_jobs{group,topic}",
			"Failed records of a share group since its last reset: they were rejected or have used up their "+
				"delivery attempts.", float64(q.Failed))
		gauge("chronik_share_unwritten_dead_letters{group,topic}",
			"Failed records of a share group that are not in its dead-letter topic yet.",
			float64(q.UnwrittenDeadLetters))
		gauge("chronik_share_oldest_job_seconds{group,topic}",
			"Age of the oldest record of a share group that waits, is in flight, or is due but behind a delayed "+
				"record of its key, since its timestamp or the end of its delay; 0 without one.",
			q.OldestSeconds)
	}
}
