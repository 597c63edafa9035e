//go:build integration

package broker

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

// states returns the states of a node's replicas, by group.
func states(s *parts) map[ident.RaftGroupID]raftgroup.State {
	all := map[ident.RaftGroupID]raftgroup.State{}
	for _, r := range s.host.Replicas() {
		all[r.Group()] = r.Status().State
	}
	return all
}

// TestRestoredCopyGetsANewIdentity holds correctness rule 18: a disk that is older than the state that a peer saw of
// it never takes part with its old ids, even if that peer was restarted and no other is there.
func TestRestoredCopyGetsANewIdentity(t *testing.T) {
	for _, witnesses := range [][]int{{1, 2}, {1}} {
		t.Run(fmt.Sprint("witnesses ", witnesses), func(t *testing.T) {
			inVirtualTime(t, 3, func(t *testing.T, c *trio) {
				c.Start(1, 2, 3)
				c.serving(1, 2, 3)
				c.produce(0, 5)
				c.records(3, 5)
				c.Stop(3)
				older := c.copyOfDisk(3)
				c.Start(3)
				c.serving(3)
				c.produce(5, 5)
				c.records(3, 10)
				dirID := c.parts(3).dataDir.ID()
				c.Stop(1, 2, 3)
				c.Node(3).Disk = older
				c.Start(append(witnesses, 3)...)
				eventually(t, "node 3 has a new identity", func() error {
					s := c.parts(3)
					if s == nil || s.dataDir.ID() == dirID {
						return errors.New("the old one")
					}
					return nil
				})
				if len(witnesses) == 1 {
					c.Start(2)
				}
				c.serving(1, 2, 3)
				c.records(3, 10)
				eventually(t, "no replica is on the old data directory", func() error {
					p := c.parts(1).meta.Image().TopicPartition("t", 0)
					if slices.ContainsFunc(p.Replicas,
						func(r metadata.Replica) bool { return r.DirectoryID == dirID }) {
						return fmt.Errorf("%+v", p.Replicas)
					}
					return nil
				})
				c.produce(10, 2)
			})
		})
	}
}

// TestReplicasWaitForAMajority holds correctness rule 18: alone, a restarted node's replicas take no part.
func TestReplicasWaitForAMajority(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.produce(0, 1)
		c.records(1, 1)
		c.Stop(1, 2, 3)
		c.Start(1)
		s := c.parts(1)
		eventually(t, "node 1 has released what it may", func() error {
			if p := s.phaseName(); p != "waiting for the metadata group" {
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
		c.Start(2)
		c.serving(1, 2)
		c.produce(1, 1)
	})
}

// settle returns once every replica has handled all earlier requests.
func settle(t *testing.T, s *parts) {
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
// them the node has not ended yet. A late verdict silences the replicas that an earlier arrival released.
func TestRestoredCopyIsNotReleased(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	c.Start(1, 2, 3)
	c.serving(1, 2, 3)
	c.Stop(1, 2, 3)
	for _, verdict := range []struct{ restored, late bool }{{false, false}, {true, false}, {true, true}} {
		restored := verdict.restored
		b := unopened(t, c.config(3), c.copyOfDisk(3))
		s := openWithoutRunning(t, b)
		h := s.network
		hello := identity.Hello{
			MaxVersion: feature.Latest,
			Cluster:    s.dataDir.ClusterID(), Node: 1, DirectoryID: ident.NewDirectoryID(),
			State: identity.Member, Boot: 1, Run: 1, RaftAddr: c.RaftAddr(1),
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
		if got := len(s.Failed()) > 0; got != restored {
			t.Errorf("%+v: the node ends: %v", verdict, got)
		}
		if err := s.Stop(t.Context()); err != nil {
			t.Error(err)
		}
	}
}

// TestAcceptHello sends a running node Hellos that contradict its knowledge.
func TestAcceptHello(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		s := c.parts(1)
		eventually(t, "node 3 is connected", func() error {
			if !s.tr.Connected(3) {
				return errors.New("not yet")
			}
			return nil
		})
		three := c.parts(3)
		good := three.member.Hello()
		masks := []testkit.Mask{testkit.MaskIDs, testkit.MaskPattern(`\b[0-9a-f-]{12,}\b`, "<id>")}
		for _, tc := range []struct {
			name    string
			edit    func(h *identity.Hello)
			refused bool
			code    uint8
		}{
			{"as it is", func(*identity.Hello) {}, false, 0},
			{"my own id", func(h *identity.Hello) { h.Node = 1 }, true, 0},
			{"another cluster", func(h *identity.Hello) { h.Cluster = identity.NewClusterID() }, true, 2},
			{
				"a second process on another data directory",
				func(h *identity.Hello) { h.DirectoryID = ident.NewDirectoryID() }, true, 1,
			},
			{"an older boot", func(h *identity.Hello) { h.Run, h.Boot = h.Run+2, h.Boot-1 }, true, 1},
			{"a later boot", func(h *identity.Hello) { h.Run, h.Boot, h.LSN = h.Run+2, h.Boot+1, 1<<50 }, true, 1},
			{"a copy elsewhere", func(h *identity.Hello) { h.Run, h.RaftAddr = h.Run+2, "127.0.0.1:1" }, true, 4},
			{"release 0.9", func(h *identity.Hello) { h.MaxVersion = feature.V09 }, true, 0},
			{"no version", func(h *identity.Hello) { h.MaxVersion = 0 }, true, 0},
			{"release 0.10", func(h *identity.Hello) { h.MaxVersion = feature.V010 }, false, 0},
			{"a blank newcomer", func(h *identity.Hello) {
				h.Node = 4
				h.DirectoryID = ident.NewDirectoryID()
				h.Cluster = ""
				h.State = identity.Blank
			}, false, 0},
		} {
			h := good
			tc.edit(&h)
			b, err := h.Encode()
			if err != nil {
				t.Fatal(err)
			}
			_, err = s.network.AcceptHello(b)
			if tc.refused {
				testkit.GoldenErr(t, tc.name, err, masks...)
			} else if err != nil {
				t.Errorf("%s: %v", tc.name, err)
			}
			var refusal transport.Refusal
			errors.As(err, &refusal)
			if refusal.Code != tc.code {
				t.Errorf("%s: code %d, want %d", tc.name, refusal.Code, tc.code)
			}
		}
		// A durable LSN that a peer reports later counts too, and is in the next Hello.
		lsn := three.rlog.DurableLSN() + 1<<40
		s.exports.raft.events.PeerLSN(3, three.dataDir.ID(), lsn)
		c.Stop(3)
		time.Sleep(time.Second)
		h := good
		h.Boot, h.Run = h.Boot+1, h.Run+2
		b, err := h.Encode()
		if err != nil {
			t.Fatal(err)
		}
		_, err = s.network.AcceptHello(b)
		testkit.GoldenErr(t, "an older LSN", err, append(masks, testkit.MaskPattern(`\d+`, "<n>"))...)
		if !slices.ContainsFunc(s.member.Hello().Seen, func(g identity.Sighting) bool {
			return g.DirectoryID == good.DirectoryID && g.LSN == lsn
		}) {
			t.Errorf("the Hello does not tell what was seen: %+v", s.member.Hello().Seen)
		}
	})
}

// TestWitnessIsDurable: a written sighting of a data directory survives this node's power loss, and an older record
// never replaces a newer one.
func TestWitnessIsDurable(t *testing.T) {
	t.Parallel()
	fs := vfs.NewCrashableMem()
	cfg := testConfig(t, nil)
	b := standalone(t, cfg, fs)
	s := serves(t, b)
	h := identity.Hello{Node: 9, DirectoryID: ident.NewDirectoryID(), Boot: 4, Run: 8, LSN: 100}
	s.memory.Tracker.Greeted(h)
	s.memory.Created(77)
	if err := s.memory.Persist(); err != nil {
		t.Fatal(err)
	}
	disk := fs.CrashClone(vfs.CrashCloneCfg{})
	crashed := unopened(t, testConfig(t, nil), disk)
	again := openWithoutRunning(t, crashed)
	defer func() {
		if err := again.Stop(t.Context()); err != nil {
			t.Error(err)
		}
	}()
	h.Boot, h.Run = 3, 9
	if behind := again.memory.Tracker.Greeted(h); behind == "" {
		t.Error("after a power loss an older boot is welcome")
	}
	if got := again.memory.CreatedUpTo(); got != 77 {
		t.Errorf("created up to %d, want 77", got)
	}
}

// TestHelloIsKeptBeforeItCounts: a peer's Hello is accepted only once its boot is durable here. Otherwise this node,
// killed just after, would accept an older copy of the peer's disk and vote with it.
func TestHelloIsKeptBeforeItCounts(t *testing.T) {
	t.Parallel()
	fs := vfs.NewCrashableMem()
	b := standalone(t, testConfig(t, nil), slowSyncs{fs}) // so that nothing becomes durable by chance
	s := serves(t, b)
	h := identity.Hello{
		MaxVersion:  feature.Latest,
		Cluster:     s.dataDir.ClusterID(),
		Node:        9,
		DirectoryID: ident.NewDirectoryID(),
		State:       identity.Member,
		Boot:        4,
		Run:         8,
		LSN:         100,
		RaftAddr:    "127.0.0.1:1",
	}
	enc, err := h.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.network.AcceptHello(enc); err != nil {
		t.Fatal(err)
	}
	crashed := unopened(t, testConfig(t, nil), fs.CrashClone(vfs.CrashCloneCfg{}))
	again := openWithoutRunning(t, crashed)
	defer func() {
		if err := again.Stop(t.Context()); err != nil {
			t.Error(err)
		}
	}()
	h.Boot, h.Run = 3, 9
	if again.memory.Tracker.Greeted(h) == "" {
		t.Error("after a power loss an older boot is welcome")
	}
	// A known run is not written again when the peer reconnects.
	before := s.rlog.DurableLSN()
	if _, err := s.network.AcceptHello(enc); err != nil {
		t.Fatal(err)
	}
	if after := s.rlog.DurableLSN(); after != before {
		t.Errorf("a known Hello was written: LSN %d, before %d", after, before)
	}
}

// slowSyncs delays each sync of log data.
type slowSyncs struct{ vfs.FS }

func (fs slowSyncs) OpenReadWrite(name string) (vfs.File, error) {
	f, err := fs.FS.OpenReadWrite(name)
	if err != nil {
		return nil, err
	}
	return slowSync{f}, nil
}

type slowSync struct{ vfs.File }

func (f slowSync) SyncData() error {
	time.Sleep(20 * time.Millisecond)
	return f.File.SyncData()
}

func idText(id ident.ReplicaID) string { return strconv.FormatUint(uint64(id), 10) }

// TestSweepDonors removes only the directories that the Image has retired.
func TestSweepDonors(t *testing.T) {
	t.Parallel()
	fs := vfs.NewCrashableMem()
	cfg := testConfig(t, nil)
	b := standalone(t, cfg, fs)
	cl := client(t, cfg, kgo.DefaultProduceTopic("t"))
	if err := cl.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "gone", Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	s := partsOf(b)
	retired := s.meta.Image().TopicPartition("gone", 0).Replicas[0].ID
	if _, err := s.controller.Submit(t.Context(),
		&metadata.DeleteTopics{Topics: []metadata.TopicRef{{Name: "gone"}}}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the deleted topic's replica is gone", func() error {
		if s.host.ByID(retired) != nil {
			return errors.New("it is there")
		}
		return nil
	})
	img := s.meta.Image()
	p := img.TopicPartition("t", 0)
	live := p.Replicas[0].ID
	dirs := map[string]bool{ // name → must stay
		p.Key() + "." + idText(live):                            true,
		p.Key() + "." + idText(img.NextReplica):                 true, // younger than the Image
		p.Key() + "." + idText(retired):                         false,
		"00112233445566778899aabbccddeeff-0." + idText(retired): false, // a deleted topic's
		"00112233445566778899aabbccddeeff-0.9999":               true,
		"meta.1":         true,
		"not understood": true,
		"meta.x":         true,
	}
	for name := range dirs {
		if err := fs.MkdirAll(path.Join(s.store.replicasDir(), name, "g1"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.upkeep.RemoveRetired(t.Context(), img); err != nil {
		t.Fatal(err)
	}
	left := map[string]bool{}
	names, err := fs.List(s.store.replicasDir())
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range names {
		left[n] = true
	}
	for name, stay := range dirs {
		if left[name] != stay {
			t.Errorf("%s: stayed %v, want %v", name, left[name], stay)
		}
	}
	eventually(t, "still serving", func() error {
		return cl.ProduceSync(t.Context(), kgo.StringRecord("y")).FirstErr()
	})
}

// TestForgetDataDirs forgets only replaced data directories, and only when there are many.
func TestForgetDataDirs(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, nil)
	b := standalone(t, cfg, vfs.NewCrashableMem())
	s := serves(t, b)
	const manySightings = 1024 // from there on, replaced data directories are forgotten
	w := s.memory.Tracker
	greet := func(id ident.DirectoryID) {
		w.Greeted(identity.Hello{Node: 7, DirectoryID: id, Boot: 1, Run: 1})
	}
	greet(s.dataDir.ID()) // a data directory that the metadata names
	for range manySightings - 1 {
		greet(ident.NewDirectoryID())
	}
	s.memory.Forget(s.meta.Image())
	if n := len(w.Sightings()); n != manySightings {
		t.Fatalf("%d of %d sightings left", n, manySightings)
	}
	greet(ident.NewDirectoryID())
	s.memory.Forget(s.meta.Image())
	if left := w.Sightings(); len(left) != 1 || left[0].DirectoryID != s.dataDir.ID() {
		t.Fatalf("%d sightings left", len(left))
	}
}
