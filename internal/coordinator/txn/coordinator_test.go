package txn

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/txnmarker"
)

// Rule T24. The transactional id is unknown at first. Then it has a producer of this cluster, with an open transaction.
func TestCommitOfAForeignProducerIsFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		foreign := Producer{foreignIDs + 7, copiedEpoch}
		refusesAll := func() {
			t.Helper()
			expect(t, w.end(1, foreign, true)(), kerr.InvalidProducerEpoch)
			for _, version := range []int16{2, 4, 5} {
				expect(t, w.end(version, foreign, true)(), kerr.ProducerFenced)
				expect(t, w.end(version, Producer{foreign.ID, copiedEpoch + 1}, true)(), kerr.InvalidProducerIDMapping)
				expect(t, w.end(version, Producer{foreign.ID, unsearchedEpoch}, true)(), kerr.CoordinatorLoadInProgress)
				expect(t, w.end(version, foreign, false)(), kerr.InvalidProducerIDMapping)
				expect(t, w.end(version, Producer{7, 3}, true)(), kerr.InvalidProducerIDMapping)
			}
			expect(t, w.enlist(foreign, true, 7)(), kerr.InvalidProducerIDMapping)
			w.sent()
		}
		refusesAll()
		p := w.begin(7)
		refusesAll()
		expect(t, w.end(4, p, true)(), nil)
		w.sent("7:commit 100/0")
	})
}

// Rule T24. The restored state has the producer id, but only the partitions know which of its transactions are here.
func TestCommitOfARestoredProducer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.set(func() { w.spare = foreignIDs })
		p := w.init()()
		for _, n := range w.nodes {
			n.sm.mu.Lock()
			n.sm.st.moveTo("restored", position{})
			n.sm.mu.Unlock()
		}

		expect(t, w.end(4, Producer{p.ID, copiedEpoch}, true)(), kerr.ProducerFenced)
		expect(t, w.end(4, Producer{p.ID, copiedEpoch + 1}, true)(), kerr.InvalidProducerIDMapping)
	})
}

// After the disks were put back, a client can have an epoch that the coordinator has not given yet.
func TestCommitWithALaterEpochIsNotFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.init()()
		p := w.init()()
		expect(t, w.end(4, Producer{p.ID, p.Epoch - 1}, true)(), kerr.ProducerFenced)
		expect(t, w.end(4, Producer{p.ID, p.Epoch + 1}, true)(), kerr.InvalidProducerIDMapping)
	})
}

// Releases up to 0.5 gave out ids outside the cluster's range. The coordinator knows these producers.
func TestKnownProducerOfAnotherRangeCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.set(func() { w.spare = foreignIDs })
		p := w.begin(7)
		expect(t, w.end(4, p, true)(), nil)
		w.sent(fmt.Sprintf("7:commit %d/0", foreignIDs+1))
	})
}

func TestCommitAndAbort(t *testing.T) {
	for _, version := range []int16{4, 5} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			p := w.begin(7, 9)
			marked := p.Epoch
			next := p
			if version == 5 {
				marked, next = 1, Producer{p.ID, 1}
			}
			expect(t, w.enlist(p, true, 8)(), nil)
			got := w.end(version, p, true)()
			expect(t, got, nil)
			if version == 5 && got.Producer != next {
				t.Errorf("next producer %v", got.Producer)
			}
			w.sent(fmt.Sprintf("7:commit 100/%d", marked), fmt.Sprintf("8:commit 100/%d", marked),
				fmt.Sprintf("9:commit 100/%d", marked))
			first := w.enlist(next, true, 7)()
			second := w.enlist(next, true, 7)() // needs no entry
			expect(t, first, nil)
			if first.txnRef != second.txnRef || !first.txnRef.After(txnmarker.Number{Term: 2, Index: 5}) {
				t.Errorf("tickets %v and %v", first.txnRef, second.txnRef)
			}
			w.logged(kindCluster, kindInit, kindEnlist, kindEnlist, kindEnd, kindEnlist)
			expect(t, w.end(version, next, false)(), nil)
			w.sent(fmt.Sprintf("7:abort 100/%d", marked+next.Epoch))
			time.Sleep(3 * time.Second)
			w.logged(kindEnd, kindSettled)
			expect(t, w.end(version, next, false)(), nil) // repeated
			w.logged(kindEnd)
		})
	}
}

// Rule T2: markers follow a decision that was applied. Rule T5: the next transaction waits for them.
func TestMarkersFollowTheDecision(t *testing.T) { synctest.Test(t, markersFollowTheDecision) }

func markersFollowTheDecision(t *testing.T) {
	w := newWorld(t)
	p := w.begin(7, 9)
	w.set(func() { w.hold, w.unmarked[7] = true, errors.New("no leader") })
	committed := w.end(4, p, true)
	w.sent()
	w.set(func() { w.hold = false })
	w.drain()
	expect(t, committed(), nil)
	w.sent("9:commit 100/0")
	next := w.enlist(p, true, 9)
	began := time.Now()
	expect(t, next(), kerr.ConcurrentTransactions)
	if took := time.Since(began); took != holdTime {
		t.Errorf("answered after %v", took)
	}
	next = w.enlist(p, true, 9)
	w.set(func() { clear(w.unmarked) })
	w.leader().LeadersChanged()
	expect(t, next(), nil)
	w.sent("7:commit 100/0")
	// The second request came after holdTime.
	w.logged(kindCluster, kindInit, kindEnlist, kindEnd, kindEnlistEarly, kindEnlistEarly)
}

// The next transaction has begun when a new leader sends the markers of the last one again. Requests about it wait for
// these. None of them counts as a repeated request about the last one, whose epoch is the same for clients before
// KIP-890 part 2.
func TestNewLeaderWithTwoTransactions(t *testing.T) {
	for _, version := range []int16{4, 5} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			p := w.begin(7)
			w.set(func() { w.unmarked[7] = errors.New("no leader") })
			got := w.end(version, p, true)()
			expect(t, got, nil)
			if version == 5 {
				p = got.Producer
			}
			enlisted := w.enlist(p, true, 8)
			synctest.Wait()
			w.set(func() { clear(w.unmarked) })
			w.leader().LeadersChanged()
			next := enlisted()
			expect(t, next, nil)
			w.set(func() { w.unmarked[7], w.markers = errors.New("no leader"), nil })
			w.elect(1)
			expect(t, w.enlist(p, false, 8)(), kerr.ConcurrentTransactions)
			w.leader().Ask(t.Context(), []Asked{{8, []txnmarker.Marker{{TxnRef: next.txnRef, ProducerID: p.ID}}}})
			w.sent()
			committed := w.end(version, p, true)
			synctest.Wait()
			w.set(func() { clear(w.unmarked) })
			w.leader().LeadersChanged()
			expect(t, committed(), nil)
			epoch := 0
			if version == 5 {
				epoch = 1
			}
			w.sent(fmt.Sprintf("7:commit 100/%d", epoch), fmt.Sprintf("8:commit 100/%d", 2*epoch))
		})
	}
}

// A transaction that began early ends after its timeout. That counts from the last request for its TxnRef, also if the
// participants of the id's last transaction were away for longer.
func TestTimeoutOfTheNextTransaction(t *testing.T) {
	for _, returns := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			p := w.begin(7)
			w.set(func() { w.unmarked[7] = errors.New("no leader") })
			expect(t, w.end(4, p, true)(), nil)
			expect(t, w.enlist(p, true, 8)(), kerr.ConcurrentTransactions)
			time.Sleep(2 * time.Minute)
			if returns {
				expect(t, w.enlist(p, true, 8)(), kerr.ConcurrentTransactions)
			}
			w.set(func() { clear(w.unmarked) })
			time.Sleep(30 * time.Second)
			if !returns {
				w.sent("7:commit 100/0", "8:abort 100/1")
				return
			}
			w.sent("7:commit 100/0")
			if got, err := w.leader().Describe("a"); err != nil || got.State() != StateOngoing ||
				!slices.Equal(got.Left, []ident.RaftGroupID{8}) {
				t.Errorf("%s, left %v, %v", got.State(), got.Left, err)
			}
			time.Sleep(time.Minute)
			w.sent("8:abort 100/1")
		})
	}
}

func TestMarkersAreRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		p := w.begin(7, 9)
		w.set(func() { w.unmarked[7], w.unmarked[9] = errors.New("no leader"), ErrGone })
		expect(t, w.end(4, p, true)(), nil)
		time.Sleep(time.Minute)
		w.sent()
		w.set(func() { clear(w.unmarked) })
		time.Sleep(maxMarkPause)
		w.sent("7:commit 100/0") // 9 does not exist any more
		expect(t, w.enlist(p, true, 7)(), nil)
	})
}

// A proposal without an answer may have decided a transaction.
func TestDecisionWithoutAnAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		p := w.begin(7)
		w.set(func() { w.lose = true })
		expect(t, w.end(4, p, true)(), kerr.CoordinatorNotAvailable)
		w.set(func() { w.lose = false })
		time.Sleep(2 * choresEvery)
		w.sent("7:commit 100/0")
		expect(t, w.end(4, p, true)(), nil)
	})
}

func TestNextLeaderSendsTheMarkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		p := w.begin(7, 9)
		w.set(func() { w.unmarked[7] = nil }) // it does not answer
		expect(t, w.end(4, p, true)(), nil)
		waits := w.enlist(p, true, 7)
		w.sent("9:commit 100/0")
		w.set(func() { clear(w.unmarked) })
		w.elect(1)
		expect(t, waits(), kerr.NotCoordinator)
		w.sent("7:commit 100/0", "9:commit 100/0")
		expect(t, w.enlist(p, true, 7)(), nil)
	})
}

func TestNewInstanceFencesTheOldOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		old := w.begin(7)
		p := w.init()() // answered after the markers
		expect(t, p, nil)
		if p.ID != old.ID || p.Epoch <= old.Epoch {
			t.Error(p)
		}
		w.sent("7:abort 100/1")
		expect(t, w.enlist(old, true, 7)(), kerr.ProducerFenced)
		expect(t, w.end(1, old, true)(), kerr.InvalidProducerEpoch)
		expect(t, w.enlist(p.Producer, true, 7)(), nil)
		w.set(func() { w.unmarked[7] = nil })
		began := time.Now()
		expect(t, w.init()(), kerr.ConcurrentTransactions)
		if took := time.Since(began); took != holdTime {
			t.Errorf("answered after %v", took)
		}
	})
}

// A client before KIP-890 part 2 adds its participants itself. "No" is certain only after a read index.
func TestParticipantsThatTheClientAdds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		p := w.begin(7)
		w.set(func() { w.entries, w.nodes[0].readErr = nil, raftgroup.ErrLeadershipLost })
		expect(t, w.enlist(p, false, 7)(), nil)
		expect(t, w.enlist(p, false, 7, 8)(), kerr.NotCoordinator)
		w.set(func() { w.nodes[0].readErr = nil })
		expect(t, w.enlist(p, false, 7, 8)(), kerr.InvalidTxnState)
		expect(t, w.enlist(Producer{p.ID, p.Epoch + 1}, false, 7)(), kerr.ProducerFenced)
		w.logged()
	})
}

// The raft worker that closes a coordinator answers no read index meanwhile.
func TestCloseDoesNotWaitForAReadIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		p := w.begin(7)
		w.set(func() { w.nodes[0].silent = true })
		refused := w.enlist(p, false, 8)
		w.leader().Ask(t.Context(), []Asked{{7, []txnmarker.Marker{{TxnRef: txnmarker.TxnRef{Shard: 4}}}}})
		synctest.Wait()
		w.leader().Close()
		expect(t, refused(), kerr.CoordinatorNotAvailable)
	})
}

// Rule T16: only a coordinator that certainly leads ends a transaction as over.
func TestQuestionsOfParticipants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		p := w.begin(7)
		open := w.enlist(p, true, 7)().txnRef
		asked := func(n txnmarker.TxnRef, g ident.RaftGroupID) {
			w.leader().Ask(t.Context(), []Asked{{g, []txnmarker.Marker{{TxnRef: n, ProducerID: 100}}}})
		}
		asked(open, 7)
		w.sent()
		expect(t, w.end(4, p, true)(), nil)
		w.sent("7:commit 100/0")
		time.Sleep(3 * time.Second)
		w.set(func() { w.nodes[0].readErr = raftgroup.ErrLeadershipLost })
		asked(open, 8)
		w.sent()
		w.set(func() { w.nodes[0].readErr = nil })
		asked(open, 8)
		w.sent("8:commit 100/0") // remembered
		asked(txnmarker.TxnRef{Shard: 4, Number: txnmarker.Number{Term: 1, Index: 1}}, 8)
		w.sent("8:abort 100/0")
		asked(txnmarker.TxnRef{Shard: 5, Number: txnmarker.Number{Term: 1, Index: 1}}, 8)
		w.sent()
	})
}

// Rule T20: a state from another cluster begins with new producer ids.
func TestRecoveredCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		p := w.begin(7)
		w.logged(kindCluster, kindInit, kindEnlist)
		w.elect(1)
		w.logged()
		for _, n := range w.nodes {
			n.c.opt.Cluster = "recovered"
		}
		w.set(func() { w.hold = true })
		w.elect(2)
		expect(t, w.enlist(p, true, 7)(), kerr.CoordinatorLoadInProgress)
		w.set(func() { w.hold = false })
		w.drain()
		w.sent("7:abort 100/1")
		expect(t, w.enlist(p, true, 7)(), kerr.ProducerFenced)
		if got := w.init()(); got.err != nil || got.ID == p.ID {
			t.Error(got)
		}
	})
}

func TestInvalidRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for _, c := range []struct {
			id      string
			timeout int32
			want    error
		}{
			{"", 1000, kerr.InvalidRequest}, {"a", 0, kerr.InvalidTransactionTimeout}, {
				"a", 900_001,
				kerr.InvalidTransactionTimeout,
			}, {"a", 900_000, nil},
		} {
			req := kmsg.NewPtrInitProducerIDRequest()
			req.TransactionalID, req.TransactionTimeoutMillis = &c.id, c.timeout
			w.leader().Init(t.Context(), req, func(resp *kmsg.InitProducerIDResponse) {
				if err := kerr.ErrorForCode(resp.ErrorCode); !errors.Is(err, c.want) {
					t.Errorf("%q, %d ms: %v", c.id, c.timeout, err)
				}
			})
		}
		synctest.Wait()
		expect(t, w.enlist(Producer{100, 0}, true)(), kerr.InvalidRequest)
		expect(t, w.end(4, Producer{-1, -1}, true)(), kerr.InvalidRequest)
	})
}

func TestAdmin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		c := w.leader()
		state := func(want string, age time.Duration, left ...ident.RaftGroupID) Status {
			t.Helper()
			synctest.Wait()
			got, err := c.Describe("a")
			all, listErr := c.List()
			if err != nil || listErr != nil || !reflect.DeepEqual(all, []Status{got}) {
				t.Errorf("%+v, %v; the list has %+v, %v", got, err, all, listErr)
			}
			if got.State() != want || got.Age != age || !slices.Equal(got.Left, left) {
				t.Errorf("%s for %v, left %v; want %s for %v, left %v", got.State(), got.Age, got.Left, want, age, left)
			}
			unsettled, err := c.Unsettled()
			if len(left) == 0 {
				all = nil
			}
			if err != nil || len(unsettled) != len(all) || (len(all) > 0 && !reflect.DeepEqual(unsettled, all)) {
				t.Errorf("unsettled: %+v, %v", unsettled, err)
			}
			return got
		}
		stats := func(want ...uint64) { // of all three coordinators
			t.Helper()
			if s := &w.stats; !slices.Equal([]uint64{s.Commits.Load(), s.Aborts.Load(), s.Timeouts.Load()}, want) {
				t.Errorf("%+v, want %v", s, want)
			}
		}
		if _, err := c.Describe("a"); !errors.Is(err, kerr.TransactionalIDNotFound) {
			t.Error(err)
		}
		p := w.init()().Producer
		state(StateEmpty, 0)
		expect(t, w.enlist(p, true, 9, 7, 8)(), nil)
		time.Sleep(3 * time.Second)
		state(StateOngoing, 3*time.Second, 7, 8, 9)
		stats(0, 0, 0)
		w.set(func() { w.unmarked[7], w.unmarked[9] = errors.New("no leader"), nil })
		expect(t, w.end(4, p, true)(), nil)
		if state(StatePrepareCommit, 0, 7, 9).Hangs() {
			t.Error("a transaction hangs right after its decision")
		}
		time.Sleep(time.Minute)
		if !state(StatePrepareCommit, time.Minute, 7, 9).Hangs() {
			t.Error("a transaction whose markers do not arrive does not hang")
		}
		stats(1, 0, 0)
		w.set(func() { clear(w.unmarked) })
		w.elect(1)
		if _, err := c.List(); !errors.Is(err, kerr.NotCoordinator) {
			t.Error(err)
		}
		c = w.leader()
		state(StateCompleteCommit, time.Minute)
		stats(1, 0, 0)
		expect(t, w.enlist(p, true, 7)(), nil)
		time.Sleep(70 * time.Second)
		if got, _ := c.Describe("a"); got.State() != StateCompleteAbort {
			t.Error(got.State())
		}
		stats(1, 1, 1)
	})
}
