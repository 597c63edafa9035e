// Package rollback keeps the source of promoted topics up to date, so that a revert can give them back. A Copy writes
// the records of one partition, Offsets commits the offsets of consumer groups, and the Reverter takes the steps.
// Package mirror has the rules, such as M28. Stored data and the admin API call a rollback WayBack.
//
// The metadata has its step (metadata.WayBack), and each partition's state has its anchors (ADR 45). A leader writes a
// batch to the source, gets the answer, and commits an anchor within a second. A revert has these steps:
//
//  1. CatchingUp is committed. Each leader checks the source's log and is near the end, and the source takes the
//     offsets of all consumer groups. Clients notice nothing.
//  2. Draining is committed. Each partition is closed by an entry, waits for its open transactions, and commits an
//     anchor at its end.
//  3. MovingGroups is committed. Commits are refused. Each coordinator waits for pending offsets, and commits all
//     offsets in the source.
//  4. Reverted is committed. Before that, a timeout, a stop or the operator may commit Copying, which opens everything.
//
// These invariants hold at all times. model_test.go searches all histories of a model for them.
//
//   - The rollback's records in the source are the first committed records after the cutover, in order and each once.
//   - Each anchor is right, and no offset that it commits in the source is ahead of the group's offset here.
//   - With Reverted, the source has each acknowledged record and each acknowledged offset.
//
// The first one needs a source that remembers the producer. If it forgets it while a former leader's batch is still on
// its way, it stores that batch twice. Rule M30 then stops the rollback.
package rollback

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/groups"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
)

// Reverter is the part of the manager that takes the steps of rollbacks. The manager's lock guards its fields.
type Reverter struct {
	*link.Manager
	// opening has the errors of the attempts to open topics in the source, and unreturned those of the attempts to
	// commit their offsets there.
	opening, unreturned map[string]link.Failure
	// moved describes an offset of each topic that somebody else has changed in the source.
	moved map[string]link.Failure
}

// nextStep has the order of a revert.
var nextStep = map[metadata.WayBackStep]metadata.WayBackStep{
	metadata.CatchingUp: metadata.Draining, metadata.Draining: metadata.MovingGroups,
	metadata.MovingGroups: metadata.Reverted,
}

// Run lets the nodes commit offsets in the source, takes the steps of reverts, and ends rollbacks.
func (rv *Reverter) Run(ctx context.Context) {
	var lookedAt time.Time
	var known ident.Index // of the Image of the last round
	rv.Poll(ctx, "advance-rollbacks", func() (bool, error) {
		names := rv.Link.Topics((*metadata.Mirroring).CopiesBack)
		busy := len(rv.Link.Topics((*metadata.Mirroring).Reverting)) > 0
		if len(names) == 0 || !busy && time.Since(lookedAt) < groups.WriteBackEvery {
			return false, nil
		}
		began, img := time.Now(), rv.Link.Opt.Metadata.Image()
		problems := rv.returnOffsets(ctx, img, names)
		if len(problems) == 0 { // otherwise the next poll tries again
			lookedAt = began
		}
		err := rv.advance(ctx, known, img, names, problems)
		if err != nil {
			lookedAt = time.Time{} // the next poll tries again
		}
		known = img.Index
		return busy, err
	})
}

// returnOffsets lets all nodes commit offsets in the source. It returns the problems by topic.
func (rv *Reverter) returnOffsets(ctx context.Context, img *metadata.Image, names []string) map[string]string {
	problems, done := map[string]string{}, map[ident.RaftGroupID]bool{}
	moved := map[string]string{}
	cause := "" // for a shard that no node has handled
	for _, reply := range methodReturnOffsets.AskAll(ctx, rv.Link.Opt.Self, rv.Link.Name) {
		if reply.Err != nil {
			cause += fmt.Sprintf("; node %d: %v", reply.Node, reply.Err)
		}
		maps.Copy(problems, reply.Answer.Problems)
		maps.Copy(moved, reply.Answer.Moved)
		for _, shard := range reply.Answer.Shards {
			done[shard] = true
		}
	}
	rv.noteMoved(names, moved)
	missing := slices.ContainsFunc(img.Coordinators, func(p *metadata.Partition) bool { return !done[p.RaftGroup] })
	rv.NoteFailures(&rv.unreturned, names, func(name string) error {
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
func (rv *Reverter) advance(
	ctx context.Context, known ident.Index, img *metadata.Image, names []string, problems map[string]string,
) error {
	now, leaders := rv.Link.Opt.Wall().UnixMilli(), rv.Link.Opt.Gather(ctx, rv.Link.Name, false)
	return rv.Commit(ctx, img, names, func(t *metadata.Topic, change *metadata.MirroringChange) bool {
		c, back := &change.Mirroring, Summary(t.Mirroring, leaders.Partitions(t))
		if !c.CopiesBack() {
			return false
		}
		why := link.Filter(append(RevertObstacles(t, &leaders), problems[t.Name], back.Problem), link.NotEmpty)
		switch {
		case !c.Reverting() && rv.Link.Opt.Reached().UnixMilli() < c.Back.Until:
			return false
		case !c.Reverting():
			if !expire(t, c, &leaders, now) {
				return false
			}
		case len(why) == 0 && t.Revision() <= known:
			c.Back.Step = nextStep[c.Step()]
			c.Promotion.CloseSource = c.Promotion.CloseSource && c.Step() != metadata.Reverted
		case back.Reason != "" && c.Step() != metadata.MovingGroups:
			cancelRevert(c, "the rollback copy has stopped: "+back.Problem)
		case len(why) > 0 && now >= c.Back.RevertUntil:
			cancelRevert(c, strings.Join(why, "; "))
		default:
			return false
		}
		rv.Link.Log.Info("rollback takes its next step", "topic", t.Name, "step", c.Step(), "failure", c.Back.Failure)
		return true
	})
}

// NoteSourceEnds commits where the source's partitions end after a rollback has ended. Later records are late ones.
func (rv *Reverter) NoteSourceEnds(ctx context.Context) error {
	l, ended := rv.Link, rv.Link.Opt.Wall().Add(-link.AskTimeout).UnixMilli() // no write is on its way any more
	names := rv.Link.Topics(func(c *metadata.Mirroring) bool {
		return c.Step() == metadata.Ended && len(c.Back.SourceEnds) == 0 && c.Back.Until < ended
	})
	asking, cancel := context.WithTimeout(ctx, link.AskTimeout)
	defer cancel()
	img := l.Opt.Metadata.Image()
	return rv.Commit(ctx, img, names, func(t *metadata.Topic, c *metadata.MirroringChange) bool {
		c.Mirroring.Back.SourceEnds = l.EndsInSource(asking, t) // the old cluster may be switched off
		return c.Mirroring.Back.SourceEnds != nil
	})
}

// noteMoved takes the texts about offsets that others have changed, by topic. A reverted topic keeps its last one.
func (rv *Reverter) noteMoved(names []string, moved map[string]string) {
	reverted := rv.Link.Topics(func(c *metadata.Mirroring) bool { return c.Step() == metadata.Reverted })
	rv.NoteFailures(&rv.moved, slices.Concat(names, reverted), func(name string) error {
		switch {
		case slices.Contains(reverted, name):
			return rv.moved[name].Err
		case moved[name] == "":
			return nil
		case rv.moved[name].Err == nil:
			rv.Link.Log.Warn("rollback copy leaves an offset in the source", "topic", name, "cause", moved[name])
		}
		return errors.New(moved[name])
	})
}

// OpenTopics gives closed topics of the source the values that they have here, or only lets the source check that. It
// returns the topics that were closed, and the errors by topic.
func OpenTopics(
	ctx context.Context, src *source.Client, img *metadata.Image, names []string, dry bool,
) (closed []string, errs map[string]error) {
	all, err := src.Settings(ctx, names)
	errs = map[string]error{}
	for _, name := range names {
		errs[name] = cmp.Or(err, all[name].Err)
		values, open := map[string]string{}, source.WithoutClosing(all[name].Values)
		for setting := range all[name].Values {
			if _, stays := open[setting]; !stays && img.Topic(name) != nil {
				values[setting] = img.Topic(name).Configs[setting]
			}
		}
		if len(values) > 0 {
			closed = append(closed, name)
			errs[name] = src.Set(ctx, []string{name}, values, dry)[name]
		}
	}
	return closed, errs
}

// OpenSources opens topics for their rollback, and commits that. They are closed again when it ends.
func (rv *Reverter) OpenSources(ctx context.Context, names []string) {
	asking, cancel := context.WithTimeout(ctx, link.AskTimeout)
	defer cancel()
	l := rv.Link
	others, _, unknown := l.Identify(asking, names) // rule M26
	same := link.Filter(names, func(name string) bool { return unknown == nil && others[name] == nil })
	closed, errs := OpenTopics(asking, l.Src, l.Opt.Metadata.Image(), same, false)
	_, err := l.Opt.Change(ctx, l.Name, same, func(t *metadata.Topic, c *metadata.MirroringChange) bool {
		c.Mirroring.Back.Open = false
		c.Mirroring.Promotion.CloseSource = t.Mirroring.Promotion.CloseSource || slices.Contains(closed, t.Name)
		return errs[t.Name] == nil
	})
	rv.NoteFailures(&rv.opening, names, func(name string) error {
		return cmp.Or(unknown, others[name], errs[name], err)
	})
}

// Diagnose adds its findings to a report. The manager's lock is held.
func (rv *Reverter) Diagnose(img *metadata.Image, r *link.Report) {
	for _, t := range img.MirroredTopics(rv.Link.Name) {
		if text := rv.problem(t, 3*link.PassEvery); text != "" {
			r.Manager.Notes[t.Name] = text
		}
		if text := rv.problem(t, link.AlarmAfter); text != "" {
			text = "the rollback copy of " + t.Name + ": " + text
			r.Add(link.Finding{Text: text, Kind: api.MirrorWayBack, Alarm: true})
		}
		if err := rv.moved[t.Name].Err; err != nil && t.Mirroring.Step() == metadata.Reverted {
			r.Manager.Notes[t.Name] = err.Error()
		}
	}
}

// problem describes an error that has lasted for some time; "" if there is none. The lock is held.
func (rv *Reverter) problem(t *metadata.Topic, d time.Duration) string {
	moved := rv.moved[t.Name]
	switch opening, offsets := rv.opening[t.Name], rv.unreturned[t.Name]; {
	case !t.Mirroring.CopiesBack():
	case t.Mirroring.Back.Open && opening.Lasts(d):
		return "the source does not open the topic: " + opening.Err.Error()
	case offsets.Lasts(d):
		return offsets.Err.Error()
	case moved.Lasts(d):
		return moved.Err.Error()
	}
	return ""
}

// OffsetsStalled returns for how long the source has not taken offsets; 0 unless this node is the manager.
func (rv *Reverter) OffsetsStalled(img *metadata.Image) (longest time.Duration) {
	if !rv.Leads() {
		return 0
	}
	rv.Mu.Lock()
	defer rv.Mu.Unlock()
	for _, t := range img.MirroredTopics(rv.Link.Name) {
		if t.Mirroring.CopiesBack() {
			unreturned, moved := rv.unreturned[t.Name], rv.moved[t.Name]
			longest = max(longest, unreturned.Age(), moved.Age())
		}
	}
	return longest
}
