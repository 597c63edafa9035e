package partition

import (
	"context"
	"encoding/binary"
	"fmt"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/storage/record"
)

// This file closes a partition whose topic is about to be replaced or deleted. Package clone has the rules.

// errClosed refuses a batch. Clients ask for the leader and repeat the batch, so it gets into the next topic.
var errClosed = fmt.Errorf("%w: the topic is about to be deleted, or replaced by a restore", ErrNotLeader)

// Closed returns the metadata index with which the partition was closed; 0 if it is open.
func Closed(p *Partition) ident.Index { return p.sm.view.Load().closed }

// SetClosed closes the partition on all replicas, unless it is closed with a higher index. Then it takes only the
// batches of its open transactions. With closed false, it opens the partition if that is closed with this index.
func SetClosed(ctx context.Context, p *Partition, at ident.Index, closed bool) error {
	payload := []byte{0}
	if closed {
		payload[0] = 1
	}
	return p.command(ctx, KindClosed, binary.BigEndian.AppendUint64(payload, uint64(at)))
}

func (s *StateMachine) applyClosed(payload []byte) error {
	r := codec.NewReader(payload, ErrCorrupt)
	change, at := r.U8("change"), ident.Index(r.U64("metadata index"))
	if change > 1 {
		r.Fail(0, "change %d: %w", change, codec.ErrNewer)
	}
	if err := r.End(); err != nil {
		return err
	}
	if change == 1 {
		s.closed = max(s.closed, at)
	} else if at == s.closed {
		s.closed = 0
	}
	return nil
}

// isClosedFor reports whether the partition is closed, and the producer of a batch has no open transaction to finish.
func (s *StateMachine) isClosedFor(h record.Batch) bool {
	return s.closed != 0 && !s.producers.get(h.ProducerID(), s.maxTime).transactions().isOpen()
}
