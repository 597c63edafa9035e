package diagnosis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/cutover"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/rollback"
	"chronik/internal/mirror/source"
	"chronik/internal/security/acl"
)

// This file finds the risks of an operator's request, before anything changes.

// CheckPromotion returns the warnings for a promotion of topics, or the reason to refuse it.
func (in *Inspector) CheckPromotion(
	ctx context.Context, name string, names []string, req api.MirrorAction,
) (warnings []string, err error) {
	l := in.awaitLink(ctx, name)
	if l == nil {
		return nil, ForOperator(link.ErrStarting)
	}
	asking, cancel := context.WithTimeout(ctx, link.CheckTimeout)
	defer cancel()
	if err := checkIdentity(asking, l, names); err != nil {
		return nil, err
	}
	if err := in.checkLateRecords(ctx, name, names, req); err != nil {
		return nil, err
	}
	user := accountOf(in.opt, l.Settings())
	readers, err := checkConsumers(ctx, l, user, names, req)
	if err != nil {
		return nil, err
	}
	var back []string
	if req.KeepSource != nil && *req.KeepSource > 0 {
		back, err = in.CheckRollback(ctx, name, names, false)
	}
	if err != nil {
		return nil, err
	}
	closing, err := checkClosing(ctx, l, user, names, req)
	if err != nil {
		return nil, err
	}

	warnings = slices.Concat(readers, back, closing, in.warnOfLosses(ctx, name, names, req), in.OldProducers(ctx))
	_, topics, err := in.Find(name, nil)
	left := namesOf(topics, func(t *metadata.Topic) bool {
		return req.All && t.Mirroring.Live() && !link.IsFetching(t.Mirroring)
	})
	return append(warnings, naming(left, "these topics are paused or stopped, and are not promoted: %s")...), err
}

// checkIdentity returns an error if the source has deleted a topic that is still being mirrored. It cannot cut over.
func checkIdentity(ctx context.Context, l *link.Link, names []string) error {
	img := l.Opt.Metadata.Image()
	names = link.Filter(names, func(name string) bool { return link.BeforeCutover(l.MirroringOf(img, name)) })
	others, _, _ := l.Identify(ctx, names) // the look at the consumer groups reports a source that does not answer
	for _, name := range names {
		if errors.Is(others[name], link.ErrDeleted) {
			return Conflict("its copy stops in a moment; then 'chronik mirror status "+l.Name+"' shows the commands "+
				"that go on", "nothing was changed: cannot promote topic %s: %v", name, others[name])
		}
	}
	return nil
}

// wouldWait returns the events for which the cutover of a topic would wait if it were promoted now.
func wouldWait(c metadata.Mirroring, parts []api.MirrorPartition, abortOpen bool) []string {
	c.State = metadata.Promoting
	c.Promotion.AbortOpen = c.Promotion.AbortOpen || abortOpen
	return cutover.Obstacles(&c, parts)
}

// WarnOfObstacles names the events for which a promotion of the topics would wait now.
func (in *Inspector) WarnOfObstacles(ctx context.Context, name string, names []string, abortOpen bool) (all []string) {
	img, leaders := in.opt.Metadata.Image(), in.opt.Gather(ctx, name, false)
	for _, t := range img.MirroredTopics(name) {
		if !t.Mirroring.Live() || !slices.Contains(names, t.Name) {
			continue
		}
		if why := wouldWait(*t.Mirroring, leaders.Partitions(t), abortOpen); len(why) > 0 {
			all = append(all, t.Name+" would wait: "+strings.Join(why, "; "))
		}
	}
	return all
}

// lossesTimeout limits the wait for other nodes before a failover or a deletion. A lost node must not delay these.
const lossesTimeout = time.Second

// WarnOfFailover describes the losses if the copies of the topics end now. It does not ask the source.
func (in *Inspector) WarnOfFailover(ctx context.Context, name string, names []string) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, lossesTimeout)
	defer cancel()
	img, leaders := in.opt.Metadata.Image(), in.opt.Gather(ctx, name, true)
	var answering, open []string
	var missing int64
	for _, t := range img.MirroredTopics(name) {
		if !t.Mirroring.Live() || !slices.Contains(names, t.Name) {
			continue
		}
		parts := leaders.Partitions(t)
		for i := range parts {
			missing += parts[i].Lag()
		}
		if slices.ContainsFunc(parts, func(p api.MirrorPartition) bool { return p.CaughtUp && p.Problem == "" }) {
			answering = append(answering, t.Name)
		}
		if hasOpenTransaction(parts) {
			open = append(open, t.Name)
		}
	}
	warnings = naming(answering, "the source still answers for %s, so both clusters would take writes: keep "+
		"producers away from it. Only 'chronik mirror promote' cuts over without a loss")
	if missing > 0 {
		warnings = append(warnings, fmt.Sprintf("offsets of the source that are known to be missing here: %d", missing))
	}
	return slices.Concat(warnings,
		naming(open, "the open transactions of %s are aborted, and "+checkpointLoses),
		warnOfOffsets(img.MirroredTopics(name), names, &leaders))
}

// This cluster refuses the commit of a source's transaction that it has aborted (rule T24 in package txn).
const (
	checkpointLoses = "a Flink job that has an aborted transaction in its checkpoint cannot start from it"
	commitInSource  = "a transaction is open, which only the source can commit. Let its producer end it there: " +
		checkpointLoses
)

func hasOpenTransaction(parts []api.MirrorPartition) bool {
	return slices.ContainsFunc(parts, func(p api.MirrorPartition) bool { return p.OpenTransaction })
}

const maySkip = "an application may skip input whose output is missing here, because "

// warnOfOffsets names the offsets that are old after a failover of the named topics, or may be ahead of their output
// (rule M35). It also does so if the command is repeated.
func warnOfOffsets(topics []*metadata.Topic, names []string, leaders *link.Reports) (warnings []string) {
	var held, read, moved []string
	for _, r := range leaders.All {
		held = append(held, r.Held...)
		for _, g := range r.Groups {
			if g.Here {
				moved = append(moved, g.Group)
			} else {
				read = append(read, g.Topics...)
			}
		}
	}
	var partial, following []string
	behind := false
	for _, t := range topics {
		if !slices.Contains(names, t.Name) {
			if t.Mirroring.Live() && slices.Contains(read, t.Name) {
				following = append(following, t.Name)
			}
			continue
		}
		lags := slices.ContainsFunc(leaders.Partitions(t), func(p api.MirrorPartition) bool {
			return !p.CaughtUp || p.Lag() > 0 || p.OpenTransaction
		})
		behind = behind || lags
		if lags && link.IsPartial(t.Mirroring) {
			partial = append(partial, t.Name)
		}
	}
	if len(held) > 0 {
		warnings = append(warnings, held[0]+". So the groups repeat more records than usual, and a new one has no "+
			"offsets here")
	}
	warnings = slices.Concat(warnings,
		naming(partial, maySkip+"the offsets of groups have not waited for the copies of %s"),
		naming(following, maySkip+"the offsets of these topics still follow the source: %s"))
	if behind && len(moved) > 0 {
		warnings = append(warnings, maySkip+"a group takes its newest offsets with it. These have moved here before: "+
			link.List(sortedSet(moved)))
	}
	return warnings
}

// warnOfLosses names the records that a promotion may give up: by the end of a rollback, or in open transactions.
func (in *Inspector) warnOfLosses(
	ctx context.Context, name string, names []string, req api.MirrorAction,
) (all []string) {
	ends := req.KeepSource != nil && *req.KeepSource == 0
	var open []string
	leaders := in.opt.Gather(ctx, name, false)
	for _, t := range in.opt.Metadata.Image().MirroredTopics(name) {
		if !slices.Contains(names, t.Name) {
			continue
		}
		parts := leaders.Partitions(t)
		if text := rollback.LackingInSource(t.Mirroring, parts); ends && text != "" {
			all = append(all, t.Name+": "+text)
		}
		if !t.Mirroring.Live() || !hasOpenTransaction(parts) {
			continue
		}
		open = append(open, t.Name)
		if req.AbortOpen {
			all = append(all, t.Name+": if the source commits a transaction that is aborted here, its offsets follow "+
				"without its output")
		}
	}
	return append(all, naming(open, "%s: "+commitInSource)...)
}

// WarnOfDeletion describes the effects of the end of a mirror. live are its topics that have not cut over.
func (in *Inspector) WarnOfDeletion(ctx context.Context, name string, live []string) (warnings []string) {
	if len(live) > 0 {
		warnings = in.WarnOfFailover(ctx, name, live)
	}
	ctx, cancel := context.WithTimeout(ctx, lossesTimeout)
	defer cancel()
	status, _ := in.Status(ctx, name, nil, false) // a mirror that was deleted meanwhile has no risks
	var late, open, back, reverted []string
	var lacking int64
	for i := range status.Topics {
		t := &status.Topics[i]
		if t.LateRecords > 0 {
			late = append(late, t.Topic)
		}
		if t.State == api.MirrorStateReverted {
			reverted = append(reverted, t.Topic)
		} else if t.RollbackCopy != nil && t.RollbackCopy.Step != api.RollbackCopyEnded {
			back = append(back, t.Topic)
			lacking += t.RollbackCopy.LagRecords
		}
		if t.Closing {
			open = append(open, t.Topic)
		}
	}
	warnings = slices.Concat(warnings, naming(late, "only the source has the late records of %s"),
		naming(back, "the rollback copy of these topics ends: %s"))
	if lacking > 0 {
		warnings = append(warnings, fmt.Sprintf("offsets that the rollback copy has not copied to the source yet: %d",
			lacking))
	}
	return slices.Concat(warnings,
		naming(reverted, "these topics were rolled back to the source, and take writes here again: %s"),
		naming(open, "these topics are not closed in the source yet: %s"))
}

// CheckForwarding adds an error to a plan if the source would refuse all forwarded writes, and a warning if some.
func (in *Inspector) CheckForwarding(
	ctx context.Context, m *metadata.Mirror, topics []*metadata.Topic, plan *api.MirrorPlan,
) error {
	names := namesOf(topics, func(t *metadata.Topic) bool { return t.Mirroring.Live() })
	src, err := in.opt.Connect(m)
	if err != nil {
		return err
	}
	defer src.Close()
	ctx, cancel := context.WithTimeout(ctx, link.CheckTimeout)
	defer cancel()
	layout, err := src.LayoutWithPermissions(ctx, link.OrEmpty(names))
	if err != nil {
		warn(plan, unknown("the permission to write in the source is not checked: "+err.Error(), checkAgain))
		return nil
	}
	for _, f := range accountOf(in.opt, m).judgeTopics(layout, acl.Write, names) {
		if len(f.Topics) < len(names) {
			warn(plan, f)
			continue
		}
		plan.Errors = append(plan.Errors, f.String())
		plan.Grants = append(plan.Grants, f.Commands...)
	}
	return nil
}

// judgeRollback finds out whether this cluster can copy the records of a topic to the source.
func judgeRollback(t *metadata.Topic, leaders *link.Reports) link.Findings {
	why := rollback.WhyImpossible(t, leaders)
	if why == "" {
		return nil
	}
	f := notReady("the topic cannot have a rollback copy: "+why, "leave this topic out")
	f.Refusal = Conflict("'chronik mirror status "+t.Mirroring.Mirror+" "+t.Name+"' shows its state",
		"nothing was changed: topic %s has no rollback copy: %s", t.Name, why)
	return about([]string{t.Name}, f)
}

// CheckRollback returns the reason why topics cannot have a rollback, or cannot be reverted now.
func (in *Inspector) CheckRollback(
	ctx context.Context, name string, names []string, revert bool,
) (warnings []string, _ error) {
	img, l := in.opt.Metadata.Image(), in.awaitLink(ctx, name)
	if l == nil {
		return nil, ForOperator(link.ErrStarting)
	}
	names = link.Filter(names, func(topic string) bool { return l.MirroringOf(img, topic).Step() != metadata.Reverted })
	leaders := in.opt.Gather(ctx, name, false)
	ctx, cancel := context.WithTimeout(ctx, link.AskTimeout)
	defer cancel()
	for _, t := range img.MirroredTopics(name) {
		if !slices.Contains(names, t.Name) {
			continue
		}
		if _, err := judgeRollback(t, &leaders).Warnings(); err != nil {
			return nil, err
		}
		if !revert {
			continue
		}
		more, err := checkRevert(ctx, l, t, leaders.Partitions(t))
		if err != nil {
			return nil, err
		}
		warnings = append(warnings, more...)
	}
	layout, err := l.Src.LayoutWithPermissions(ctx, link.OrEmpty(names))
	if err != nil {
		return nil, Conflict("repeat the command when it answers",
			"nothing was changed: the source does not answer: %v", err)
	}
	for _, topic := range names {
		c := l.MirroringOf(img, topic)
		if err := link.CheckIdentity(cmp.Or(c, &metadata.Mirroring{}), layout.Topics[topic]); err != nil {
			return nil, Conflict("leave this topic out", "nothing was changed: topic %s has no rollback copy: %v",
				topic, err)
		}
	}
	writing, err := accountOf(in.opt, l.Settings()).judgeTopics(layout, acl.Write, names).Warnings()
	if err != nil {
		return nil, err
	}
	_, errs := rollback.OpenTopics(ctx, l.Src, img, names, true)
	for topic, err := range errs {
		if source.Refused(err) {
			return nil, Conflict("see docs/reference/mirrors.md#reopening-a-topic-in-the-source",
				"nothing was changed: topic %s is closed in the source, which refuses to open it: %v", topic, err)
		}
	}
	return slices.Concat(warnings, writing, warnOfOutputs(img.MirroredTopics(name), names)), nil
}

// checkRevert returns the warnings for the revert of a topic, or the reason why it would give up at once.
func checkRevert(
	ctx context.Context, l *link.Link, t *metadata.Topic, parts []api.MirrorPartition,
) (warnings []string, _ error) {
	words, back := l.Name+" "+t.Name, rollback.Summary(t.Mirroring, parts)
	switch {
	case back == nil:
		if ends := l.EndsInSource(ctx, t); ends != nil && !slices.Equal(ends, t.Mirroring.Ends) {
			advice := "stop their producer; then 'chronik mirror promote " + words + " --keep-source 7d' begins the " +
				"rollback copy, and its status says how to continue"
			return nil, Conflict(advice, "nothing was changed: the source has late records of %s", t.Name)
		}
	case back.Reason != "":
		return nil, Conflict("'chronik mirror status "+words+"' shows how to continue",
			"nothing was changed: the rollback copy of %s has stopped: %s", t.Name, back.Problem)
	case back.LateRecords > 0:
		warnings = append(warnings,
			fmt.Sprintf("%s: consumer groups that have passed its %d late records do not get them "+
				"in the source; 'chronik mirror status %s' shows where they are", t.Name, back.LateRecords, words))
	}
	if hasOpenTransaction(parts) {
		warnings = append(warnings,
			t.Name+" has an open transaction: its further writes will fail, and the revert waits "+
				"for its end"+rollback.TxnAdvice)
	}
	return warnings, nil
}

// warnOfOutputs names the topics of a mirror whose new records do not go back with the offsets of the named ones.
func warnOfOutputs(topics []*metadata.Topic, names []string) []string {
	if len(names) == 0 {
		return nil
	}
	staying := namesOf(topics, func(t *metadata.Topic) bool {
		c := t.Mirroring
		return !c.Live() && !c.CopiesBack() && c.Step() != metadata.Reverted && !slices.Contains(names, t.Name)
	})
	return naming(staying, "these topics have no rollback copy: %s. An application that writes to them continues in "+
		"the source without that output")
}
