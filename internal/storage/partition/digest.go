package partition

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"

	"chronik/internal/base/api"
	"chronik/internal/storage/record"
)

// Digest hashes the batches that contain an offset in [from, to). It hashes whole batches, as consumers read them, on
// leaders and followers. from < 0 means the log start and to < 0 the high watermark; both are limited to these.
func (p *Partition) Digest(ctx context.Context, from, to int64) (d api.Digest, err error) {
	for {
		err = p.read(func(v *view) (err error) {
			d, err = v.digest(ctx, from, to)
			return err
		})
		start := p.sm.view.Load().log.StartOffset()
		if !errors.Is(err, ErrOffsetOutOfRange) || start <= d.From {
			return d, err
		}
		from = start // retention has overtaken the reader
	}
}

func (v *view) digest(ctx context.Context, from, to int64) (api.Digest, error) {
	d := api.Digest{From: max(from, v.start), To: to}
	if to < 0 || to > v.next {
		d.To = v.next
	}
	d.From = min(d.From, d.To)

	hash := sha256.New()
	err := v.log.EachBatch(d.From, d.To, func(b record.Batch) error {
		if err := v.epochs.checkBatch(b); err != nil {
			return v.log.Tiers().Blame(b.BaseOffset(), err)
		}
		hash.Write(b.Bytes())
		d.Records += int64(b.NumRecords())
		d.Batches++
		if b.NextOffset() > d.To {
			d.Next = b.NextOffset()
		}
		return ctx.Err()
	})
	d.SHA256 = hex.EncodeToString(hash.Sum(nil))
	return d, err
}
