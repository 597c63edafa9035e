package group

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/txnmarker"
)

// txn is transaction n of a producer.
type txn struct {
	producer int64
	n        ident.Index
}

func (x txn) txnRef() txnmarker.TxnRef {
	return txnmarker.TxnRef{Shard: 1, Number: txnmarker.Number{Term: 2, Index: x.n}}
}

func (x txn) marker(commit bool) txnmarker.Marker {
	return txnmarker.Marker{TxnRef: x.txnRef(), ProducerID: x.producer, Commit: commit, Coordinator: 2}
}

// txnReq is a TxnOffsetCommit of a member; with a generation of -1 of a client that names none.
func txnReq(x txn, id string, generation int32, offsets ...tp) *kmsg.TxnOffsetCommitRequest {
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.Version = 5
	r.TransactionalID = "worker"
	r.Group = "g"
	r.ProducerID = x.producer
	r.MemberID, r.Generation = id, generation
	for _, o := range offsets {
		rt := kmsg.NewTxnOffsetCommitRequestTopic()
		rt.Topic = o.topic
		rp := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		rp.Partition = o.partition
		rp.Offset = o.offset
		rp.LeaderEpoch = 3
		rp.Metadata = str("note")
		rt.Partitions = append(rt.Partitions, rp)
		r.Topics = append(r.Topics, rt)
	}
	return r
}

func txnCommitOf(
	t *testing.T, c *Coordinator, x txn, req *kmsg.TxnOffsetCommitRequest,
) answer[*kmsg.TxnOffsetCommitResponse] {
	a := newAnswer[*kmsg.TxnOffsetCommitResponse](t)
	c.TxnCommit(context.Background(), req, x.txnRef(), a.reply)
	return a
}

// pend adds pending offsets and returns the code of the first one.
func pend(t *testing.T, c *Coordinator, x txn, id string, generation int32, offsets ...tp) int16 {
	t.Helper()
	return txnCommitOf(t, c, x, txnReq(x, id, generation, offsets...)).get().Topics[0].Partitions[0].ErrorCode
}

func mark(t *testing.T, c *Coordinator, ms ...txnmarker.Marker) error {
	t.Helper()
	a := newAnswer[error](t)
	c.Mark(ms, a.reply)
	return a.get()
}

func mustMark(t *testing.T, c *Coordinator, ms ...txnmarker.Marker) {
	t.Helper()
	if err := mark(t, c, ms...); err != nil {
		t.Fatal(err)
	}
}

// fetchStable is OffsetFetch with RequireStable for a-0 and a-1. An unstable offset is -code.
func fetchStable(c *Coordinator) string {
	want := kmsg.NewOffsetFetchRequestGroupTopic()
	want.Topic, want.Partitions = "a", []int32{0, 1}
	s := ""
	for _, p := range c.Fetch(context.Background(), "g", []kmsg.OffsetFetchRequestGroupTopic{want},
		true).Topics[0].Partitions {
		if p.ErrorCode != 0 {
			p.Offset = -int64(p.ErrorCode)
		}
		s += fmt.Sprintf("%d ", p.Offset)
	}
	return s
}

func TestOffsetsOfATransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 2, Options{})
		defer s.close()
		c := s.elect(0)
		commit(t, c, "", -1, tp{"a", 0, 10}).get()
		first := txn{7, 1}
		if _, ok := c.TxnRef(7, 0); ok {
			t.Error("a ticket before the first commit")
		}
		if code := pend(t, c, first, "", -1, tp{"a", 0, 20}, tp{"a", 1, 21}); code != 0 {
			t.Fatal(code)
		}
		if tk, ok := c.TxnRef(7, 0); !ok || tk != first.txnRef() {
			t.Errorf("ticket %v, %v", tk, ok)
		}
		if _, ok := c.TxnRef(7, 1); ok {
			t.Error("a ticket for another epoch")
		}
		if got := fetchAll(c, "g"); got != "a-0=10 " {
			t.Errorf("pending offsets are visible: %s", got)
		}
		if gs, others := c.PendingGroups(7), c.PendingGroups(6); !slices.Equal(gs, []string{"g"}) || len(others) > 0 {
			t.Errorf("groups with pending offsets: %v, those of another producer: %v", gs, others)
		}
		if got := fetchStable(c); got != "-88 -88 " {
			t.Errorf("with RequireStable: %s", got)
		}
		if _, ok := s.nodes[1].c.TxnRef(7, 0); ok {
			t.Error("a ticket of a follower, which may not have applied the marker")
		}
		c = s.elect(1) // another leader has the pending offsets, too
		if got := fetchStable(c); got != "-88 -88 " {
			t.Errorf("after a change of leader: %s", got)
		}
		mustMark(t, c, first.marker(true))
		if got := fetchStable(c); got != "20 21 " {
			t.Errorf("committed: %s", got)
		}
		if _, ok := c.TxnRef(7, 0); ok {
			t.Error("a ticket after the marker")
		}
		second := txn{7, 5}
		pend(t, c, second, "", -1, tp{"a", 0, 30})
		mustMark(t, c, second.marker(false))
		if got := fetchStable(c); got != "20 21 " {
			t.Errorf("aborted: %s", got)
		}
		if string(stateBytes(t, s.nodes[0].sm.view())) != string(stateBytes(t, s.nodes[1].sm.view())) {
			t.Error("replicas differ")
		}
	})
}

// TestLateOffsetsAreRefused: a marker ends its transaction for good, also where the transaction had no offset (T3, T8).
func TestLateOffsetsAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{})
		defer s.close()
		c := s.elect(0)
		mustMark(t, c, txn{7, 3}.marker(false))
		if code := pend(t, c, txn{7, 3}, "", -1, tp{"a", 0, 1}); code != errProducerEpoch {
			t.Errorf("late: %d", code)
		}
		if got := fetchStable(c); got != "-1 -1 " {
			t.Errorf("a late offset is pending: %s", got)
		}
		if code := pend(t, c, txn{7, 4}, "", -1, tp{"a", 0, 2}); code != 0 {
			t.Errorf("the next transaction: %d", code)
		}
		entries := len(s.log)
		mustMark(t, c, txn{7, 3}.marker(false))
		if got := fetchStable(c); got != "-88 -1 " || len(s.log) != entries {
			t.Errorf("a repeated marker ended the next transaction, or was written again: %s", got)
		}
		if code := pend(t, c, txn{7, 6}, "", -1, tp{"a", 0, 3}); code != errLoadInProgress {
			t.Errorf("another transaction is open: %d", code)
		}
		mustMark(t, c, txn{7, 6}.marker(true)) // the marker of 4 is lost, as after a recovery
		if got := fetchStable(c); got != "-1 -1 " {
			t.Errorf("a later marker leaves or commits the offsets of an earlier transaction: %s", got)
		}
	})
}

// TestMarkFails: the sender must repeat a marker that is not applied.
func TestMarkFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{})
		defer s.close()
		if err := mark(t, s.nodes[0].c, txn{7, 1}.marker(true)); !errors.Is(err, raftgroup.ErrNotLeader) {
			t.Errorf("not the leader: %v", err)
		}
		c := s.elect(0)
		s.set(func() { s.fail = raftgroup.ErrTimeout })
		if err := mark(t, c, txn{7, 1}.marker(true)); !errors.Is(err, raftgroup.ErrTimeout) {
			t.Errorf("timeout: %v", err)
		}
	})
}

// TestOldGenerationIsRefusedInApply (T13): the offsets of a member pass the check in the leader's memory, the consumer
// group rebalances, and then the entry is appended. The new owner of the partition has read the old offset by then.
func TestOldGenerationIsRefusedInApply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{InitialDelay: -1})
		defer s.close()
		c := s.elect(0)
		ids, gen := stable(t, c, 1, 3)
		if code := pend(t, c, txn{7, 1}, ids[0], gen, tp{"a", 0, 10}); code != 0 {
			t.Fatal(code)
		}
		mustMark(t, c, txn{7, 1}.marker(true))
		s.set(func() { s.hold = true })
		zombie := txnCommitOf(t, c, txn{7, 2}, txnReq(txn{7, 2}, ids[0], gen, tp{"a", 0, 20}))
		synctest.Wait()
		var late proposal
		s.set(func() { late, s.queue, s.hold = s.queue[0], nil, false })
		leave(c, ids[0], nil)
		next, newer := stable(t, c, 1, 3)
		if newer <= gen || fetchStable(c) != "10 -1 " {
			t.Fatalf("generation %d, %s", newer, fetchStable(c))
		}
		s.set(func() { s.queue = append(s.queue, late) })
		s.drain()
		if code := zombie.get().Topics[0].Partitions[0].ErrorCode; code != errIllegalGeneration {
			t.Errorf("the zombie gets %d", code)
		}
		mustMark(t, c, txn{7, 2}.marker(true))
		if got := fetchStable(c); got != "10 -1 " {
			t.Errorf("the zombie committed: %s", got)
		}
		if code := pend(t, c, txn{8, 3}, next[0], newer, tp{"a", 0, 11}); code != 0 {
			t.Errorf("the new owner gets %d", code)
		}
	})
}

func TestWhoMayCommitInATransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{MaxMetadata: 10})
		defer s.close()
		x, o := txn{7, 1}, tp{"a", 0, 1}
		if got := pend(t, s.nodes[0].c, x, "", -1, o); got != errNotCoordinator {
			t.Errorf("not the leader: %d", got)
		}
		c := s.elect(0)
		if got := pend(t, c, x, "m", 3, o); got != errIllegalGeneration {
			t.Errorf("unknown group: %d", got)
		}
		commit(t, c, "", -1, o).get()
		if got := pend(t, c, x, "m", 3, o); got != errUnknownMember {
			t.Errorf("a group without members: %d", got)
		}
		ids, gen := stable(t, c, 2, 9)
		for name, tc := range map[string]struct {
			id   string
			gen  int32
			want int16
		}{
			"a member":          {ids[0], gen, 0},
			"an old generation": {ids[0], gen - 1, errIllegalGeneration},
			"a stranger":        {"x", gen, errUnknownMember},
			"an old client":     {"", -1, 0}, // it never names a member
			"a stranger, -1":    {"x", -1, errUnknownMember},
			"a member, -1":      {ids[0], -1, errIllegalGeneration},
		} {
			if got := pend(t, c, x, tc.id, tc.gen, o); got != tc.want {
				t.Errorf("%s: %d, want %d", name, got, tc.want)
			}
		}
		req := txnReq(x, ids[0], gen, tp{"a", 0, 1}, tp{"a", 1, 1})
		req.Topics[1].Partitions[0].Metadata = str("much too long")
		ts := txnCommitOf(t, c, x, req).get().Topics
		if ts[0].Partitions[0].ErrorCode != 0 || ts[1].Partitions[0].ErrorCode != errMetadataTooLarge ||
			fetchStable(c) != "-88 -1 " {
			t.Errorf("%+v %s", ts, fetchStable(c))
		}
		req.Group = ""
		if got := txnCommitOf(t, c, x, req).get().Topics[0].Partitions[0].ErrorCode; got != errInvalidGroup {
			t.Errorf("no group: %d", got)
		}
		// Members that have joined and wait for their assignment may commit, as in Kafka.
		a, b := join(t, c, joinReq(9, ids[0], nil)), join(t, c, joinReq(9, ids[1], nil))
		a.get()
		b.get()
		if got := pend(t, c, x, ids[1], gen+1, o); got != 0 {
			t.Errorf("before the assignment: %d", got)
		}
	})
}

// TestPendingOffsetsAreRemoved (T14): a transaction brings back no offset that was deleted or committed again since.
func TestPendingOffsetsAreRemoved(t *testing.T) {
	deleteOffset := func(t *testing.T, c *Coordinator) {
		r := kmsg.NewPtrOffsetDeleteRequest()
		r.Group = "g"
		rt := kmsg.NewOffsetDeleteRequestTopic()
		rt.Topic, rt.Partitions = "a", []kmsg.OffsetDeleteRequestTopicPartition{{Partition: 0}}
		r.Topics = append(r.Topics, rt)
		a := newAnswer[*kmsg.OffsetDeleteResponse](t)
		c.DeleteOffsets(t.Context(), r, a.reply)
		if code := a.get().ErrorCode; code != 0 {
			t.Error(code)
		}
	}
	for name, tc := range map[string]struct {
		do   func(t *testing.T, c *Coordinator)
		want string
	}{
		"by a commit": {
			func(t *testing.T, c *Coordinator) { commit(t, c, "", -1, tp{"a", 0, 15}).get() }, "a-0=15 a-1=21 ",
		},
		"by a deletion": {deleteOffset, "a-1=21 "},
		"with the group": {func(t *testing.T, c *Coordinator) {
			a := newAnswer[int16](t)
			c.Delete(t.Context(), "g", a.reply)
			if code := a.get(); code != 0 {
				t.Error(code)
			}
		}, ""},
		"with the topic": {func(_ *testing.T, c *Coordinator) {
			c.DropTopics(func(topic string) bool { return topic == "a" })
			synctest.Wait()
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newShard(t, 1, Options{})
				defer s.close()
				c := s.elect(0)
				if code := pend(t, c, txn{7, 1}, "", -1, tp{"a", 0, 20}, tp{"a", 1, 21}); code != 0 {
					t.Fatal(code)
				}
				tc.do(t, c)
				mustMark(t, c, txn{7, 1}.marker(true))
				if got := fetchAll(c, "g"); got != tc.want {
					t.Errorf("%q, want %q", got, tc.want)
				}
				if exists := c.sm.group("g") != nil; exists != (tc.want != "") {
					t.Errorf("the group exists: %v", exists)
				}
			})
		})
	}
}

// TestDropTopicsMeetsAMarker: a transaction commits the offsets of a deleted topic before their deletion is applied.
// Offsets of a new topic of this name stay.
func TestDropTopicsMeetsAMarker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{})
		defer s.close()
		c := s.elect(0)
		pend(t, c, txn{7, 1}, "", -1, tp{"a", 0, 20}, tp{"a", 1, 21})
		busy := make(chan struct{})
		c.DropTopics(func(string) bool { <-busy; return true })
		synctest.Wait()
		time.Sleep(time.Millisecond)
		mustMark(t, c, txn{7, 1}.marker(true))
		pend(t, c, txn{7, 2}, "", -1, tp{"a", 1, 5})
		close(busy)
		synctest.Wait()
		if got := fetchAll(c, "g"); got != "" {
			t.Errorf("committed: %s", got)
		}
		mustMark(t, c, txn{7, 2}.marker(true))
		if got := fetchAll(c, "g"); got != "a-1=5 " {
			t.Errorf("of the new topic: %s", got)
		}
	})
}

// TestExpirySparesPendingOffsets: neither the offset of a partition nor the consumer group expires while a transaction
// has an offset there.
func TestExpirySparesPendingOffsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{
			Settings: keepingOffsets("1h"), RetentionInterval: 10 * time.Minute, InitialDelay: -1,
		})
		defer s.close()
		c := s.elect(0)
		ids, _ := stable(t, c, 1, 3)
		leave(c, ids[0], nil)
		commit(t, c, "", -1, tp{"a", 0, 10}, tp{"a", 1, 11}).get()
		pend(t, c, txn{7, 1}, "", -1, tp{"a", 0, 20}, tp{"b", 0, 22})
		time.Sleep(3 * time.Hour)
		synctest.Wait()
		if got := fetchAll(c, "g"); got != "a-0=10 " {
			t.Errorf("%q", got)
		}
		mustMark(t, c, txn{7, 1}.marker(false))
		time.Sleep(time.Hour)
		synctest.Wait()
		if got := fetchAll(c, "g"); got != "" || c.sm.group("g") != nil {
			t.Errorf("after the transaction: %q, the group exists: %v", got, c.sm.group("g") != nil)
		}
	})
}

// TestOnlyPendingOffsetsKeepAGroup (T14): a consumer group whose only offsets are pending is not removed as one without
// offsets.
func TestOnlyPendingOffsetsKeepAGroup(t *testing.T) {
	st := newState()
	x := txn{7, 1}
	for _, b := range [][]byte{
		encodePutGroup(1, &Group{ID: "g", Version: 1, Generation: 4}),
		encodeTxnCommit(1, &txnCommit{
			txnRef: x.txnRef(), producer: 7, generation: 4, group: "g", offsets: []committed{{topic: "a"}},
		}),
	} {
		if err := st.apply(b); err != nil {
			t.Fatal(err)
		}
	}
	if err := st.apply(encodeDeleteGroup(2, "g", true)); !errors.Is(err, errKept) || st.meta("g") == nil {
		t.Errorf("%v", err)
	}
}

// TestTheLastCommitWins: two transactions have offsets of one partition. The older offset does not replace the newer
// one, in both orders of their ends.
func TestTheLastCommitWins(t *testing.T) {
	old, newer := txn{7, 1}, txn{8, 2}
	for _, ms := range [][]txnmarker.Marker{
		{old.marker(true), newer.marker(true)},
		{newer.marker(true), old.marker(true)},
		{old.marker(false), newer.marker(true)},
	} {
		st := newState()
		for i, x := range []txn{old, newer} {
			e := &txnCommit{
				txnRef:     x.txnRef(),
				producer:   x.producer,
				generation: -1,
				group:      "g",
				offsets:    []committed{{"a", 0, Offset{Offset: int64(i)}}},
			}
			if err := st.apply(encodeTxnCommit(1, e)); err != nil {
				t.Fatal(err)
			}
		}
		if err := st.apply(encodeMarkers(1, ms)); err != nil {
			t.Fatal(err)
		}
		if o := st.offset(offsetKey{"g", "a", 0}); o == nil || o.Offset != 1 {
			t.Errorf("%v: %+v", ms, o)
		}
		checkState(t, st)
	}
}

// TestProducersAreForgotten a day after their last transaction.
func TestProducersAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{Settings: keepingOffsets("30d")})
		defer s.close()
		c := s.elect(0)
		commit(t, c, "", -1, tp{"b", 0, 1}).get()
		pend(t, c, txn{7, 1}, "", -1, tp{"a", 0, 1})
		pend(t, c, txn{8, 2}, "", -1, tp{"a", 1, 2})
		mustMark(t, c, txn{7, 1}.marker(true))
		time.Sleep(23 * time.Hour)
		synctest.Wait()
		if n := s.nodes[0].sm.view().producers.Len(); n != 2 {
			t.Errorf("%d producers after 23 hours", n)
		}
		time.Sleep(2 * time.Hour)
		synctest.Wait()
		if got := fetchStable(c); got != "1 -88 " || s.nodes[0].sm.view().producers.Len() != 1 {
			t.Errorf("%s; a producer with an open transaction is not forgotten", got)
		}
		mustMark(t, c, txn{8, 2}.marker(true))
		time.Sleep(25 * time.Hour)
		synctest.Wait()
		if n := s.nodes[0].sm.view().producers.Len(); n > 0 {
			t.Errorf("%d producers are not forgotten", n)
		}
	})
}

func TestOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 2, Options{})
		defer s.close()
		c := s.elect(0)
		old, young := txn{7, 1}, txn{8, 2}
		pend(t, c, old, "", -1, tp{"a", 0, 1})
		c.Open(time.Minute)
		time.Sleep(50 * time.Second)
		pend(t, c, young, "", -1, tp{"a", 0, 1})
		if got := c.Open(time.Minute); len(got) != 0 {
			t.Errorf("too young: %v", got)
		}
		time.Sleep(10 * time.Second)
		if got := c.Open(time.Minute); len(got) != 1 ||
			got[0] != (txnmarker.Marker{TxnRef: old.txnRef(), ProducerID: 7}) {
			t.Errorf("%+v", got)
		}
		if got := s.nodes[1].c.Open(0); len(got) != 0 {
			t.Errorf("not the leader: %v", got)
		}
		mustMark(t, c, old.marker(true))
		if got := c.Open(0); len(got) != 1 || got[0].ProducerID != 8 {
			t.Errorf("%+v", got)
		}
	})
}

func TestStateWithTransactions(t *testing.T) {
	good := stateBytes(t, withTransactions(t))
	if back, err := readState(good); err != nil || !bytes.Equal(stateBytes(t, back), good) {
		t.Fatal(err)
	}
	for i := range good {
		if _, err := readState(good[:i]); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("cut at %d: %v", i, err)
		}
	}
}

// withTransactions returns a state with an ended and an open transaction.
func withTransactions(t testing.TB) *state {
	st := newState()
	for _, b := range txnEntries() {
		if err := st.apply(b); err != nil {
			t.Fatal(err)
		}
	}
	return st
}

func txnEntries() [][]byte {
	var out [][]byte
	for _, x := range []txn{{7, 1}, {8, 2}} {
		out = append(out, encodeTxnCommit(1, &txnCommit{
			txnRef:     x.txnRef(),
			producer:   x.producer,
			epoch:      3,
			generation: -1,
			group:      "g",
			offsets:    []committed{{topic: "t"}, {topic: "t", partition: 1}},
		}))
	}
	return append(out, encodeMarkers(1, []txnmarker.Marker{txn{7, 1}.marker(false)}))
}
