package group

import (
	"encoding/binary"
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/coordinator/shard"
	"chronik/internal/storage/txnmarker"
)

// producer is the state of a transactional producer in a shard. It is immutable.
type producer struct {
	// open is the producer's open transaction in this shard; zero: none. epoch is the producer's epoch in it.
	open  txnmarker.TxnRef
	epoch int16
	// ended is the highest number of its transactions that have ended here; zero: none.
	ended txnmarker.Number
	// activeMs is the leader's time at its last entry.
	activeMs int64
}

// pendingOffset is an offset that takes effect when its producer's transaction commits.
type pendingOffset struct {
	producer int64
	offset   *Offset
}

// producerKey orders pending offsets by producer and partition: [8 bytes producer id][offsetKey.encode].
func producerKey(id int64, partition string) string {
	return string(binary.BigEndian.AppendUint64(make([]byte, 0, 8+len(partition)), uint64(id))) + partition
}

// hold adds pending offsets. It changes nothing if it returns an error.
func (s *state) hold(e *txnCommit, nowMs int64) error {
	p := producer{}
	if old, ok := s.producers.Get(e.producer); ok {
		p = *old
	}
	switch meta := s.meta(e.group); {
	case !e.txnRef.After(p.ended):
		return errEnded
	case !p.open.IsZero() && p.open != e.txnRef:
		return errOtherOpen
	case e.generation >= 0 && (meta == nil || e.generation < meta.Generation): // correctness rule T13
		return errOldGeneration
	}
	p.open, p.epoch, p.activeMs = e.txnRef, e.epoch, nowMs
	s.producers.Set(e.producer, &p)
	for i := range e.offsets {
		c := &e.offsets[i]
		o := c.offset
		s.addPending(offsetKey{e.group, c.topic, c.partition}, pendingOffset{e.producer, &o})
	}
	return nil
}

// addPending adds the newest pending offset of a partition. It replaces that of the same producer.
func (s *state) addPending(k offsetKey, p pendingOffset) {
	key := k.encode()
	old, had := s.pending.Get(key)
	now := make([]pendingOffset, 0, len(old)+1)
	for _, o := range old {
		if o.producer != p.producer {
			now = append(now, o)
		}
	}
	s.pending.Set(key, append(now, p))
	s.pendingOf.Set(producerKey(p.producer, key), true)
	if !had {
		s.count(k.group, 0, 1)
	}
}

// removePending removes the pending offsets from, inclusive, to, exclusive, of a partition.
func (s *state) removePending(k offsetKey, from, to int) {
	key := k.encode()
	old, _ := s.pending.Get(key)
	for _, o := range old[from:to] {
		s.pendingOf.Delete(producerKey(o.producer, key))
	}
	if to-from < len(old) {
		s.pending.Set(key, slices.Concat(old[:from], old[to:]))
		return
	}
	s.pending.Delete(key)
	s.count(k.group, 0, -1)
}

// dropPending removes the pending offsets of a partition that were sent until a time (correctness rule T14).
func (s *state) dropPending(k offsetKey, untilMs int64) {
	if s.pending.Len() == 0 {
		return
	}
	ps, _ := s.pending.Get(k.encode())
	n := 0 // they are ordered by time
	for n < len(ps) && ps[n].offset.CommitMs <= untilMs {
		n++
	}
	if n > 0 {
		s.removePending(k, 0, n)
	}
}

// end ends a transaction for good. A marker that was applied before changes nothing.
func (s *state) end(m txnmarker.Marker, nowMs int64) {
	p := producer{}
	if old, ok := s.producers.Get(m.ProducerID); ok {
		p = *old
	}
	if !m.After(p.ended) {
		return
	}
	if !p.open.IsZero() && !p.open.After(m.Number) {
		s.settle(m.ProducerID, m.Commit && p.open == m.TxnRef)
		p.open, p.epoch = txnmarker.TxnRef{}, 0
	}
	p.ended, p.activeMs = m.Number, nowMs
	s.producers.Set(m.ProducerID, &p)
}

// settle commits or removes all pending offsets of a producer.
func (s *state) settle(id int64, commit bool) {
	prefix := producerKey(id, "")
	var keys []string
	s.pendingOf.Ascend(prefix, func(k string, _ bool) bool {
		if k[:len(prefix)] != prefix {
			return false
		}
		keys = append(keys, k[len(prefix):])
		return true
	})
	for _, key := range keys {
		k := decodeKey(key)
		ps, _ := s.pending.Get(key)
		i := slices.IndexFunc(ps, func(p pendingOffset) bool { return p.producer == id })
		if !commit {
			s.removePending(k, i, i+1)
			continue
		}
		if _, had := s.offsets.Set(key, ps[i].offset); !had {
			s.count(k.group, 1, 0)
		}
		s.removePending(k, 0, i+1) // the older ones of other producers would come too late
	}
}

// count adds to the numbers of committed and of pending offsets of a consumer group. One of which nothing is left is
// removed.
func (s *state) count(group string, offsets, pending int) {
	g := groupState{}
	if old := s.group(group); old != nil {
		g = *old
	}
	g.offsets += offsets
	g.pending += pending
	g.followed = g.followed && g.offsets > 0 && g.pending == 0
	if g == (groupState{}) {
		s.groups.Delete(group)
		return
	}
	s.groups.Set(group, &g)
}

// forget removes a producer whose newest transaction has this number and has ended.
func (s *state) forget(id int64, ended txnmarker.Number) {
	if p, ok := s.producers.Get(id); ok && p.open.IsZero() && p.ended == ended {
		s.producers.Delete(id)
	}
}

// txnCommit is the content of a kindPending entry.
type txnCommit struct {
	txnRef   txnmarker.TxnRef
	producer int64
	epoch    int16
	// generation is the committing member's; -1: the client names no member.
	generation int32
	group      string
	offsets    []committed
}

func encodeTxnCommit(nowMs int64, e *txnCommit) []byte {
	return appendTxnCommit(shard.NewEntry(kindPending, nowMs), e)
}

func appendTxnCommit(b []byte, e *txnCommit) []byte {
	b = e.txnRef.Append(b)
	b = binary.BigEndian.AppendUint64(b, uint64(e.producer))
	b = binary.BigEndian.AppendUint16(b, uint16(e.epoch))
	b = binary.AppendVarint(b, int64(e.generation))
	return appendCommits(b, e.group, e.offsets)
}

func decodeTxnCommit(r *reader, nowMs int64) *txnCommit {
	e := &txnCommit{txnRef: txnmarker.Read(&r.Reader)}
	e.producer, e.epoch = readProducer(r)
	e.generation = r.int32("generation")
	e.group, e.offsets = readCommits(r, nowMs)
	return e
}

func readProducer(r *reader) (id int64, epoch int16) {
	at := r.Offset()
	id, epoch = int64(r.U64("producer id")), int16(r.U16("producer epoch"))
	if id < 0 || epoch < 0 {
		r.Fail(at, "producer %d with epoch %d", id, epoch)
	}
	return id, epoch
}

func encodeMarkers(nowMs int64, ms []txnmarker.Marker) []byte {
	return txnmarker.AppendMarkers(shard.NewEntry(kindMarkers, nowMs), ms)
}

// forgotten is one producer of a kindForget entry.
type forgotten struct {
	producer int64
	ended    txnmarker.Number
}

func encodeForget(nowMs int64, fs []forgotten) []byte {
	b := binary.AppendUvarint(shard.NewEntry(kindForget, nowMs), uint64(len(fs)))
	for _, f := range fs {
		b = appendNumber(binary.BigEndian.AppendUint64(b, uint64(f.producer)), f.ended)
	}
	return b
}

func decodeForget(r *reader) []forgotten {
	fs := make([]forgotten, r.CountUvarint(10, "producers"))
	for i := range fs {
		fs[i] = forgotten{int64(r.U64("producer id")), readNumber(r)}
	}
	return fs
}

func appendNumber(b []byte, n txnmarker.Number) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(b, uint64(n.Term)), uint64(n.Index))
}

func readNumber(r *reader) txnmarker.Number {
	return txnmarker.Number{Term: ident.Term(r.Uvarint("term")), Index: ident.Index(r.Uvarint("index"))}
}
