package txn

import (
	"encoding/binary"
	"math"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/coordinator/shard"
	"chronik/internal/storage/txnmarker"
)

// entryKind is the kind of an entry of a shard's log (docs/internals/formats/txn.md), which begins as all shard entries
// do. The time in it is that of StateMachine.Now.
type entryKind byte

const (
	kindInit    entryKind = 1
	kindEnlist  entryKind = 2
	kindEnd     entryKind = 3
	kindExpire  entryKind = 4
	kindSettled entryKind = 5
	kindForget  entryKind = 6
	kindCluster entryKind = 7
	// kindEnlistEarly is kindEnlist that may begin a transaction while the id's last one is not settled.
	kindEnlistEarly entryKind = 8

	lastKind = kindEnlistEarly
)

// Producer is a producer id with one of its epochs.
type Producer struct {
	ID    int64
	Epoch int16
}

var noProducer = Producer{-1, -1}

// The epochs of a producer id. A client gets at most lastEpoch. The next epoch is used up: no client has it, and
// InitProducerId replaces the producer id.
const (
	usedUp    int16 = math.MaxInt16
	lastEpoch       = usedUp - 1
)

// request is the common part of the entries that a client's request causes.
type request struct {
	id string // the transactional id
	// settled is the number of the id's last transaction if every participant has applied its marker; else zero.
	settled txnmarker.Number
}

// initEntry is an InitProducerId request.
type initEntry struct {
	request
	previous  Producer // the client's producer until now (KIP-360); noProducer: it is a new instance
	timeoutMs int32
	spare     int64 // a new producer id
}

// enlistEntry adds participants to the transaction, or begins one.
type enlistEntry struct {
	request
	producer     Producer
	participants []ident.RaftGroupID // they ascend; at least one
	early        bool                // kindEnlistEarly
}

// endEntry is an EndTxn request.
type endEntry struct {
	request
	producer Producer
	commit   bool
	// bump: the client gets a new epoch for each transaction (KIP-890 part 2).
	bump bool
	// spare is a new producer id. Only an end with bump at lastEpoch needs it; else it may be -1.
	spare int64
}

// expireEntry aborts a transaction that lasts too long, unless it has ended.
type expireEntry struct {
	id     string
	number txnmarker.Number
}

// forgetEntry removes transactional ids that are idle and were not used after beforeMs.
type forgetEntry struct {
	beforeMs int64
	ids      []string
}

func appendRequest(b []byte, r request) []byte {
	return appendNumber(codec.AppendBytes(b, r.id), r.settled)
}

func (r *reader) request() request { return request{id: r.id(), settled: r.number(true)} }

func encodeInit(nowMs int64, e *initEntry) []byte {
	b := appendProducer(appendRequest(shard.NewEntry(kindInit, nowMs), e.request), e.previous)
	b = binary.AppendUvarint(b, uint64(e.timeoutMs))
	return binary.BigEndian.AppendUint64(b, uint64(e.spare))
}

func decodeInit(r *reader) *initEntry {
	e := &initEntry{
		request: r.request(), previous: r.producer(true), timeoutMs: int32(r.milliseconds("timeout", math.MaxInt32)),
	}
	at := r.Offset()
	if e.spare = int64(r.U64("spare producer id")); e.spare < 0 {
		r.Fail(at, "spare producer id %d", e.spare)
	}
	return e
}

func encodeEnlist(nowMs int64, e *enlistEntry) []byte {
	kind := kindEnlist
	if e.early {
		kind = kindEnlistEarly
	}
	return appendParticipants(appendProducer(appendRequest(shard.NewEntry(kind, nowMs), e.request), e.producer),
		e.participants)
}

func decodeEnlist(r *reader, early bool) *enlistEntry {
	e := &enlistEntry{request: r.request(), producer: r.producer(false), early: early}
	at := r.Offset()
	if e.participants = r.participants(); len(e.participants) == 0 {
		r.Fail(at, "no participants")
	}
	return e
}

func encodeEnd(nowMs int64, e *endEntry) []byte {
	b := appendProducer(appendRequest(shard.NewEntry(kindEnd, nowMs), e.request), e.producer)
	return binary.BigEndian.AppendUint64(codec.AppendFlag(codec.AppendFlag(b, e.commit), e.bump), uint64(e.spare))
}

func decodeEnd(r *reader) *endEntry {
	e := &endEntry{
		request: r.request(), producer: r.producer(false), commit: r.Flag("commit"), bump: r.Flag("new epoch"),
	}
	at := r.Offset()
	if e.spare = int64(r.U64("spare producer id")); e.spare < -1 ||
		(e.spare < 0 && e.bump && e.producer.Epoch >= lastEpoch) {
		r.Fail(at, "spare producer id %d", e.spare)
	}
	return e
}

func encodeExpire(nowMs int64, e *expireEntry) []byte {
	return appendNumber(codec.AppendBytes(shard.NewEntry(kindExpire, nowMs), e.id), e.number)
}

func decodeExpire(r *reader) *expireEntry { return &expireEntry{id: r.id(), number: r.number(false)} }

// encodeSettled names transactions whose participants have all applied their markers.
func encodeSettled(nowMs int64, ns []txnmarker.Number) []byte {
	b := binary.AppendUvarint(shard.NewEntry(kindSettled, nowMs), uint64(len(ns)))
	for _, n := range ns {
		b = appendNumber(b, n)
	}
	return b
}

func decodeSettled(r *reader) []txnmarker.Number {
	ns := make([]txnmarker.Number, r.CountUvarint(16, "transactions"))
	for i := range ns {
		ns[i] = r.number(false)
	}
	return ns
}

func encodeForget(nowMs int64, e *forgetEntry) []byte {
	b := binary.AppendUvarint(shard.NewEntry(kindForget, nowMs), uint64(e.beforeMs))
	b = binary.AppendUvarint(b, uint64(len(e.ids)))
	for _, id := range e.ids {
		b = codec.AppendBytes(b, id)
	}
	return b
}

func decodeForget(r *reader) *forgetEntry {
	e := &forgetEntry{beforeMs: r.milliseconds("time", math.MaxInt64)}
	e.ids = make([]string, r.CountUvarint(2, "transactional ids"))
	for i := range e.ids {
		e.ids[i] = r.id()
	}
	return e
}

// encodeCluster names the cluster. If the state is from another one, no producer id continues (correctness rule T20).
func encodeCluster(nowMs int64, cluster string) []byte {
	return codec.AppendBytes(shard.NewEntry(kindCluster, nowMs), cluster)
}
