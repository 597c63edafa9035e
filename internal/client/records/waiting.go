package records

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/storage/record"
)

const (
	// maxWaitingFetches limits the way over aborted records. The first fetch is small.
	maxWaitingFetches = 32
	firstWaitingBytes = 16 << 10
)

var errManyAborted = errors.New("too many aborted records come first")

// WaitingAt returns the first record from an offset on that is not aborted.
func (c *Client) WaitingAt(
	ctx context.Context, t kadm.TopicDetail, partition int32, from int64,
) (*adminapi.WaitingRecord, error) {
	p := &cursor{id: partition, next: from}
	leader, known := t.Partitions[partition]
	if !known || leader.Leader < 0 {
		return nil, ErrNoLeader
	}
	w, open := &adminapi.WaitingRecord{Offset: -1, AgeSeconds: -1}, false
	for i := range maxWaitingFetches {
		req := newFetch(t, p)
		if i == 0 {
			req.MinBytes, req.Topics[0].Partitions[0].PartitionMaxBytes = 0, firstWaitingBytes
		}
		if !open {
			req.IsolationLevel = 1
		}
		all, err := c.fetch(ctx, leader.Leader, req)
		if err != nil || len(all) != 1 {
			return nil, cmp.Or(err, ErrNoRecords)
		}
		resp := &all[0]
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return nil, kafkaerr.ExplainFetch(err)
		}
		if err := findWaiting(w, p, resp); err != nil {
			return nil, err
		}
		if w.Offset >= 0 || p.next >= resp.HighWatermark {
			w.Open = w.Offset >= resp.LastStableOffset
			return w, nil
		}
		open = p.next >= resp.LastStableOffset
	}
	if w.Aborted == nil {
		return nil, ErrNoRecords
	}
	return nil, errManyAborted
}

// findWaiting takes the first record of a response that is not aborted. Without one, it moves p behind the response.
func findWaiting(w *adminapi.WaitingRecord, p *cursor, resp *kmsg.FetchResponseTopicPartition) error {
	aborted := resp.AbortedTransactions
	in := &batches{rest: resp.RecordBatches}
	for h := range in.all {
		var err error
		isIts := func(a kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
			return a.ProducerID == h.ProducerID() && a.FirstOffset < h.NextOffset()
		}
		switch {
		case h.IsControl():
			aborted = slices.DeleteFunc(aborted, isIts)
		case h.IsTransactional() && slices.ContainsFunc(aborted, isIts):
			w.Aborted = cmp.Or(w.Aborted, new(max(p.next, h.BaseOffset())))
		default:
			err = h.ForEach(func(r record.Record) error {
				if r.Offset < p.next {
					return nil
				}
				w.Offset = r.Offset
				if age := time.Since(time.UnixMilli(r.Timestamp)); r.Timestamp >= 0 && age >= 0 {
					w.AgeSeconds = int64(age / time.Second)
				}
				return errEnough
			})
		}
		if errors.Is(err, errEnough) {
			return nil
		}
		if err != nil {
			return err
		}
		p.next = max(p.next, h.NextOffset())
	}
	return nil
}
