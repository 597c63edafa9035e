package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/client/records"
)

// States of a transactional id whose transaction has not ended in all partitions.
const (
	open       = "open"
	committing = "committing"
	aborting   = "aborting"
)

// States of a transactional id whose last transaction has ended.
const (
	committed = "committed"
	aborted   = "aborted"
)

// TransactionStates are the states by their names in Kafka.
var TransactionStates = map[string]string{
	"Ongoing": open, "PrepareCommit": committing, "PrepareAbort": aborting,
	"Empty": "idle", "CompleteCommit": committed, "CompleteAbort": aborted,
}

// offsetsTopic stands for the offsets of consumer groups among the partitions of a transaction.
const offsetsTopic = "__consumer_offsets"

// transactionsTopic is the name of the coordinator shards of transactional ids.
const transactionsTopic = "__transaction_state"

func transactionOf(t *kadm.DescribedTransaction) adminapi.Transaction {
	out := adminapi.Transaction{
		ID:          t.TxnID,
		State:       cmp.Or(TransactionStates[t.State], t.State),
		TimeoutMS:   t.TimeoutMillis,
		ProducerID:  t.ProducerID,
		Epoch:       t.ProducerEpoch,
		Coordinator: t.Coordinator,
		Partitions:  []string{},
		Topics:      t.Topics,
	}
	if t.StartTimestamp >= 0 {
		out.Since = new(time.UnixMilli(t.StartTimestamp).UTC())
	}
	for _, topic := range t.Topics.IntoList() {
		for _, p := range topic.Partitions {
			out.Partitions = append(out.Partitions, api.PartitionName(topic.Topic, p))
		}
	}
	switch out.State {
	case open:
		out.Ends = "commit, abort or timeout"
		if left := out.Timeout() - out.Age(); left > 0 {
			out.Ends = fmt.Sprintf("commit, abort or timeout in %v", left)
		}
	case committing, aborting:
		out.Ends = "when these partitions have applied it"
	}
	return out
}

// Transactions lists the transactions that have not ended. With all, it lists every transactional id.
func (c *Cluster) Transactions(ctx context.Context, all bool) ([]adminapi.Transaction, error) {
	states := []string{"Ongoing", "PrepareCommit", "PrepareAbort"}
	if all {
		states = nil
	}
	ids, missing, err := c.transactionalIDs(ctx, idFilter{states: states})
	list := []adminapi.Transaction{}
	if err != nil {
		return nil, err
	}
	if len(ids) == 0 {
		return list, missing // a description of no id would be one of all
	}
	var described kadm.DescribedTransactions
	err = c.RepeatWhileAway(ctx, func() (err error) {
		described, err = c.adm.DescribeTransactions(ctx, slices.Sorted(maps.Keys(ids))...)
		return err
	})
	silent, err := kafkaerr.MissingParts(err, false)
	if err != nil {
		return nil, fmt.Errorf("transactions: %w", err)
	}
	for _, t := range described.Sorted() {
		switch {
		case t.Err == nil:
			list = append(list, transactionOf(&t))
		case !errors.Is(t.Err, kerr.TransactionalIDNotFound): // else it was forgotten in between
			silent = cmp.Or(silent, kafkaerr.Incomplete(fmt.Errorf("transactional id %s: %w", t.TxnID, t.Err)))
		}
	}
	return list, cmp.Or(missing, silent)
}

// idFilter selects transactional ids. Its zero value selects all.
type idFilter struct {
	states    []string
	producers []int64
	// until ends the list as soon as it has this id, so that a shard without a leader delays only its own ids.
	until *string
}

// transactionalIDs returns the producer id of each transactional id.
func (c *Cluster) transactionalIDs(ctx context.Context, f idFilter) (ids map[string]int64, missing, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ids = map[string]int64{}
	request := func() kmsg.Request {
		req := kmsg.NewPtrListTransactionsRequest()
		req.StateFilters, req.ProducerIDFilters = f.states, f.producers
		return req
	}
	missing, err = askAllShards(ctx, c, transactionsTopic, request,
		func(_ int32, resp *kmsg.ListTransactionsResponse) (int16, *kmsg.Tags) {
			for _, t := range resp.TransactionStates {
				ids[t.TransactionalID] = t.ProducerID
				if f.until != nil && *f.until == t.TransactionalID {
					cancel()
				}
			}
			return resp.ErrorCode, &resp.UnknownTags
		})
	if err != nil {
		return nil, nil, fmt.Errorf("transactions: %w", err)
	}
	return ids, missing, nil
}

// transactionalIDsOf returns the ids of producers, as far as the user may describe them and their coordinators answer
// soon.
func (c *Cluster) transactionalIDsOf(ctx context.Context, producers []int64) map[int64]string {
	ctx, cancel := context.WithTimeout(ctx, waitingTime)
	defer cancel()
	ids, _, _ := c.transactionalIDs(ctx, idFilter{producers: producers}) // the producer id can stand in for a missing one
	byProducer := map[int64]string{}
	for id, producer := range ids {
		byProducer[producer] = id
	}
	return byProducer
}

// firstOffsets returns the first offsets of the open transactions in a partition, by producer.
func (c *Cluster) firstOffsets(ctx context.Context, topic string, partition int32) (map[int64]int64, error) {
	described, err := c.adm.DescribeProducers(ctx, kadm.TopicsSet{topic: {partition: {}}})
	p, answered := described[topic].Partitions[partition]
	err = cmp.Or(err, p.Err)
	if err != nil || !answered {
		return nil, cmp.Or(err, records.ErrNoLeader)
	}

	first := map[int64]int64{}
	for id, producer := range p.ActiveProducers {
		if producer.CurrentTxnStartOffset >= 0 {
			first[id] = producer.CurrentTxnStartOffset
		}
	}
	return first, nil
}

// AddFirstOffsets gives transactions their first offset in a partition.
func (c *Cluster) AddFirstOffsets(ctx context.Context, list []adminapi.Transaction, topic string, number int32) error {
	first, err := c.firstOffsets(ctx, topic, number)
	if err != nil {
		return fmt.Errorf("the first offsets in %s are unknown: %w", api.PartitionName(topic, number), err)
	}
	for i := range list {
		if offset, ok := first[list[i].ProducerID]; ok {
			list[i].FirstOffset = &offset
		}
	}
	return nil
}

// Transaction describes a transactional id. It looks for it in the list first: a request for an unknown id would make
// the cluster create its transaction coordinators.
func (c *Cluster) Transaction(ctx context.Context, id string) (*adminapi.Transaction, error) {
	ids, missing, err := c.transactionalIDs(ctx, idFilter{until: &id})
	if err != nil {
		return nil, err
	}
	if _, ok := ids[id]; !ok {
		return nil, cmp.Or(missing, fmt.Errorf("transactional id %s: %w", id, kerr.TransactionalIDNotFound))
	}
	var found kadm.DescribedTransaction
	err = c.RepeatWhileAway(ctx, func() error {
		described, err := c.adm.DescribeTransactions(ctx, id)
		found = described[id]
		return cmp.Or(err, found.Err)
	})
	if err != nil {
		return nil, fmt.Errorf("transactional id %s: %w", id, err)
	}
	return new(transactionOf(&found)), nil
}

// Participant is a partition or a consumer group in which a transaction has not ended.
type Participant struct {
	Partition string `json:"partition,omitempty"`
	// FirstOffset is that of the transaction's first record. Consumers with read_committed wait there. -1: it has none
	// yet.
	FirstOffset int64  `json:"first_offset"`
	Group       string `json:"consumer_group,omitempty"`
	// Error is the reason why FirstOffset is unknown.
	Error string `json:"error,omitempty"`
}

// Participants returns the partitions of a transaction with their first offsets. It reports whether the transaction
// also commits offsets of consumer groups: only the nodes know of which. missing names a partition whose first offset
// is unknown.
func (c *Cluster) Participants(
	ctx context.Context, t *adminapi.Transaction,
) (parts []Participant, commitsOffsets bool, missing error) {
	parts = []Participant{}
	written := kadm.TopicsSet{}
	kadm.TopicsSet(t.Topics).Each(func(topic string, p int32) {
		if topic != offsetsTopic {
			written.Add(topic, p)
		}
	})
	commitsOffsets = len(t.Topics[offsetsTopic]) > 0
	if len(written) == 0 {
		return parts, commitsOffsets, nil
	}
	// The request fails if one of the partitions has no leader, but it returns the others.
	producers, err := c.adm.DescribeProducers(ctx, written)
	for _, topic := range written.IntoList() {
		for _, p := range topic.Partitions {
			part := Participant{Partition: api.PartitionName(topic.Topic, p), FirstOffset: -1}
			answer, answered := producers[topic.Topic].Partitions[p]
			if known, ok := answer.ActiveProducers[t.ProducerID]; ok {
				part.FirstOffset = known.CurrentTxnStartOffset
			}
			if cause := cmp.Or(answer.Err, err); (!answered || answer.Err != nil) && isSilent(cause) {
				part.Error = records.ErrNoLeader.Error()
				missing = cmp.Or(missing, fmt.Errorf("the first offset in %s is unknown: %w", part.Partition, cause))
			}
			parts = append(parts, part)
		}
	}
	return parts, commitsOffsets, missing
}
