package kafka

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/cluster/metadata"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// This file is the way of a batch into its partition. Produce and the node's own writes share it, so it knows nothing
// of requests and connections.

// maxRecompressions bounds the batches that the node recompresses at the same time. Each needs memory for its
// records, at most 64 MiB, and for the new batch.
const maxRecompressions = 8

// checkedBatch is a batch that writeRules.check has accepted, with its destination.
type checkedBatch struct {
	record.Batch
	mp  *metadata.Partition
	p   Partition // the local leader
	opt partition.AppendOptions
}

// checkDisk returns an error if the node takes no records now.
func (h *produceRequests) checkDisk() error {
	if h.disk.Full() {
		return failf(kerr.KafkaStorageError, "the disk of node %d has no free space for more records", h.cluster.Self())
	}
	return nil
}

// appendBatch hands a batch to its partition, with the compression that the topic asks for. It calls done exactly once,
// now or later, on any goroutine. The batch may be reused when it returns. parked reports that a mirror has a copy of
// it, which may wait for a long time.
func (h *produceRequests) appendBatch(
	b *checkedBatch, rules *writeRules, done func(partition.AppendResult),
) (parked bool) {
	batch := b.Bytes()

	// The retry of a stored batch is only answered, and may not fit with another compression.
	if codec, ok := record.CodecOf(rules.Compression); ok && codec != b.Codec() && !b.p.Stored(b.Batch) {
		h.recompressions <- struct{}{}
		defer func() { <-h.recompressions }()

		var err error
		if batch, err = record.Recompress(batch, codec, rules.validation()); err != nil {
			b.p.Refused(b.Bytes())
			done(partition.AppendResult{
				BaseOffset: -1, LogAppendTimeMs: -1, LogStartOffset: b.p.LogStartOffset(),
				Err: fmt.Errorf("topic %s: %w", rules.topic.Name, err),
			})
			return false
		}
	}

	// A mirror has created the partition. The write may be refused, wait for the cutover, or go to the source.
	if b.mp.FirstTerm != 0 {
		return h.mirrors.Append(b.mp, batch, b.opt, done)
	}
	b.p.Append(batch, b.opt, done)
	return false
}
