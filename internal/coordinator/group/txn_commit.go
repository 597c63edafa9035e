package group

import (
	"context"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/storage/txnmarker"
)

// txnRequests is for the offsets of transactions, from their commit to the marker.
type txnRequests struct {
	committer
	sm       *StateMachine
	live     *liveGroups                    // decides which members may commit
	openFrom map[txnmarker.TxnRef]time.Time // since when Open knows each open transaction
}

// TxnRef identifies a producer's open transaction in this shard. There is none before the first TxnCommit and after the
// marker, nor while the Coordinator does not serve: its state may lack a marker then.
func (c *txnRequests) TxnRef(producerID int64, epoch int16) (txnmarker.TxnRef, bool) {
	if !c.Ready() {
		return txnmarker.TxnRef{}, false
	}
	c.sm.mu.RLock()
	defer c.sm.mu.RUnlock()
	p, ok := c.sm.st.producers.Get(producerID)
	if !ok || p.open.IsZero() || p.epoch != epoch {
		return txnmarker.TxnRef{}, false
	}
	return p.open, true
}

// TxnCommit answers a TxnOffsetCommit request once the offsets are replicated. They are pending until the
// marker of the transaction t.
func (c *txnRequests) TxnCommit(
	_ context.Context, req *kmsg.TxnOffsetCommitRequest, t txnmarker.TxnRef, reply func(*kmsg.TxnOffsetCommitResponse),
) {
	c.shard.Do(func() {
		code := c.live.mayTxnCommit(req)
		e := &txnCommit{
			txnRef:     t,
			producer:   req.ProducerID,
			epoch:      req.ProducerEpoch,
			generation: max(req.Generation, -1),
			group:      req.Group,
		}
		if code == 0 {
			e.offsets, code = c.toTxnCommit(req)
		}
		if code == 0 && c.live.changesNotes(req.Group, e.offsets) {
			code = errProtected
		}
		encode := func() []byte { return c.live.bound(req.Group, e.offsets, c.live.commitEntry(req.MemberID, e)) }
		c.commit(code, e.offsets, encode, func(code int16) { reply(c.txnCommitResponse(req, code)) })
	})
}

func (c *txnRequests) toTxnCommit(req *kmsg.TxnOffsetCommitRequest) ([]committed, int16) {
	var cs []committed
	for i := range req.Topics {
		t := &req.Topics[i]
		if len(t.Topic) > maxString {
			return nil, errUnknownPartition
		}
		for j := range t.Partitions {
			p := &t.Partitions[j]
			o := Offset{Offset: p.Offset, LeaderEpoch: -1}
			if req.Version >= 2 {
				o.LeaderEpoch = p.LeaderEpoch
			}
			cs = c.accept(cs, t.Topic, p.Partition, o, p.Metadata)
		}
	}
	return cs, 0
}

func (c *txnRequests) txnCommitResponse(req *kmsg.TxnOffsetCommitRequest, code int16) *kmsg.TxnOffsetCommitResponse {
	resp := req.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
	resp.Topics = make([]kmsg.TxnOffsetCommitResponseTopic, 0, len(req.Topics))
	for i := range req.Topics {
		t := &req.Topics[i]
		rt := kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic}
		rt.Partitions = make([]kmsg.TxnOffsetCommitResponseTopicPartition, 0, len(t.Partitions))
		for j := range t.Partitions {
			rp := kmsg.TxnOffsetCommitResponseTopicPartition{Partition: t.Partitions[j].Partition, ErrorCode: code}
			if code == 0 {
				rp.ErrorCode = c.metadataError(t.Partitions[j].Metadata)
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

// Mark ends transactions in this shard. done gets nil once all markers are applied, now or before, or an error, after
// which the markers must be sent again. It must not block.
func (c *txnRequests) Mark(ms []txnmarker.Marker, done func(error)) {
	c.shard.Do(func() {
		err := c.shard.Err()
		if err == nil {
			ms = c.sm.notEnded(ms)
		}
		if err != nil || len(ms) == 0 {
			c.shard.Later(func() { done(err) })
			return
		}
		c.propose(encodeMarkers(c.nowMs(), ms), done)
	})
}

// notEnded returns the markers that are not applied yet.
func (m *StateMachine) notEnded(ms []txnmarker.Marker) []txnmarker.Marker {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var out []txnmarker.Marker
	for _, k := range ms {
		if p, ok := m.st.producers.Get(k.ProducerID); !ok || k.After(p.ended) {
			out = append(out, k)
		}
	}
	return out
}

// Open returns the transactions that have been open here for at least a time, as markers without an outcome. It must be
// called from time to time, because the time of a transaction begins with the first call that sees it.
func (c *txnRequests) Open(olderThan time.Duration) []txnmarker.Marker {
	var old []txnmarker.Marker
	c.shard.Do(func() {
		if c.shard.Err() != nil {
			return
		}
		now, seen := time.Now(), map[txnmarker.TxnRef]time.Time{}
		for _, m := range c.sm.OpenMarkers() {
			since, known := c.openFrom[m.TxnRef]
			if !known {
				since = now
			}
			seen[m.TxnRef] = since
			if now.Sub(since) >= olderThan {
				old = append(old, m)
			}
		}
		c.openFrom = seen
	})
	return old
}

// PendingGroups returns the consumer groups for which a producer's open transaction has offsets here, in order. It is
// empty if another replica leads.
func (c *txnRequests) PendingGroups(producer int64) []string {
	if !c.Ready() {
		return nil
	}
	var groups []string
	prefix := producerKey(producer, "")
	c.sm.view().pendingOf.Ascend(prefix, func(k string, _ bool) bool {
		partition, ok := strings.CutPrefix(k, prefix)
		if ok {
			groups = append(groups, decodeKey(partition).group)
		}
		return ok
	})
	return sortedSet(groups)
}
