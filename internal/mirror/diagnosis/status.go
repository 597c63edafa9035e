package diagnosis

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/cutover"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/rollback"
	"chronik/internal/mirror/survey"
)

// List returns all mirrors.
func (in *Inspector) List(ctx context.Context) []api.Mirror {
	all := []api.Mirror{}
	for _, m := range in.opt.Metadata.Image().Mirrors() {
		if status, err := in.Status(ctx, m.Name, nil, false); err == nil { // else it was deleted meanwhile
			all = append(all, status)
		}
	}
	return all
}

// Status describes a mirror with the named topics, or with all. With details, the topics have their partitions.
func (in *Inspector) Status(ctx context.Context, name string, topics []string, details bool) (api.Mirror, error) {
	s, err := in.status(ctx, name, topics, details)
	return s.Mirror, err
}

// mirrorStatus is the status of a mirror, with the reports and findings from which it was made.
type mirrorStatus struct {
	api.Mirror
	reports  link.Reports
	problems link.Findings
}

func (in *Inspector) status(ctx context.Context, name string, topics []string, details bool) (mirrorStatus, error) {
	img := in.opt.Metadata.Image()
	m, chosen, err := in.Find(name, topics)
	if err != nil {
		return mirrorStatus{}, err
	}
	all := in.opt.Gather(ctx, name, true)
	status := api.Mirror{
		Name: m.Name, From: m.From, Cluster: m.Cluster, Login: m.Login,
		Include: link.OrEmpty(m.Topics), Exclude: link.OrEmpty(m.Exclude),
		IncludeGroups: link.OrEmpty(m.Groups), Resolve: m.Resolve, MaxRate: m.MaxRate, Forward: m.Forward,
		GroupWaitSeconds: float64(m.GroupWaitMs) / 1000, Topics: []api.MirrorTopic{}, Groups: []api.MirrorGroup{},
	}
	manager := &link.ManagerReport{}
	for _, r := range all.All {
		status.BytesPerSecond += r.BytesPerSecond
		status.Groups = append(status.Groups, r.Groups...)
		manager = cmp.Or(r.Manager, manager)
	}
	status.Software = manager.Software
	status.Skipped = slices.DeleteFunc(manager.Skipped, func(s api.SkippedTopic) bool {
		t := img.Topic(s.Topic)
		return t != nil && t.Mirroring != nil && t.Mirroring.Mirror == name
	})
	problems := judgeReports(&all, manager, chosen)
	status.Problems = sortedSet(problems.Texts())
	slices.SortFunc(status.Groups, func(a, b api.MirrorGroup) int { return strings.Compare(a.Group, b.Group) })
	for _, t := range chosen {
		row := describeTopic(t, all.Partitions(t), manager)
		if t.Mirroring.Reverting() {
			row.Obstacles = rollback.RevertObstacles(t, &all)
		}
		if !details {
			row.Details = nil
		}
		status.Topics = append(status.Topics, row)
	}
	return mirrorStatus{status, all, problems}, nil
}

// judgeReports returns the problems of a mirror as a whole.
func judgeReports(nodes *link.Reports, manager *link.ManagerReport, topics []*metadata.Topic) (all link.Findings) {
	add := func(step string, texts ...string) {
		for _, text := range link.Filter(texts, link.NotEmpty) {
			f := notReady(text, "remove the cause; 'chronik health' has advice")
			f.Step = step
			all = append(all, f)
		}
	}
	for _, r := range nodes.All {
		add(api.StepForward, r.Forwards...)
		others := link.Filter(r.Problems, func(text string) bool { return !slices.Contains(r.Forwards, text) })
		add(api.StepCopy, others...)
	}
	add(api.StepCopy, manager.Problem)
	held := namesOf(topics, func(t *metadata.Topic) bool { return t.Hold != nil && t.Mirroring.Live() })
	add(api.StepCopy, naming(held, "these topics were restored, so neither offsets nor writes go to the source "+
		"before 'chronik cluster resume-retention': %s")...)
	if len(manager.Hidden) > 0 {
		add("", survey.HiddenGroupsText(manager.Hidden)) // a check asks the source for a newer answer
	}
	return all
}

func describeTopic(t *metadata.Topic, parts []api.MirrorPartition, manager *link.ManagerReport) api.MirrorTopic {
	c := t.Mirroring
	row := api.MirrorTopic{
		Topic: t.Name, Partitions: len(parts), Reason: c.Stopped.Reason, Problem: c.Stopped.Text, Percent: 100,
		Failure: c.Promotion.Failure, CutOver: len(c.Ends) > 0, Details: parts,
		Closing: c.ClosesSource(), RollbackCopy: rollback.Summary(c, parts),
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
		caughtUp = caughtUp && p.CaughtUp
		all += max(0, p.SourceEnd-p.SourceStart)
		row.LagRecords += p.Lag()
		row.LagSeconds = max(row.LagSeconds, p.LagSeconds)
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
	row.State = stateOf(c, caughtUp)
	if row.State == api.MirrorStatePromoting {
		row.Obstacles = cutover.Obstacles(c, parts)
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
