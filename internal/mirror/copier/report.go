package copier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/rollback"
	"chronik/internal/mirror/source"
)

// This file describes the partitions that this node leads, and their problems.

// Report describes all partitions.
func (c *Copier) Report() (r link.Report) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for group, f := range c.partitions {
		p := link.PartitionReport{
			RaftGroup: group, Term: f.term, MayDiffer: f.sourceMayDiffer(),
			Stable:          f.p.LastStable(), // before CutOver, because the cutover aborts transactions
			MirrorPartition: f.describe(time.Now()),
		}
		rollback.DescribePartition(&p, f.led(), f.back)
		if f.topic.Mirroring.State == metadata.Promoted {
			p.OpenTransaction = f.openTransaction()
		}
		r.Partitions = append(r.Partitions, p)
	}
	r.BytesPerSecond = c.rate.perSecond()
	return r
}

// Describe describes one partition. The result is empty unless this node leads it.
func (c *Copier) Describe(group ident.RaftGroupID) api.MirrorPartition {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.partitions[group]; f != nil {
		return f.describe(time.Now())
	}
	return api.MirrorPartition{}
}

func (f *fetchedPartition) describe(now time.Time) api.MirrorPartition {
	p := api.MirrorPartition{
		Partition: f.key.Partition, Node: int32(f.copier.link.Opt.Node), SourceStart: f.start, SourceEnd: f.end,
		HeardSeconds: -1, Writer: f.writer, CutOver: f.p.MirrorEnded() || (!f.topic.Mirroring.Live() && !f.p.IsMirror()),
	}
	p.End = f.p.MirroredEnd(f.mp.FirstTerm) // after CutOver, so that it is final then
	if !f.heardAt.IsZero() {
		p.HeardSeconds = now.Sub(f.heardAt).Seconds()
		p.QuietSeconds = max(0, f.heardAt.Sub(f.writtenAt).Seconds())
	}
	if p.CutOver {
		return p
	}
	p.CaughtUp = f.active() && f.caughtUp(now)
	p.OpenTransaction = f.openTransaction()
	p.Rate = f.rate.perSecond()
	if !p.CaughtUp || p.Lag() > 0 {
		p.LagSeconds = now.Sub(latest(f.reachedAt, f.began)).Seconds()
	}
	switch {
	case !f.active():
	case f.fetcher != nil && f.fetcher.failure.Err() != nil:
		p.Problem = f.fetcher.failure.Err().Error()
	case f.fetcher == nil && f.copier.layoutFailure.Err() != nil:
		p.Problem = f.copier.layoutFailure.Err().Error()
	case f.trouble.Text != "":
		p.Problem = f.trouble.Text
	case f.stalled(now):
		p.Problem = source.StalledText
	}
	return p
}

// SourceStart returns the log start of the source of a partition that this node leads; -1 if it is unknown.
func (n *Node) SourceStart(group ident.RaftGroupID) int64 {
	t, _ := n.opt.Metadata.Image().TopicOf(group)
	if t == nil || t.Mirroring == nil {
		return -1
	}
	c := n.copier(t.Mirroring.Mirror)
	if c == nil {
		return -1
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.partitions[group]; f != nil {
		return f.start
	}
	return -1
}

// confirmsAtOnce is the number of partitions that ask their followers at the same time.
const confirmsAtOnce = 256

// ConfirmLeaders returns the partitions with a rollback that this node certainly leads. They have applied all records
// that were acknowledged before the call.
func (c *Copier) ConfirmLeaders(ctx context.Context) map[ident.RaftGroupID]bool {
	ctx, cancel := context.WithTimeout(ctx, link.ReportTimeout/2)
	defer cancel()
	var led []*fetchedPartition
	c.mu.Lock()
	for _, f := range c.partitions {
		if link.MayCopyBack(f.topic.Mirroring) {
			led = append(led, f)
		}
	}
	c.mu.Unlock()
	errs := make([]error, len(led))
	_ = task.Each(len(led), confirmsAtOnce, func(i int) error {
		errs[i] = led[i].p.ReadIndex(ctx)
		return nil
	})
	confirmed := map[ident.RaftGroupID]bool{}
	for i, f := range led {
		confirmed[f.mp.RaftGroup] = errs[i] == nil
	}
	return confirmed
}

// stalledAfter is how long a mirrored partition may get no records while other partitions of its fetcher do. They take
// turns.
const stalledAfter = 10 * time.Minute

// stalled reports whether the mirrored partition lacks records and gets none, although there is no error.
func (f *fetchedPartition) stalled(now time.Time) bool {
	since := latest(f.movedAt, f.began)
	if f.firstCopy() {
		since = latest(since, f.copier.resumeAt)
	}
	switch {
	case f.caughtUp(now) || !f.gap.emptySince.IsZero(): // the search for a gap ends by itself
		return false
	case f.fetcher != nil && now.Sub(f.fetcher.gotAt) < link.AlarmAfter:
		return now.Sub(since) >= stalledAfter
	}
	return now.Sub(since) >= link.AlarmAfter
}

// forwardsShownFor is how long failed forwards are shown after the last one. Their producer may have ended.
const forwardsShownFor = 10 * time.Minute

// forwardFailure is an error of the forwarded writes of a partition, and the time of the last one.
type forwardFailure struct {
	link.Failure
	last time.Time
}

// recordResult takes the result of a forwarded write. The errors of a wrong batch concern only its client.
func (f *forwardFailure) recordResult(err error) {
	if (source.Refused(err) && !source.Forbidden(err)) || errors.Is(err, kerr.CorruptMessage) {
		return
	}
	if time.Since(f.last) > time.Minute {
		f.Failure = link.Failure{}
	}
	f.Record(err)
	f.last = time.Now()
}

func (f *forwardFailure) shown() bool {
	serious := source.Forbidden(f.Err()) || (f.Err() != nil && f.last.Sub(f.Since()) >= link.AlarmAfter)
	return serious && time.Since(f.last) < forwardsShownFor
}

// Diagnose adds the problems of forwarded writes and of the copies to the source to a report.
func (c *Copier) Diagnose(r *link.Report) {
	var all []string
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, f := range c.partitions {
		if f.back != nil {
			f.back.Diagnose(r)
		}
		if c.link.Settings().Forward && f.active() && f.forwarding.shown() {
			all = append(all, fmt.Sprintf("forwarded writes to %s fail in the source: %v", f.key.Topic,
				f.forwarding.Err()))
		}
	}
	slices.Sort(all)
	for _, text := range slices.Compact(all) {
		r.Add(link.Finding{Text: text, Step: api.StepForward, Kind: api.MirrorForwards, Alarm: true})
	}
}
