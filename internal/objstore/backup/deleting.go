package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/layout"
)

// This file saves the last state of topics that are being deleted:
//
//  1. The topics are closed. The leaders upload the partitions, the shards of the groups and the metadata (closing.go).
//  2. The nodes begin to watch their replicas, and report the offsets of the groups (ends.go).
//  3. The metadata deletes the topics. Those that it does not delete are opened again.
//  4. The nodes report the ends of the partitions.
//  5. The object store gets a note with the ends and the offsets. If that fails, this node tries it again later.
//
// Each step but the third may fail, and gets only a part of the request's time. Once the node's confirm.Gate is open,
// a failure of the store prevents the deletion only while a leader has records that the store lacks.
//
// A restore calls a partition complete only if a note has its end. So a crash between the steps, or a node of an
// older release, leads to a needless warning at worst.

const (
	// lastUploadWithin limits step 1, and lastStepWithin each of the steps 2, 4 and 5.
	lastUploadWithin = 10 * time.Second
	lastStepWithin   = 2 * time.Second
	// A note is tried again each noteEvery. At most maxLateNotes wait.
	noteEvery    = 10 * time.Second
	maxLateNotes = 10_000
	// deletedAtOnce is the number of topics for which step 5 runs at the same time.
	deletedAtOnce = 16
)

// partOf returns a context that ends after limit, or after the n-th part of the time that ctx has left.
func partOf(ctx context.Context, n, limit time.Duration) (context.Context, context.CancelFunc) {
	if end, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(end)/n)
	}
	return context.WithTimeout(ctx, limit)
}

// lastState is the result of the steps 1, 2 and 4.
type lastState struct {
	uploaded map[ident.RaftGroupID]ident.Index
	// failure is the error of step 1.
	failure error
	// reports has the reports of faults that were open at the deletion.
	reports map[ident.RaftGroupID]report
	watchAnswer
	ends map[ident.RaftGroupID]partitionEnd
}

// Deleting saves the last state of topics, and calls remove, which deletes them from the metadata. It returns a warning
// for each deleted topic whose backup is incomplete, or may be so.
// After an error, it has not called remove.
func (b *Service) Deleting(
	ctx context.Context, topics []*metadata.Topic, remove func(),
) (map[metadata.TopicID]string, error) {
	// A cluster that has just started may be about to find that it was put back.
	if len(topics) > 0 {
		if err := b.opt.Gate.Await(ctx); err != nil {
			return nil, err
		}
	}
	if b.manager.Load() == nil || len(topics) == 0 {
		remove()
		return nil, nil
	}
	topics = slices.Clone(topics)
	c := b.newClosing(topics)
	defer c.reopen()
	last := lastState{uploaded: c.uploaded, failure: c.run(ctx)}
	if last.failure == nil {
		last.watchAnswer = b.watchAll(ctx, topics)
		last.failure = c.run(ctx) // it has work only if a topic was opened meanwhile
	}
	if last.failure != nil {
		b.opt.Log.Warn("the last upload before a deletion has failed", "topic", topics[0].Name, "err", last.failure)
		if err := b.opt.Gate.Err(); err != nil { // the upload has found another history
			return nil, err
		}
		if c.hasUnsaved(ctx) {
			return nil, errUnsaved
		}
		last.watchAnswer = b.watchAll(ctx, topics)
	}
	last.reports = b.results.Load().Reports
	remove()
	img := b.opt.Metadata.Image()
	topics = slices.DeleteFunc(slices.Clone(topics), func(t *metadata.Topic) bool {
		return img.Partition(t.Partitions[0].RaftGroup) != nil
	})
	last.ends = b.allEnds(ctx, topics)

	ctx, cancel := partOf(ctx, 2, lastStepWithin)
	defer cancel()
	warnings := map[metadata.TopicID]string{}
	for some := range slices.Chunk(topics, deletedAtOnce) {
		for i, text := range task.Map(some, func(t *metadata.Topic) string { return b.conclude(ctx, t, &last) }) {
			if text != "" {
				warnings[some[i].ID] = text
				b.opt.Log.Warn("a deleted topic has no complete backup", "topic", some[i].Name, "reason", text)
			}
		}
	}
	return warnings, nil
}

// Replacing is Deleting for a command that may put new topics in the place of others, as those of mirrors do.
func (b *Service) Replacing(ctx context.Context, cmd metadata.Command, submit func()) error {
	var replaced []*metadata.Topic
	if create, ok := cmd.(*metadata.CreateTopics); ok {
		for _, n := range create.Topics {
			if old := b.opt.Metadata.Image().Topic(n.Name); old != nil && n.Replaces != 0 {
				replaced = append(replaced, old)
			}
		}
	}
	_, err := b.Deleting(ctx, replaced, submit) // the log has the warnings
	return err
}

// sharedGroups returns the groups that the restore of any topic needs: the metadata and the shards of the offsets.
func (b *Service) sharedGroups() []ident.RaftGroupID {
	shards := metadata.RaftGroupsOf(b.opt.Metadata.Image().Coordinators)
	return slices.Insert(shards, 0, ident.MetaRaftGroup)
}

func groupsOf(topics ...*metadata.Topic) (all []ident.RaftGroupID) {
	for _, t := range topics {
		all = append(all, metadata.RaftGroupsOf(t.Partitions)...)
	}
	return all
}

// conclude does step 5 for a topic, and returns its warning.
func (b *Service) conclude(ctx context.Context, t *metadata.Topic, last *lastState) string {
	first := t.Partitions[0].RaftGroup
	note := layout.Deletion{At: b.opt.Wall().UTC(), Offsets: last.Offsets[first]}
	for _, p := range t.Partitions {
		end := int64(layout.UnknownEnd)
		if e := last.ends[p.RaftGroup]; e.Led {
			end = e.Offset
		}
		note.Ends = append(note.Ends, end)
	}
	err := b.manager.Load().NoteDeletion(ctx, first, note)
	noted := err == nil
	if !noted {
		b.opt.Log.Warn("the object store lacks the note about a deleted topic", "topic", t.Name,
			"repeated", b.lateNotes.add(first, note), "err", err)
	}
	var gaps []string
	if slices.ContainsFunc(groupsOf(t), func(g ident.RaftGroupID) bool { return !last.reports[g].at.IsZero() }) {
		gaps = append(gaps, "may be corrupt")
	}
	switch missing, known := b.missingRecords(ctx, t, last); {
	case !known:
		gaps = append(gaps, "may lack its last records")
	case missing == 1:
		gaps = append(gaps, "lacks its last record")
	case missing > 1:
		gaps = append(gaps, fmt.Sprintf("lacks its last %d records", missing))
	}
	if slices.ContainsFunc(b.opt.Metadata.Image().Coordinators, func(shard *metadata.Partition) bool {
		return last.uploaded[shard.RaftGroup] == 0 && (!noted || note.Offsets[shard.RaftGroup] == nil)
	}) {
		gaps = append(gaps, "may lack the last offsets of its groups")
	}
	if len(gaps) == 0 {
		return ""
	}
	text := "the backup " + strings.Join(gaps, ", and ")
	if last.failure != nil {
		return text + ", because the last upload has failed" // the reason is in the log: it may name the store
	}
	return text
}

// missingRecords returns the number of offsets that a deleted topic had beyond its newest backups.
func (b *Service) missingRecords(ctx context.Context, t *metadata.Topic, last *lastState) (missing int64, known bool) {
	for some := range slices.Chunk(groupsOf(t), deletedAtOnce) {
		counts := task.Map(some, func(g ident.RaftGroupID) int64 { return b.missingIn(ctx, g, last) })
		for _, n := range counts {
			if n < 0 {
				return 0, false
			}
			missing += n
		}
	}
	return missing, true
}

// missingIn is missingRecords for one partition. It returns -1 if the number is unknown.
func (b *Service) missingIn(ctx context.Context, g ident.RaftGroupID, last *lastState) int64 {
	end := last.ends[g]
	switch {
	case !end.Led:
		return -1
	case end.Offset == 0 || end.Index <= last.uploaded[g]:
		return 0
	}
	switch m, err := b.manager.Load().Cluster().Newest(ctx, g, nil); {
	case errors.Is(err, layout.ErrNoBackup):
		return end.Offset - end.Start
	case err != nil:
		return -1
	default:
		return max(0, end.Offset-max(end.Start, m.NextOffset))
	}
}

// lateNotes has the notes of step 5 that are not stored yet, by the group of the topic's first partition.
type lateNotes struct {
	mu  sync.Mutex
	all map[ident.RaftGroupID]layout.Deletion
}

// add returns false if too many notes wait.
func (n *lateNotes) add(g ident.RaftGroupID, d layout.Deletion) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.all == nil {
		n.all = map[ident.RaftGroupID]layout.Deletion{}
	}
	if len(n.all) >= maxLateNotes {
		return false
	}
	n.all[g] = d
	return true
}

// storeLateNotes repeats step 5 until the store takes the notes.
func (b *Service) storeLateNotes(ctx context.Context) {
	b.opt.Jobs.Run(ctx, jobs.Job{
		Name:    "note-deleted-topics",
		Do:      b.tryLateNotes,
		Every:   noteEvery,
		Failure: "the object store still lacks notes about deleted topics",
		Needs:   jobs.ObjectStore,
	})
}

func (b *Service) tryLateNotes(ctx context.Context) error {
	n := &b.lateNotes
	n.mu.Lock()
	all := maps.Clone(n.all)
	n.mu.Unlock()
	for g, d := range all {
		limited, cancel := context.WithTimeout(ctx, time.Minute)
		err := b.manager.Load().NoteDeletion(limited, g, d)
		cancel()
		if err != nil {
			return err
		}
		n.mu.Lock()
		delete(n.all, g)
		n.mu.Unlock()
	}
	return nil
}
