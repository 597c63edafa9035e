package kafka

import (
	"cmp"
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

// produceTargets are the topics of a request, in its order, as img has them.
type produceTargets struct {
	img    *metadata.Image
	topics []produceTarget
}

// produceTarget is a topic to which the client may write, or the reason why it cannot.
type produceTarget struct {
	topic *metadata.Topic
	err   error
}

func authorizeProduce(
	h *produceRequests, _ context.Context, conn *connState, r *wire.Request, req *kmsg.ProduceRequest,
) produceTargets {
	var forbidden error
	if req.TransactionID != nil {
		forbidden = h.authorize(r, acl.TransactionalID, *req.TransactionID)
	}

	all := produceTargets{h.cluster.Image(), make([]produceTarget, len(req.Topics))}
	for i := range req.Topics {
		rt, to := &req.Topics[i], &all.topics[i]
		to.err = forbidden
		if forbidden == nil {
			to.topic, to.err = h.cachedTopic(&conn.acls, r, all.img, rt.Topic, rt.TopicID, req.Version >= 13)
		}
	}
	return all
}

func produceRecords(
	h *produceRequests, ctx context.Context, r *wire.Request, req *kmsg.ProduceRequest, targets produceTargets,
	reply replyFunc,
) {
	c := &produce{h: h, ctx: ctx, req: req, img: targets.img, from: r, reply: reply}
	c.resp = req.ResponseKind().(*kmsg.ProduceResponse)
	c.pending.Store(1)
	refuse := c.refusal()

	// The slices have their final length before the first Append: a callback
	// may run at once and writes through a pointer into them.
	c.resp.Topics = make([]kmsg.ProduceResponseTopic, len(req.Topics))
	for i := range req.Topics {
		c.resp.Topics[i].Topic = req.Topics[i].Topic
		c.resp.Topics[i].TopicID = req.Topics[i].TopicID
		c.resp.Topics[i].Partitions = make([]kmsg.ProduceResponseTopicPartition, len(req.Topics[i].Partitions))
	}
	for i, to := range targets.topics {
		c.topic(to.topic, &req.Topics[i], &c.resp.Topics[i], cmp.Or(r.Refusal, to.err, refuse))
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
	if c.req.Acks < -1 || c.req.Acks > 1 {
		return failf(kerr.InvalidRequiredAcks, "acks is %d; it must be -1, 0 or 1", c.req.Acks)
	}
	return c.h.checkDisk()
}

// produceSlot is the place of a batch in the response.
type produceSlot struct {
	topic *kmsg.ProduceResponseTopic
	*kmsg.ProduceResponseTopicPartition
	sequences sequenceRange
}

// topic writes the batches of a topic, or refuses all of them if refuse is not nil. t may be nil then.
func (c *produce) topic(
	t *metadata.Topic, req *kmsg.ProduceRequestTopic, resp *kmsg.ProduceResponseTopic, refuse error,
) {
	var rules writeRules
	if refuse == nil {
		rules = c.h.writeRules(t)
	}
	for i := range req.Partitions {
		rp := &req.Partitions[i]
		slot := produceSlot{resp, &resp.Partitions[i], sequencesOf(rp.Records)}
		slot.Default()
		slot.Partition = rp.Partition
		slot.BaseOffset, slot.LogAppendTime, slot.LogStartOffset = -1, -1, -1

		err := refuse
		if err == nil {
			err = c.partition(&rules, rp, slot)
		}
		if err != nil {
			c.refused(t, rp)
			c.fail(slot, err)
		}
	}
}

// partition checks the records of one partition and hands them to its leader. It returns why they did not get there.
func (c *produce) partition(rules *writeRules, req *kmsg.ProduceRequestTopicPartition, slot produceSlot) error {
	mp, p, err := c.h.leader(rules.topic, req.Partition)
	if err != nil {
		return err
	}
	slot.LogStartOffset = p.LogStartOffset() // errors have it, too
	batch, err := c.checked(rules, p, req.Records)
	if err != nil {
		return err
	}
	if batch.Bytes() == nil { // an old client's empty message set
		return nil
	}
	c.h.expired.check(c.from, rules, batch)

	w := checkedBatch{batch, mp, p, rules.appendOptions(mp, c.req.Acks, produceTimeout(c.req.TimeoutMillis))}
	w.opt.Admitter = c
	w.opt.Light = c.from.Light()
	w.opt.MayCopy = batch.BaseSequence() == 0 // a redrive has a new producer for each batch
	if batch.IsTransactional() {
		return c.addToTxn(txnBatch{w, *rules, slot})
	}
	c.append(&w, rules, slot)
	return nil
}

// append hands a batch to its partition.
func (c *produce) append(b *checkedBatch, rules *writeRules, slot produceSlot) {
	c.pending.Add(1)
	if c.h.appendBatch(b, rules, func(res partition.AppendResult) { c.appended(slot, res) }) {
		c.parked = true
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
func (c *produce) appended(slot produceSlot, res partition.AppendResult) {
	slot.LogStartOffset = res.LogStartOffset
	if res.Err != nil && !errors.Is(res.Err, partition.ErrDuplicateSequence) {
		c.fail(slot, res.Err)
	} else {
		slot.BaseOffset = res.BaseOffset
		slot.LogAppendTime = res.LogAppendTimeMs
	}
	c.done()
}

// fail fills in a partition's error. Callbacks of other partitions run at the same time.
func (c *produce) fail(slot produceSlot, err error) {
	c.failed.Store(true)
	err = c.h.retries.errorFor(c.from.ConnNumber, slot, err)
	slot.ErrorCode = c.h.code(c.req.Key(), err)
	slot.ErrorMessage = message(err)
	slot.ErrorRecords = invalidRecords(err)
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
			wp := &wt.Partitions[j]
			if wp.ErrorCode != kerr.NotLeaderForPartition.Code {
				continue
			}
			if mp, err := findPartition(t, wp.Partition); err == nil { // an injected error also hits unknown ones
				f(mp, wp)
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
