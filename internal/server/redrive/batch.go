package redrive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/base/kafkaext"
	"chronik/internal/client/operate"
	"chronik/internal/client/records"
	"chronik/internal/storage/record"
)

const (
	// batchBytes is the size from which a batch is sent.
	batchBytes = 512 << 10
	// batchTimeout limits the steps of one batch, which an interruption does not end.
	batchTimeout = 30 * time.Second
)

// batch collects records for one partition of a queue.
type batch struct {
	queue  kafkaext.TopicPartition
	topic  kadm.TopicDetail
	unsent []unsentRecord
	size   int
}

type unsentRecord struct {
	deadLetter *operate.DeadLetter
	record     record.Record
	// fromCopy means that the queue no longer has the original, so the record is made from its dead-letter record.
	fromCopy bool
}

func (b *batch) add(one unsentRecord) {
	b.unsent = append(b.unsent, one)
	b.size += len(one.record.Key) + len(one.record.Value)
	for _, h := range one.record.Headers {
		b.size += len(h.Key) + len(h.Value)
	}
}

func buildBatch(unsent []unsentRecord) *record.Builder {
	b := &record.Builder{}
	for i := range unsent {
		b.Append(unsent[i].record)
	}
	return b
}

// withRetryHeaders returns the new record for an original. Those headers of an earlier redrive are replaced.
func (s *sender) withRetryHeaders(one *operate.DeadLetter, r record.Record) record.Record {
	r.Timestamp = time.Now().UnixMilli()
	r.Headers = slices.DeleteFunc(slices.Clone(r.Headers), func(h record.HeaderField) bool {
		return operate.IsRetryHeader(h.Key)
	})
	r.Headers = append(r.Headers,
		record.HeaderField{Key: operate.HeaderRetryGroup, Value: []byte(s.req.Group)},
		record.HeaderField{Key: operate.HeaderRetryOffset, Value: strconv.AppendInt(nil, one.Offset, 10)},
		record.HeaderField{Key: operate.HeaderRetryDeadLetter, Value: deadLetterHeader(s.scan.TopicID, one.IDs)})
	return r
}

// flush sends the records of a batch in the next turn, and empties it.
func (s *sender) flush(ctx context.Context, b *batch) error {
	unsent := b.unsent
	b.unsent = nil
	b.size = 0
	if len(unsent) == 0 {
		return nil
	}

	// The wait comes first, which keeps the time between the check of the keys and the write short.
	if err := s.run.awaitTurn(ctx); err != nil {
		return err
	}
	unsent, err := s.withoutSuperseded(ctx, b.queue, unsent)
	if err != nil || len(unsent) == 0 {
		return err
	}
	return s.sendSplitting(ctx, b, unsent)
}

// sendSplitting halves the records until the topic takes them.
func (s *sender) sendSplitting(ctx context.Context, b *batch, unsent []unsentRecord) error {
	err := s.sendBatch(ctx, b, unsent)
	if !errors.Is(err, api.ErrInput) {
		return err
	}
	if len(unsent) == 1 {
		s.reportRefused(unsent[0].deadLetter, err.Error())
		return nil
	}

	half := len(unsent) / 2
	if err := s.sendSplitting(ctx, b, unsent[:half]); err != nil {
		return err
	}
	return s.sendSplitting(ctx, b, unsent[half:])
}

func (s *sender) sendBatch(ctx context.Context, b *batch, unsent []unsentRecord) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if !s.req.DryRun {
		// An interruption waits for the batch, so that the command can say how far it came.
		writing, cancel := context.WithTimeout(s.life, batchTimeout)
		defer cancel()
		return s.sendOnce(writing, b.queue, unsent)
	}

	to := records.Destination{Topic: b.queue.Topic, Partition: b.queue.Partition, DryRun: true}
	sent, err := s.cluster.Records.SendBatch(ctx, b.topic, to, buildBatch(unsent))
	if err != nil {
		return err
	}
	s.run.warn(sent.Warnings...)
	for i := range unsent {
		s.reportHandled(unsent[i].deadLetter, -1)
	}
	return nil
}

// withoutSuperseded returns the records that undo no later write to a compacted topic. The others get their result.
func (s *sender) withoutSuperseded(
	ctx context.Context, p kafkaext.TopicPartition, unsent []unsentRecord,
) ([]unsentRecord, error) {
	if !slices.ContainsFunc(unsent, func(one unsentRecord) bool { return one.record.Key != nil }) {
		return unsent, nil
	}
	check, err := s.checkOf(ctx, p)
	if err != nil || check == nil {
		return unsent, err
	}
	keys := check.keys

	// Each batch reads what was written since the last one, which keeps the time between check and write short.
	err = keys.CatchUp(ctx, s.cluster, s.late)
	timedOut := errors.Is(err, operate.ErrCheckTimeout)
	if err != nil && !timedOut {
		return nil, err
	}

	return slices.DeleteFunc(unsent, func(one unsentRecord) bool {
		harm := keys.Harm(one.deadLetter.Offset)
		remedy := "'chronik group redrive --overwrite' sends it anyway"
		switch {
		case one.record.Key == nil:
			return false
		case one.fromCopy: // a new topic of the same name has another record at the offset
			harm = operate.RemovedFromLog
		case timedOut:
			harm = err.Error()
			remedy = "'chronik group redrive' has no time limit"
		case harm == "":
			return false
		}
		s.reportRefused(one.deadLetter, fmt.Sprintf("%s, and %s; %s", check.cause, harm, remedy))
		return true
	}), nil
}

// keyCheck finds the records of a partition that a later write has superseded.
type keyCheck struct {
	keys *operate.KeyTracker
	// cause tells the user why the partition is checked.
	cause string
}

// checkOf returns the check for the records of a partition, or nil if they need none. A topic whose settings the user
// may not read counts as compacted.
func (s *sender) checkOf(ctx context.Context, p kafkaext.TopicPartition) (*keyCheck, error) {
	if check, known := s.checks[p]; known {
		return check, nil
	}
	compacted, unknown, err := s.cluster.IsCompacted(ctx, p.Topic)
	if err != nil {
		return nil, err
	}

	s.checks[p] = nil
	switch {
	case unknown != "" && s.req.Overwrite:
		s.run.warn(unknown)
	case compacted && s.req.Overwrite:
		s.run.warn(fmt.Sprintf("Topic %s is compacted, so each redriven record becomes the current value of its key.",
			p.Topic))
	case compacted || unknown != "":
		var offsets []int64
		for _, one := range s.unreported {
			if one.Queue() == p {
				offsets = append(offsets, one.Offset)
			}
		}
		s.checks[p] = &keyCheck{operate.NewKeyTracker(p, offsets), "the topic is compacted"}
		if !compacted {
			s.checks[p].cause = "the topic counts as compacted, because the user lacks DescribeConfigs on it"
		}
	}
	return s.checks[p], nil
}
