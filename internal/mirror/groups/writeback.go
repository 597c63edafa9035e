package groups

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
)

// This file commits the offsets of this cluster's consumer groups in the source, so that their teams can return.

// WriteBackEvery is the time between two looks at the offsets that were committed here.
const WriteBackEvery = 5 * time.Second

// localReading is a consumer group as this node has had it at the date read.
type localReading struct {
	Local
	read time.Time
}

// writeBack commits the new offsets of this cluster's consumer groups in the source. Their output may be in topics that
// have cut over already, so they wait for the rollbacks (rule M35).
func (g *Tracker) writeBack(ctx context.Context, img *metadata.Image) {
	ctx, cancel := context.WithTimeout(ctx, link.AskTimeout)
	defer cancel()
	read := g.link.Opt.Wall()
	var due []localReading
	for _, p := range g.stored(img) {
		if len(g.unwritten(img, p)) > 0 {
			due = append(due, localReading{p, read})
		}
	}
	g.writtenBack.Hold(ctx, img, due)
	due = g.writtenBack.Release(ctx)
	for some := range slices.Chunk(due, source.GroupsAtOnce) {
		var ids []string
		for _, p := range some {
			ids = append(ids, p.id)
		}
		there, sent := g.look(ctx, ids), map[string]map[source.Key]source.Committed{}
		for _, p := range some {
			g.notes(p.id, func(n *groupNotes) { g.saw(p.id, n, there[p.id]) })
			offsets, held := ofSameTopics(g.unwritten(img, p.Local), there[p.id].others)
			var err error
			sent[p.id], err = g.commitThere(ctx, p.id, offsets, there[p.id])
			err = cmp.Or(err, held)
			g.notes(p.id, func(n *groupNotes) {
				n.writeFailure = err
				if err == nil { // entries of the same millisecond may still come, so these count as unwritten
					n.written = max(n.written, min(newestCommit(p.Own()), p.read.UnixMilli()-1))
				}
			})
		}
		g.Withdraw(ctx, sent)
	}
}

// ofSameTopics removes the offsets of the topics in others (rule M26). The error is set if some may be written later.
func ofSameTopics(
	offsets map[source.Key]source.Committed, others map[string]error,
) (_ map[source.Key]source.Committed, held error) {
	for key := range offsets {
		err := others[key.Topic]
		if err != nil {
			delete(offsets, key)
		}
		if !errors.Is(err, link.ErrDeleted) {
			held = cmp.Or(held, err)
		}
	}
	return offsets, held
}

// Withdraw removes the offsets that were just sent, by consumer group, if the source has created their topic anew
// meanwhile. A commit names the topic only by its name.
func (g *Tracker) Withdraw(ctx context.Context, sent map[string]map[source.Key]source.Committed) {
	var names []string
	for _, offsets := range sent {
		for key := range offsets {
			names = append(names, key.Topic)
		}
	}
	others, _, _ := g.link.Identify(ctx, names) // without an answer, the look before the commit counts
	for id, offsets := range sent {
		none := map[source.Key]source.Committed{}
		for key, o := range offsets {
			if errors.Is(others[key.Topic], link.ErrRenewed) {
				none[key] = source.Committed{Offset: -1, Share: o.Share}
			}
		}
		if len(none) == 0 {
			continue
		}
		if err := g.link.Src.Commit(ctx, id, none); err != nil {
			g.link.Log.Error("a new topic of the source may have the offsets of the old one: reset them there",
				"consumer_group", id, "err", err)
		}
	}
}

// commitThere commits offsets in the source, and returns those that it has sent. It leaves out those that a team that
// has returned has passed there.
func (g *Tracker) commitThere(
	ctx context.Context, id string, offsets map[source.Key]source.Committed, there remoteGroup,
) (map[source.Key]source.Committed, error) {
	if there.Err != nil || there.Members > 0 {
		return nil, there.Err
	}
	g.notes(id, func(n *groupNotes) {
		maps.DeleteFunc(offsets, func(key source.Key, ours source.Committed) bool {
			theirs, has := there.Offsets[key]
			passed := theirs.Offset > ours.Offset && theirs.Offset != n.shared[key]
			unchanged := ours.Share && theirs.Offset == ours.Offset // a reset would forget the later acknowledgements
			return has && (passed || unchanged)
		})
	})
	if len(offsets) == 0 {
		return nil, nil
	}
	switch err := g.link.Src.Commit(ctx, id, offsets); {
	case source.HasMembers(err): // they have just come
		return nil, nil
	case err != nil:
		return offsets, err
	}
	g.notes(id, func(n *groupNotes) {
		for key, o := range offsets {
			n.shared[key] = o.Offset
		}
	})
	return offsets, nil
}

// noteFollowed notes the followed offsets of a consumer group as those that both sides have.
func (g *Tracker) noteFollowed(img *metadata.Image, id string) {
	p, ok := g.Position(img, id)
	if !ok {
		return
	}
	g.notes(id, func(n *groupNotes) {
		for _, o := range p.Offsets {
			if o.Followed {
				n.shared[source.Key{Topic: o.Topic, Partition: o.Partition}] = o.Offset.Offset
			}
		}
	})
}

// unwritten returns the offsets that were committed here, and that the source has not got yet.
func (g *Tracker) unwritten(img *metadata.Image, p Local) map[source.Key]source.Committed {
	if !p.Here {
		return nil
	}
	var written int64
	g.notes(p.id, func(n *groupNotes) { written = n.written })
	offsets := map[source.Key]source.Committed{}
	for _, o := range p.Own() {
		if img.Topic(o.Topic).Hold != nil { // rule M27
			continue
		}
		if c := g.link.MirroringOf(img, o.Topic); o.CommitMs > written && c.Live() && c.Stopped.Reason == "" {
			key := source.Key{Topic: o.Topic, Partition: o.Partition}
			offsets[key] = source.Committed{Offset: o.Offset.Offset, Metadata: o.Metadata, Share: p.Share}
		}
	}
	return offsets
}

// TakeShared returns the offset that both sides have had before the rollback, if this node knows it.
func (g *Tracker) TakeShared(id string, key source.Key) []int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	if n := g.of[id]; n != nil {
		if offset, ok := n.shared[key]; ok {
			delete(n.shared, key)
			return []int64{offset}
		}
	}
	return nil
}
