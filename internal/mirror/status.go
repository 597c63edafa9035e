package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/metric"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/mirror/source"
)

// methodReport asks a node for its part of a mirror.
var methodReport = peers.Method[reportRequest, report]{Name: "mirror.report", Timeout: reportTimeout}

type reportRequest struct {
	Mirror string `json:"mirror"`
	// Whole asks for the consumer groups and the manager's part, too.
	Whole bool `json:"whole,omitempty"`
	// Confirm asks only for the partitions with a way back, and only if their followers confirm the leader.
	Confirm bool `json:"confirm,omitempty"`
}

// reportTimeout is the time that another node has for its report.
const reportTimeout = 2 * time.Second

// report is a node's part of a mirror.
type report struct {
	Partitions     []partitionReport `json:"partitions,omitempty"`
	Groups         []api.MirrorGroup `json:"groups,omitempty"`
	Manager        *managerReport    `json:"manager,omitempty"`
	Problems       []string          `json:"problems,omitempty"`
	BytesPerSecond float64           `json:"bytes_per_second"`
	// Held has the reason why the source's offsets have not followed for some time.
	Held []string `json:"held,omitempty"`
}

type partitionReport struct {
	RaftGroup ident.RaftGroupID `json:"group"`
	Term      int32             `json:"term"`
	// Unsure: the source's partition of this name may be another one than that which is copied.
	Unsure bool `json:"unsure,omitempty"`
	// Removed: some of the records after the cutover are gone.
	Removed bool `json:"removed,omitempty"`
	// Checked is the topic's revision at which the way back has looked at the source's log. Drained is that at which
	// the partition was closed, if the source has all its records.
	Checked ident.Index `json:"checked,omitempty"`
	Drained ident.Index `json:"drained,omitempty"`
	// Stable is the last stable offset. Nodes before release 0.7 do not report it.
	Stable *int64 `json:"stable,omitempty"`
	api.MirrorPartition
}

func (m *Mirrors) serveReport(ctx context.Context, req reportRequest) (report, error) {
	var confirmed map[ident.RaftGroupID]bool
	if l := m.link(req.Mirror); l != nil && req.Confirm {
		confirmed = l.confirmLeaders(ctx)
	}
	r := m.ownReport(req)
	if req.Confirm {
		r.Partitions = slices.DeleteFunc(r.Partitions, func(p partitionReport) bool { return !confirmed[p.RaftGroup] })
	}
	return r, nil
}

func (o *operator) ownReport(req reportRequest) (r report) {
	l := o.link(req.Mirror)
	if l == nil {
		return r
	}
	l.mu.Lock()
	for group, f := range l.partitions {
		p := partitionReport{
			RaftGroup: group, Term: f.term, Unsure: f.doubtsSource(),
			Stable:          new(f.p.LastStable()), // before CutOver, because the cutover aborts transactions
			MirrorPartition: f.describe(time.Now()),
		}
		p.Removed = p.CutOver && !f.p.Back().HasAllFrom(cutoverOf(f.topic, f.mp, f.p))
		if f.back != nil {
			p.WayBack, p.Drained = f.back.describe(time.Now())
			p.Checked = f.back.state.checked
		} else if f.topic.Mirroring.Step() == metadata.Reverted {
			p.WayBack = describeReverted(f.p)
		}
		if p.WayBack != nil && p.WayBack.LateRecords > 0 {
			p.LateFrom = f.lateFrom()
		}
		if f.topic.Mirroring.State == metadata.Promoted {
			p.OpenTransaction = f.openTransaction()
		}
		r.Partitions = append(r.Partitions, p)
	}
	r.BytesPerSecond = l.rate.perSecond()
	l.mu.Unlock()
	if req.Whole {
		img := o.opt.Metadata.Image()
		var err error
		if r.Groups, err = l.groups.report(img); err != nil {
			r.Problems = append(r.Problems, "consumer groups do not follow: "+err.Error())
		}
		r.Manager, r.Problems = l.manager.report(img), append(r.Problems, l.failingForwards()...)
		r.Held = l.groups.followed.problems(followEvery)
		r.Problems = slices.Concat(r.Problems, r.Held, l.groups.writtenBack.problems(followEvery))
	}
	return r
}

func (f *fetchedPartition) describe(now time.Time) api.MirrorPartition {
	p := api.MirrorPartition{
		Partition: f.key.Partition, Node: int32(f.link.opt.Node), SourceStart: f.start, SourceEnd: f.end,
		HeardSeconds: -1, Writer: f.writer, CutOver: f.p.MirrorEnded() || !f.topic.Mirroring.Live() && !f.p.IsMirror(),
	}
	p.End = f.p.MirroredEnd(f.mp.FirstTerm) // after Switched, so that it is final then
	if !f.heardAt.IsZero() {
		p.HeardSeconds, p.QuietSeconds = now.Sub(f.heardAt).Seconds(), max(0, f.heardAt.Sub(f.writtenAt).Seconds())
	}
	if p.CutOver {
		return p
	}
	p.CaughtUp, p.OpenTransaction, p.Rate = f.active() && f.caughtUp(now), f.openTransaction(), f.rate.perSecond()
	if !p.CaughtUp || p.Lag() > 0 {
		p.LagSeconds = now.Sub(latest(f.reachedAt, f.began)).Seconds()
	}
	switch {
	case !f.active():
	case f.fetcher != nil && f.fetcher.failure.err != nil:
		p.Problem = f.fetcher.failure.err.Error()
	case f.fetcher == nil && f.link.layout.err != nil:
		p.Problem = f.link.layout.err.Error()
	case f.trouble.Text != "":
		p.Problem = f.trouble.Text
	case f.stalled(now):
		p.Problem = stalledText
	}
	return p
}

// reports has the reports of all nodes that have answered.
type reports struct {
	all     []report
	byGroup map[ident.RaftGroupID]*partitionReport
}

// gather asks all nodes for their reports.
func (o *operator) gather(ctx context.Context, mirror string, whole bool) reports {
	return o.gatherFor(ctx, reportRequest{Mirror: mirror, Whole: whole})
}

func (o *operator) gatherFor(ctx context.Context, req reportRequest) reports {
	got := reports{byGroup: map[ident.RaftGroupID]*partitionReport{}}
	for _, reply := range methodReport.AskAll(ctx, o.opt.Self, req) {
		r := reply.Answer // the partitions of a node that does not answer count as without a leader
		got.all = append(got.all, r)
		for i := range r.Partitions {
			if p, old := &r.Partitions[i], got.byGroup[r.Partitions[i].RaftGroup]; old == nil || old.Term < p.Term {
				got.byGroup[p.RaftGroup] = p
			}
		}
	}
	return got
}

// partitions returns the partitions of a topic that the mirror has created.
func (r *reports) partitions(t *metadata.Topic) (all []api.MirrorPartition) {
	for i, mp := range t.Partitions {
		if mp.FirstTerm == 0 {
			break // it was added after the cutover
		}
		p := api.MirrorPartition{
			Partition: mp.Partition, SourceStart: -1, SourceEnd: -1, HeardSeconds: -1, Writer: -1,
		}
		if got := r.byGroup[mp.RaftGroup]; got != nil {
			p = got.MirrorPartition
		} else if t.Mirroring.Live() {
			p.Problem = "it has no leader here"
		}
		if i < len(t.Mirroring.Ends) {
			p.End, p.CutOver = t.Mirroring.Ends[i], true
		}
		all = append(all, p)
	}
	return all
}

// ends returns the offset after the source's records for each partition whose leader answers.
func (o *operator) ends(ctx context.Context, mirror string) map[source.Key]int64 {
	all, ends := o.gather(ctx, mirror, false), map[source.Key]int64{}
	for _, t := range o.opt.Metadata.Image().MirroredTopics(mirror) {
		for _, p := range all.partitions(t) {
			if p.Node != 0 || p.CutOver {
				ends[source.Key{Topic: t.Name, Partition: p.Partition}] = p.End
			}
		}
	}
	return ends
}

// List returns all mirrors.
func (o *operator) List(ctx context.Context) []api.Mirror {
	all := []api.Mirror{}
	for _, m := range o.opt.Metadata.Image().Mirrors() {
		if status, err := o.Status(ctx, m.Name, nil, false); err == nil { // else it was deleted meanwhile
			all = append(all, status)
		}
	}
	return all
}

// Status describes a mirror with the named topics, or with all. With details, the topics have their partitions.
func (o *operator) Status(ctx context.Context, name string, topics []string, details bool) (api.Mirror, error) {
	img := o.opt.Metadata.Image()
	m, chosen, err := o.find(name, topics)
	if err != nil {
		return api.Mirror{}, err
	}
	all := o.gather(ctx, name, true)
	status := api.Mirror{
		Name: m.Name, From: m.From, Cluster: m.Cluster, Include: orEmpty(m.Topics), Exclude: orEmpty(m.Exclude),
		IncludeGroups: orEmpty(m.Groups), Resolve: m.Resolve, MaxRate: m.MaxRate, Forward: m.Forward,
		GroupWaitSeconds: float64(m.GroupWaitMs) / 1000, Topics: []api.MirrorTopic{}, Groups: []api.MirrorGroup{},
		Login: m.Login,
	}
	manager := &managerReport{}
	for _, r := range all.all {
		status.BytesPerSecond += r.BytesPerSecond
		status.Groups, status.Problems = append(status.Groups, r.Groups...), append(status.Problems, r.Problems...)
		manager = cmp.Or(r.Manager, manager)
	}
	status.Software = manager.Software
	status.Skipped = slices.DeleteFunc(manager.Skipped, func(s api.SkippedTopic) bool {
		t := img.Topic(s.Topic)
		return t != nil && t.Mirroring != nil && t.Mirroring.Mirror == name
	})
	if manager.Problem != "" {
		status.Problems = append(status.Problems, manager.Problem)
	}
	var held []string
	for _, t := range chosen {
		if t.Hold != nil && t.Mirroring.Live() {
			held = append(held, t.Name)
		}
	}
	if len(held) > 0 {
		status.Problems = append(status.Problems, "these topics were restored, so neither offsets nor writes go to "+
			"the source before 'chronik cluster release': "+list(held))
	}
	if len(manager.Hidden) > 0 {
		status.Problems = append(status.Problems, hiddenGroupsText(manager.Hidden))
	}
	status.Problems = slices.Compact(slices.Sorted(slices.Values(status.Problems)))
	slices.SortFunc(status.Groups, func(a, b api.MirrorGroup) int { return strings.Compare(a.Group, b.Group) })
	for _, t := range chosen {
		row := describeTopic(t, all.partitions(t), manager)
		if t.Mirroring.Reverting() {
			row.Obstacles = revertObstacles(t, &all)
		}
		if !details {
			row.Details = nil
		}
		status.Topics = append(status.Topics, row)
	}
	return status, nil
}

func orEmpty(list []string) []string { return append([]string{}, list...) }

// find returns a mirror with the named topics, or with all.
func (o *operator) find(name string, topics []string) (*metadata.Mirror, []*metadata.Topic, error) {
	img := o.opt.Metadata.Image()
	m := img.Mirror(name)
	if m == nil {
		return nil, nil, notFound(fmt.Errorf("there is no mirror %q", name), "'chronik mirror status' lists them")
	}
	if len(topics) == 0 {
		return m, img.MirroredTopics(name), nil
	}
	var chosen []*metadata.Topic
	for _, topic := range slices.Compact(slices.Sorted(slices.Values(topics))) {
		t := img.Topic(topic)
		if t == nil || t.Mirroring == nil || t.Mirroring.Mirror != name {
			return nil, nil, notFound(fmt.Errorf("the mirror %s has no topic %q", name, topic),
				"'chronik mirror status "+name+"' shows its topics, and those that it cannot copy")
		}
		chosen = append(chosen, t)
	}
	return m, chosen, nil
}

func describeTopic(t *metadata.Topic, parts []api.MirrorPartition, manager *managerReport) api.MirrorTopic {
	c := t.Mirroring
	row := api.MirrorTopic{
		Topic: t.Name, Partitions: len(parts), Reason: c.Stopped.Reason, Problem: c.Stopped.Text, Percent: 100,
		Failure: c.Promotion.Failure, CutOver: len(c.Ends) > 0, Details: parts,
		Closing: c.ClosesSource(), WayBack: wayBackOf(c, parts),
	}
	if !c.Live() {
		row.Problem = cmp.Or(row.Problem, manager.Notes[t.Name])
	}
	if text := manager.Closing[t.Name]; text != "" {
		row.Problem = "the source still takes writes: " + text
	}
	var all int64
	caughtUp := true
	for i := range parts {
		p := &parts[i]
		if ends := manager.SourceEnds[t.Name]; i < min(len(ends), len(c.LateFrom())) {
			p.SourceEnd, p.LateFrom = ends[i], c.LateFrom()[i]
			row.LateRecords += ends[i] - p.LateFrom
		}
		if p.CutOver {
			continue
		}
		caughtUp, all = caughtUp && p.CaughtUp, all+max(0, p.SourceEnd-p.SourceStart)
		row.LagRecords, row.LagSeconds = row.LagRecords+p.Lag(), max(row.LagSeconds, p.LagSeconds)
		if p.Rate > 0 {
			row.SecondsLeft = max(row.SecondsLeft, float64(p.Lag())/p.Rate)
		}
		if row.Problem == "" && p.Problem != "" {
			row.Problem = fmt.Sprintf("partition %d waits: %s", p.Partition, p.Problem)
		}
	}
	if !caughtUp {
		row.Percent = 100 * float64(all-row.LagRecords) / float64(max(all, 1))
	}
	if row.State = stateOf(c, caughtUp); row.State == api.MirrorStatePromoting {
		row.Obstacles = obstacles(c, parts)
	}
	return row
}

func stateOf(c *metadata.Mirroring, caughtUp bool) string {
	switch {
	case c.Reverting():
		return api.MirrorStateReverting
	case c.Step() == metadata.Reverted:
		return api.MirrorStateReverted
	case c.State == metadata.Promoted:
		return api.MirrorStatePromoted
	case c.State == metadata.FailedOver:
		return api.MirrorStateFailedOver
	case c.Stopped.Reason != "":
		return api.MirrorStateStopped
	case c.State == metadata.Paused:
		return api.MirrorStatePaused
	case c.State != metadata.Following:
		return api.MirrorStatePromoting
	case caughtUp:
		return api.MirrorStateMirroring
	}
	return api.MirrorStateCopying
}

// Waiting returns why a mirrored partition that this node leads has not been caught up for a while; "" if it has.
func (m *Mirrors) Waiting(group ident.RaftGroupID) string {
	for _, l := range m.allLinks() {
		l.mu.Lock()
		var p api.MirrorPartition
		if f := l.partitions[group]; f != nil {
			p = f.describe(time.Now())
		}
		l.mu.Unlock()
		if p.Problem != "" && p.LagSeconds > 2*stopDelay.Seconds() {
			return p.Problem
		}
	}
	return ""
}

// Collect writes the metrics of the partitions that this node leads, and those of the manager.
func (m *Mirrors) Collect(ch chan<- prometheus.Metric) {
	img := m.opt.Metadata.Image()
	for _, l := range m.allLinks() {
		var lag, backLag float64
		stopped := map[string]int{diverged: 0, deleted: 0, replaced: 0, tooOld: 0, refused: 0, damaged: 0, lateWrite: 0}
		for _, p := range m.ownReport(reportRequest{Mirror: l.name}).Partitions {
			if back := p.WayBack; back != nil {
				backLag = max(backLag, back.LagSeconds)
				stopped[back.Reason]++
			}
			mp := img.Partition(p.RaftGroup)
			if mp == nil || p.CutOver || img.Topic(mp.Topic).Mirroring == nil {
				continue
			}
			metric.Gauge(ch, "chronik_mirror_lag_records{mirror,topic,partition}",
				"Offsets of the source that are known to be missing in a partition that this node leads.", p.Lag(),
				l.name, mp.Topic, metric.Label(mp.Partition))
			lag = max(lag, p.LagSeconds)
			if reason := img.Topic(mp.Topic).Mirroring.Stopped.Reason; reason != "" {
				stopped[reason]++
			}
		}
		metric.Gauge(ch, "chronik_mirror_lag_seconds{mirror}",
			"The longest time since a partition that this node leads had all records of the source.", lag, l.name)
		metric.Gauge(ch, "chronik_mirror_way_back_lag_seconds{mirror}",
			"The longest time since the source had all records of a partition with a way back that this node leads.",
			backLag, l.name)
		for direction, stalled := range l.offsetsStalled(img) {
			metric.Gauge(ch, "chronik_mirror_offsets_stalled_seconds{mirror,direction}",
				"How long offsets of consumer groups have waited for records, or have not been taken by the source. "+
					"The direction is from_source or to_source.", stalled.Seconds(), l.name, direction)
		}
		delete(stopped, "")
		for reason, n := range stopped {
			metric.Gauge(ch, "chronik_mirror_stopped_partitions{mirror,reason}",
				"Partitions that this node leads, and whose copy needs an operator.", n, l.name, reason)
		}
		metric.Counter(ch, "chronik_mirror_late_records_total{mirror}",
			"Offsets that the source got after the cutover. Only the node that leads the metadata counts them.",
			lateRecords(img, l.manager.report(img)), l.name)
	}
}

func lateRecords(img *metadata.Image, r *managerReport) (n int64) {
	if r == nil {
		return 0
	}
	for topic, ends := range r.SourceEnds {
		for i, end := range ends {
			n += end - img.Topic(topic).Mirroring.LateFrom()[i]
		}
	}
	return n
}

// forOperator marks an error of the metadata for the admin address.
func forOperator(err error) error {
	refusal, ok := errors.AsType[*metadata.Error](err)
	switch {
	case err == nil:
		return nil
	case ok:
		return api.Mark(errors.New(cmp.Or(refusal.Message, refusal.Name)), api.ErrRefused)
	}
	return api.Mark(err, api.ErrUnavailable)
}
