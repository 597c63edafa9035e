package mirror

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/metadata"
	"chronik/internal/mirror/source"
)

// This file commits the offsets of this cluster's consumer groups in the source, so that their teams can return.

// writeBackEvery is the time between two looks at the offsets that were committed here.
const writeBackEvery = 5 * time.Second

// writeBack commits the new offsets of this cluster's consumer groups in the source.
func (g *groups) writeBack(ctx context.Context, img *metadata.Image) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	read := g.link.opt.Wall()
	due := slices.DeleteFunc(g.stored(img), func(p local) bool { return len(g.unwritten(img, p)) == 0 })
	for some := range slices.Chunk(due, groupsAtOnce) {
		var ids []string
		for _, p := range some {
			ids = append(ids, p.id)
		}
		there := g.link.src.Describe(ctx, ids)
		for _, p := range some {
			err := g.commitThere(ctx, p.id, g.unwritten(img, p), there[p.id])
			g.notes(p.id, func(n *groupNotes) {
				n.writeFailure = err
				if err == nil { // entries of the same millisecond may still come, so these count as unwritten
					n.written = max(n.written, min(newestCommit(p.Offsets), read.UnixMilli()-1))
				}
			})
		}
	}
}

// commitThere commits offsets in the source. It leaves out those that a team that has returned has passed there.
func (g *groups) commitThere(
	ctx context.Context, id string, offsets map[source.Key]source.Committed, there *source.Group,
) error {
	if there.Err != nil || there.Members > 0 {
		return there.Err
	}
	g.notes(id, func(n *groupNotes) {
		maps.DeleteFunc(offsets, func(key source.Key, ours source.Committed) bool {
			theirs, has := there.Offsets[key]
			return has && theirs.Offset > ours.Offset && theirs.Offset != n.shared[key]
		})
	})
	if len(offsets) == 0 {
		return nil
	}
	switch err := g.link.src.Commit(ctx, id, offsets); {
	case hasMembers(err): // they have just come
		return nil
	case err != nil:
		return err
	}
	g.notes(id, func(n *groupNotes) {
		for key, o := range offsets {
			n.shared[key] = o.Offset
		}
	})
	return nil
}

// noteFollowed notes that the offsets of a consumer group are those of the source, unless it belongs here.
func (g *groups) noteFollowed(img *metadata.Image, id string) {
	p, ok := g.position(img, id)
	if !ok || p.Here {
		return
	}
	g.notes(id, func(n *groupNotes) {
		for _, o := range p.Offsets {
			n.shared[source.Key{Topic: o.Topic, Partition: o.Partition}] = o.Offset.Offset
		}
	})
}

// unwritten returns the offsets that were committed here, and that the source has not got yet.
func (g *groups) unwritten(img *metadata.Image, p local) map[source.Key]source.Committed {
	if !p.Here {
		return nil
	}
	var written int64
	g.notes(p.id, func(n *groupNotes) { written = n.written })
	offsets := map[source.Key]source.Committed{}
	for _, o := range p.Offsets {
		if c := g.copyOf(img, o.Topic); o.CommitMs > written && c.Live() && c.Stopped.Reason == "" {
			key := source.Key{Topic: o.Topic, Partition: o.Partition}
			offsets[key] = source.Committed{Offset: o.Offset.Offset, Metadata: o.Metadata}
		}
	}
	return offsets
}

// hasMembers reports whether the source has refused a commit because the consumer group has members there.
func hasMembers(err error) bool {
	return errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.IllegalGeneration) ||
		errors.Is(err, kerr.RebalanceInProgress)
}
