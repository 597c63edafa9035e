package txn

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// restart starts a node that is not the leader again. It applies the log from its beginning.
func (w *world) restart(i int) {
	w.t.Helper()
	n := w.nodes[i]
	n.c.Close()
	w.mu.Lock()
	defer w.mu.Unlock()
	n.start()
	if _, err := n.sm.Apply(w.log); err != nil {
		w.t.Fatal(err)
	}
}

// resign ends the leadership. No replica leads until the next call of elect.
func (w *world) resign() {
	w.mu.Lock()
	old, term := w.lead, w.term
	w.mu.Unlock()
	w.nodes[old].sm.RoleChanged(0, term, false)
	synctest.Wait()
}

// age returns for how long the transaction is open, as operators see it.
func (w *world) age() time.Duration {
	w.t.Helper()
	got, err := w.leader().Describe("a")
	if err != nil || got.Phase != PhaseOpen {
		w.t.Errorf("%+v, %v", got, err)
	}
	return got.Age
}

// A transaction does not get more time because its coordinator moves, also if no replica leads for a while.
func TestTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		p := w.begin(7)
		time.Sleep(20 * time.Second)
		w.elect(2)
		time.Sleep(20 * time.Second)
		w.resign()
		time.Sleep(15 * time.Second)
		w.elect(1)
		if age := w.age(); age != 55*time.Second {
			t.Errorf("open for %v, want 55 s", age)
		}
		time.Sleep(4 * time.Second)
		w.sent()
		time.Sleep(2 * time.Second)
		w.sent("7:abort 100/1")
		expect(t, w.end(4, p, true)(), kerr.ProducerFenced)
	})
}

// A node that was away knows the time of the last entry only. Each time such a node becomes the leader, a transaction
// gets at most timeEvery more, and the time until the next look.
func TestTimeoutWhileNodesRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.begin(7)
		const changes = 5
		for i := range changes {
			time.Sleep(9 * time.Second)
			next := (i + 1) % 3
			w.restart(next)
			w.elect(next)
		}
		if age := w.age(); age < 45*time.Second-changes*(timeEvery+choresEvery) || age > 45*time.Second {
			t.Errorf("open for %v after 45 s", age)
		}
		time.Sleep(15*time.Second + changes*(timeEvery+choresEvery))
		w.sent("7:abort 100/1")
	})
}

// The time of a new leader may be behind that of another replica. A transaction that it begins gets its whole timeout,
// also if the other replica leads next.
func TestNoTransactionHasLessThanItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		p := w.begin(7)
		expect(t, w.end(4, p, true)(), nil)
		time.Sleep(time.Hour)
		w.restart(1)
		w.elect(1)
		w.sent("7:commit 100/0")
		expect(t, w.enlist(p, true, 7)(), nil)
		time.Sleep(time.Second)
		w.elect(2)
		time.Sleep(58 * time.Second)
		w.sent()
		if age := w.age(); age != 59*time.Second {
			t.Errorf("open for %v, want 59 s", age)
		}
	})
}

// While a transaction is open, the log gets an entry at every timeEvery. A shard without one is quiet.
func TestEntriesForTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.logged(kindCluster)
		time.Sleep(time.Hour)
		w.elect(1)
		w.logged() // it has no ids
		p := w.begin(7)
		w.logged(kindInit, kindEnlist)
		time.Sleep(3*timeEvery + choresEvery)
		w.logged(kindSettled, kindSettled, kindSettled)
		expect(t, w.end(4, p, true)(), nil)
		time.Sleep(time.Hour)
		w.logged(kindEnd, kindSettled)
		w.elect(2)
		time.Sleep(time.Hour)
		w.logged(kindSettled) // one for the new leader
	})
}

// An entry for the time changes nothing else. Nodes of release 0.5.0 apply it in the same way.
func TestEntryForTheTime(t *testing.T) {
	l := newShardLog(t)
	p := l.init(noProducer).txn.Producer
	l.enlist(p, 7)
	before := l.st.clone()
	l.ms += 5000
	if res := l.apply(encodeSettled(l.ms, nil)); res != (result{}) {
		t.Errorf("result %+v", res)
	}
	before.nowMs = l.ms
	if string(stateBytes(t, l.st)) != string(stateBytes(t, before)) {
		t.Error("the entry has changed more than the time")
	}
}

func TestLowerRetentionOfIDsHoldsWithoutANewLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorldWith(t, 7*24*time.Hour)
		expect(t, w.end(4, w.begin(7), true)(), nil)
		c := w.leader()
		c.shard.Do(func() { w.retention = time.Minute })

		time.Sleep(forgetLook + 20*time.Second)
		synctest.Wait()
		if w.nodes[1].sm.Txn("a") != nil {
			t.Error("the id is not forgotten")
		}
	})
}

func TestUnusedIDsAreForgotten(t *testing.T) {
	for _, retention := range []time.Duration{time.Minute, 24 * time.Hour, 7 * 24 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorldWith(t, retention)
			p := w.begin(7)
			expect(t, w.end(4, p, true)(), nil)
			time.Sleep(retention - time.Second)
			synctest.Wait()
			if w.nodes[1].sm.Txn("a") == nil {
				t.Errorf("forgotten before %v", retention)
			}
			time.Sleep(min(retention/10, forgetEvery) + 3*time.Second)
			synctest.Wait()
			if w.nodes[1].sm.Txn("a") != nil {
				t.Errorf("not forgotten after %v", retention)
			}
			expect(t, w.enlist(p, true, 7)(), kerr.InvalidProducerIDMapping)
		})
	}
}

// Unused ids are forgotten though the node of each new leader was started a moment ago.
func TestUnusedIDsAreForgottenDespiteRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		expect(t, w.end(4, w.begin(7), true)(), nil)
		for i := range 6 { // a rolling restart every 5 hours
			time.Sleep(5 * time.Hour)
			w.restart((i + 1) % 3)
			w.elect((i + 2) % 3)
			w.restart(i % 3)
			w.elect((i + 1) % 3)
		}
		synctest.Wait()
		if w.nodes[1].sm.Txn("a") != nil {
			t.Error("not forgotten after 30 hours")
		}
	})
}
