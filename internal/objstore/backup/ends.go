package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/group"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/partition"
)

// This file has the steps 2 and 4 of a deletion (deleting.go).

var (
	// methodWatch asks a node to remember its replicas of some topics, and for the offsets in the shards that it leads.
	methodWatch = peers.Method[[]watchedTopic, watchAnswer]{Name: "backup.watch", Timeout: lastStepWithin}
	// methodEnds asks a node for the ends of the watched replicas of these deleted partitions.
	methodEnds = peers.Method[[]ident.RaftGroupID, map[ident.RaftGroupID]partitionEnd]{
		Name: "backup.ends", Timeout: lastStepWithin,
	}
)

type watchedTopic struct {
	Name       string              `json:"name"`
	RaftGroups []ident.RaftGroupID `json:"groups"`
}

type watchAnswer struct {
	// Offsets has a []group.ClonedGroup for each topic, by the group of its first partition, and for each shard.
	Offsets map[ident.RaftGroupID]map[ident.RaftGroupID]json.RawMessage `json:"offsets,omitempty"`
}

func (a *watchAnswer) add(topic, shard ident.RaftGroupID, offsets json.RawMessage) {
	if a.Offsets == nil {
		a.Offsets = map[ident.RaftGroupID]map[ident.RaftGroupID]json.RawMessage{}
	}
	if a.Offsets[topic] == nil {
		a.Offsets[topic] = map[ident.RaftGroupID]json.RawMessage{}
	}
	a.Offsets[topic][shard] = offsets
}

// partitionEnd is the last state of a replica.
type partitionEnd struct {
	Start  int64       `json:"start"`
	Offset int64       `json:"offset"`
	Index  ident.Index `json:"index"`
	// Led: the replica led its group in step 2. Others may lack records.
	Led bool `json:"led,omitempty"`
}

// watchedReplica keeps the offsets of a replica readable after its removal.
type watchedReplica struct {
	replica   *raftgroup.Replica
	partition *partition.Partition
	led       bool
	since     time.Time
}

// watched has the replicas that are about to be deleted.
type watched struct {
	mu  sync.Mutex
	all map[ident.RaftGroupID]watchedReplica
}

const (
	// watchFor is longer than any request for a deletion.
	watchFor = 5 * time.Minute
	endPause = 5 * time.Millisecond
)

// watchAll does step 2.
func (b *Service) watchAll(ctx context.Context, topics []*metadata.Topic) (all watchAnswer) {
	var req []watchedTopic
	for _, t := range topics {
		req = append(req, watchedTopic{t.Name, groupsOf(t)})
	}
	ctx, cancel := partOf(ctx, 4, lastStepWithin)
	defer cancel()
	for _, r := range methodWatch.AskAll(ctx, b.opt.Self, req) {
		for topic, shards := range r.Answer.Offsets {
			for shard, offsets := range shards {
				all.add(topic, shard, offsets)
			}
		}
	}
	return all
}

func (b *Service) serveWatch(ctx context.Context, topics []watchedTopic) (a watchAnswer, _ error) {
	for _, t := range topics {
		b.watch(t.RaftGroups)
	}

	img := b.opt.Metadata.Image()
	var present []*metadata.Topic
	for _, t := range topics {
		if found := img.Topic(t.Name); found != nil && slices.Contains(t.RaftGroups, found.Partitions[0].RaftGroup) {
			present = append(present, found)
		}
	}

	for _, shard := range img.Coordinators {
		r := b.opt.Host.Replica(shard.RaftGroup)
		if r == nil || !r.IsLeader() {
			continue
		}
		blob, err := blobOf(ctx, r)
		if err != nil {
			continue
		}
		offsets, err := group.ReadClonedGroups(blob, img, present...)
		if err != nil {
			continue
		}
		for _, t := range present {
			// The offsets may be gone already if another request has deleted the topic.
			first := t.Partitions[0].RaftGroup
			if ctx.Err() != nil || b.opt.Metadata.Image().Partition(first) == nil {
				continue
			}
			text, _ := json.Marshal(append([]group.ClonedGroup{}, offsets[t.Name]...)) // it has only numbers and strings
			a.add(first, shard.RaftGroup, text)
		}
	}
	return a, nil
}

// watch remembers the replicas of these partitions, and forgets those of deletions that have not happened.
func (b *Service) watch(groups []ident.RaftGroupID) {
	w := &b.watched
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.all == nil {
		w.all = map[ident.RaftGroupID]watchedReplica{}
	}
	maps.DeleteFunc(w.all, func(_ ident.RaftGroupID, r watchedReplica) bool { return time.Since(r.since) > watchFor })
	for _, g := range groups {
		r := b.opt.Host.Replica(g)
		if r == nil {
			continue
		}
		if p := b.opt.Partitions.OfReplica(g, r.ID()); p != nil {
			w.all[g] = watchedReplica{r, p, r.IsLeader(), time.Now()}
		}
	}
}

// blobOf returns the applied state of a replica.
func blobOf(ctx context.Context, r *raftgroup.Replica) ([]byte, error) {
	type answer struct {
		captured *raftgroup.Captured
		err      error
	}
	got := make(chan answer)
	r.Capture(func(c *raftgroup.Captured, err error) {
		go func() { // the apply worker must not wait
			select {
			case got <- answer{c, err}:
			case <-ctx.Done():
				if err == nil {
					c.Release()
				}
			}
		}()
	})
	select {
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case a := <-got:
		if a.err != nil {
			return nil, a.err
		}
		defer a.captured.Release()
		var blob bytes.Buffer
		_, _, err := a.captured.Encode(time.Time{}, &blob)
		return blob.Bytes(), err
	}
}

// allEnds does step 4. A follower may have taken over at the last moment, so the highest end counts.
func (b *Service) allEnds(ctx context.Context, topics []*metadata.Topic) map[ident.RaftGroupID]partitionEnd {
	all := map[ident.RaftGroupID]partitionEnd{}
	ctx, cancel := partOf(ctx, 4, lastStepWithin)
	defer cancel()
	for _, r := range methodEnds.AskAll(ctx, b.opt.Self, groupsOf(topics...)) {
		for g, e := range r.Answer {
			o := all[g]
			all[g] = partitionEnd{max(o.Start, e.Start), max(o.Offset, e.Offset), max(o.Index, e.Index), o.Led || e.Led}
		}
	}
	return all
}

// serveEnds waits until the replicas take no more records.
func (b *Service) serveEnds(
	ctx context.Context, groups []ident.RaftGroupID,
) (map[ident.RaftGroupID]partitionEnd, error) {
	ends := map[ident.RaftGroupID]partitionEnd{}
	for _, g := range groups {
		b.watched.mu.Lock()
		w, ok := b.watched.all[g]
		delete(b.watched.all, g)
		b.watched.mu.Unlock()
		if !ok {
			continue
		}
		for b.opt.Metadata.Image().Partition(g) != nil || w.replica.IsLeader() {
			if !task.Sleep(ctx, endPause) {
				return ends, nil
			}
		}
		p := w.partition
		ends[g] = partitionEnd{p.LogStartOffset(), p.HighWatermark(), w.replica.Status().AppliedIndex, w.led}
	}
	return ends, nil
}
