package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/recent"
	"chronik/internal/server/wire"
)

// txnClient is a transactional producer of the id "t".
type txnClient struct {
	t     *testing.T
	h     *Handler
	f     *fakeCluster
	id    int64
	epoch int16
	seq   int32
}

// newTxnClient returns a producer that has its id. The cluster has the topic "orders" with two partitions.
func newTxnClient(t *testing.T) *txnClient {
	h, f := newHandler(t)
	f.topic("orders", 2, nil)
	c := &txnClient{t: t, h: h, f: f}
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.Version, find.CoordinatorType, find.CoordinatorKeys = 4, coordinatorOfTransaction, []string{"t"}
	wantCode(t, "find", roundTrip[*kmsg.FindCoordinatorResponse](t, h, find).Coordinators[0].ErrorCode, nil)
	wantCode(t, "init", c.init().ErrorCode, nil)
	return c
}

func (c *txnClient) init() *kmsg.InitProducerIDResponse {
	c.t.Helper()
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version, req.TransactionalID, req.TransactionTimeoutMillis = 4, ptr("t"), 10_000
	resp := roundTrip[*kmsg.InitProducerIDResponse](c.t, c.h, req)
	c.id, c.epoch = resp.ProducerID, resp.ProducerEpoch
	return resp
}

func (c *txnClient) add(version int16, partitions ...int32) []kmsg.AddPartitionsToTxnResponseTopicPartition {
	c.t.Helper()
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.Version = version
	req.TransactionalID = "t"
	req.ProducerID = c.id
	req.ProducerEpoch = c.epoch
	req.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "orders", Partitions: partitions}}
	return roundTrip[*kmsg.AddPartitionsToTxnResponse](c.t, c.h, req).Topics[0].Partitions
}

// produce writes one record to each of the first n partitions.
func (c *txnClient) produce(version int16, n int) []kmsg.ProduceResponseTopicPartition {
	c.t.Helper()
	var batches [][]byte
	for range n {
		batches = append(batches, txnBatchOf(c.t, c.id, c.epoch, c.seq))
	}
	req := produceOf("orders", -1, batches...)
	req.Version, req.TransactionID = version, ptr("t")
	return roundTrip[*kmsg.ProduceResponse](c.t, c.h, req).Topics[0].Partitions
}

func (c *txnClient) end(version int16, commit bool) *kmsg.EndTxnResponse {
	c.t.Helper()
	req := kmsg.NewPtrEndTxnRequest()
	req.Version = version
	req.TransactionalID = "t"
	req.ProducerID = c.id
	req.ProducerEpoch = c.epoch
	req.Commit = commit
	return roundTrip[*kmsg.EndTxnResponse](c.t, c.h, req)
}

func (c *txnClient) partition(n int32) *fakePartition {
	return c.f.parts[c.f.Image().TopicPartition("orders", n).RaftGroup]
}

func TestTransactionOfAnOldClient(t *testing.T) {
	c := newTxnClient(t)
	for _, commit := range []bool{true, false} {
		wantCode(t, "not added", c.produce(9, 1)[0].ErrorCode, kerr.InvalidTxnState)
		wantCode(t, "not added, version 11", c.produce(11, 1)[0].ErrorCode, kerr.TransactionAbortable)
		for _, p := range c.add(3, 0, 1) {
			wantCode(t, "add", p.ErrorCode, nil)
		}
		for range 2 {
			for _, p := range c.produce(9, 2) {
				wantCode(t, "produce", p.ErrorCode, nil)
			}
		}
		opts := c.partition(1).opts
		if a, b := opts[len(opts)-2], opts[len(opts)-1]; a.TxnRef.IsZero() || a.TxnRef != b.TxnRef || !a.AnySequence {
			t.Errorf("options %+v, then %+v", a, b)
		}
		end := c.end(3, commit)
		wantCode(t, "end", end.ErrorCode, nil)
		if ms := c.partition(1).markers; len(ms) == 0 || ms[len(ms)-1].Commit != commit ||
			ms[len(ms)-1].TxnRef != opts[len(opts)-1].TxnRef {
			t.Errorf("markers %+v", ms)
		}
	}
	if c.partition(0).refused != 4 {
		t.Errorf("%d batches refused", c.partition(0).refused)
	}
}

// Partitions join the transaction of a new client by themselves, and each transaction has its own epoch.
func TestTransactionOfANewClient(t *testing.T) {
	c := newTxnClient(t)
	for range 2 {
		for _, p := range c.produce(12, 2) {
			wantCode(t, "produce", p.ErrorCode, nil)
		}
		end := c.end(5, true)
		wantCode(t, "end", end.ErrorCode, nil)
		if end.ProducerID != c.id || end.ProducerEpoch != c.epoch+1 {
			t.Errorf("%+v after epoch %d", end, c.epoch)
		}
		c.epoch = end.ProducerEpoch
	}
	if opt := c.partition(0).opts[0]; opt.AnySequence || opt.TxnRef == c.partition(0).opts[1].TxnRef {
		t.Errorf("options %+v", c.partition(0).opts)
	}
}

func TestFencedClient(t *testing.T) {
	c := newTxnClient(t)
	old := *c
	wantCode(t, "second instance", c.init().ErrorCode, nil)
	wantCode(t, "add, version 1", old.add(1, 0)[0].ErrorCode, kerr.InvalidProducerEpoch)
	wantCode(t, "add, version 2", old.add(2, 0)[0].ErrorCode, kerr.ProducerFenced)
	wantCode(t, "produce", old.produce(12, 1)[0].ErrorCode, kerr.InvalidProducerEpoch)
	wantCode(t, "end, version 1", old.end(1, true).ErrorCode, kerr.InvalidProducerEpoch)
	wantCode(t, "end, version 2", old.end(2, true).ErrorCode, kerr.ProducerFenced)
	for version, want := range map[int16]*kerr.Error{1: kerr.InvalidProducerEpoch, 2: kerr.ProducerFenced} {
		req := kmsg.NewPtrAddOffsetsToTxnRequest()
		req.Version = version
		req.TransactionalID = "t"
		req.ProducerID = old.id
		req.ProducerEpoch = old.epoch
		req.Group = "g"
		wantCode(t, "add offsets", roundTrip[*kmsg.AddOffsetsToTxnResponse](t, c.h, req).ErrorCode, want)
	}
}

func TestAddPartitionsIsAllOrNothing(t *testing.T) {
	c := newTxnClient(t)
	got := c.add(3, 0, 7)
	wantCode(t, "known", got[0].ErrorCode, kerr.OperationNotAttempted)
	wantCode(t, "unknown", got[1].ErrorCode, kerr.UnknownTopicOrPartition)
	wantCode(t, "produce", c.produce(9, 1)[0].ErrorCode, kerr.InvalidTxnState)
}

// A coordinator that does not answer yet makes every client repeat the batch, and the partition learns of it.
func TestProduceWithoutCoordinator(t *testing.T) {
	c := newTxnClient(t)
	for _, err := range []*kerr.Error{
		kerr.CoordinatorNotAvailable, kerr.NotCoordinator, kerr.CoordinatorLoadInProgress, kerr.ConcurrentTransactions,
	} {
		c.f.enlistErr = err
		wantCode(t, err.Message, c.produce(12, 1)[0].ErrorCode, kerr.NotEnoughReplicas)
	}
	if p := c.partition(0); p.refused != 4 || len(p.opts) != 0 {
		t.Errorf("%d refused, %d appended", p.refused, len(p.opts))
	}
}

func TestProduceRefusesTwoProducers(t *testing.T) {
	c := newTxnClient(t)
	req := produceOf("orders", -1, txnBatchOf(t, c.id, c.epoch, 0), txnBatchOf(t, c.id+1, c.epoch, 0))
	req.TransactionID = ptr("t")
	got := roundTrip[*kmsg.ProduceResponse](t, c.h, req).Topics[0].Partitions
	wantCode(t, "first", got[0].ErrorCode, nil)
	wantCode(t, "second", got[1].ErrorCode, kerr.InvalidProducerIDMapping)
}

func TestTransactionsElsewhere(t *testing.T) {
	c := newTxnClient(t)
	clear(c.f.txns)
	wantCode(t, "init", c.init().ErrorCode, kerr.NotCoordinator)
	wantCode(t, "add", c.add(3, 0)[0].ErrorCode, kerr.NotCoordinator)
	wantCode(t, "end", c.end(3, true).ErrorCode, kerr.NotCoordinator)
}

// TestLateRequests: a request that was delayed on an old connection must not end the client's next transaction, which
// has the same epoch (correctness rule T21).
func TestLateRequests(t *testing.T) {
	c := newTxnClient(t)
	over := func(conn uint64, version int16) kmsg.Response {
		t.Helper()
		req := kmsg.NewPtrEndTxnRequest()
		req.Version = version
		req.TransactionalID = "t"
		req.ProducerID = c.id
		req.ProducerEpoch = c.epoch
		req.Commit = true
		r := request(t, req)
		r.ConnNumber = conn
		replies := make(chan kmsg.Response, 1)
		c.h.Serve(t.Context(), nil, r, func(resp kmsg.Response) { replies <- resp })
		return <-replies
	}
	c.add(3, 0)
	for range 2 {
		if over(7, 3) == nil {
			t.Error("a request over the newest connection got no answer")
		}
	}
	wantCode(t, "next transaction", c.add(3, 0)[0].ErrorCode, nil)
	if over(6, 3) != nil {
		t.Error("a late request got an answer")
	}
	wantCode(t, "still open", c.produce(9, 1)[0].ErrorCode, nil)
	if over(6, 5) == nil {
		t.Error("clients with a new epoch for each transaction may use any connection")
	}
}

func TestLatecomersForgetTheOldest(t *testing.T) {
	var l latecomers
	ask := func(producer int64, conn uint64) bool {
		return l.isLate(&wire.Request{Key: kmsg.EndTxn.Int16(), ConnNumber: conn}, "a", producer, 0)
	}
	for id := range int64(2 * recent.Kept) {
		ask(id, 9)
		ask(5, 9)
	}
	if !ask(5, 8) || !ask(2*recent.Kept-1, 8) {
		t.Error("a producer that was just active is forgotten")
	}
	if l.isLate(&wire.Request{Key: kmsg.AddOffsetsToTxn.Int16(), ConnNumber: 8}, "a", 5, 0) {
		t.Error("another kind of request is late, too")
	}
	if l.isLate(&wire.Request{Key: kmsg.EndTxn.Int16(), ConnNumber: 8}, "b", 5, 0) {
		t.Error("a request of another transactional id is late, too")
	}
}
