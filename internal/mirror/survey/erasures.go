package survey

import (
	"context"
	"encoding/json"
	"fmt"

	"chronik/internal/base/kafkaext"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
)

// FollowErasures imports the erasures of a Chronik source, whose offsets and epochs are those of the copy (rule I4).
func (f *Follower) FollowErasures(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 4*link.AskTimeout)
	defer cancel()
	for more := true; more && err == nil; {
		more, err = f.importErasures(ctx)
	}
	return err
}

// importErasures imports those of one response. It reports whether there were any.
func (f *Follower) importErasures(ctx context.Context) (imported bool, _ error) {
	l := f.link
	req := &kafkaext.DescribeErasuresRequest{Topics: l.Topics((*metadata.Mirroring).Live)}
	if len(req.Topics) == 0 || !l.Src.Serves(kafkaext.DescribeErasures) {
		return false, nil
	}
	img := l.Opt.Metadata.Image()
	idHere := func(t *metadata.ErasedTopic) metadata.TopicID {
		own := img.Topic(t.Name)
		if own == nil || !own.Mirroring.Live() || own.Mirroring.Mirror != l.Name || own.Mirroring.SourceID != t.ID {
			return metadata.TopicID{}
		}
		return own.ID
	}
	for _, e := range img.Erasures.All() { // another mirror of the same source may have imported an erasure for its topics
		for k := range e.Topics {
			if own := img.TopicByID(e.Topics[k].ID); own != nil && own.Mirroring.Live() && own.Mirroring.Mirror == l.Name {
				req.Known = append(req.Known, e.FirstID())
				break
			}
		}
	}

	resp, err := l.Src.Request(ctx, req)
	if err != nil {
		return false, fmt.Errorf("the erasures of the source: %w", err)
	}
	for _, b := range resp.(*kafkaext.DescribeErasuresResponse).Erasures {
		var e metadata.Erasure
		if err := json.Unmarshal(b, &e); err != nil {
			return false, fmt.Errorf("an erasure of the source: %w", err)
		}
		own := e.RenewedFor(idHere)
		if own == nil {
			continue
		}
		own.At = l.Opt.Wall().UnixMilli() // the disks and backups here have had the records until now
		if _, err := l.Opt.Submit(ctx, &metadata.ImportErasure{Erasure: own}); err != nil {
			return false, fmt.Errorf("erasure %s of the source: %w", own.Origin, err)
		}
		imported = true
	}
	return imported, nil
}
