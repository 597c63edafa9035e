package mirror

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/metadata"
	"chronik/internal/mirror/source"
)

// This file commits the offsets of this cluster's consumer groups in the source, so that their teams can return.

// writeBackEvery is the time between two looks at the offsets that were committed here.
const writeBackEvery = 5 * time.Second

// writeBack commits the new offsets of this cluster's consumer groups in the source.
func (g *groups) writeBack(ctx context.Context, img *metadata.Image, stored []local) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	for _, p := range stored {
		offsets := g.unwritten(img, p)
		if len(offsets) == 0 {
			continue
		}
		// Entries of the same millisecond may still come, so the newest one is written again.
		newest := min(newestCommit(p.Offsets), g.link.opt.Wall().UnixMilli()-1)
		err := g.link.src.Commit(ctx, p.id, offsets)
		if hasMembers(err) { // they have newer offsets
			err = nil
		}
		g.notes(p.id, func(n *groupNotes) {
			n.writeFailure = err
			if err == nil {
				n.written = max(n.written, newest)
			}
		})
	}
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
