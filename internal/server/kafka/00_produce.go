package kafka

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/server/validation"
	"chronik/internal/server/wire"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// Produce: versions 0 to 13.
//
//	v0-2  several messages of magic 0 or 1, which become one batch
//	v2    LogAppendTime in the response
//	v3    exactly one batch of magic 2 a partition; transactional id
//	v5    LogStartOffset
//	v7    zstd
//	v8    ErrorRecords, ErrorMessage
//	v9    flexible
//	v10   CurrentLeader of a partition that moved, and that leader's address
//	v11   TRANSACTION_ABORTABLE
//	v12   the partition joins the client's transaction by itself (KIP-890 part 2)
//	v13   topic ids in place of names
//
// acks=1 and acks=all are both answered after the commit (correctness rule 27). acks=0 has no response: an error closes
// the connection, which makes the client ask for metadata again.

const produceMaxZstdless = 6 // the last version whose clients must not send zstd

// produce is one request in progress. Each partition fills in its part of the response.
type produce struct {
	h    *produceRequests
	ctx  context.Context // ends with the connection
	from *wire.Request   // its frame is released before the response
	req  *kmsg.ProduceRequest
	resp *kmsg.ProduceResponse
	img  *metadata.Image
	// inTxn are the batches of the client's transaction. They are appended together, after all are checked.
	inTxn []txnBatch
	reply replyFunc
	// forbidden: the client may not use the transactional id.
	forbidden error
	// parked: a batch waits for a mirror, which has a copy of it. Or the response has a pause.
	parked bool
	// pause is the time.Duration for which the response waits, because the client makes too many producers.
	pause atomic.Int64
	// pending is 1 for the request itself plus 1 for each batch in progress.
	// The goroutine that decrements it to 0 replies.
	pending atomic.Int64
	// failed: a partition has an error.
	failed atomic.Bool
	// lookups has the time that the request has waited for the schema registry.
	lookups validation.Request
}

func produceRecords(
	h *produceRequests, ctx context.Context, r *wire.Request, req *kmsg.ProduceRequest, reply replyFunc,
) {
	c := &produce{h: h, ctx: ctx, req: req, img: h.cluster.Image(), from: r, reply: reply}
	c.resp = req.ResponseKind().(*kmsg.ProduceResponse)
	c.pending.Store(1)
	if req.TransactionID != nil {
		c.forbidden = h.authorize(r, acl.TransactionalID, *req.TransactionID)
	}
	refuse := c.refusal()

	// The slices have their final length before the first Append: a callback
	// may run at once and writes through a pointer into them.
	c.resp.Topics = make([]kmsg.ProduceResponseTopic, len(req.Topics))
	for i := range req.Topics {
		c.resp.Topics[i].Topic = req.Topics[i].Topic
		c.resp.Topics[i].TopicID = req.Topics[i].TopicID
		c.resp.Topics[i].Partitions = make([]kmsg.ProduceResponseTopicPartition, len(req.Topics[i].Partitions))
	}
	for i := range req.Topics {
		c.topic(&req.Topics[i], &c.resp.Topics[i], refuse)
	}
	c.appendTxn()
	c.forgetRecords()
	r.Release() // Append has copied the batches
	c.slowFlood()
	if c.parked {
		r.Park()
	}
	c.done()
}

// forgetRecords removes the references to the frame, because the request lives longer.
func (c *produce) forgetRecords() {
	for i := range c.req.Topics {
		for j := range c.req.Topics[i].Partitions {
			c.req.Topics[i].Partitions[j].Records = nil
		}
	}
}

// refusal returns why no partition of the request can be written, or nil.
func (c *produce) refusal() error {
	switch {
	case c.req.Acks < -1 || c.req.Acks > 1:
		return failf(kerr.InvalidRequiredAcks, "acks is %d; it must be -1, 0 or 1", c.req.Acks)
	case c.h.cluster.Full():
		return failf(kerr.KafkaStorageError, "the disk of node %d has no room for more records", c.h.cluster.Self())
	}
	return nil
}

func (c *produce) topic(req *kmsg.ProduceRequestTopic, resp *kmsg.ProduceResponseTopic, refuse error) {
	t, err := (*metadata.Topic)(nil), c.forbidden
	if err == nil {
		t, err = c.h.topic(c.from, c.img, req.Topic, req.TopicID, c.req.Version >= 13)
	}
	if err == nil {
		err = refuse
	}
	var rules writeRules
	if err == nil {
		rules = c.h.writeRules(t)
	}
	for i := range req.Partitions {
		rp := &resp.Partitions[i]
		rp.Default()
		rp.Partition = req.Partitions[i].Partition
		rp.BaseOffset = -1
		rp.LogAppendTime = -1
		rp.LogStartOffset = -1
		if err != nil {
			c.refused(t, &req.Partitions[i])
			c.fail(rp, err)
			continue
		}
		c.partition(t, &rules, &req.Partitions[i], rp)
	}
}

// partition checks the records of one partition and hands them to its leader.
func (c *produce) partition(
	t *metadata.Topic, rules *writeRules, req *kmsg.ProduceRequestTopicPartition,
	resp *kmsg.ProduceResponseTopicPartition,
) {
	mp, p, err := c.h.leader(t, req.Partition)
	if err != nil {
		c.refused(t, req)
		c.fail(resp, err)
		return
	}
	resp.LogStartOffset = p.LogStartOffset() // errors have it, too
	batch, err := c.checked(rules, p, req.Records)
	if err != nil {
		c.refused(t, req)
		c.fail(resp, err)
		return
	}
	if batch.Bytes() == nil { // an old client's empty message set
		return
	}
	if mp.FirstTerm != 0 {
		p = gated{p, mp, c}
	}
	c.h.expired.check(c.from, rules, batch)
	opt := partition.AppendOptions{
		Acks:    c.req.Acks,
		Timeout: produceTimeout(c.req.TimeoutMillis),
		MinISR:  rules.minISR(mp),

		Admitter:  c,
		RaftGroup: mp.RaftGroup,
	}
	if batch.IsTransactional() {
		if err := c.addToTxn(txnBatch{batch, *rules, mp.RaftGroup, p, opt, resp}); err != nil {
			c.refused(t, req)
			c.fail(resp, err)
		}
		return
	}
	c.append(batch, rules, p, opt, resp)
}

// append hands a batch to its partition, with the compression that the topic asks for.
func (c *produce) append(
	batch record.Batch, rules *writeRules, p Partition, opt partition.AppendOptions,
	resp *kmsg.ProduceResponseTopicPartition,
) {
	err := c.h.recompressed(batch, rules, func(b []byte) {
		c.pending.Add(1)
		p.Append(b, opt, func(res partition.AppendResult) { c.appended(resp, res) })
	})
	if err != nil {
		p.Refused(batch.Bytes())
		c.fail(resp, err)
	}
}

// refused informs the local replica of a partition about a batch that is refused before Append. t may be nil.
func (c *produce) refused(t *metadata.Topic, req *kmsg.ProduceRequestTopicPartition) {
	if t == nil {
		return
	}
	if mp, err := findPartition(t, req.Partition); err == nil {
		if p := c.h.cluster.Partition(mp.RaftGroup); p != nil {
			p.Refused(req.Records)
		}
	}
}

// appended takes a partition's answer. It runs on any goroutine.
func (c *produce) appended(resp *kmsg.ProduceResponseTopicPartition, res partition.AppendResult) {
	resp.LogStartOffset = res.LogStartOffset
	if res.Err != nil && !errors.Is(res.Err, partition.ErrDuplicateSequence) {
		c.fail(resp, res.Err)
	} else {
		resp.BaseOffset = res.BaseOffset
		resp.LogAppendTime = res.LogAppendTimeMs
	}
	c.done()
}

// fail fills in a partition's error. Callbacks of other partitions run at the
// same time, so it changes no shared fields.
func (c *produce) fail(resp *kmsg.ProduceResponseTopicPartition, err error) {
	c.failed.Store(true)
	resp.ErrorCode = c.h.code(c.req.Key(), err)
	resp.ErrorMessage = message(err)
	resp.ErrorRecords = invalidRecords(err)
}

// done decrements pending and answers if the result is 0.
func (c *produce) done() {
	if c.pending.Add(-1) != 0 {
		return
	}
	if c.req.Acks == 0 {
		c.from.Unsent = c.resp
		c.reply(nil)
		if c.failed.Load() && c.from.Conn != nil {
			c.from.Conn.Close()
		}
		return
	}
	if !c.failed.Load() {
		c.reply(c.resp)
		return
	}
	c.h.afterHandOver(c.ctx, c.moved(), func() {
		c.nameLeaders()
		c.reply(c.resp)
	})
}

// moved lists the partitions that this node does not lead.
func (c *produce) moved() []*metadata.Partition {
	var all []*metadata.Partition
	c.eachMoved(func(mp *metadata.Partition, _ *kmsg.ProduceResponseTopicPartition) { all = append(all, mp) })
	return all
}

func (c *produce) eachMoved(f func(mp *metadata.Partition, resp *kmsg.ProduceResponseTopicPartition)) {
	for i := range c.resp.Topics {
		wt := &c.resp.Topics[i]
		t, err := findTopic(c.img, wt.Topic, wt.TopicID, c.req.Version >= 13)
		if err != nil {
			continue
		}
		for j := range wt.Partitions {
			if wp := &wt.Partitions[j]; wp.ErrorCode == kerr.NotLeaderForPartition.Code {
				f(t.Partitions[wp.Partition], wp) // fail has this error only for partitions that exist
			}
		}
	}
}

// nameLeaders adds the leaders of the partitions that this node does not lead, so that the client needs no new
// metadata.
func (c *produce) nameLeaders() {
	if c.req.Version < 10 {
		return
	}
	c.eachMoved(func(mp *metadata.Partition, wp *kmsg.ProduceResponseTopicPartition) {
		if node, epoch, ok := c.h.cluster.Leader(mp.RaftGroup); ok {
			wp.CurrentLeader.LeaderID, wp.CurrentLeader.LeaderEpoch = int32(node), epoch
		}
	})
	c.resp.Brokers = c.newLeaders()
}

// newLeaders returns the addresses of the leaders in the response.
func (c *produce) newLeaders() (brokers []kmsg.ProduceResponseBroker) {
	var ids []int32
	for i := range c.resp.Topics {
		for j := range c.resp.Topics[i].Partitions {
			ids = append(ids, c.resp.Topics[i].Partitions[j].CurrentLeader.LeaderID)
		}
	}
	for _, b := range endpointsOf(c.img, c.from.Client(), ids) {
		brokers = append(brokers, kmsg.ProduceResponseBroker{NodeID: b.node, Host: b.host, Port: b.port, Rack: b.rack})
	}
	return brokers
}

// produceTimeout returns a client's timeout within the limits of a proposal.
func produceTimeout(millis int32) time.Duration {
	const floor, ceiling = 100 * time.Millisecond, 5 * time.Minute
	return min(max(time.Duration(millis)*time.Millisecond, floor), ceiling)
}
