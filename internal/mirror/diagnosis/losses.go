package diagnosis

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/rollback"
	"chronik/internal/mirror/source"
	"chronik/internal/mirror/survey"
)

// This file refuses the requests after which consumers would miss records (rule M38).

// refuseLoss returns the refusal for findings about a loss, unless the operator has accepted it.
func refuseLoss(all link.Findings, accepted bool) error {
	if len(all) == 0 || accepted {
		return nil
	}

	const shown = 3
	some := all[:min(len(all), shown)]
	var advice, commands []string
	for _, f := range some {
		advice, commands = append(advice, f.Advice), append(commands, f.Commands...)
	}
	next := strings.Join(slices.Compact(advice), "; ") + ". To go on anyway, add --accept-loss"
	if len(commands) > 0 {
		next += ". This grants the permission: " + commands[0]
	}

	texts := some.Texts()
	if more := len(all) - len(some); more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more", more))
	}
	return Conflict(next, "nothing was changed, because consumers may miss records: %s", strings.Join(texts, "; "))
}

// checkConsumers returns the warnings about the source's groups for a promotion, or the reason to refuse it.
func checkConsumers(
	ctx context.Context, l *link.Link, user account, names []string, req api.MirrorAction,
) (warnings []string, _ error) {
	img := l.Opt.Metadata.Image()
	keeps := req.KeepSource != nil && *req.KeepSource > 0
	cutOff := link.Filter(sortedSet(names), func(name string) bool {
		c := l.MirroringOf(img, name)
		if req.KeepSource != nil {
			return !keeps && (c.Live() || c.CopiesBack())
		}
		return c.Live() && !link.MayCopyBack(c)
	})
	if len(cutOff) == 0 && !keeps {
		return nil, nil
	}

	timeout := link.AskTimeout
	if keeps || req.AcceptLoss { // the answer gives only warnings
		timeout = link.CheckTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	found := surveyCutover(ctx, l)
	if keeps {
		readers := naming(found.all.readersOf(sortedSet(names)), "these consumer groups still read from the source, "+
			"and repeat all records since the cutover if they move here later: %s")
		return append(readers, found.judgeUnseen(user, l.Name).Texts()...), nil
	}
	all := slices.Concat(found.judgeReaders(cutOff), found.judgeUnseen(user, l.Name))
	return all.Texts(), refuseLoss(all, req.AcceptLoss)
}

// lateRecords is the finding about a promoted topic whose source has got further records, as after a rehearsal.
func lateRecords(mirror string) link.Finding {
	return notReady("only the source has the records that it has got since the cutover", "'chronik mirror status "+
		mirror+"' prints the commands that save them; after a rehearsal, copy the topic again with a new mirror "+
		"and --replace")
}

// checkLateRecords refuses to promote a topic again that lacks records of the source, because the operator would take
// it for complete. A request that only sets the end of a rollback copy has its own checks.
func (in *Inspector) checkLateRecords(ctx context.Context, name string, names []string, req api.MirrorAction) error {
	if req.KeepSource != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lossesTimeout)
	defer cancel()
	status, _ := in.Status(ctx, name, nil, false) // a mirror that was deleted meanwhile has no topics to promote

	var late []string
	for i := range status.Topics {
		if t := &status.Topics[i]; t.LateRecords > 0 && slices.Contains(names, t.Topic) {
			late = append(late, t.Topic)
		}
	}
	return refuseLoss(about(late, lateRecords(name)), req.AcceptLoss)
}

// ClosesSource reports whether a promotion asks to close a topic in the source. By default, it does so for the topics
// whose cutover it begins.
func ClosesSource(req api.MirrorAction, c *metadata.Mirroring) bool {
	if req.CloseSource != nil {
		return *req.CloseSource
	}
	return c != nil && c.State == metadata.Following
}

// checkClosing returns the warnings about the topics that a promotion closes in the source, or the reason to refuse it.
func checkClosing(
	ctx context.Context, l *link.Link, user account, names []string, req api.MirrorAction,
) (warnings []string, _ error) {
	img := l.Opt.Metadata.Image()
	names = link.Filter(names, func(name string) bool { return ClosesSource(req, l.MirroringOf(img, name)) })
	if len(names) == 0 {
		return nil, nil
	}
	byDefault := req.CloseSource == nil
	held := link.Filter(names, func(name string) bool { return img.Topic(name) != nil && img.Topic(name).Hold != nil })
	if byDefault && len(held) > 0 { // rule M27
		return nil, Conflict("in a drill, add --close-source=false; otherwise add --close-source",
			"nothing was changed: these topics were restored, so their source may still be in use: %s", link.List(held))
	}

	ctx, cancel := context.WithTimeout(ctx, link.CheckTimeout)
	defer cancel()
	all := user.judgeClosing(ctx, l, names, byDefault)
	warnings, err := all.Warnings()
	if err != nil {
		return nil, err
	}
	switch {
	case req.KeepSource != nil && *req.KeepSource > 0:
		warnings = append(warnings,
			"the rollback copy needs an open source, so the topics are closed there only when it ends")
	case byDefault:
		warnings = append(warnings, "after the cutover, the source refuses all writes to "+link.List(names))
	}
	unchecked := slices.DeleteFunc(all, func(f link.Finding) bool { return f.Result != api.CheckUnknown })
	return warnings, refuseLoss(unchecked, req.AcceptLoss)
}

// CheckFailover refuses the failover of topics whose source answers for them. Its later records would never arrive.
// A failover is for a lost source, so one that does not answer within a moment counts as lost.
func (in *Inspector) CheckFailover(ctx context.Context, name string, names []string, acceptLoss bool) error {
	l := in.link(name)
	if l == nil || acceptLoss {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lossesTimeout)
	defer cancel()

	// The question may wait for a hanging connection beyond its timeout, so it runs as a task of the link.
	answer := make(chan source.Layout, 1)
	l.Go(func(context.Context) {
		layout, _ := l.Src.Layout(ctx, link.OrEmpty(names)) // after an error, it has no topics
		answer <- layout
	})
	img, leaders := in.opt.Metadata.Image(), in.opt.Gather(ctx, name, false)
	running := link.Filter(names, func(topic string) bool {
		c := l.MirroringOf(img, topic)
		return link.BeforeCutover(c) && c.Stopped.Reason == "" &&
			!slices.ContainsFunc(leaders.Partitions(img.Topic(topic)), hasProblem)
	})
	if len(running) == 0 {
		return nil
	}

	var layout source.Layout
	select {
	case layout = <-answer:
	case <-ctx.Done():
	}
	running = link.Filter(running, func(topic string) bool {
		return link.CheckIdentity(l.MirroringOf(img, topic), layout.Topics[topic]) == nil
	})
	f := notReady("the source still runs, and the records that it gets would not arrive in these topics",
		"'chronik mirror promote "+name+"' cuts over without a loss")
	return refuseLoss(about(running, f), false)
}

func hasProblem(p api.MirrorPartition) bool { return p.Problem != "" }

// CheckResume refuses to resume a named topic whose stop only a loss can end.
func CheckResume(topics []*metadata.Topic, leaders *link.Reports, acceptLoss bool) error {
	tooOld := namesOf(topics, func(t *metadata.Topic) bool { return t.Mirroring.Stopped.Reason == link.StopTooOld })
	late := namesOf(topics, func(t *metadata.Topic) bool {
		back := rollback.Summary(t.Mirroring, leaders.Partitions(t))
		return t.Mirroring.CopiesBack() && back.Reason == link.StopLateWrite
	})
	return refuseLoss(slices.Concat(
		about(tooOld, notReady("the source may have removed tombstones that were never copied to these topics",
			"'chronik mirror recopy' copies them again")),
		about(late, notReady("only the source has the late records of these topics",
			"'chronik mirror status' prints the commands that save them")),
	), acceptLoss)
}

// CheckDeletion refuses the end of a mirror through which clients get their records. live are its topics that have not
// cut over.
func (in *Inspector) CheckDeletion(ctx context.Context, name string, live []string, acceptLoss bool) error {
	m, topics, err := in.Find(name, nil)
	if err != nil || acceptLoss {
		return err
	}

	const promoteFirst = "'chronik mirror promote' takes the topics over, and 'failover' does so if the source is lost"
	all := in.judgeLocalReaders(ctx, live, "stop them, or "+promoteFirst)
	if m.Forward {
		all = append(all, about(live, notReady("writes here would no longer be forwarded for these topics",
			"'chronik mirror forward "+name+" off' ends that, or "+promoteFirst))...)
	}

	promoted := slices.DeleteFunc(topics, func(t *metadata.Topic) bool {
		return t.Mirroring.State != metadata.Promoted || t.Mirroring.Step() == metadata.Reverted
	})
	if l := in.link(name); l != nil && len(promoted) > 0 {
		all = append(all, judgeGroupsLeftBehind(ctx, l, promoted)...)
	}
	return refuseLoss(all, false)
}

// judgeGroupsLeftBehind names the groups of the source that still need the mirror for promoted topics: for a rollback
// copy, or for their offsets. A source that does not answer has none, because it is switched off in the end.
func judgeGroupsLeftBehind(ctx context.Context, l *link.Link, promoted []*metadata.Topic) link.Findings {
	asking, cancel := context.WithTimeout(ctx, link.CheckTimeout)
	defer cancel()
	found, nodes := surveyCutover(asking, l), l.Opt.Gather(ctx, l.Name, true)

	// After a stop, the clients may have gone back to the source.
	all := found.judgeReaders(namesOf(promoted, func(t *metadata.Topic) bool {
		return t.Mirroring.CopiesBack() && rollback.Summary(t.Mirroring, nodes.Partitions(t)).Reason == ""
	}))

	// The offsets follow within seconds after a cutover, so a script may delete the mirror right after it.
	names := namesOf(promoted, func(*metadata.Topic) bool { return true })
	lacking := found.selected.lackingHere(names, &nodes)
	until := time.Now().Add(offsetsWait)
	for len(all) == 0 && len(lacking) > 0 && time.Now().Before(until) && task.Sleep(ctx, time.Second) {
		lacking = found.selected.lackingHere(names, new(l.Opt.Gather(ctx, l.Name, true)))
	}
	if len(lacking) > 0 {
		all = append(all, notReady("the offsets of these groups have not followed yet: "+link.List(lacking),
			"repeat the command in a minute; 'chronik mirror status "+l.Name+"' shows what delays them"))
	}
	return all
}

// offsetsWait is how long the deletion of a mirror waits for offsets that have not followed yet.
const offsetsWait = 15 * time.Second

// lackingHere returns the groups that have offsets of one of the sorted topics in the source, and none here.
func (s *groupSurvey) lackingHere(topics []string, nodes *link.Reports) []string {
	here := map[string][]string{}
	for _, r := range nodes.All {
		for _, g := range r.Groups {
			here[g.Group] = g.Topics
		}
	}
	return s.ids(func(id string, g *source.Group) bool {
		isMissing := func(topic string) bool { return !slices.Contains(here[id], topic) }
		return slices.ContainsFunc(among(topics, g.OffsetTopics()), isMissing)
	})
}

// JudgeReplacing returns the reasons why a survey must not replace its topics now. A running consumer keeps its
// position, so it would skip records of the new copy.
func (in *Inspector) JudgeReplacing(ctx context.Context, s *survey.Survey) link.Findings {
	var names []string
	for i := range s.Create {
		if s.Create[i].Replaces != 0 {
			names = append(names, s.Create[i].Name)
		}
	}
	return in.judgeLocalReaders(ctx, names, "stop them first, because a running consumer would skip records of the "+
		"new copy. A member that has died counts until its session ends")
}

// methodReaders asks a node which of the topics the members of its groups read, by group.
var methodReaders = peers.Method[[]string, map[string][]string]{Name: "mirror.readers", Timeout: link.ReportTimeout}

func (in *Inspector) serveReaders(_ context.Context, topics []string) (map[string][]string, error) {
	all := map[string][]string{}
	for shard, c := range in.opt.Coordinators.All() {
		if in.opt.Leaders.Get(shard).Node == in.opt.Node && !c.Ready() {
			return nil, link.ErrStarting
		}
		maps.Copy(all, c.Readers(topics))
	}
	return all, nil
}

// judgeLocalReaders names the groups whose members read topics in this cluster, or says that they are not known.
func (in *Inspector) judgeLocalReaders(ctx context.Context, names []string, advice string) (all link.Findings) {
	if len(names) == 0 {
		return nil
	}
	var groups, topics []string
	answered := map[ident.NodeID]bool{}
	for _, r := range methodReaders.AskAll(ctx, in.opt.Self, names) {
		answered[r.Node] = r.Err == nil
		for id, read := range r.Answer {
			groups, topics = append(groups, id), append(topics, read...)
		}
	}

	if len(groups) > 0 {
		all = append(all, notReady("these groups have members that read "+link.List(sortedSet(topics))+" here: "+
			link.Printable(strings.Join(sortedSet(groups), ", ")), advice))
	}
	silent := func(shard *metadata.Partition) bool { return !answered[in.opt.Leaders.Get(shard.RaftGroup).Node] }
	if slices.ContainsFunc(in.opt.Metadata.Image().Coordinators, silent) {
		all = append(all, unknown("a group coordinator does not answer, so members may read "+link.List(names)+" here",
			"repeat the command when 'chronik health' shows a leader for each partition"))
	}
	return all
}
