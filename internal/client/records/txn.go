package records

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/task"
	"chronik/internal/client/adminapi"
	"chronik/internal/storage/record"
)

var knownOutcomes = []adminapi.Outcome{
	adminapi.OutcomeCommitted, adminapi.OutcomeAborted, adminapi.OutcomeOpen, adminapi.OutcomeUnknown,
}

// maxMarkerFetches limits the search for the marker of one transaction.
const maxMarkerFetches = 16

// Txn is a transaction in one partition. Its outcome is unknown until its marker is read or the leader is asked.
type Txn struct {
	Outcome   adminapi.Outcome
	partition int32
	producer  int64
	offset    int64 // of one of its records
	asked     bool
}

// settled reports whether no further question about the transaction is needed.
func (t *Txn) settled() bool { return t.Outcome != adminapi.OutcomeUnknown || t.asked }

// Txns assigns the records of one partition to their transactions. It needs the records and markers without a gap, as
// one response has them. It has the transactions that have not ended, by their producers.
type Txns map[int64]*Txn

// Of returns the transaction of a producer's record.
func (all Txns) Of(partition int32, producer, offset int64) *Txn {
	if all[producer] == nil {
		all[producer] = &Txn{Outcome: adminapi.OutcomeUnknown, partition: partition, producer: producer, offset: offset}
	}
	return all[producer]
}

// End ends the transaction of a producer.
func (all Txns) End(producer int64, commit bool) {
	t := all[producer]
	if t == nil {
		return
	}
	delete(all, producer)
	t.Outcome = adminapi.OutcomeAborted
	if commit {
		t.Outcome = adminapi.OutcomeCommitted
	}
}

// endAt ends a transaction if the batch is its marker.
func (all Txns) endAt(h record.Batch) {
	if !h.IsControl() || all[h.ProducerID()] == nil {
		return
	}
	if m, ok := h.ForeignMarker(); ok {
		all.End(m.ProducerID, m.Commit)
	}
}

// endIn ends the transactions whose markers are in the batches. It returns the offset after them; 0 without a batch.
func (all Txns) endIn(b *batches) (next int64) {
	for h := range b.all {
		all.endAt(h)
		next = h.NextOffset()
		if len(all) == 0 {
			break
		}
	}
	return next
}

// Outcomes asks the leaders of a topic for the outcomes of transactions. Only one goroutine may use it.
type Outcomes struct {
	c    *Client
	name string
	// topic has no partitions if the leaders must be looked up.
	topic kadm.TopicDetail
}

// Outcomes returns the Outcomes of a topic. They need only the permission to read it.
func (c *Client) Outcomes(topic string) *Outcomes { return &Outcomes{c: c, name: topic} }

// Of returns the outcome of a transaction. After an error it is unknown, and the next call asks again.
func (o *Outcomes) Of(ctx context.Context, t *Txn) (adminapi.Outcome, error) {
	if t.settled() {
		return t.Outcome, nil
	}
	if err := o.ask(ctx, t); err != nil {
		o.topic.Partitions = nil
		return adminapi.OutcomeUnknown, err
	}
	t.asked = true
	return t.Outcome, nil
}

// Await is Of, but it asks again after an error. After the timeout, the outcome stays unknown for all records of the
// transaction.
func (o *Outcomes) Await(ctx context.Context, t *Txn, timeout time.Duration) adminapi.Outcome {
	if t.settled() {
		return t.Outcome
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		if outcome, err := o.Of(ctx, t); err == nil || !task.Sleep(ctx, 100*time.Millisecond) {
			t.asked = true
			return outcome
		}
	}
}

func (o *Outcomes) ask(ctx context.Context, t *Txn) error {
	if _, known := o.topic.Partitions[t.partition]; !known {
		topic, err := o.c.Topic(ctx, o.name)
		if err != nil {
			return err
		}
		o.topic = topic
	}
	stable, err := o.fetch(ctx, t.partition, t.offset, true)
	if err != nil {
		return err
	}
	if t.offset < stable.LastStableOffset {
		return t.takeStable(stable)
	}
	// The leader lists no aborted transactions behind the first open one.
	if o.isOpen(ctx, t) {
		t.Outcome = adminapi.OutcomeOpen
		return nil
	}
	return o.findMarker(ctx, t)
}

// takeStable takes the outcome from a response to a consumer with read_committed.
func (t *Txn) takeStable(resp *kmsg.FetchResponseTopicPartition) error {
	h, err := record.Header(resp.RecordBatches)
	if err != nil {
		return ErrNoRecords
	}
	isIt := func(a kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
		return a.ProducerID == t.producer && a.FirstOffset <= t.offset
	}
	switch {
	case slices.ContainsFunc(resp.AbortedTransactions, isIt):
		t.Outcome = adminapi.OutcomeAborted
	case h.BaseOffset() <= t.offset && !h.IsTransactional(): // compaction has rewritten the batch
		if has(h, t.offset) {
			t.Outcome = adminapi.OutcomeCommitted
		}
	case h.BaseOffset() <= t.offset:
		t.Outcome = adminapi.OutcomeCommitted
	}
	return nil
}

// has reports whether a batch has a record at the offset.
func has(h record.Batch, offset int64) bool {
	return errors.Is(h.ForEachPlain(func(r record.Record) error {
		if r.Offset == offset {
			return errEnough
		}
		return nil
	}), errEnough)
}

// isOpen reports whether the leader knows the transaction as open. After an error, findMarker decides.
func (o *Outcomes) isOpen(ctx context.Context, t *Txn) bool {
	var one kadm.TopicsSet
	one.Add(o.name, t.partition)
	all, _ := o.c.adm.DescribeProducers(ctx, one)
	p, ok := all[o.name].Partitions[t.partition].ActiveProducers[t.producer]
	return ok && p.CurrentTxnStartOffset >= 0 && p.CurrentTxnStartOffset <= t.offset
}

// findMarker reads on from the record to the marker of its transaction.
func (o *Outcomes) findMarker(ctx context.Context, t *Txn) error {
	open, next := Txns{t.producer: t}, t.offset
	for range maxMarkerFetches {
		resp, err := o.fetch(ctx, t.partition, next, false)
		if err != nil {
			return err
		}
		next = max(next, open.endIn(&batches{rest: resp.RecordBatches}))
		if len(open) == 0 {
			break
		}
		if next >= resp.HighWatermark {
			t.Outcome = adminapi.OutcomeOpen
			break
		}
	}
	return nil
}

// fetch reads the batches at an offset. With committed, it reads only one, and waits only if that one is stable.
func (o *Outcomes) fetch(ctx context.Context, partition int32, offset int64, committed bool,
) (*kmsg.FetchResponseTopicPartition, error) {
	req := newFetch(o.topic, &cursor{id: partition, next: offset})
	if committed {
		req.IsolationLevel = 1
		req.MinBytes = 0
		req.Topics[0].Partitions[0].PartitionMaxBytes = 1
	}
	for {
		resp, err := o.c.fetch(ctx, o.topic.Partitions[partition].Leader, req)
		if err != nil {
			return nil, err
		}
		if len(resp) != 1 {
			return nil, ErrNoRecords
		}
		if len(resp[0].RecordBatches) > 0 || offset >= resp[0].LastStableOffset || req.MinBytes > 0 {
			return &resp[0], kerr.ErrorForCode(resp[0].ErrorCode)
		}
		req.MinBytes, req.MaxWaitMillis = 1, 1000 // the batch is on its way from the object store
	}
}

// mark adds the outcomes of their transactions to the records of the answer.
func (s *scan) mark(ctx context.Context, records []Match) {
	ctx, cancel := context.WithTimeout(ctx, outcomeTime)
	defer cancel()
	outcomes := &Outcomes{c: s.c, name: s.Topic, topic: s.topic}
	for i := range records {
		if t := records[i].txn; t != nil {
			records[i].Transaction, _ = outcomes.Of(ctx, t) // after an error, the record is marked as unknown
		}
	}
}
