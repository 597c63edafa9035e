package records

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/storage/record"
)

// readAhead is the number of records that a Reader keeps from one response.
const readAhead = 1000

// Reader reads whole records of one partition by their offsets. Rising offsets need the fewest requests.
type Reader struct {
	*scan
	// from is the offset at which the records begin that the partition has found.
	from  int64
	start int64 // the first offset of the partition
}

// Reader returns a Reader for a partition.
func (c *Client) Reader(ctx context.Context, topic string, partition int32) (*Reader, error) {
	s, err := c.newScan(ctx, &Query{Topic: topic, Partition: partition, Whole: true})
	if err != nil {
		return nil, err
	}
	first := s.parts[0].next
	return &Reader{scan: s, from: first, start: first}, nil
}

// At returns the record at an offset; nil if there is none.
func (r *Reader) At(ctx context.Context, offset int64) (*record.Record, error) {
	p := r.parts[0]
	if offset >= r.start && (offset < r.from || offset >= p.next) {
		r.from, p.next = offset, offset
		r.kept, p.found = 0, nil
	}
	for p.next <= offset && p.unfinished() {
		r.read(ctx, r.parts, readAhead)
		p.err = cmp.Or(p.err, ctx.Err())
	}
	if p.err != nil {
		return nil, fmt.Errorf("%s: %w", api.PartitionName(r.Topic, p.id), p.err)
	}
	if found := r.foundAt(offset); found.Whole != nil {
		return new(Plain(found.Whole)), nil
	}
	return nil, nil
}

// foundAt returns the zero value if no record at the offset was read.
func (r *Reader) foundAt(offset int64) Match {
	found := r.parts[0].found
	i, ok := slices.BinarySearchFunc(found, offset, func(r Match, at int64) int { return cmp.Compare(r.Offset, at) })
	if !ok {
		return Match{}
	}
	return found[i]
}

// OutcomeAt returns the outcome of the transaction of the record that At has just returned.
func (r *Reader) OutcomeAt(ctx context.Context, offset int64) (adminapi.Outcome, error) {
	txn := r.foundAt(offset).txn
	if txn == nil {
		return adminapi.OutcomeCommitted, nil
	}
	return (&Outcomes{c: r.c, name: r.Topic, topic: r.topic}).Of(ctx, txn)
}

// Detail returns the reader's topic.
func (r *Reader) Detail() kadm.TopicDetail { return r.topic }

// Get returns the record at an offset with the outcome of its transaction; nil if there is none.
func (c *Client) Get(ctx context.Context, topic string, partition int32, offset int64,
) (*record.Record, adminapi.Outcome, error) {
	reader, err := c.Reader(ctx, topic, partition)
	if err != nil {
		return nil, adminapi.OutcomeUnknown, err
	}
	r, err := reader.At(ctx, offset)
	if r == nil {
		return nil, adminapi.OutcomeUnknown, err
	}
	found := reader.parts[0].found[:1]
	reader.mark(ctx, found)
	return r, found[0].Transaction, nil
}

// FindBatch reads one response from an offset of a topic. If it has a batch of the producer, use gets the records of
// the first one. next is the offset after the last batch that FindBatch has looked at.
func (c *Client) FindBatch(
	ctx context.Context, name string, partition int32, from, producer int64, use func(record.Record) error,
) (next int64, _ error) {
	topic, err := c.Topic(ctx, name)
	if err != nil || topic.Partitions[partition].Leader < 0 {
		return 0, cmp.Or(err, ErrNoLeader)
	}
	req := newFetch(topic, &cursor{id: partition, next: from})
	req.MaxWaitMillis = 1000 // the records may be in the object store
	resp, err := c.fetch(ctx, topic.Partitions[partition].Leader, req)
	if err != nil || len(resp) != 1 {
		return 0, cmp.Or(err, ErrNoRecords)
	}
	next = from
	in := &batches{rest: resp[0].RecordBatches}
	for h := range in.all {
		next = max(next, h.NextOffset())
		if h.ProducerID() == producer {
			return next, h.ForEach(use)
		}
	}
	if next == from {
		return 0, cmp.Or(kerr.ErrorForCode(resp[0].ErrorCode), ErrNoRecords)
	}
	return next, nil
}
