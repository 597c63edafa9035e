package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// offsetsOfTxn commits offset 5 for partitions of a topic, for the consumer group "sums".
func offsetsOfTxn(
	id string, producer int64, epoch int16, topic string, partitions ...int32,
) *kmsg.TxnOffsetCommitRequest {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID = id
	req.Group = "sums"
	req.ProducerID = producer
	req.ProducerEpoch = epoch
	rt := kmsg.NewTxnOffsetCommitRequestTopic()
	rt.Topic = topic
	for _, n := range partitions {
		rp := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		rp.Partition, rp.Offset = n, 5
		rt.Partitions = append(rt.Partitions, rp)
	}
	req.Topics = append(req.Topics, rt)
	return req
}

// commitOffsets commits offset 5 for orders-0 in the client's transaction.
func (c *txnClient) commitOffsets(version int16) int16 {
	c.t.Helper()
	req := offsetsOfTxn("t", c.id, c.epoch, "orders", 0)
	req.Version = version
	return roundTrip[*kmsg.TxnOffsetCommitResponse](c.t, c.h, req).Topics[0].Partitions[0].ErrorCode
}

func (c *txnClient) addOffsets() int16 {
	c.t.Helper()
	req := kmsg.NewPtrAddOffsetsToTxnRequest()
	req.Version = 3
	req.TransactionalID = "t"
	req.ProducerID = c.id
	req.ProducerEpoch = c.epoch
	req.Group = "sums"
	return roundTrip[*kmsg.AddOffsetsToTxnResponse](c.t, c.h, req).ErrorCode
}

// fetchedOffset is the committed offset of orders-0.
func (c *txnClient) fetchedOffset(requireStable bool) kmsg.OffsetFetchResponseGroupTopicPartition {
	c.t.Helper()
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Version, req.RequireStable = 8, requireStable
	rg := kmsg.NewOffsetFetchRequestGroup()
	rg.Group = "sums"
	rg.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: "orders", Partitions: []int32{0}}}
	req.Groups = append(req.Groups, rg)
	return roundTrip[*kmsg.OffsetFetchResponse](c.t, c.h, req).Groups[0].Topics[0].Partitions[0]
}

// Offsets of a transaction are pending until its end, for old clients, which add the consumer group, and for new ones.
func TestOffsetsInATransaction(t *testing.T) {
	for _, newClient := range []bool{false, true} {
		c := newTxnClient(t)
		withShards(t, c.f)
		commit, end := int16(3), int16(3)
		if newClient {
			commit, end = 5, 5
		} else {
			wantCode(t, "not added", c.commitOffsets(commit), kerr.InvalidTxnState)
			wantCode(t, "add", c.addOffsets(), nil)
		}
		for range 2 {
			wantCode(t, "commit", c.commitOffsets(commit), nil)
		}
		if p := c.fetchedOffset(false); p.ErrorCode != 0 || p.Offset != -1 {
			t.Errorf("before the end: %+v", p)
		}
		wantCode(t, "before the end, stable", c.fetchedOffset(true).ErrorCode, kerr.UnstableOffsetCommit)
		wantCode(t, "end", c.end(end, true).ErrorCode, nil)
		if p := c.fetchedOffset(true); p.ErrorCode != 0 || p.Offset != 5 {
			t.Errorf("after the end: %+v", p)
		}
	}
}

// Every version gets a code after which its clients do the right thing.
func TestErrorsOfOffsetsInATransaction(t *testing.T) {
	c := newTxnClient(t)
	wantCode(t, "no coordinators yet", c.commitOffsets(5), kerr.CoordinatorNotAvailable)
	withShards(t, c.f)
	for _, tc := range []struct {
		version   int16
		err, want *kerr.Error
	}{
		{1, kerr.NotCoordinator, kerr.CoordinatorNotAvailable},
		{2, kerr.NotCoordinator, kerr.CoordinatorLoadInProgress},
		{5, kerr.ConcurrentTransactions, kerr.CoordinatorLoadInProgress},
		{5, kerr.ProducerFenced, kerr.InvalidProducerEpoch},
		{3, kerr.InvalidTxnState, kerr.InvalidTxnState},
		{4, kerr.InvalidTxnState, kerr.TransactionAbortable},
		{5, kerr.InvalidProducerIDMapping, kerr.InvalidProducerIDMapping},
	} {
		c.f.enlistErr = tc.err
		if got := c.commitOffsets(tc.version); got != tc.want.Code {
			t.Errorf("version %d: %v becomes %v, want %v", tc.version, tc.err, kerr.ErrorForCode(got), tc.want)
		}
	}
}
