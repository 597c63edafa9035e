package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
)

// This file finds the risks of an operator's request, before anything changes.

// checkTimeout limits the questions to the source for one check. The request goes on without an answer.
const checkTimeout = 5 * time.Second

// awaitLink returns this node's part of a mirror, which may just have been created or altered. It is nil if that does
// not start.
func (o *operator) awaitLink(ctx context.Context, name string) *link {
	l := o.link(name)
	for until := time.Now().Add(askTimeout); l == nil && time.Now().Before(until) && task.Sleep(ctx, layoutSoon); {
		l = o.link(name)
	}
	return l
}

// checkPromotion returns the warnings for a promotion of topics, or the reason to refuse it.
func (o *operator) checkPromotion(
	ctx context.Context, name string, names []string, req api.MirrorAction,
) (warnings []string, err error) {
	l := o.awaitLink(ctx, name)
	if l == nil {
		return nil, forOperator(errStarting)
	}
	asking, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	if err := l.checkIdentity(asking, names); err != nil {
		return nil, err
	}
	keeps := req.KeepSource != nil && *req.KeepSource > 0
	readers := l.warnOfReaders(asking, names, keeps)
	var closing []string
	if req.CloseSource {
		if closing, err = l.checkClosing(ctx, names); err != nil {
			return nil, err
		}
	}
	var back []string
	if keeps {
		if back, err = o.checkWayBack(ctx, name, names, false); err != nil {
			return nil, err
		}
		if req.CloseSource {
			back = append(back, "the way back needs an open source, so the topics are closed there only when it ends")
		}
	}
	warnings = slices.Concat(readers, closing, back, o.warnOfLosses(ctx, name, names, req), o.oldProducers(ctx))
	_, topics, err := o.find(name, nil)
	var left []string
	for _, t := range topics {
		if req.All && t.Mirroring.Live() && !isFetching(t.Mirroring) {
			left = append(left, t.Name)
		}
	}
	if len(left) > 0 {
		warnings = append(warnings, "these topics are paused or stopped, and are not promoted: "+list(left))
	}
	return warnings, err
}

// checkIdentity returns an error if the source has deleted a topic that is still being mirrored. It cannot cut over.
func (l *link) checkIdentity(ctx context.Context, names []string) error {
	img := l.opt.Metadata.Image()
	names = only(names, func(name string) bool { return beforeCutover(l.groups.mirroringOf(img, name)) })
	others, _, _ := l.identify(ctx, names) // the look at the consumer groups reports a source that does not answer
	for _, name := range names {
		if errors.Is(others[name], errDeleted) {
			return conflict("its copy stops in a moment; then 'chronik mirror status "+l.name+"' shows the commands "+
				"that go on", "nothing was changed: cannot promote topic %s: %v", name, others[name])
		}
	}
	return nil
}

// warnOfReaders names the consumer groups that read some of the topics in the source.
func (l *link) warnOfReaders(ctx context.Context, names []string, keeps bool) (warnings []string) {
	found := surveyGroups(ctx, l.src, l.settings())
	var readers []string
	for _, id := range slices.Sorted(maps.Keys(found.groups)) {
		if slices.ContainsFunc(found.groups[id].Topics, func(t string) bool { return slices.Contains(names, t) }) {
			readers = append(readers, id)
		}
	}
	if len(readers) > 0 {
		effect := "and get no new records there"
		if keeps {
			effect = "and repeat all records since the cutover if they move here later"
		}
		warnings = append(warnings, "these consumer groups still read from the source, "+effect+": "+list(readers))
	}
	return append(warnings, found.warnings()...)
}

// warnOfObstacles names the events for which a promotion of the topics would wait now.
func (o *operator) warnOfObstacles(ctx context.Context, name string, names []string, abortOpen bool) (all []string) {
	img, leaders := o.opt.Metadata.Image(), o.gather(ctx, name, false)
	for _, t := range img.MirroredTopics(name) {
		if !t.Mirroring.Live() || !slices.Contains(names, t.Name) {
			continue
		}
		c := *t.Mirroring
		c.State, c.Promotion.AbortOpen = metadata.Promoting, c.Promotion.AbortOpen || abortOpen
		if why := obstacles(&c, leaders.partitions(t)); len(why) > 0 {
			all = append(all, t.Name+" would wait: "+strings.Join(why, "; "))
		}
	}
	return all
}

// lossesTimeout limits the wait for other nodes before a failover or a deletion. A lost node must not delay these.
const lossesTimeout = time.Second

// warnOfFailover describes the losses if the copies of the topics end now. It does not ask the source.
func (o *operator) warnOfFailover(ctx context.Context, name string, names []string) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, lossesTimeout)
	defer cancel()
	img, leaders := o.opt.Metadata.Image(), o.gather(ctx, name, true)
	var answering []string
	var missing int64
	for _, t := range img.MirroredTopics(name) {
		if !t.Mirroring.Live() || !slices.Contains(names, t.Name) {
			continue
		}
		parts := leaders.partitions(t)
		for i := range parts {
			missing += parts[i].Lag()
		}
		if slices.ContainsFunc(parts, func(p api.MirrorPartition) bool { return p.CaughtUp && p.Problem == "" }) {
			answering = append(answering, t.Name)
		}
	}
	if len(answering) > 0 {
		warnings = append(warnings, "the source still answers for "+list(answering)+", so both clusters would take "+
			"writes: keep producers away from it. Only 'chronik mirror promote' cuts over without a loss")
	}
	if missing > 0 {
		warnings = append(warnings, fmt.Sprintf("offsets of the source that are known to be missing here: %d", missing))
	}
	return append(warnings, warnOfOffsets(img.MirroredTopics(name), names, &leaders)...)
}

const maySkip = "a program may skip input whose output is missing here, because "

// warnOfOffsets names the offsets that are old after a failover of the named topics, or may be ahead of their output
// (rule M35). It also does so if the command is repeated.
func warnOfOffsets(topics []*metadata.Topic, names []string, leaders *reports) (warnings []string) {
	var held, read, moved []string
	for _, r := range leaders.all {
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
		lags := slices.ContainsFunc(leaders.partitions(t), func(p api.MirrorPartition) bool {
			return !p.CaughtUp || p.Lag() > 0 || p.OpenTransaction
		})
		behind = behind || lags
		if lags && isPartial(t.Mirroring) {
			partial = append(partial, t.Name)
		}
	}
	if len(held) > 0 {
		warnings = append(warnings, held[0]+". So the groups repeat more records than usual, and a new one has no "+
			"offsets here")
	}
	if len(partial) > 0 {
		warnings = append(warnings, maySkip+"the offsets of groups have not waited for the copies of "+list(partial))
	}
	if len(following) > 0 {
		warnings = append(warnings, maySkip+"the offsets of these topics still follow the source: "+list(following))
	}
	if behind && len(moved) > 0 {
		warnings = append(warnings, maySkip+"a group takes its newest offsets with it. These have moved here before: "+
			list(sortedSet(moved)))
	}
	return warnings
}

// warnOfOutputs names the topics of a mirror whose new records do not go back with the offsets of the named ones.
func warnOfOutputs(topics []*metadata.Topic, names []string) []string {
	var staying []string
	for _, t := range topics {
		c := t.Mirroring
		if !c.Live() && !c.CopiesBack() && c.Step() != metadata.Reverted && !slices.Contains(names, t.Name) {
			staying = append(staying, t.Name)
		}
	}
	if len(staying) == 0 || len(names) == 0 {
		return nil
	}
	return []string{"these topics have no way back: " + list(staying) + ". A program that writes to them goes on in " +
		"the source without that output"}
}

// warnOfLosses names the records that a promotion gives up: by the end of a way back, or in open transactions.
func (o *operator) warnOfLosses(ctx context.Context, name string, names []string, req api.MirrorAction) (all []string) {
	ends := req.KeepSource != nil && *req.KeepSource == 0
	if !ends && !req.AbortOpen {
		return nil
	}
	leaders := o.gather(ctx, name, false)
	for _, t := range o.opt.Metadata.Image().MirroredTopics(name) {
		if !slices.Contains(names, t.Name) {
			continue
		}
		parts := leaders.partitions(t)
		if text := lackingInSource(t.Mirroring, parts); ends && text != "" {
			all = append(all, t.Name+": "+text)
		}
		open := slices.ContainsFunc(parts, func(p api.MirrorPartition) bool { return p.OpenTransaction })
		if req.AbortOpen && open && t.Mirroring.Live() {
			all = append(all, t.Name+": if the source commits a transaction that is aborted here, its offsets follow "+
				"without its output")
		}
	}
	return all
}

// warnOfDeletion describes the effects of the end of a mirror. live are its topics that have not cut over.
func (o *operator) warnOfDeletion(ctx context.Context, name string, live []string) (warnings []string) {
	if len(live) > 0 {
		warnings = o.warnOfFailover(ctx, name, live)
	}
	ctx, cancel := context.WithTimeout(ctx, lossesTimeout)
	defer cancel()
	status, _ := o.Status(ctx, name, nil, false) // a mirror that was deleted meanwhile has no risks
	var late, open, back, reverted []string
	var lacking int64
	for i := range status.Topics {
		t := &status.Topics[i]
		if t.LateRecords > 0 {
			late = append(late, t.Topic)
		}
		if t.State == api.MirrorStateReverted {
			reverted = append(reverted, t.Topic)
		} else if t.WayBack != nil && t.WayBack.Step != api.WayBackEnded {
			back, lacking = append(back, t.Topic), lacking+t.WayBack.LagRecords
		}
		if t.Closing {
			open = append(open, t.Topic)
		}
	}
	if len(late) > 0 {
		warnings = append(warnings, "only the source has the late records of "+list(late))
	}
	if len(back) > 0 {
		warnings = append(warnings, "the way back of these topics ends: "+list(back))
	}
	if lacking > 0 {
		warnings = append(warnings, fmt.Sprintf("offsets that the way back has not copied to the source yet: %d",
			lacking))
	}
	if len(reverted) > 0 {
		warnings = append(warnings,
			"these topics have returned to the source, and take writes here again: "+list(reverted))
	}
	if len(open) > 0 {
		warnings = append(warnings, "these topics are not closed in the source yet: "+list(open))
	}
	return warnings
}

// checkForwarding adds an error to a plan if the source would refuse all forwarded writes, and a warning if some.
func (o *operator) checkForwarding(
	ctx context.Context, m *metadata.Mirror, topics []*metadata.Topic, plan *api.MirrorPlan,
) error {
	var names []string
	for _, t := range topics {
		if t.Mirroring.Live() {
			names = append(names, t.Name)
		}
	}
	src, err := o.opt.connect(m)
	if err != nil {
		return err
	}
	defer src.Close()
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	layout, err := src.LayoutWithRights(ctx, orEmpty(names))
	denied, known := lacking(layout, names, kmsg.ACLOperationWrite)
	text := "the mirror's user may not write to these topics in the source: " + list(denied)
	switch {
	case err != nil:
		plan.Warnings = append(plan.Warnings, "the right to write in the source is not checked: "+err.Error())
	case !known:
		plan.Warnings = append(plan.Warnings, rightsUnknown)
	case len(denied) == 0:
	case len(denied) == len(names):
		plan.Errors = append(plan.Errors, text)
	default:
		plan.Warnings = append(plan.Warnings, text)
	}
	plan.Grants = append(plan.Grants, o.opt.grants(m, "--operation Write", "--topic", denied)...)
	return nil
}
