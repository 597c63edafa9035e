package txn

import (
	"bytes"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/txnmarker"
)

// shardLog is the log of a shard with its state. Each entry is applied at once.
type shardLog struct {
	t     testing.TB
	st    *state
	term  ident.Term
	index ident.Index
	ms    int64
	spare int64 // the last spare producer id
}

func newShardLog(t testing.TB) *shardLog {
	return &shardLog{t: t, st: newState(), term: 1, ms: 1000, spare: 99}
}

func (l *shardLog) apply(data []byte) result {
	l.t.Helper()
	l.index++
	res, err := l.st.apply(raftgroup.Entry{Term: l.term, Index: l.index, Data: data})
	if err != nil {
		l.t.Fatal(err)
	}
	return res
}

// init proposes an InitProducerId request; noProducer is a new instance.
func (l *shardLog) init(previous Producer) result {
	l.t.Helper()
	l.spare++
	return l.apply(encodeInit(l.ms,
		&initEntry{request: request{id: "a"}, previous: previous, timeoutMs: 60_000, spare: l.spare}))
}

func (l *shardLog) enlist(p Producer, gs ...ident.RaftGroupID) result {
	l.t.Helper()
	return l.apply(encodeEnlist(l.ms, &enlistEntry{request: request{id: "a"}, producer: p, participants: gs}))
}

func (l *shardLog) end(p Producer, commit, bump bool) result {
	l.t.Helper()
	l.spare++
	return l.apply(encodeEnd(l.ms,
		&endEntry{request: request{id: "a"}, producer: p, commit: commit, bump: bump, spare: l.spare}))
}

// expire lets the last transaction time out.
func (l *shardLog) expire() result {
	l.t.Helper()
	return l.apply(encodeExpire(l.ms, &expireEntry{id: "a", number: l.st.txn("a").Number}))
}

// settle lets all participants of the last transaction apply their markers.
func (l *shardLog) settle() {
	l.t.Helper()
	l.apply(encodeSettled(l.ms, []txnmarker.Number{l.st.txn("a").Number}))
}

// setEpoch continues with another epoch, as after many transactions.
func (l *shardLog) setEpoch(epoch int16) Producer {
	t := *l.st.txn("a")
	t.Producer.Epoch = epoch
	l.st.put(t)
	return t.Producer
}

func stateBytes(t testing.TB, st *state) []byte {
	t.Helper()
	var b bytes.Buffer
	n, err := st.WriteTo(&b)
	if err != nil || n != int64(b.Len()) {
		t.Fatalf("write: %d of %d, %v", n, b.Len(), err)
	}
	return b.Bytes()
}
