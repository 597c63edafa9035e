package operate

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/storage/record"
)

// Limits of the search for waiting records, which each description of a group repeats.
const (
	maxWaitingPartitions = 32
	waitingTime          = 2 * time.Second
	// maxWaitingFetches limits the way over aborted records. The first fetch is small.
	maxWaitingFetches = 32
	firstWaitingBytes = 16 << 10
)

// WaitingRecord is the next record of a group in a partition. Markers of transactions, aborted records and gaps
// may lie between the committed offset and it.
type WaitingRecord struct {
	// Offset is -1 if the lag consists only of such offsets.
	Offset int64 `json:"offset"`
	// AgeSeconds is the age of the record by its timestamp. It is -1 if that is missing or in the future.
	AgeSeconds int64 `json:"age_seconds"`
	// Open: the record belongs to an open transaction, so consumers with read_committed wait for the end of that.
	Open bool `json:"open_transaction,omitempty"`
	// Aborted is the offset of the first aborted record before it. Only consumers with read_uncommitted get that one.
	Aborted *int64 `json:"aborted_offset,omitempty"`
}

// AddWaiting adds the waiting records to the partitions of a consumer group, and marks those that are stuck.
func (c *Cluster) AddWaiting(ctx context.Context, g *GroupDetail) {
	var rows []*Committed
	for i := range g.Partitions {
		if p := &g.Partitions[i]; g.Kind != KindShare && p.Committed >= 0 && p.Lag > 0 {
			rows = append(rows, p)
		}
	}
	slices.SortStableFunc(rows, func(a, b *Committed) int { return cmp.Compare(b.StillSeconds, a.StillSeconds) })
	findWaiting(ctx, c, rows)
}

// findWaiting looks for the waiting records of the first rows, and judges all rows.
func findWaiting(ctx context.Context, c *Cluster, rows []*Committed) {
	if len(rows) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, waitingTime)
	defer cancel()
	first := rows[:min(len(rows), maxWaitingPartitions)]
	var names []string
	for _, p := range first {
		names = append(names, p.Topic)
	}
	slices.Sort(names)
	topics, failed := c.adm.ListTopics(kadm.WithAuthorizedOps(ctx), slices.Compact(names)...)
	var wg sync.WaitGroup
	for _, p := range first {
		t := topics[p.Topic]
		switch err := cmp.Or(failed, t.Err); {
		case err != nil:
			p.WaitingUnknown = Text(err)
		case !slices.Contains(t.AuthorizedOperations, kadm.OpRead): // a fetch would fill the log of refusals
			p.WaitingUnknown = "this needs the operation Read on the topic"
		default:
			wg.Go(func() {
				if p.Waiting, err = waitingAt(ctx, c, t, p.Partition, p.End-p.Lag); err != nil {
					p.WaitingUnknown = Text(err)
				}
			})
		}
	}
	wg.Wait()
	for _, p := range rows {
		p.Stuck = p.isStuck()
	}
}

// isStuck reports whether a record is the reason why the partition is overdue. A consumer that has read all records may
// stand before a marker for hours, and then needs a moment for the next record.
func (p *Committed) isStuck() bool {
	w := p.Waiting
	if w == nil {
		return p.overdue && p.Lag > 1
	}
	young := w.AgeSeconds >= 0 && time.Duration(w.AgeSeconds)*time.Second < api.StuckAfter
	return p.overdue && w.Offset >= 0 && !young
}

var errManyAborted = errors.New("too many aborted records come first")

// waitingAt returns the first record from an offset on that is not aborted.
func waitingAt(
	ctx context.Context, c *Cluster, t kadm.TopicDetail, partition int32, from int64,
) (*WaitingRecord, error) {
	p := &part{id: partition, next: from}
	leader, known := t.Partitions[partition]
	if !known || leader.Leader < 0 {
		return nil, errNoLeader
	}
	w, open := &WaitingRecord{Offset: -1, AgeSeconds: -1}, false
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
			return nil, cmp.Or(err, errNoRecords)
		}
		resp := &all[0]
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return nil, ExplainFetch(err)
		}
		if err := w.find(p, resp); err != nil {
			return nil, err
		}
		if w.Offset >= 0 || p.next >= resp.HighWatermark {
			w.Open = w.Offset >= resp.LastStableOffset
			return w, nil
		}
		open = p.next >= resp.LastStableOffset
	}
	if w.Aborted == nil {
		return nil, errNoRecords
	}
	return nil, errManyAborted
}

// find takes the first record of a response that is not aborted. Without one, it moves p behind the response.
func (w *WaitingRecord) find(p *part, resp *kmsg.FetchResponseTopicPartition) error {
	aborted := resp.AbortedTransactions
	for b := resp.RecordBatches; len(b) > 0 && w.Offset < 0; {
		h, err := record.Header(b)
		if err != nil || h.Size() > len(b) {
			return nil // the last batch may be cut
		}
		b = b[h.Size():]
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
		if err != nil && !errors.Is(err, errEnough) {
			return err
		}
		p.next = max(p.next, h.NextOffset())
	}
	return nil
}

// Stuck sums up the stuck partitions of a group.
type Stuck struct {
	Partitions int `json:"partitions"`
	// The other fields are about the partition that has stood still for the longest time.
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Offset is that of the waiting record. If that is not known, it is the committed one.
	Offset  int64 `json:"offset"`
	Seconds int64 `json:"seconds"`
}

// stuckOf returns nil if no partition is stuck.
func stuckOf(rows []Committed) *Stuck {
	rows = slices.DeleteFunc(slices.Clone(rows), func(p Committed) bool { return !p.Stuck })
	if len(rows) == 0 {
		return nil
	}
	p := slices.MaxFunc(rows, func(a, b Committed) int { return cmp.Compare(a.StillSeconds, b.StillSeconds) })
	s := &Stuck{len(rows), p.Topic, p.Partition, p.Committed, p.StillSeconds}
	if p.Waiting != nil {
		s.Offset = p.Waiting.Offset
	}
	return s
}
