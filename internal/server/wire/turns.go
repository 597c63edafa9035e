package wire

import (
	"hash/maphash"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/fairshare"
	"chronik/internal/server/usage"
)

// standing is what the reader of a connection remembers for the scheduler.
type standing struct {
	// pattern is the same for the client ids of all instances of an application. It belongs to clientID.
	clientID, pattern string
	// light: the last Produce request was that of a flow that uses much less than its share.
	light bool
	// refused: since the last Produce request began, most batches of one have failed. Any goroutine sets it.
	refused atomic.Bool
}

// awaitTurn waits until a request may begin. Meanwhile the connection is not read, so the client's further requests
// wait in its own socket. It returns an error if the connection ends first.
func (c *Conn) awaitTurn(req *Request) (err error) {
	if c.standing.clientID != req.ClientID {
		c.standing.clientID = req.ClientID
		c.standing.pattern = usage.Pattern(req.ClientID)
	}
	req.flow = fairshare.Flow{User: req.client.User, ClientID: c.standing.pattern, Connection: c.number}
	cost := fairshare.Cost{Bytes: req.Size}
	req.flow.Topic, cost.Partitions = targetsOf(req.Body)

	defer func() { req.Queued = time.Since(req.Received) }()
	opt := &c.srv.opt
	if req.Key != keyProduce {
		opt.Scheduler.ChargeRequest(&req.flow, cost)
		return nil
	}

	if c.standing.refused.Swap(false) && !c.standing.light {
		if err := opt.Scheduler.AdmitAfterRefusal(c.ctx, &req.flow, cost); err != nil {
			return err
		}
	}
	req.p.write, err = opt.Scheduler.AdmitWrite(c.ctx, &req.flow, cost)
	c.standing.light = req.Light()
	if err != nil || req.Light() || opt.AwaitRoom == nil {
		return err
	}
	if err = opt.AwaitRoom(c.ctx); err != nil {
		req.p.write.Drop()
	}
	return err
}

var topicSeed = maphash.MakeSeed()

// targetsOf returns a hash of the first topic to which a request writes, and the number of partitions that it names.
// A Fetch has no such topic, because that of a session names only the partitions that have changed.
func targetsOf(body kmsg.Request) (topic uint64, partitions int) {
	switch body := body.(type) {
	case *kmsg.ProduceRequest:
		for i := range body.Topics {
			partitions += len(body.Topics[i].Partitions)
		}
		if len(body.Topics) > 0 {
			t := &body.Topics[0]
			topic = maphash.String(topicSeed, t.Topic) ^ maphash.Comparable(topicSeed, t.TopicID)
		}
	case *kmsg.FetchRequest:
		for i := range body.Topics {
			partitions += len(body.Topics[i].Partitions)
		}
	}
	return topic, partitions
}

// endWrite tells the scheduler that a Produce request is answered. The time of one that has failed says nothing about
// the load: it may have waited for a majority or for a new leader.
func (r *Request) endWrite(resp kmsg.Response) {
	result, sent := resp.(*kmsg.ProduceResponse)
	if !sent {
		result = r.Unsent
	}
	if result == nil { // another kind of request, or one that the handler has given up
		r.p.write.Drop()
		return
	}

	batches, failed := 0, 0
	for i := range result.Topics {
		for j := range result.Topics[i].Partitions {
			batches++
			if result.Topics[i].Partitions[j].ErrorCode != 0 {
				failed++
			}
		}
	}

	if 2*failed > batches {
		r.p.c.standing.refused.Store(true)
	}
	if failed > 0 {
		r.p.write.Drop()
		return
	}
	r.p.write.Done()
}

// Flow returns the sender as the scheduler knows it.
func (r *Request) Flow() *fairshare.Flow { return &r.flow }

// Light reports whether a Produce request is of a flow with a small share of the node.
func (r *Request) Light() bool { return r.p != nil && r.p.write.Light() }
