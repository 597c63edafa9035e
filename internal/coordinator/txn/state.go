package txn

import (
	"encoding/binary"
	"iter"

	"chronik/internal/base/ident"
	"chronik/internal/base/ordered"
	"chronik/internal/coordinator/shard"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/txnmarker"
)

// Phase is the phase of a transactional id.
type Phase uint8

// A transactional id is idle until a transaction begins. The entry that ends the transaction decides its outcome. The
// id is idle again when every participant has applied its marker.
const (
	PhaseIdle Phase = iota
	PhaseOpen
	PhaseCommitting
	PhaseAborting
)

// String returns the name of the phase.
func (p Phase) String() string { return [...]string{"idle", "open", "committing", "aborting"}[p] }

// Decided reports whether the outcome is decided and not settled: markers are on their way.
func (p Phase) Decided() bool { return p == PhaseCommitting || p == PhaseAborting }

// Txn is the replicated state of a transactional id. It is immutable: a change makes a new one.
type Txn struct {
	ID string
	// Producer is the client's current producer. A request with another one is refused. Its epoch may be usedUp.
	Producer  Producer
	TimeoutMs int32
	Phase     Phase
	// SinceMs is the shard's time at which the transaction began, the outcome was decided or, if the id is idle, the
	// id was last used.
	SinceMs int64

	// Number is the last transaction, also after it was settled; zero if there was none.
	Number txnmarker.Number
	// Committed is the outcome of the transaction Number, after it was decided.
	Committed bool
	// Participants ascend. They are nil if the id is idle.
	Participants []ident.RaftGroupID
	// markedAs and coordinator are the producer and the coordinator's term in the markers of a decided transaction.
	markedAs    Producer
	coordinator int32
	// next is the id's next transaction, if it began while this one is decided and not settled.
	next nextTxn

	// answered is the request that a client may repeat: the answer is then the same.
	answered answered
}

// nextTxn is a transaction that waits until the id's last one is settled. Until then nobody has its TxnRef (correctness
// rule T5).
type nextTxn struct {
	number       txnmarker.Number // zero: there is none
	askedMs      int64            // the shard's time of the last entry that asks for its TxnRef
	participants []ident.RaftGroupID
}

// longestWait bounds the time from the last entry that asks for a next transaction until that gets its TxnRef. A client
// waits for holdTime, and a later request makes a new entry if the last one is that old.
const longestWait = 2 * holdTime

// settled returns the state of a decided transaction's id after every participant has applied its marker. The log may
// learn this much later than the client of the next transaction, if leaders die meanwhile. This does not extend its
// timeout.
func (t *Txn) settled(ms int64) *Txn {
	n := *t
	n.Phase, n.SinceMs, n.Participants = PhaseIdle, ms, nil
	n.markedAs, n.coordinator, n.next = Producer{}, 0, nextTxn{}
	if !t.next.number.IsZero() {
		n.Phase = PhaseOpen
		n.Number = t.next.number
		n.Committed = false
		n.Participants = t.next.participants
		n.SinceMs = min(ms, t.next.askedMs+longestWait.Milliseconds())
	}
	return &n
}

// answered is the last request of a client that changed Txn.Producer or ended the transaction. A new instance of the
// client clears it.
type answered struct {
	request  answeredRequest
	producer Producer // of the request
}

type answeredRequest uint8

const (
	answeredNone answeredRequest = iota
	answeredInit
	answeredCommit
	answeredAbort
	// answeredTimeout is not a request: the coordinator has aborted the transaction, which the client does not know
	// yet. Its abort succeeds, its commit does not.
	answeredTimeout
)

// Marker returns the marker that ends a decided transaction in its participants. shard is the number of the shard.
func (t *Txn) Marker(shard int32) txnmarker.Marker {
	return txnmarker.Marker{
		TxnRef:     txnmarker.TxnRef{Shard: shard, Number: t.Number},
		ProducerID: t.markedAs.ID, Epoch: t.markedAs.Epoch, Commit: t.Committed, Coordinator: t.coordinator,
	}
}

// state is the replicated state in copy-on-write trees: clone is O(1). The values in the trees are immutable.
type state struct {
	txns *ordered.Map[string, *Txn]
	// busy has those that are not idle, by numberKey. So a new leader need not read the others.
	busy *ordered.Map[string, *Txn]
	// nowMs is the highest time of any entry: time never goes back.
	nowMs int64
	// cluster is the id of the cluster in which the producer ids are valid.
	cluster string
	// bytes estimates the memory of txns. Apply never reads it.
	bytes int64
}

func newState() *state {
	return &state{txns: &ordered.Map[string, *Txn]{}, busy: &ordered.Map[string, *Txn]{}}
}

// numberKey sorts like the numbers of transactions.
func numberKey(n txnmarker.Number) string {
	var b [16]byte
	binary.BigEndian.PutUint64(b[:8], uint64(n.Term))
	binary.BigEndian.PutUint64(b[8:], uint64(n.Index))
	return string(b[:])
}

func (s *state) clone() *state {
	return &state{txns: s.txns.Copy(), busy: s.busy.Copy(), nowMs: s.nowMs, cluster: s.cluster, bytes: s.bytes}
}

// txn returns the state of a transactional id; nil if it is unknown.
func (s *state) txn(id string) *Txn {
	t, _ := s.txns.Get(id)
	return t
}

// numbered returns the transactional id whose transaction has this number and is not settled; nil if there is none.
func (s *state) numbered(n txnmarker.Number) *Txn {
	t, _ := s.busy.Get(numberKey(n))
	return t
}

// all iterates over all transactional ids, in order.
func (s *state) all() iter.Seq[*Txn] {
	return func(yield func(*Txn) bool) {
		s.txns.Scan(func(_ string, t *Txn) bool { return yield(t) })
	}
}

// unsettled iterates over the transactions that are open or not settled, the oldest first.
func (s *state) unsettled() iter.Seq[*Txn] {
	return func(yield func(*Txn) bool) {
		s.busy.Scan(func(_ string, t *Txn) bool { return yield(t) })
	}
}

// put stores the new state of a transactional id.
func (s *state) put(t Txn) result {
	old, _ := s.txns.Set(t.ID, &t)
	if old == nil {
		s.bytes += sizeOf(t.ID)
	}
	if old != nil && old.Phase != PhaseIdle {
		s.busy.Delete(numberKey(old.Number))
	}
	if t.Phase != PhaseIdle {
		s.busy.Set(numberKey(t.Number), &t)
	}
	return result{&t, nil}
}

// position is that of an entry in the log, with the shard's time.
type position struct {
	txnmarker.Number
	ms int64
}

// result is the Result of an entry: the state of its transactional id afterwards, and the answer to the client. The
// answer CONCURRENT_TRANSACTIONS means that the same entry will succeed when the last transaction is settled.
type result struct {
	txn *Txn  // nil: the id is unknown, or the entry is not about one id
	err error // a *kerr.Error, or that of an entry that does not decode
}

// apply applies one entry. An entry that does not decode changes nothing.
func (s *state) apply(e raftgroup.Entry) (result, error) {
	r := newReader(e.Data)
	kind, nowMs := shard.ReadHeader(&r.Reader, lastKind)
	if nowMs < 0 {
		r.Fail(r.Offset(), "time %d", nowMs)
	}
	if err := r.Err(); err != nil {
		return result{}, err
	}
	change := s.read(kind, &r)
	if err := r.End(); err != nil {
		return result{}, err
	}
	s.nowMs = max(nowMs, s.nowMs)
	return change(position{txnmarker.Number{Term: e.Term, Index: e.Index}, s.nowMs}), nil
}

// read reads the content of an entry and returns the change that it makes.
func (s *state) read(kind entryKind, r *reader) func(position) result {
	switch kind {
	case kindInit:
		e := decodeInit(r)
		return func(at position) result { s.settle(e.settled, at); return s.init(e, at) }
	case kindEnlist, kindEnlistEarly:
		e := decodeEnlist(r, kind == kindEnlistEarly)
		return func(at position) result { s.settle(e.settled, at); return s.enlist(e, at) }
	case kindEnd:
		e := decodeEnd(r)
		return func(at position) result { s.settle(e.settled, at); return s.end(e, at) }
	case kindExpire:
		e := decodeExpire(r)
		return func(at position) result { return s.expire(e, at) }
	case kindSettled:
		ns := decodeSettled(r)
		return func(at position) result {
			for _, n := range ns {
				s.settle(n, at)
			}
			return result{}
		}
	case kindForget:
		e := decodeForget(r)
		return func(position) result { s.forget(e); return result{} }
	default:
		cluster := r.str("cluster")
		return func(at position) result { s.moveTo(cluster, at); return result{} }
	}
}
