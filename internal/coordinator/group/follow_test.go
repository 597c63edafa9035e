package group

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"chronik/internal/raft/raftgroup"
)

// These bytes are on the disks of users, so they never change.
const (
	keptFollowEntry = "\x01\x09\x00\x00\x00\x00\x00\x00\x00\x05\x01\x01g\x02" +
		"\x01t\x00\x0e\x06\x01m\x00" + "\x01t\x02\x01\x00\x00\x00"
	keptFollowedState = "CHRKGRP3\x0a\x00\x01" + "\x01g\x01t\x00\x0e\x06\x01m\x0a\x00" + "\x00\x00" + "\x01\x01gEND"
)

func TestKeptFormatsOfFollowedOffsets(t *testing.T) {
	entry := encodeFollow(5, "g", []committed{
		{"t", 0, Offset{Offset: 7, LeaderEpoch: 3, Metadata: "m"}}, {"t", 1, Offset{Offset: -1}},
	}, true)
	if string(entry) != keptFollowEntry {
		t.Errorf("the entry is %q", entry)
	}
	written := "CHRKGRP5" + strings.TrimSuffix(keptFollowedState[8:], "END") + "\x00\x00END"
	st := newState()
	if err := st.apply([]byte(keptFollowEntry)); err != nil || string(stateBytes(t, st)) != written {
		t.Errorf("the state is %q, %v", stateBytes(t, st), err)
	}
	back, err := readState([]byte(keptFollowedState))
	if err != nil || !back.group("g").followed || string(stateBytes(t, back)) != written {
		t.Errorf("the state differs when it is read: %v", err)
	}
}

func TestReadStateRefusesWrongFollowedGroups(t *testing.T) {
	list := func(ids string) string { return strings.Replace(keptFollowedState, "\x01\x01gEND", ids+"END", 1) }
	st := withTransactions(t)
	if err := st.apply(encodeCommit(1, "g", []committed{{topic: "other"}})); err != nil {
		t.Fatal(err)
	}
	inUse := "CHRKGRP3" + strings.TrimSuffix(string(stateBytes(t, st))[8:], "\x00\x00\x00END") + "\x01\x01gEND"
	bad := []string{list("\x00"), list("\x01\x01h"), list("\x02\x01g\x01g"), inUse}
	for i := range keptFollowedState {
		bad = append(bad, keptFollowedState[:i])
	}
	for _, blob := range bad {
		if _, err := readState([]byte(blob)); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%q: %v", blob, err)
		}
	}
}

func follow(c *Coordinator, giveBack bool, offsets ...tp) error {
	var all []PartitionOffset
	for _, o := range offsets {
		all = append(all, PartitionOffset{Topic: o.topic, Partition: o.partition, Offset: Offset{Offset: o.offset}})
	}
	return c.Follow(context.Background(), "g", all, giveBack)
}

func expectSide(t *testing.T, c *Coordinator, here bool, offsets string) {
	t.Helper()
	p, ok := c.Position("g")
	if got := fetchAll(c, "g"); !ok || p.Here != here || got != offsets || len(p.Offsets) != strings.Count(got, "=") {
		t.Fatalf("%+v, %v, offsets %q", p, ok, got)
	}
}

func TestFollowedOffsetsChangeAndGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 2, Options{})
		defer s.close()
		c := s.elect(0)
		expectSide(t, c, false, "")
		err := errors.Join(follow(c, false, tp{"a", 0, 5}, tp{"a", 1, 6}), follow(c, false, tp{"a", 0, 4}))
		if err != nil || !slices.Equal(c.Stored(), []string{"g"}) {
			t.Fatal(err, c.Stored())
		}
		next := s.elect(1)
		if _, ok := c.Position("g"); ok || follow(c, false, tp{"a", 0, 9}) == nil {
			t.Fatal("the old coordinator still serves")
		}
		expectSide(t, next, false, "a-0=4 a-1=6 ")
		if err := follow(next, false, tp{"a", 0, -1}, tp{"a", 1, -1}); err != nil || len(next.Stored()) > 0 {
			t.Fatal(err, next.Stored())
		}
		err = next.Follow(context.Background(), strings.Repeat("g", maxString+1), nil, false)
		if !errors.Is(err, raftgroup.ErrTooLarge) {
			t.Fatal(err)
		}
	})
}

func TestUseEndsTheFollowing(t *testing.T) {
	// Each use returns the function that ends it, or nil if it is over already.
	uses := map[string]func(*testing.T, *Coordinator) func(){
		"commit": func(t *testing.T, c *Coordinator) func() {
			commit(t, c, "", -1, tp{"a", 0, 5}).get()
			return nil
		},
		"member": func(t *testing.T, c *Coordinator) func() {
			ids, _ := stable(t, c, 1, 5)
			return func() { leave(c, ids[0], nil) }
		},
		"transaction": func(t *testing.T, c *Coordinator) func() {
			pend(t, c, txn{7, 1}, "", -1, tp{"a", 0, 6})
			return func() { mustMark(t, c, txn{7, 1}.marker(false)) }
		},
	}
	for name, use := range uses {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newShard(t, 1, Options{})
				defer s.close()
				c := s.elect(0)
				expect := func(giveBack bool, offset int64, want error) {
					t.Helper()
					if err := follow(c, giveBack, tp{"a", 0, offset}); !errors.Is(err, want) {
						t.Fatalf("%v, want %v", err, want)
					}
				}
				expect(false, 5, nil)
				if end := use(t, c); end != nil {
					expect(true, 1, ErrGroupIsLocal)
					end()
					synctest.Wait()
				}
				expect(false, 2, ErrGroupIsLocal)
				expectSide(t, c, true, "a-0=5 ")
				expect(true, 3, nil)
				expect(false, 4, nil)
				expectSide(t, c, false, "a-0=4 ")
			})
		})
	}
}

func TestLocalGroupFollowsOnlyTheTopicsThatItHasNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{})
		defer s.close()
		c := s.elect(0)
		if err := follow(c, false, tp{"a", 0, 1}, tp{"b", 0, 1}, tp{"c", 0, 1}); err != nil {
			t.Fatal(err)
		}
		commit(t, c, "", -1, tp{"a", 1, 5}).get()
		pend(t, c, txn{7, 1}, "", -1, tp{"b", 0, 6})

		var offsets []PartitionOffset
		for _, topic := range []string{"a", "b", "c", "d"} {
			offsets = append(offsets, PartitionOffset{Topic: topic, Offset: Offset{Offset: 2}})
		}
		if err := c.FollowTopics(context.Background(), "g", offsets); err != nil {
			t.Fatal(err)
		}
		mustMark(t, c, txn{7, 1}.marker(true))
		expectSide(t, c, true, "a-0=1 a-1=5 b-0=6 c-0=2 d-0=2 ")
	})
}

// A member counts before its consumer group is stored.
func TestJoiningMemberEndsTheFollowing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShard(t, 1, Options{})
		defer s.close()
		c := s.elect(0)
		join(t, c, joinReq(3, "", nil))
		if p, _ := c.Position("g"); !p.Here || p.Members != 1 {
			t.Errorf("%+v", p)
		}
		if err := follow(c, true, tp{"a", 0, 1}); !errors.Is(err, ErrGroupIsLocal) {
			t.Error(err)
		}
	})
}

func TestSubscribed(t *testing.T) {
	req := subscribe(5, "", nil, subscription(1, "a", "b"))
	if got := Subscribed(req); !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("a consumer: %q", got)
	}
	req.ProtocolType = "connect"
	if got := Subscribed(req); got != nil {
		t.Errorf("a worker of Kafka Connect: %q", got)
	}
	if got := Subscribed(subscribe(5, "", nil, []byte{0})); got != nil {
		t.Errorf("corrupt metadata: %q", got)
	}
}
