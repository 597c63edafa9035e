package txn

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/ident"
	"chronik/internal/storage/txnmarker"
)

// TestEpochsRunOut: no client gets the epoch 32,767, and no producer id is stuck (correctness rule T19).
func TestEpochsRunOut(t *testing.T) {
	begin := func() (*shardLog, Producer) {
		l := newShardLog(t)
		l.init(noProducer)
		p := l.setEpoch(lastEpoch)
		l.enlist(p, 5)
		return l, p
	}
	t.Run("the client commits", func(t *testing.T) {
		l, p := begin()
		res := l.end(p, true, true)
		next := Producer{l.spare, 0}
		if m := res.txn.Marker(3); res.txn.Producer != next || m.ProducerID != p.ID || m.Epoch != usedUp {
			t.Errorf("%+v, marker %+v", res.txn, m)
		}
		if again := l.end(p, true, true); again.err != nil || again.txn.Producer != next {
			t.Errorf("repeated: %+v, %v", again.txn, again.err)
		}
	})
	t.Run("the transaction expires", func(t *testing.T) {
		l, p := begin()
		if res := l.expire(); res.txn.Producer != (Producer{p.ID, usedUp}) {
			t.Errorf("%+v", res.txn)
		}
		if err := l.end(p, true, true).err; !errors.Is(err, kerr.ProducerFenced) {
			t.Errorf("a late commit: %v", err)
		}
		l.settle()
		if err := l.enlist(Producer{p.ID, usedUp}, 5).err; !errors.Is(err, kerr.ProducerFenced) {
			t.Errorf("a request with the epoch of no client: %v", err)
		}
		if res := l.init(noProducer); res.txn.Producer != (Producer{l.spare, 0}) {
			t.Errorf("%+v, %v", res.txn, res.err)
		}
	})
	t.Run("the client asks for a new epoch", func(t *testing.T) {
		l, p := begin()
		l.init(p)
		l.settle()
		res := l.init(p)
		next := Producer{l.spare, 0}
		if res.err != nil || res.txn.Producer != next {
			t.Errorf("%+v, %v", res.txn, res.err)
		}
		if again := l.init(p); again.err != nil || again.txn.Producer != next {
			t.Errorf("repeated: %+v, %v", again.txn, again.err)
		}
	})
}

// TestAnAbortRaisesTheEpochOnce: also if the client has caused it with InitProducerId and asks again (KIP-360).
func TestAnAbortRaisesTheEpochOnce(t *testing.T) {
	l := newShardLog(t)
	p := l.init(noProducer).txn.Producer
	l.enlist(p, 5)
	for range 2 {
		if err := l.init(p).err; !errors.Is(err, kerr.ConcurrentTransactions) {
			t.Errorf("before the transaction is settled: %v", err)
		}
	}
	l.settle()
	for range 2 {
		if res := l.init(p); res.err != nil || res.txn.Producer != (Producer{p.ID, p.Epoch + 1}) {
			t.Errorf("%+v, %v", res.txn, res.err)
		}
	}
	p.Epoch++
	l.enlist(p, 5)
	if res := l.init(Producer{p.ID, p.Epoch - 1}); res.err != nil || res.txn.Phase != PhaseOpen {
		t.Errorf("a repeated request that is late: %+v, %v", res.txn, res.err)
	}
	if res := l.expire(); res.txn.Producer.Epoch != p.Epoch+1 || res.txn.Marker(0).Epoch != p.Epoch+1 {
		t.Errorf("%+v", res.txn)
	}
}

func TestATransactionKeepsItsNumberAndStart(t *testing.T) {
	l := newShardLog(t)
	p := l.init(noProducer).txn.Producer
	l.enlist(p, 5, 9)
	number, start := txnmarker.Number{Term: 1, Index: l.index}, l.ms
	l.term, l.ms = 2, l.ms+10
	x := l.enlist(p, 3, 9).txn
	if x.Number != number || x.SinceMs != start || !slices.Equal(x.Participants, []ident.RaftGroupID{3, 5, 9}) {
		t.Errorf("%+v", x)
	}
	x = l.end(p, true, false).txn
	want := txnmarker.Marker{
		TxnRef: txnmarker.TxnRef{Shard: 4, Number: number}, ProducerID: p.ID, Epoch: p.Epoch, Commit: true,
		Coordinator: 2,
	}
	if m := x.Marker(4); m != want {
		t.Errorf("marker %+v, want %+v", m, want)
	}
}

// TestTheFirstEndDecides: an expiry that was proposed before the commit and comes after it has no effect, and the other
// way round (correctness rule T1).
func TestTheFirstEndDecides(t *testing.T) {
	l := newShardLog(t)
	p := l.init(noProducer).txn.Producer
	l.enlist(p, 5)
	l.end(p, true, false)
	if x := l.expire().txn; x.Phase != PhaseCommitting || x.Producer != p {
		t.Errorf("%+v", x)
	}
	first := l.st.txn("a").Number
	l.settle()
	l.enlist(p, 5)
	if x := l.apply(encodeExpire(l.ms, &expireEntry{"a", first})).txn; x.Phase != PhaseOpen {
		t.Errorf("the expiry of the last transaction ended the next one: %+v", x)
	}
	l.apply(encodeSettled(l.ms, []txnmarker.Number{l.st.txn("a").Number}))
	if x := l.expire().txn; x.Phase != PhaseAborting {
		t.Errorf("%+v", x)
	}
	if err := l.end(p, true, false).err; !errors.Is(err, kerr.ProducerFenced) {
		t.Errorf("a late commit: %v", err)
	}
}

// TestTheNextRequestSettles: a request can name the last transaction as settled, so that this needs no entry of its
// own.
func TestTheNextRequestSettles(t *testing.T) {
	l := newShardLog(t)
	p := l.init(noProducer).txn.Producer
	l.enlist(p, 5)
	first := l.end(p, true, true).txn
	e := &enlistEntry{
		request: request{"a", first.Number}, producer: first.Producer, participants: []ident.RaftGroupID{6},
	}
	if res := l.apply(encodeEnlist(l.ms, e)); res.err != nil || res.txn.Phase != PhaseOpen ||
		!res.txn.Number.After(first.Number) {
		t.Errorf("%+v, %v", res.txn, res.err)
	}
	if res := l.apply(encodeEnlist(l.ms, e)); res.txn.Phase != PhaseOpen || len(res.txn.Participants) != 1 {
		t.Errorf("repeated: %+v, %v", res.txn, res.err)
	}
}

// TestAnotherClusterGetsNewProducerIDs: after a recovery, open transactions are aborted and no producer id from before
// continues (correctness rule T20).
func TestAnotherClusterGetsNewProducerIDs(t *testing.T) {
	for _, phase := range []Phase{PhaseIdle, PhaseOpen, PhaseCommitting} {
		l := newShardLog(t)
		l.apply(encodeCluster(l.ms, "old"))
		p := l.init(noProducer).txn.Producer
		if phase != PhaseIdle {
			l.enlist(p, 5)
		}
		if phase == PhaseCommitting {
			l.end(p, true, false)
		}
		l.apply(encodeCluster(l.ms, "old"))
		if x := l.st.txn("a"); x.Producer != p || x.Phase != phase {
			t.Errorf("%v: the same cluster changed %+v", phase, x)
		}
		l.apply(encodeCluster(l.ms, "new"))
		x := l.st.txn("a")
		if want := map[Phase]Phase{PhaseOpen: PhaseAborting, PhaseCommitting: PhaseCommitting}[phase]; x.Phase != want {
			t.Errorf("%v became %v", phase, x.Phase)
		}
		if err := l.end(p, true, false).err; !errors.Is(err, kerr.ProducerFenced) {
			t.Errorf("%v: a request with the old producer id: %v", phase, err)
		}
		if phase != PhaseIdle {
			l.settle()
		}
		if res := l.init(noProducer); res.txn.Producer != (Producer{l.spare, 0}) {
			t.Errorf("%v: %+v, %v", phase, res.txn, res.err)
		}
	}
}

// TestTimeOfTheNextTransaction: if leaders die, the log may learn late that the next transaction could begin. Its
// timeout does not wait for that, but it begins after the client can have the TxnRef.
func TestTimeOfTheNextTransaction(t *testing.T) {
	for late, want := range map[int64]int64{
		100: 100, longestWait.Milliseconds(): longestWait.Milliseconds(), 60_000: longestWait.Milliseconds(),
	} {
		l := newShardLog(t)
		p := l.init(noProducer).txn.Producer
		l.enlist(p, 5)
		last := l.end(p, true, true).txn
		l.apply(encodeEnlist(l.ms, &enlistEntry{
			request: request{id: "a"}, producer: last.Producer, participants: []ident.RaftGroupID{6}, early: true,
		}))
		asked := l.ms
		l.ms += late
		restored, err := readState(stateBytes(t, l.st))
		if err != nil {
			t.Fatal(err)
		}
		l.st = restored
		l.settle()
		if x := l.st.txn("a"); x.Phase != PhaseOpen || x.SinceMs-asked != want {
			t.Errorf("settled after %d ms: %+v", late, x)
		}
	}
}

// TestAnotherClusterAbortsTheNextTransaction: after a recovery, a transaction that began before the id's last one was
// settled is aborted in its own participants (correctness rule T20).
func TestAnotherClusterAbortsTheNextTransaction(t *testing.T) {
	l := newShardLog(t)
	l.apply(encodeCluster(l.ms, "old"))
	p := l.init(noProducer).txn.Producer
	l.enlist(p, 5)
	last := l.end(p, true, true).txn
	next := l.apply(encodeEnlist(l.ms,
		&enlistEntry{
			request: request{id: "a"}, producer: last.Producer, participants: []ident.RaftGroupID{6},
			early: true,
		})).txn.next
	l.apply(encodeCluster(l.ms, "new"))
	if x := l.st.txn("a"); x.Number != last.Number || !x.Committed {
		t.Errorf("the last transaction: %+v", x)
	}
	restored, err := readState(stateBytes(t, l.st))
	if err != nil {
		t.Fatal(err)
	}
	l.st = restored
	l.settle()
	x := l.st.txn("a")
	if x.Phase != PhaseAborting || x.Number != next.number || !slices.Equal(x.Participants, next.participants) ||
		x.Marker(0).Commit {
		t.Errorf("the next transaction: %+v", x)
	}
	l.settle()
	if res := l.init(noProducer); res.txn.Phase != PhaseIdle || res.txn.Producer != (Producer{l.spare, 0}) {
		t.Errorf("%+v, %v", res.txn, res.err)
	}
}

// TestForgetSparesUsedIDs: an id that was used after the leader's scan stays.
func TestForgetSparesUsedIDs(t *testing.T) {
	l := newShardLog(t)
	forget := func(beforeMs int64) bool {
		l.apply(encodeForget(l.ms, &forgetEntry{beforeMs, []string{"a", "unknown"}}))
		return l.st.txn("a") == nil
	}
	p := l.init(noProducer).txn.Producer
	l.enlist(p, 5)
	if forget(l.ms) {
		t.Fatal("an open transaction was forgotten")
	}
	l.end(p, true, false)
	scanned := l.ms
	l.ms++
	l.settle()
	if forget(scanned) {
		t.Fatal("a used id was forgotten")
	}
	if !forget(l.ms) {
		t.Error("an unused id was not forgotten")
	}
}

// TestNumbersOnlyGrow: the number of a transaction is the position of the entry that began it, so participants can tell
// old transactions from new ones. It is above all earlier ones of the shard also when another replica leads, which has
// started from a snapshot, and when a recovered cluster has lost the last entries (correctness rule T4).
func TestNumbersOnlyGrow(t *testing.T) {
	l := newShardLog(t)
	last := txnmarker.Number{}
	transact := func(what string) {
		t.Helper()
		p := l.init(noProducer).txn.Producer
		x := l.enlist(p, 5).txn
		if want := (txnmarker.Number{Term: l.term, Index: l.index}); x.Number != want || !x.Number.After(last) {
			t.Errorf("%s: number %v after %v, want the position %v", what, x.Number, last, want)
		}
		last = x.Number
		l.end(p, false, false)
		l.settle()
	}
	transact("the first transaction")
	transact("the next one")
	snapshot := stateBytes(t, l.st)
	transact("behind the snapshot")
	restart := func() {
		st, err := readState(snapshot)
		if err != nil {
			t.Fatal(err)
		}
		l.st = st
		l.term++
	}
	restart()
	transact("another leader, which started from a snapshot")
	restart()
	l.index = 1
	transact("a recovered cluster with a shorter log")
}
