package group

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/raft/raftgroup"
)

// These bytes are on the disks of users, so they never change.
const (
	keptShareStateEntry = "\x01\x0c\x00\x00\x00\x00\x00\x00\x00\x05\x09\x02" +
		"\x04\x01g\x07\x00\x00\x14\x00" + "\x03\x01g\x07\x00\x01\x16\x02\x0b\x02\x01\x01\x03\xff"
	// keptShareState is the end of the state after this entry.
	keptShareState = "\x01\x01g\x07\x01\x0b\x02\x00\x02\x01\x01\x03\xffEND"
)

func TestKeptFormatsOfShareState(t *testing.T) {
	entry := encodeShareState(5, shareStateEntry{9, []sharestate.Update{
		{Kind: sharestate.Reset, Group: "g", Partition: 7, Offset: 10},
		{Kind: sharestate.Write, Group: "g", Partition: 7, Number: 1, Offset: 11, Runs: []sharestate.Run{
			{First: 11, End: 13, FailedDeliveries: 1}, {First: 14, End: 17, FailedDeliveries: sharestate.Finished},
		}},
	}})
	if string(entry) != keptShareStateEntry {
		t.Errorf("the entry is %q", entry)
	}
	st := newState()
	testkit.NoErr(t, st.apply([]byte(keptShareStateEntry)))
	blob := stateBytes(t, st)
	if !bytes.HasPrefix(blob, []byte("CHRKGRP5")) || !bytes.HasSuffix(blob, []byte(keptShareState)) {
		t.Fatalf("the state is %q", blob)
	}
	back, err := readState(blob)
	if err != nil || !reflect.DeepEqual(back.shareStateOf("g"), st.shareStateOf("g")) ||
		back.group("g").version() != 9 {
		t.Errorf("the state differs when it is read: %v", err)
	}
	head, one := blob[:len(blob)-len(keptShareState)], keptShareState[1:len(keptShareState)-3]
	for _, end := range []string{"\x02" + one + one, "\x01\x01h" + one[2:], "\x01" + one[:len(one)-1], "\x7f" + one} {
		if _, err := readState(append(bytes.Clone(head), end+"END"...)); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%q: %v", end, err)
		}
	}
}

// shareGroupWith returns an entry that makes "g" a share group with these members.
func shareGroupWith(version uint64, ids ...string) []byte {
	g := nextgen.New("g", nextgen.Share, 1)
	g.Version = version
	for _, id := range ids {
		g.Members = append(g.Members, &nextgen.Member{ID: id, Epoch: 1})
	}
	return encodeChange(1, g.Whole())
}

// shareStateShard is a shard whose first leader has stored entries, and whose second one serves.
func shareStateShard(t *testing.T, entries ...[]byte) (*testShard, *Coordinator) {
	cluster := newTestCluster(t)
	cluster.create("t", 10)
	s := newShard(t, 2, Options{RetentionInterval: time.Second, Cluster: cluster})
	t.Cleanup(s.close)
	s.elect(0)
	for _, e := range entries {
		s.nodes[0].c.shard.Do(func() { s.nodes[0].c.propose(e, func(err error) { testkit.NoErr(t, err) }) })
		synctest.Wait()
	}
	return s, s.elect(1)
}

func shareStateEntryOf(updates ...sharestate.Update) []byte {
	return encodeShareState(1, shareStateEntry{updates: updates})
}

func openOf(member string, partition ident.RaftGroupID, offset int64) sharestate.Update {
	return sharestate.Update{Kind: sharestate.Open, Group: "g", Partition: partition, Member: member, Offset: offset}
}

// Rules Q4 and Q5.
func TestUpdatesShareAnEntryAndQuestionsNeedNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, c := shareStateShard(t, shareGroupWith(1, "a"), encodeCommit(1, "classic", []committed{{topic: "u"}}))
		classic, absent := openOf("a", 7, 0), openOf("a", 7, 0)
		classic.Group, absent.Group = "classic", "absent"
		updates := []sharestate.Update{openOf("x", 7, 90), openOf("a", 7, 100), openOf("a", 7, 105), classic, absent}
		begun := sharestate.Answer{Code: sharestate.Other, State: &sharestate.State{Number: 3, Start: 100}}
		want := []sharestate.Answer{
			{Code: sharestate.NoMember}, begun, begun, {Code: sharestate.NoShareGroup}, {Code: sharestate.NoMember},
		}
		for range 2 {
			got, err := c.UpdateShareState(t.Context(), updates)
			if err != nil || !reflect.DeepEqual(got, want) || len(s.log) != 3 {
				t.Fatalf("%+v, %v, %d entries", got, err, len(s.log))
			}
		}
		s.set(func() { s.nodes[1].readErr = raftgroup.ErrTimeout })
		if got, err := c.UpdateShareState(t.Context(), updates); err == nil {
			t.Errorf("a leader without a majority has answered %+v", got)
		}
		if got, err := s.nodes[0].c.UpdateShareState(t.Context(), updates); err == nil {
			t.Errorf("a follower has answered %+v", got)
		}
	})
}

// Apply checks the members again: they may change while an entry is on its way.
func TestApplyChecksTheMembersOfAShareGroup(t *testing.T) {
	st := newState()
	testkit.NoErr(t, st.apply(shareStateEntryOf(openOf("a", 7, 0))))
	if st.groups.Len() != 0 {
		t.Fatal("a late order has brought the group back")
	}
	testkit.NoErr(t, st.apply(shareGroupWith(1, "a")))
	testkit.NoErr(t, st.apply(shareStateEntryOf(openOf("x", 7, 0))))
	testkit.WantErr(t, st.apply([]byte(keptShareStateEntry)), errKept)
	if st.shareState.Len() != 0 {
		t.Errorf("%+v", st.shareStateOf("g"))
	}
	st = newState()
	testkit.NoErr(t, st.apply(encodeCommit(1, "g", []committed{{topic: "t"}})))
	testkit.WantErr(t, st.apply([]byte(keptShareStateEntry)), kerr.GroupIDNotFound)
}

func TestShareStateGoesWithItsTopicOrGroupAndKeepsTheGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, c := shareStateShard(t, shareGroupWith(1, "a"), shareStateEntryOf(openOf("a", 7, 0), openOf("a", 8, 0)),
			shareGroupWith(2))
		c.DropShareState(t.Context(), func(g ident.RaftGroupID) bool { return g == 7 })
		time.Sleep(3 * time.Second) // several sweeps
		testkit.WantErr(t, s.nodes[0].sm.view().apply(encodeDeleteGroup(1, "g", true)), errKept)
		if got := c.sm.view().shareStateOf("g"); len(got) != 1 || got[0].Partition != 8 {
			t.Fatalf("%+v", got)
		}
		if len(s.log) != 4 {
			t.Errorf("%d entries: the sweep has tried to delete the group", len(s.log))
		}
		deleted := newAnswer[int16](t)
		c.Delete(t.Context(), "g", deleted.reply)
		if code := deleted.get(); code != 0 || c.sm.view().groups.Len() > 0 || c.sm.view().shareState.Len() > 0 {
			t.Errorf("code %d, state %q", code, stateBytes(t, c.sm.view()))
		}
		if got, _ := c.ShareState(t.Context(), "g"); got != nil {
			t.Errorf("%+v", got)
		}
	})
}

// Rule Q14: release 0.6 must see that entries and checkpoints with failed records are newer than it is.
func TestFailedRecordsHaveNewFormats(t *testing.T) {
	st := newState()
	testkit.NoErr(t, st.apply([]byte(keptShareStateEntry)))
	const rejected = 0x80
	entry := encodeShareState(6, shareStateEntry{updates: []sharestate.Update{{
		Kind: sharestate.Write, Group: "g", Partition: 7, Number: 1,
		Runs: []sharestate.Run{{First: 11, End: 12, FailedDeliveries: rejected}},
	}}})
	testkit.NoErr(t, st.apply(entry))
	var blob bytes.Buffer
	testkit.Must(st.WriteTo(&blob))
	if entry[1] != 14 || !bytes.HasPrefix(blob.Bytes(), []byte("CHRKGRP5")) {
		t.Fatalf("the entry is %q, the checkpoint %q", entry, blob.Bytes())
	}
	restored := shareStateUntil(testkit.Must(readState(blob.Bytes())).shareStateOf("g")[0].State, 12)
	if restored.Failed != 1 || restored.WaitingDeadLetters() != 1 {
		t.Fatalf("a restore has %+v", restored)
	}
}

func FuzzShareStateEntry(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte(keptShareStateEntry[10:]))
	f.Add(shareStateEntryOf(openOf("a", 7, 3))[10:])
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		st := newState()
		testkit.NoErr(t, st.apply(shareGroupWith(1, "a")))
		_ = st.apply(append([]byte(keptShareStateEntry[:10]), b...)) // it may be malformed or refused
		again, err := readState(stateBytes(t, st))
		if err != nil || !bytes.Equal(stateBytes(t, st), stateBytes(t, again)) {
			t.Fatal("differs when read back", err)
		}
	})
}
