package source

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file asks what the source knows of its producers.

// Producers are those that the partitions of a topic remember. With Err, those of some partitions are missing.
type Producers struct {
	Err  error
	ByID map[int64]Producer
}

// Producer is an idempotent producer of a topic.
type Producer struct {
	// LastMs is the timestamp of its last batch; 0 or less if it had none.
	LastMs          int64
	OpenTransaction bool
}

// Producers returns the producers of topics, by the names of the topics.
func (c *Client) Producers(ctx context.Context, topics []*Topic) map[string]Producers {
	req := kmsg.NewPtrDescribeProducersRequest()
	for _, t := range topics {
		asked := kmsg.DescribeProducersRequestTopic{Topic: t.Name}
		for i := range t.Leaders {
			asked.Partitions = append(asked.Partitions, int32(i))
		}
		req.Topics = append(req.Topics, asked)
	}
	var resp *kmsg.DescribeProducersResponse
	err := errors.New("that needs Kafka 2.8 or later")
	if c.Serves(kmsg.DescribeProducers) {
		resp, err = req.RequestWith(ctx, c)
	}
	answers := map[string][]kmsg.DescribeProducersResponseTopicPartition{}
	for _, t := range cmp.Or(resp, &kmsg.DescribeProducersResponse{}).Topics {
		answers[t.Topic] = append(answers[t.Topic], t.Partitions...)
	}
	all := map[string]Producers{}
	for _, t := range topics {
		found := Producers{ByID: map[int64]Producer{}}
		if len(answers[t.Name]) < len(t.Leaders) {
			found.Err = cmp.Or(err, errNoAnswer)
		}
		for _, p := range answers[t.Name] {
			found.Err = cmp.Or(found.Err, kerr.ErrorForCode(p.ErrorCode))
			for _, a := range p.ActiveProducers {
				seen := found.ByID[a.ProducerID]
				found.ByID[a.ProducerID] = Producer{
					max(seen.LastMs, a.LastTimestamp), seen.OpenTransaction || a.CurrentTxnStartOffset >= 0,
				}
			}
		}
		all[t.Name] = found
	}
	return all
}

// Transaction is a transactional id with its state.
type Transaction struct{ ID, State string }

// Transactions returns the transactional ids that the user may describe, by their producer ids. With an error, those of
// some brokers are missing.
func (c *Client) Transactions(ctx context.Context) (map[int64]Transaction, error) {
	if !c.Serves(kmsg.ListTransactions) {
		return nil, errors.New("that needs Kafka 3.0 or later")
	}
	resp, err := kmsg.NewPtrListTransactionsRequest().RequestWith(ctx, c)
	if resp == nil {
		return nil, err
	}
	all := map[int64]Transaction{}
	for _, t := range resp.TransactionStates {
		all[t.ProducerID] = Transaction{t.TransactionalID, t.TransactionState}
	}
	return all, cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
}

// LastSequence returns the sequence of a producer's last record in a partition. known is false if the broker has
// forgotten the producer, or does not say it. Kafka does so from 2.8 on.
func LastSequence(ctx context.Context, c *Conn, key Key, id int64, epoch int16) (last int32, known bool) {
	topics := []kmsg.DescribeProducersRequestTopic{{Topic: key.Topic, Partitions: []int32{key.Partition}}}
	resp, err := (&kmsg.DescribeProducersRequest{Topics: topics}).RequestWith(ctx, c)
	if err != nil || len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return 0, false
	}
	for _, p := range resp.Topics[0].Partitions[0].ActiveProducers {
		if p.ProducerID == id && p.ProducerEpoch == int32(epoch) {
			return p.LastSequence, true
		}
	}
	return 0, false
}
