package operate

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"chronik/internal/storage/record"
)

// readAhead is the number of records that a recordReader keeps from one response.
const readAhead = 1000

// recordReader reads whole records of one partition by their offsets. Rising offsets need the fewest requests.
type recordReader struct {
	*search
	// ahead has the records from the offset from to the partition's next one.
	ahead map[int64]*record.Record
	from  int64
	start int64 // the first offset of the partition
}

func newRecordReader(ctx context.Context, c *Cluster, topic string, partition int32) (*recordReader, error) {
	s, err := c.newSearch(ctx, &Search{Topic: topic, Partition: partition})
	if err != nil {
		return nil, err
	}
	first := s.parts[0].next
	r := &recordReader{search: s, ahead: map[int64]*record.Record{}, from: first, start: first}
	s.onFound = func(found record.Record) {
		whole := &record.Record{Key: bytes.Clone(found.Key), Value: bytes.Clone(found.Value)}
		s.kept += len(found.Key) + len(found.Value)
		for _, h := range found.Headers {
			h.Key, h.Value = strings.Clone(h.Key), bytes.Clone(h.Value)
			whole.Headers = append(whole.Headers, h)
			s.kept += len(h.Key) + len(h.Value)
		}
		r.ahead[found.Offset] = whole
	}
	return r, nil
}

// at returns the key, the value and the headers of the record at an offset; nil if there is none.
func (r *recordReader) at(ctx context.Context, offset int64) (*record.Record, error) {
	p := r.parts[0]
	if offset >= r.start && (offset < r.from || offset >= p.next) {
		clear(r.ahead)
		r.from, p.next = offset, offset
		r.kept, p.found = 0, nil
	}
	for p.next <= offset && p.unfinished() {
		r.read(ctx, r.parts, readAhead)
		p.err = cmp.Or(p.err, ctx.Err())
	}
	if p.err != nil {
		return nil, fmt.Errorf("%s: %w", partitionName(r.Topic, p.id), p.err)
	}
	return r.ahead[offset], nil
}

// outcomeAt returns the outcome of the transaction of the record that at has just returned.
func (r *recordReader) outcomeAt(ctx context.Context, offset int64) (Outcome, error) {
	found := r.parts[0].found
	i, ok := slices.BinarySearchFunc(found, offset, func(r Record, at int64) int { return cmp.Compare(r.Offset, at) })
	if !ok || found[i].txn == nil {
		return OutcomeCommitted, nil
	}
	return (&Outcomes{c: r.c, name: r.Topic, topic: r.topic}).Of(ctx, found[i].txn)
}
