package partition

import (
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/storage/record"
)

// ShortExpiration is the silence after which a short-lived producer is forgotten. By then, Java's client and librdkafka
// have given up a batch with their default settings. Apply uses it, so it must not change.
const ShortExpiration = 5 * time.Minute

// NewProducer is a batch that would add a producer to the table of a partition.
type NewProducer struct {
	RaftGroup ident.RaftGroupID
	ID        int64
	Epoch     int16
	Sequence  int32
	// Others is the number of producers that the partition has.
	Others int
}

// Admitter decides about the producers that a leader does not know. It must not block.
type Admitter interface {
	// AdmitProducer returns why the batch is refused, or whether its producer is short-lived. That needs cluster version 14
	// of entries. The partition keeps no note of a refused batch, so the Admitter must refuse those that follow it.
	AdmitProducer(NewProducer) (shortLived bool, err error)
}

// entryFor makes the leader's decisions about a batch that comes at now, ms.
func (s *StateMachine) entryFor(h record.Batch, opt *AppendOptions, now int64) (b entryBatch, err error) {
	b.of = opt.TxnRef
	if h.ProducerID() < 0 {
		return b, nil
	}
	known, forgotten := s.recall(h.ProducerID(), now+expiryMargin)
	if known == nil && opt.Admitter != nil && !s.arrivals.follows(h) {
		b.shortLived, err = opt.Admitter.AdmitProducer(NewProducer{
			RaftGroup: opt.RaftGroup, ID: h.ProducerID(), Epoch: h.ProducerEpoch(), Sequence: h.BaseSequence(),
			Others: s.view.Load().producers,
		})
		if err != nil {
			return b, err
		}
	}
	b.resumed = s.resumes(h, known, forgotten, now) && (opt.TxnRef.IsZero() || opt.AnySequence)
	return b, nil
}

// countProducers sets this replica's part of Opener.Producers.
func (s *StateMachine) countProducers(n int) {
	if s.nodeProducers != nil && s.counted.Load() != int64(n) {
		s.nodeProducers.Add(int64(n) - s.counted.Swap(int64(n)))
	}
}
