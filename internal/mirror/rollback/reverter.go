// Package rollback keeps the source of promoted topics up to date, so that a revert can give them back. A Copy writes
// the records of one partition, Offsets commits the offsets of consumer groups, and the Reverter takes the steps.
// Package mirror has the rules, such as M28. Stored data and the admin API call the rollback copy way_back.
//
// The metadata has its step (metadata.RollbackCopy), and each partition's state has its anchors (ADR 45). A leader
// writes a batch to the source, gets the answer, and commits an anchor within a second. A revert has these steps:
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

// Reverter is the part of the manager that takes the steps of rollbacks.
type Reverter struct {
	link    *link.Link
	manager *link.Manager
	// opening has the failures of the attempts to open topics in the source, and unreturned those of the attempts to
	// commit their offsets there.
	opening, unreturned link.TopicFailures
	// moved describes an offset of each topic that somebody else has changed in the source. Only Run records it.
	moved link.TopicFailures
}

// NewReverter returns a Reverter that does nothing before Run.
func NewReverter(l *link.Link, m *link.Manager) *Reverter { return &Reverter{link: l, manager: m} }

// nextStep has the order of a revert.
var nextStep = map[metadata.RollbackCopyStep]metadata.RollbackCopyStep{
	metadata.CatchingUp: metadata.Draining, metadata.Draining: metadata.MovingGroups,
	metadata.MovingGroups: metadata.Reverted,
}

// Run lets the nodes commit offsets in the source, takes the steps of reverts, and ends rollbacks.
func (rv *Reverter) Run(ctx context.Context) {
	var lookedAt time.Time
	var known ident.Index // of the Image of the last round
	rv.manager.Poll(ctx, "advance-rollbacks", func() (bool, error) {
		names := rv.link.Topics((*metadata.Mirroring).CopiesBack)
		busy := len(rv.link.Topics((*metadata.Mirroring).Reverting)) > 0
		if len(names) == 0 || (!busy && time.Since(lookedAt) < groups.WriteBackEvery) {
			return false, nil
		}
		began, img := time.Now(), rv.link.Opt.Metadata.Image()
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
	for _, reply := range methodReturnOffsets.AskAll(ctx, rv.link.Opt.Self, rv.link.Name) {
		if reply.Err != nil {
			cause += fmt.Sprintf("; node %d: %v", reply.Node, reply.Err)
		}
		maps.Copy(problems, reply.Answer.Problems)
		maps.Copy(moved, reply.Answer.Moved)
		for _, shard := range reply.Answer.Shards {
			done[shard] = true
		}
	}
	rv.recordMoved(names, moved)

	// A shard without an answer may have offsets of any topic.
	missing := slices.ContainsFunc(img.Coordinators, func(p *metadata.Partition) bool { return !done[p.RaftGroup] })
	results := map[string]error{}
	for _, name := range names {
		if missing {
			problems[name] = cmp.Or(problems[name], "a coordinator of consumer groups does not answer"+cause)
		}
		if problems[name] != "" {
			results[name] = errors.New(problems[name])
		}
	}
	rv.unreturned.Record(results)
	return problems
}

// advance commits the next step of each topic whose present one is done. All nodes that answer have known the metadata
// up to the index known before this round began (rule M34).
func (rv *Reverter) advance(
	ctx context.Context, known ident.Index, img *metadata.Image, names []string, problems map[string]string,
) error {
	now, leaders := rv.link.Opt.Wall().UnixMilli(), rv.link.Opt.Gather(ctx, rv.link.Name, false)
	return rv.manager.Commit(ctx, img, names, func(t *metadata.Topic, change *metadata.MirroringChange) bool {
		c, back := &change.Mirroring, Summary(t.Mirroring, leaders.Partitions(t))
		if !c.CopiesBack() {
			return false
		}
		why := link.Filter(append(RevertObstacles(t, &leaders), problems[t.Name], back.Problem), link.NotEmpty)
		switch {
		case !c.Reverting() && rv.link.Opt.Reached().UnixMilli() < c.Back.Until:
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
		rv.link.Log.Info("rollback takes its next step", "topic", t.Name, "step", c.Step(), "failure", c.Back.Failure)
		return true
	})
}

// NoteSourceEnds commits where the source's partitions end after a rollback has ended. Later records are late ones.
func (rv *Reverter) NoteSourceEnds(ctx context.Context) error {
	l, ended := rv.link, rv.link.Opt.Wall().Add(-link.AskTimeout).UnixMilli() // no write is on its way any more
	names := rv.link.Topics(func(c *metadata.Mirroring) bool {
		return c.Step() == metadata.Ended && len(c.Back.SourceEnds) == 0 && c.Back.Until < ended
	})
	asking, cancel := context.WithTimeout(ctx, link.AskTimeout)
	defer cancel()
	img := l.Opt.Metadata.Image()
	return rv.manager.Commit(ctx, img, names, func(t *metadata.Topic, c *metadata.MirroringChange) bool {
		c.Mirroring.Back.SourceEnds = l.EndsInSource(asking, t) // the old cluster may be switched off
		return c.Mirroring.Back.SourceEnds != nil
	})
}

// recordMoved takes the texts about offsets that others have changed, by topic.
func (rv *Reverter) recordMoved(names []string, moved map[string]string) {
	previous := rv.moved.Snapshot()
	results := map[string]error{}

	// A reverted topic keeps its last text, because no later attempt looks at its offsets.
	for _, name := range rv.link.Topics(func(c *metadata.Mirroring) bool { return c.Step() == metadata.Reverted }) {
		results[name] = previous[name].Err()
	}

	for _, name := range names {
		if _, reverted := results[name]; reverted || moved[name] == "" {
			continue
		}
		if previous[name].Err() == nil {
			rv.link.Log.Warn("rollback copy leaves an offset in the source", "topic", name, "cause", moved[name])
		}
		results[name] = errors.New(moved[name])
	}
	rv.moved.Record(results)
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
	l := rv.link
	others, _, unknown := l.Identify(asking, names) // rule M26
	same := link.Filter(names, func(name string) bool { return unknown == nil && others[name] == nil })
	closed, errs := OpenTopics(asking, l.Src, l.Opt.Metadata.Image(), same, false)
	_, err := l.Opt.Change(ctx, l.Name, same, func(t *metadata.Topic, c *metadata.MirroringChange) bool {
		c.Mirroring.Back.Open = false
		c.Mirroring.Promotion.CloseSource = t.Mirroring.Promotion.CloseSource || slices.Contains(closed, t.Name)
		return errs[t.Name] == nil
	})

	results := make(map[string]error, len(names))
	for _, name := range names {
		results[name] = cmp.Or(unknown, others[name], errs[name], err)
	}
	rv.opening.Record(results)
}

// revertFailures is a snapshot of the Reverter's failures, by topic.
type revertFailures struct {
	opening, unreturned, moved map[string]link.Failure
}

func (rv *Reverter) snapshotFailures() revertFailures {
	return revertFailures{
		opening: rv.opening.Snapshot(), unreturned: rv.unreturned.Snapshot(), moved: rv.moved.Snapshot(),
	}
}

// problem describes an error that has lasted for some time; "" if there is none.
func (f revertFailures) problem(t *metadata.Topic, d time.Duration) string {
	switch {
	case !t.Mirroring.CopiesBack():
	case t.Mirroring.Back.Open && f.opening[t.Name].Lasts(d):
		return "the source does not open the topic: " + f.opening[t.Name].Err().Error()
	case f.unreturned[t.Name].Lasts(d):
		return f.unreturned[t.Name].Err().Error()
	case f.moved[t.Name].Lasts(d):
		return f.moved[t.Name].Err().Error()
	}
	return ""
}

// Diagnose adds its findings to a report.
func (rv *Reverter) Diagnose(img *metadata.Image, r *link.Report) {
	failures := rv.snapshotFailures()
	for _, t := range img.MirroredTopics(rv.link.Name) {
		if text := failures.problem(t, 3*link.PassEvery); text != "" {
			r.Manager.Notes[t.Name] = text
		}
		if text := failures.problem(t, link.AlarmAfter); text != "" {
			text = "the rollback copy of " + t.Name + ": " + text
			r.Add(link.Finding{Text: text, Kind: api.MirrorRollbackCopy, Alarm: true})
		}
		if err := failures.moved[t.Name].Err(); err != nil && t.Mirroring.Step() == metadata.Reverted {
			r.Manager.Notes[t.Name] = err.Error()
		}
	}
}

// OffsetsStalled returns for how long the source has not taken offsets; 0 unless this node is the manager.
func (rv *Reverter) OffsetsStalled(img *metadata.Image) (longest time.Duration) {
	if !rv.manager.Leads() {
		return 0
	}

	failures := rv.snapshotFailures()
	for _, t := range img.MirroredTopics(rv.link.Name) {
		if t.Mirroring.CopiesBack() {
			longest = max(longest, failures.unreturned[t.Name].Age(), failures.moved[t.Name].Age())
		}
	}
	return longest
}
