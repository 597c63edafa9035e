package kafka

import (
	"hash/maphash"
	"math"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/recent"
	"chronik/internal/storage/record"
)

// An idempotent producer has up to five batches in flight for a partition. If one gets a retriable error, the next ones
// find a gap in the sequence. OUT_OF_ORDER_SEQUENCE_NUMBER would be true, but librdkafka then raises its epoch and
// sends the open batches of all partitions again, under new numbers. Each of them that was stored without an
// acknowledgement is then stored twice.
//
// So a batch gets the retriable error of its predecessor on the same connection in place of that code (correctness
// rule 3). The client retries both in order, and the partition recognizes the duplicates.

// sequenceRange has the sequence numbers of a batch. The producer is -1 if the batch has none.
type sequenceRange struct {
	producer    int64
	epoch       int16
	first, last int32
}

// sequencesOf reads the header of a batch that may be invalid.
func sequencesOf(records []byte) sequenceRange {
	h, err := record.Header(records)
	if err != nil {
		return sequenceRange{producer: -1}
	}
	return sequenceRange{h.ProducerID(), h.ProducerEpoch(), h.BaseSequence(), h.LastSequence()}
}

// pendingRetries remembers the batches that got a retriable error. Only errors read and write it.
type pendingRetries struct {
	mu sync.Mutex
	// before has the error of the batch before a position. A position without one is a gap that no retry fills.
	before recent.Map[batchPosition, *kerr.Error]
}

// batchPosition is the beginning of a batch among those of a connection.
type batchPosition struct {
	conn uint64
	// topic is a hash of the name or id in the request, because this node may not know the topic yet.
	topic     uint64
	producer  int64
	partition int32
	sequence  int32
	epoch     int16
}

var topicSeed = maphash.MakeSeed()

// errorFor returns the error that a batch gets in place of err, and remembers it for the next batch.
func (p *pendingRetries) errorFor(conn uint64, slot produceSlot, err error) error {
	s := slot.sequences
	if s.producer < 0 {
		return err
	}
	topic := maphash.String(topicSeed, slot.topic.Topic) ^ maphash.Comparable(topicSeed, slot.topic.TopicID)
	at := batchPosition{conn, topic, s.producer, slot.Partition, s.first, s.epoch}
	next := at
	next.sequence = (s.last + 1) & math.MaxInt32
	code := lookupError(err)

	p.mu.Lock()
	defer p.mu.Unlock()

	// An entry is used once. If the client has given up the earlier batch, its next attempt learns of the gap.
	if earlier, ok := p.before.Get(at); ok && code == kerr.OutOfOrderSequenceNumber {
		p.before.Delete(at)
		code, err = earlier, failf(earlier, "not stored, because the producer's previous batch must be retried first")
	}
	// librdkafka does not retry CORRUPT_MESSAGE.
	if code != nil && code.Retriable && code != kerr.CorruptMessage {
		p.before.Put(next, code)
	} else {
		p.before.Delete(next)
	}
	return err
}
