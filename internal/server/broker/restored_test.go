package broker

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/membership"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

// states returns the states of a node's replicas, by group.
func states(s *session) map[ident.RaftGroupID]raftgroup.State {
	all := map[ident.RaftGroupID]raftgroup.State{}
	for _, r := range s.host.Replicas() {
		all[r.Group()] = r.Status().State
	}
	return all
}

// TestRestoredCopyGetsANewIdentity holds correctness rule 18: a disk that is older than the state that a peer saw of
// it never takes part with its old ids, even if that peer was restarted and no other is there.
func TestRestoredCopyGetsANewIdentity(t *testing.T) {
	t.Parallel()
	for _, witnesses := range [][]int{{1, 2}, {1}} {
		t.Run(fmt.Sprint("witnesses ", witnesses), func(t *testing.T) {
			c := newTrio(t)
			c.start(1, 2, 3)
			c.serving(1, 2, 3)
			c.produce(0, 5)
			c.records(3, 5)
			c.stop(3)
			older := c.disk(3)
			c.start(3)
			c.serving(3)
			c.produce(5, 5)
			c.records(3, 10)
			dirID := c.b[3].session().dataDir.ID()
			c.stop(1, 2, 3)
			c.fs[3] = older
			c.start(append(witnesses, 3)...)
			eventually(t, "node 3 has a new identity", func() error {
				s := c.b[3].session()
				if s == nil || s.dataDir.ID() == dirID {
					return errors.New("the old one")
				}
				return nil
			})
			if len(witnesses) == 1 {
				c.start(2)
			}
			c.serving(1, 2, 3)
			c.records(3, 10)
			eventually(t, "no replica is on the old store", func() error {
				p := c.b[1].session().meta.Image().TopicPartition("t", 0)
				if slices.ContainsFunc(p.Replicas, func(r metadata.Replica) bool { return r.DirectoryID == dirID }) {
					return fmt.Errorf("%+v", p.Replicas)
				}
				return nil
			})
			c.produce(10, 2)
		})
	}
}

// TestReplicasWaitForAMajority holds correctness rule 18: alone, a restarted node's replicas take no part.
func TestReplicasWaitForAMajority(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	c.produce(0, 1)
	c.records(1, 1)
	c.stop(1, 2, 3)
	c.start(1)
	s := c.b[1].session()
	eventually(t, "node 1 has released what it may", func() error {
		if p := s.phase.Load(); p != "waiting for the metadata group" {
			return fmt.Errorf("%v", p)
		}
		return nil
	})
	settle(t, s)
	for g, st := range states(s) {
		if st != raftgroup.StateHeld {
			t.Errorf("group %d is %v although nobody has said Hello", g, st)
		}
	}
	c.start(2)
	c.serving(1, 2)
	c.produce(1, 1)
}

// settle returns once every replica has handled all earlier requests.
func settle(t *testing.T, s *session) {
	t.Helper()
	for range 2 { // the status is published at the end of a pass, and the answer comes during the pass
		for _, r := range s.host.Replicas() {
			done := make(chan error, 1)
			r.ReadIndex(time.Now().Add(time.Second), func(_ ident.Index, err error) { done <- err })
			if err := <-done; err != nil {
				t.Logf("group %d: %v", r.Group(), err) // any answer is enough
			}
		}
	}
}

// TestRestoredCopyIsNotReleased checks both orders of a verdict and a peer's arrival (correctness rule 18). Between
// them the session has not ended yet. A late verdict silences the replicas that an earlier arrival released.
func TestRestoredCopyIsNotReleased(t *testing.T) {
	c := newTrio(t)
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	c.stop(1, 2, 3)
	for _, verdict := range []struct{ restored, late bool }{{false, false}, {true, false}, {true, true}} {
		restored := verdict.restored
		b := unopened(t, c.cfg[3], c.disk(3))
		ls, err := b.listenAgain()
		if err != nil {
			t.Fatal(err)
		}
		s, err := b.open(ls)
		if err != nil {
			t.Fatal(err)
		}
		h := peerHandler{s}
		hello := identity.Hello{
			Cluster: s.dataDir.ClusterID(), Node: 1, DirectoryID: ident.NewDirectoryID(),
			State: identity.Member, Boot: 1, Run: 1,
		}
		if restored {
			hello.Seen = []identity.Sighting{{DirectoryID: s.dataDir.ID(), Boot: s.dataDir.Boot() + 1, Run: 7}}
		}
		said, err := hello.Encode()
		if err != nil {
			t.Fatal(err)
		}
		arrive := func() { h.PeerUp(transport.PeerInfo{Node: 2, DirectoryID: ident.NewDirectoryID()}) }
		if verdict.late {
			arrive()
			settle(t, s)
		}
		if _, err := h.AcceptHello(said); err != nil {
			t.Fatal(err)
		}
		if !verdict.late {
			arrive()
		}
		settle(t, s)
		// A stopped replica answers at once, and may publish its status after that.
		eventually(t, "the replicas follow the verdict", func() error {
			for g, st := range states(s) {
				if idle := st == raftgroup.StateHeld || st == raftgroup.StateStopped; idle != restored {
					return fmt.Errorf("%+v: group %d is %v", verdict, g, st)
				}
			}
			return nil
		})
		if got := len(s.fatal) > 0; got != restored {
			t.Errorf("%+v: the session ends: %v", verdict, got)
		}
		s.stop(t.Context())
		if err := s.dataDir.Close(); err != nil {
			t.Error(err)
		}
	}
}

// TestAcceptHello sends a running node Hellos that contradict its knowledge.
func TestAcceptHello(t *testing.T) {
	c := newTrio(t)
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	s := c.b[1].session()
	eventually(t, "node 3 is connected", func() error {
		if !s.tr.Connected(3) {
			return errors.New("not yet")
		}
		return nil
	})
	three := c.b[3].session()
	good := three.member.Hello()
	for _, tc := range []struct {
		name string
		edit func(h *identity.Hello)
		want string
		code uint8
	}{
		{"as it is", func(*identity.Hello) {}, "", 0},
		{"my own id", func(h *identity.Hello) { h.Node = 1 }, "node 1 is my own id", 0},
		{
			"another cluster", func(h *identity.Hello) { h.Cluster = identity.NewClusterID() },
			"another cluster: node 3", 2,
		},
		{
			"a second process on another store", func(h *identity.Hello) { h.DirectoryID = ident.NewDirectoryID() },
			"node id is taken: node 3 is running with store", 1,
		},
		{"an older boot", func(h *identity.Hello) { h.Run, h.Boot = h.Run+2, h.Boot-1 }, "is a restored copy: boot", 0},
		{"the same boot in another run", func(h *identity.Hello) { h.Run += 2 }, "is a restored copy: boot", 0},
		{"a blank newcomer", func(h *identity.Hello) {
			h.Node = 4
			h.DirectoryID = ident.NewDirectoryID()
			h.Cluster = ""
			h.State = identity.Blank
		}, "", 0},
	} {
		h := good
		tc.edit(&h)
		b, err := h.Encode()
		if err != nil {
			t.Fatal(err)
		}
		_, err = peerHandler{s}.AcceptHello(b)
		if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %v, want %q", tc.name, err, tc.want)
		}
		var refusal transport.Refusal
		errors.As(err, &refusal)
		if refusal.Code != tc.code {
			t.Errorf("%s: code %d, want %d", tc.name, refusal.Code, tc.code)
		}
	}
	// Leaders wait with new kinds of entries until the last node is upgraded. Nodes publish further listeners after
	// that.
	further := []metadata.Listener{{Name: "outside", Host: "kafka-1.example.com", Port: 9094}}
	for _, entries := range []int{0, resumedEntries, membership.KnownEntries} {
		h := good
		h.Entries = entries
		b, err := h.Encode()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := (peerHandler{s}).AcceptHello(b); err != nil {
			t.Fatal(err)
		}
		if got, want := s.upgraded(), entries >= resumedEntries; got != want {
			t.Errorf("node 3 knows entries up to %d: upgraded %v", entries, got)
		}
		coordinators := &metadata.CreateTxnCoordinators{Partitions: 1, ReplicationFactor: 1} // rule T22
		for _, c := range []metadata.Command{&metadata.BeginMoves{}, coordinators, &metadata.AlterACLs{}} {
			_, err = s.controller.Submit(t.Context(), c)
			if entries == membership.KnownEntries && err != nil ||
				entries < membership.KnownEntries && !errors.Is(err, metadata.ErrNotUpgraded) {
				t.Errorf("node 3 knows entries up to %d: a newer command, %s: %v", entries, c.Kind(), err)
			}
		}
		if entries == 0 {
			s.member.PublishListeners(t.Context(), further)
		}
		if got := s.meta.Image().Broker(1).Listeners; entries < membership.KnownEntries && len(got) > 0 {
			t.Errorf("node 3 knows entries up to %d: the metadata has %v", entries, got)
		}
	}
	eventually(t, "the listeners are in the metadata", func() error {
		if got := s.meta.Image().Broker(1).Listeners; !slices.Equal(got, further) {
			return fmt.Errorf("there are %v", got)
		}
		return nil
	})
	// A durable LSN that a peer reports later counts too, and is in the next Hello.
	lsn := three.rlog.DurableLSN() + 1<<40
	s.Saw(3, three.dataDir.ID(), lsn)
	h := good
	h.Boot, h.Run = h.Boot+1, h.Run+2
	b, err := h.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := (peerHandler{s}).AcceptHello(b); err == nil || !strings.Contains(err.Error(), "durable LSN") {
		t.Errorf("an older LSN: %v", err)
	}
	if !slices.ContainsFunc(s.member.Hello().Seen, func(g identity.Sighting) bool {
		return g.DirectoryID == three.dataDir.ID() && g.LSN == lsn
	}) {
		t.Errorf("the Hello does not tell what was seen: %+v", s.member.Hello().Seen)
	}
}

// TestWitnessIsDurable: a written sighting of a data directory survives this node's power loss, and an older record
// never replaces a newer one.
func TestWitnessIsDurable(t *testing.T) {
	fs := vfs.NewCrashableMem()
	cfg := testConfig(t, nil)
	b := standalone(t, cfg, fs)
	var s *session
	eventually(t, "a session", func() error {
		if s = b.session(); s == nil || !s.serving.Load() {
			return errors.New("not yet")
		}
		return nil
	})
	h := identity.Hello{Node: 9, DirectoryID: ident.NewDirectoryID(), Boot: 4, Run: 8, LSN: 100}
	s.memory.Witness.Greeted(h)
	s.memory.Created(77)
	if err := s.memory.Persist(); err != nil {
		t.Fatal(err)
	}
	disk := fs.CrashClone(vfs.CrashCloneCfg{})
	crashed := unopened(t, testConfig(t, nil), disk)
	ls, err := crashed.listen()
	if err != nil {
		t.Fatal(err)
	}
	defer ls.close()
	again, err := crashed.open(ls)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		again.stop(t.Context())
		if err := again.dataDir.Close(); err != nil {
			t.Error(err)
		}
	}()
	h.Boot, h.Run = 3, 9
	if behind := again.memory.Witness.Greeted(h); behind == "" {
		t.Error("after a power loss an older boot is welcome")
	}
	if got := again.memory.CreatedUpTo(); got != 77 {
		t.Errorf("created up to %d, want 77", got)
	}
}
