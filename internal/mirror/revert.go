package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/source"
)

// This file has the operator's and the manager's part of the way back. doc.go has the order of its steps.

const (
	// keepByDefault is the duration of a way back that a revert has begun. It counts if the revert gives up.
	keepByDefault = 7 * 24 * time.Hour
	// nearEnd is the lag below which a revert stops the writes.
	nearEnd = 3 * time.Second
)

// keep begins the way back of a topic that has cut over, or gives it a new end.
func keep(c *metadata.Mirroring, until time.Time) {
	if c.Step() == "" {
		c.Back.Step, c.Back.Open = metadata.Copying, true
	}
	c.Back.Until = until.UnixMilli()
}

// cancelRevert lets the topic take writes again.
func cancelRevert(c *metadata.Mirroring, why string) {
	c.Back.Step, c.Back.RevertUntil, c.Back.Failure = metadata.Copying, 0, why
}

// Revert gives topics back to the source. The manager does the steps.
func (o *operator) Revert(ctx context.Context, name string, req api.MirrorAction) (api.MirrorChanged, error) {
	a := action{verb: "revert", possible: func(c *metadata.Mirroring) bool {
		return c.State == metadata.Promoted && (c.Step() != metadata.Ended || !req.All)
	}}
	names, err := o.choose(ctx, name, req, a)
	if err != nil {
		return api.MirrorChanged{}, err
	}
	warnings, err := o.checkWayBack(ctx, name, names, true)
	if err != nil {
		return api.MirrorChanged{}, err
	}
	now := o.opt.Wall()
	a.edit = func(_ *metadata.Topic, c *metadata.Mirroring) {
		if c.Step() == "" {
			keep(c, now.Add(keepByDefault))
		}
		if c.Step() == metadata.Copying {
			c.Back.Step, c.Back.Failure = metadata.CatchingUp, ""
		}
		c.Back.RevertUntil = now.Add(req.Timeout).UnixMilli()
	}
	done, err := o.act(ctx, name, req, a)
	done.Warnings = warnings
	return done, err
}

// checkWayBack returns the reason why topics cannot have a way back, or cannot be reverted now.
func (o *operator) checkWayBack(
	ctx context.Context, name string, names []string, revert bool,
) (warnings []string, _ error) {
	img, l := o.opt.Metadata.Image(), o.awaitLink(ctx, name)
	if l == nil {
		return nil, forOperator(errStarting)
	}
	names = only(names, func(topic string) bool { return l.groups.mirroringOf(img, topic).Step() != metadata.Reverted })
	leaders := o.gather(ctx, name, false)
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	for _, t := range img.MirroredTopics(name) {
		if !slices.Contains(names, t.Name) {
			continue
		}
		if why := lacksWayBack(t, &leaders); why != "" {
			return nil, conflict("'chronik mirror status "+name+" "+t.Name+"' shows its state",
				"nothing was changed: topic %s has no way back: %s", t.Name, why)
		}
		if !revert {
			continue
		}
		more, err := l.checkRevert(ctx, t, leaders.partitions(t))
		if err != nil {
			return nil, err
		}
		warnings = append(warnings, more...)
	}
	layout, err := l.src.LayoutWithRights(ctx, orEmpty(names))
	if err != nil {
		return nil, conflict("repeat the command when it answers",
			"nothing was changed: the source does not answer: %v", err)
	}
	for _, topic := range names {
		c := l.groups.mirroringOf(img, topic)
		if err := identity(cmp.Or(c, &metadata.Mirroring{}), layout.Topics[topic]); err != nil {
			return nil, conflict("leave this topic out", "nothing was changed: topic %s has no way back: %v", topic,
				err)
		}
	}
	denied, known := lacking(layout, names, kmsg.ACLOperationWrite)
	if len(denied) > 0 {
		return nil, conflict("give the right: "+l.opt.grants(l.settings(), "--operation Write", "--topic", denied)[0],
			"nothing was changed: the mirror's user may not write to these topics in the source: %s", list(denied))
	}
	if !known && len(names) > 0 {
		warnings = append(warnings, rightsUnknown)
	}
	_, errs := l.openTopics(ctx, img, names, true)
	for topic, err := range errs {
		if refusal(err) {
			return nil, conflict("docs/migrating.md says how to open it by hand",
				"nothing was changed: topic %s is closed in the source, which refuses to open it: %v", topic, err)
		}
	}
	return append(warnings, warnOfOutputs(img.MirroredTopics(name), names)...), nil
}

// checkRevert returns the warnings for the revert of a topic, or the reason why it would give up at once.
func (l *link) checkRevert(
	ctx context.Context, t *metadata.Topic, parts []api.MirrorPartition,
) (warnings []string, _ error) {
	words, back := l.name+" "+t.Name, wayBackOf(t.Mirroring, parts)
	switch {
	case back == nil:
		if ends := l.sourceEnds(ctx, t); ends != nil && !slices.Equal(ends, t.Mirroring.Ends) {
			advice := "stop their producer; then 'chronik mirror promote " + words + " --keep-source 7d' begins " +
				"the way back, and its status says how to go on"
			return nil, conflict(advice, "nothing was changed: the source has late records of %s", t.Name)
		}
	case back.Reason != "":
		return nil, conflict("'chronik mirror status "+words+"' shows how to go on",
			"nothing was changed: the way back of %s has stopped: %s", t.Name, back.Problem)
	case back.LateRecords > 0:
		warnings = append(warnings,
			fmt.Sprintf("%s: consumer groups that have passed its %d late records do not get them "+
				"in the source; 'chronik mirror status %s' shows where they are", t.Name, back.LateRecords, words))
	}
	if slices.ContainsFunc(parts, func(p api.MirrorPartition) bool { return p.OpenTransaction }) {
		warnings = append(warnings,
			t.Name+" has an open transaction: its further writes will fail, and the revert waits "+
				"for its end"+txnAdvice)
	}
	return warnings, nil
}

const txnAdvice = " ('chronik txn list' names it, and 'chronik txn abort' ends it)"

// sourceEnds returns the source's ends of the partitions that have cut over; nil unless it names all.
func (l *link) sourceEnds(ctx context.Context, t *metadata.Topic) (all []int64) {
	var asks []source.Ask
	for i := range t.Mirroring.Ends {
		asks = append(asks, source.Ask{Key: source.Key{Topic: t.Name, Partition: int32(i)}, Epoch: -1})
	}
	ends, _ := source.Offsets(ctx, l.src, asks, source.Latest) // each partition has its error
	for _, end := range ends {
		if end.Err != nil {
			return nil
		}
		all = append(all, end.Offset)
	}
	return all
}

// lacksWayBack returns why the records of a topic cannot be copied to the source, whatever that does; "" if they can.
func lacksWayBack(t *metadata.Topic, leaders *reports) string {
	c := t.Mirroring
	gone := func(mp *metadata.Partition) bool {
		p := leaders.byGroup[mp.RaftGroup]
		return p != nil && p.Removed
	}
	switch {
	case c.Step() == metadata.Ended:
		return cmp.Or(c.Back.Failure, endedText(c.Back.Until))
	case t.Hold != nil:
		return "it was restored, and nothing goes to the source before 'chronik cluster release'"
	case c.Step() != "" || c.Live():
		return ""
	case len(t.Partitions) > len(c.Ends):
		return "it has got partitions after its cutover"
	case slices.ContainsFunc(t.Partitions, gone):
		return "retention or compaction has removed records that were written after its cutover"
	}
	return ""
}

// resumeWayBack cancels a revert. If the operator has named the topic, it also accepts the late records that have
// stopped its way back.
func resumeWayBack(topic string, named bool, c *metadata.Mirroring, parts []api.MirrorPartition) (warnings []string) {
	accepted := make([]int64, len(parts))
	copy(accepted, c.Back.Accepted)
	for i := range parts {
		if back := parts[i].WayBack; back != nil && named {
			accepted[i] = max(accepted[i], back.LateRecords)
		}
	}
	c.Back.Accepted = accepted
	if c.Reverting() {
		cancelRevert(c, "it was cancelled")
		warnings = append(warnings, topic+": its revert is cancelled")
	}
	back := wayBackOf(c, parts)
	if back.LateRecords > 0 {
		warnings = append(warnings, fmt.Sprintf("%s: late records that only the source has: %d", topic,
			back.LateRecords))
	}
	if back.Reason != "" {
		warnings = append(warnings, fmt.Sprintf("%s: the way back stays stopped: %s", topic, back.Problem))
	}
	return warnings
}

// wayBackOf sums up the partitions of a topic. It returns nil if the topic has never had a way back.
func wayBackOf(c *metadata.Mirroring, parts []api.MirrorPartition) *api.WayBack {
	if c.Step() == "" {
		return nil
	}
	all := &api.WayBack{Step: string(c.Step()), Until: time.UnixMilli(c.Back.Until).UTC(), Failure: c.Back.Failure}
	for i := range parts {
		p := parts[i].WayBack
		if p == nil {
			continue
		}
		all.LagRecords, all.LagSeconds = all.LagRecords+p.End-p.CopiedTo, max(all.LagSeconds, p.LagSeconds)
		all.LateRecords += p.LateRecords
		if p.Reason == lateWrite && i < len(c.Back.Accepted) && p.LateRecords <= c.Back.Accepted[i] {
			continue // it goes on in a moment
		}
		if p.Problem != "" && (all.Problem == "" || all.Reason == "" && p.Reason != "") {
			all.Reason, all.Problem = p.Reason, fmt.Sprintf("partition %d: %s", parts[i].Partition, p.Problem)
		}
	}
	return all
}

// revertObstacles returns the events of the partitions for which the present step of a revert waits.
func revertObstacles(t *metadata.Topic, leaders *reports) (all []string) {
	var behind, open []string
	for _, mp := range t.Partitions {
		p, number := leaders.byGroup[mp.RaftGroup], fmt.Sprint(mp.Partition)
		switch {
		case t.Mirroring.Step() == metadata.MovingGroups:
		case p == nil || p.WayBack == nil || p.WayBack.Problem != "" || p.WayBack.LagSeconds > nearEnd.Seconds():
			behind = append(behind, number)
		case t.Mirroring.Step() == metadata.CatchingUp && p.Checked == t.Revision(), p.Drained == t.Revision():
		case p.OpenTransaction && t.Mirroring.Step() == metadata.Draining:
			open = append(open, number)
		default:
			behind = append(behind, number)
		}
	}
	if t.Mirroring.Back.Open {
		all = append(all, "the source has not confirmed that the topic is open")
	}
	if len(behind) > 0 {
		all = append(all, "the source has not confirmed the records of these partitions: "+list(behind))
	}
	if len(open) > 0 {
		all = append(all, "these partitions have an open transaction: "+list(open)+txnAdvice)
	}
	return all
}

// nextStep has the order of a revert.
var nextStep = map[metadata.WayBackStep]metadata.WayBackStep{
	metadata.CatchingUp: metadata.Draining, metadata.Draining: metadata.MovingGroups,
	metadata.MovingGroups: metadata.Reverted,
}

// watchWayBack lets the nodes commit offsets in the source, takes the steps of reverts, and ends ways back.
func (mg *manager) watchWayBack(ctx context.Context) {
	var lookedAt time.Time
	var known ident.Index // of the Image of the last round
	mg.poll(ctx, func() bool {
		names, busy := mg.topics((*metadata.Mirroring).CopiesBack), len(mg.topics((*metadata.Mirroring).Reverting)) > 0
		if len(names) == 0 || !busy && time.Since(lookedAt) < writeBackEvery {
			return false
		}
		began, img := time.Now(), mg.link.opt.Metadata.Image()
		problems := mg.returnOffsets(ctx, img, names)
		if len(problems) == 0 { // otherwise the next poll tries again
			lookedAt = began
		}
		mg.advance(ctx, known, img, names, problems)
		known = img.Index
		return busy
	})
}

// returnOffsets lets all nodes commit offsets in the source. It returns the problems by topic.
func (mg *manager) returnOffsets(ctx context.Context, img *metadata.Image, names []string) map[string]string {
	problems, done := map[string]string{}, map[ident.RaftGroupID]bool{}
	moved := map[string]string{}
	cause := "" // for a shard that no node has handled
	for _, reply := range methodReturnOffsets.AskAll(ctx, mg.link.opt.Self, mg.link.name) {
		if reply.Err != nil {
			cause += fmt.Sprintf("; node %d: %v", reply.Node, reply.Err)
		}
		maps.Copy(problems, reply.Answer.Problems)
		maps.Copy(moved, reply.Answer.Moved)
		for _, shard := range reply.Answer.Shards {
			done[shard] = true
		}
	}
	mg.noteMoved(names, moved)
	missing := slices.ContainsFunc(img.Coordinators, func(p *metadata.Partition) bool { return !done[p.RaftGroup] })
	mg.noteFailures(&mg.unreturned, names, func(name string) error {
		if missing {
			problems[name] = cmp.Or(problems[name], "a coordinator of consumer groups does not answer"+cause)
		}
		if problems[name] == "" {
			return nil
		}
		return errors.New(problems[name])
	})
	return problems
}

// advance commits the next step of each topic whose present one is done. All nodes that answer have known the metadata
// up to the index known before this round began (rule M34).
func (mg *manager) advance(
	ctx context.Context, known ident.Index, img *metadata.Image, names []string, problems map[string]string,
) {
	now, leaders := mg.link.opt.Wall().UnixMilli(), mg.operator.gather(ctx, mg.link.name, false)
	mg.commit(ctx, img, names, func(t *metadata.Topic, change *metadata.MirroringChange) bool {
		c, back := &change.Mirroring, wayBackOf(t.Mirroring, leaders.partitions(t))
		if !c.CopiesBack() {
			return false
		}
		why := only(append(revertObstacles(t, &leaders), problems[t.Name], back.Problem), isText)
		switch {
		case !c.Reverting() && mg.link.opt.Reached().UnixMilli() < c.Back.Until:
			return false
		case !c.Reverting():
			if !endWayBack(t, c, &leaders, now) {
				return false
			}
		case len(why) == 0 && t.Revision() <= known:
			c.Back.Step = nextStep[c.Step()]
			c.Promotion.CloseSource = c.Promotion.CloseSource && c.Step() != metadata.Reverted
		case back.Reason != "" && c.Step() != metadata.MovingGroups:
			cancelRevert(c, "the way back has stopped: "+back.Problem)
		case len(why) > 0 && now >= c.Back.RevertUntil:
			cancelRevert(c, strings.Join(why, "; "))
		default:
			return false
		}
		mg.link.log.Info("way back takes its next step", "topic", t.Name, "step", c.Step(), "failure", c.Back.Failure)
		return true
	})
}

// noteSourceEnds commits where the source's partitions end after a way back has ended. Later records are late ones.
func (mg *manager) noteSourceEnds(ctx context.Context) {
	l, ended := mg.link, mg.link.opt.Wall().Add(-askTimeout).UnixMilli() // no write is on its way any more
	names := mg.topics(func(c *metadata.Mirroring) bool {
		return c.Step() == metadata.Ended && len(c.Back.SourceEnds) == 0 && c.Back.Until < ended
	})
	asking, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	img := l.opt.Metadata.Image()
	mg.commit(ctx, img, names, func(t *metadata.Topic, c *metadata.MirroringChange) bool {
		c.Mirroring.Back.SourceEnds = l.sourceEnds(asking, t) // the old cluster may be switched off
		return c.Mirroring.Back.SourceEnds != nil
	})
}
