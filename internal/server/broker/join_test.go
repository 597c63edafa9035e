package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/transport"
)

// TestJoinsThroughAnotherMember starts a node whose first connection is to a member that was cut off from the rest of
// the cluster at its restart and cannot register nodes. The node joins through another member.
func TestJoinsThroughAnotherMember(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	var cut atomic.Bool
	for i := 1; i <= 3; i++ {
		c.net[i] = Net{Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			from1 := i == 1 && (addr == c.cfg[2].Raft.Listen || addr == c.cfg[3].Raft.Listen)
			if to1 := i != 1 && addr == c.cfg[1].Raft.Listen; cut.Load() && (from1 || to1) {
				return nil, errors.New("the line is cut")
			}
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}}
	}
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	c.stop(1)
	cut.Store(true)
	c.start(1)
	cfg := testConfig(t, map[string]string{
		"node.id": "4", "cluster.peers": fmt.Sprintf("1@%s,2@%s,3@%s", c.cfg[1].Raft.Listen, c.cfg[2].Raft.Listen,
			c.cfg[3].Raft.Listen),
	})
	first := make(chan struct{}) // closed when node 4 is connected with node 1
	b, err := Start(t.Context(), Options{
		Config:  cfg,
		Log:     slog.New(slog.NewTextHandler(t.Output(), nil)).With("at", 4),
		Version: "test",
		FS:      vfs.NewCrashableMem(),
		Net: Net{
			Receive: func(h transport.Handler) transport.Handler {
				return firstPeer{h, sync.OnceFunc(func() { close(first) })}
			},
			Dial: func(ctx context.Context, addr string) (net.Conn, error) {
				if addr != c.cfg[1].Raft.Listen {
					select {
					case <-first:
					case <-ctx.Done():
						return nil, ctx.Err()
					}
				}
				return new(net.Dialer).DialContext(ctx, "tcp", addr)
			},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		b.Stop()
		if err := b.Wait(context.Background()); err != nil {
			t.Error(err)
		}
	}()
	eventually(t, "node 4 serves", func() error {
		if s := b.session(); s == nil {
			return errors.New("no session")
		} else if !s.serving.Load() {
			return fmt.Errorf("it is at: %v", s.phase.Load())
		}
		return nil
	})
}

// firstPeer is a transport.Handler that calls up when a peer is connected.
type firstPeer struct {
	transport.Handler
	up func()
}

func (f firstPeer) PeerUp(p transport.PeerInfo) {
	f.Handler.PeerUp(p)
	f.up()
}

// TestForeignPeersOneByOne has disks of another cluster answer at the addresses of a node's configured peers. The node
// ends if all of them answer at once and it has no cluster of its own. It goes on if one was seen when another had
// gone, and if its metadata is current, as after a recovery. Nodes up to release 0.4.0 refuse by text alone.
func TestForeignPeersOneByOne(t *testing.T) {
	byCode := func(of string) error {
		return transport.Refusal{Code: refusedForeignCluster, Text: "reworded, by " + of}
	}
	byText := func(of string) error {
		return errors.New("another cluster: node 1 is of cluster a, I am of cluster b, by " + of)
	}
	for _, tc := range []struct {
		name    string
		current bool // the node's metadata
		refusal func(of string) error
	}{
		{"by code", false, byCode},
		{"by code, with current metadata", true, byCode},
		{"by text", false, byText},
		{"by text, with current metadata", true, byText},
	} {
		t.Run(tc.name, func(t *testing.T) { foreignPeersOneByOne(t, tc.current, tc.refusal) })
	}
}

func foreignPeersOneByOne(t *testing.T, current bool, refusal func(of string) error) {
	addrs := []string{"", testkit.Addr(t), testkit.Addr(t), testkit.Addr(t)}
	s := unstarted(t, testConfig(t, map[string]string{
		"raft.listen": addrs[1], "cluster.peers": fmt.Sprintf("1@%s,2@%s,3@%s", addrs[1], addrs[2], addrs[3]),
	}))
	if current {
		close(s.metaCurrent)
	}
	s.tr.Start()
	await := func(n ident.NodeID, what string, has func(transport.PeerStatus) bool) {
		t.Helper()
		eventually(t, what, func() error {
			for _, p := range s.tr.Peers() {
				if p.Node == n && has(p) {
					return nil
				}
			}
			return errors.New("not yet")
		})
	}
	join := func(n ident.NodeID, why error) *fakePeer {
		t.Helper()
		h := identity.Hello{
			Node:        n,
			DirectoryID: ident.NewDirectoryID(),
			State:       identity.Member,
			Cluster:     identity.NewClusterID(),
			Boot:        1,
			Run:         1,
			RaftAddr:    addrs[n],
		}
		d := fakeThat(t, why, h, addrs[1], nil)
		await(n, "the peer refuses", func(p transport.PeerStatus) bool {
			return p.RefusedLast && p.Refusal.Text == why.Error()
		})
		return d
	}
	join(2, refusal("2")).tr.Load().Close()
	await(2, "the peer is gone", func(p transport.PeerStatus) bool { return !p.RefusedLast })
	join(3, refusal("3"))
	if err := s.member.CheckForeignCluster(); err != nil || len(s.fatal) > 0 {
		t.Fatalf("ends although node 2 is gone: %v", err)
	}
	join(2, refusal("2 again"))
	if err := s.member.CheckForeignCluster(); (err == nil) != current {
		t.Errorf("all peers are of another cluster: %v", err)
	}
	if !current {
		select {
		case err := <-s.fatal:
			if err == nil {
				t.Error("the node ends without an error")
			}
		case <-time.After(waitTimeout):
			t.Error("the node does not end")
		}
	}
}

// unstarted returns a session with open data directory, log and ports whose work has not begun. It ends with the test.
func unstarted(t *testing.T, cfg *config.Config) *session {
	t.Helper()
	b := unopened(t, cfg, vfs.NewCrashableMem())
	ls, err := b.listenAgain()
	if err != nil {
		t.Fatal(err)
	}
	s, err := b.open(ls)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		s.stop(context.Background())
		if err := s.dataDir.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// TestFoundingNeedsEveryConsent holds correctness rule 20: while one founder does
// not hold the genesis, its proposer is no member.
func TestFoundingNeedsEveryConsent(t *testing.T) {
	mine, other, third := testkit.Addr(t), testkit.Addr(t), testkit.Addr(t)
	cfg := testConfig(t, map[string]string{
		"node.id": "1", "raft.listen": mine, "cluster.peers": "1@" + mine + ",2@" + other + ",3@" + third,
	})
	b := unopened(t, cfg, vfs.NewCrashableMem())
	ls, err := b.listenAgain()
	if err != nil {
		t.Fatal(err)
	}
	s, err := b.open(ls)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		s.stop(t.Context())
		if err := s.dataDir.Close(); err != nil {
			t.Error(err)
		}
	}()
	s.tr.Start()
	var consents atomic.Bool
	hello := identity.Hello{
		Node:        2,
		DirectoryID: ident.NewDirectoryID(),
		State:       identity.Blank,
		PeersHash:   s.member.Hello().PeersHash,
		Boot:        1,
		Run:         1,
		RaftAddr:    other,
	}
	d := fake(t, hello, mine, func(_ *fakePeer, _ context.Context, method string) ([]byte, error) {
		if method == "boot.prepare" && !consents.Load() {
			return nil, errors.New("the disk is full")
		}
		return nil, nil
	})
	hello.Node, hello.DirectoryID, hello.RaftAddr = 3, ident.NewDirectoryID(), third
	// with node 1 a majority
	e := fake(t, hello, mine, func(*fakePeer, context.Context, string) ([]byte, error) { return nil, nil })
	<-d.up
	<-e.up
	joined := make(chan error, 1)
	go func() { joined <- s.member.Join(t.Context()) }()
	eventually(t, "node 2 refuses", func() error {
		if d.calls.Load() < 2 {
			return errors.New("not yet")
		}
		return nil
	})
	if st := s.dataDir.State(); st != identity.Prepared {
		t.Errorf("refused by node 2, the store is %s", st)
	}
	consents.Store(true)
	if err := <-joined; err != nil || s.dataDir.State() != identity.Member {
		t.Errorf("node 2 holds it: %v, the store is %s", err, s.dataDir.State())
	}
}

// commit handles the message of a founder that the cluster is founded.
func (s *session) commit(founder ident.DirectoryID, cluster string) error {
	_, err := s.methods.Call(s.life, transport.PeerInfo{DirectoryID: founder}, "boot.commit", []byte(cluster))
	return err
}

// TestFoundersHearFromEachOther: the proposer of a genesis loses its disk after only one of the other founders has
// the commit. That founder announces it to the third. Otherwise the third would give the genesis up when the proposer
// comes back without its data directory, and the metadata group of the two founders would never have a majority.
func TestFoundersHearFromEachOther(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	g := c.prepare()
	c.start(2, 3)
	eventually(t, "2 and 3 have said Hello, prepared", func() error {
		if !c.b[2].session().tr.Connected(3) || !c.b[3].session().tr.Connected(2) {
			return errors.New("not yet")
		}
		return nil
	})
	if err := c.b[2].session().commit(g.Proposer, g.ClusterID); err != nil {
		t.Fatal(err)
	}
	eventually(t, "3 is a member", func() error {
		if st := c.b[3].session().dataDir.State(); st != identity.Member {
			return fmt.Errorf("it is %s", st)
		}
		return nil
	})
	c.start(1)
	c.serving(1, 2, 3)
	if err := c.b[3].session().commit(ident.NewDirectoryID(), g.ClusterID); err == nil {
		t.Error("a store that is no founder commits the genesis")
	}
}

// prepare makes new nodes hold one genesis, as if node 1 had proposed it and then lost its disk.
func (c *trio) prepare() *identity.Genesis {
	c.t.Helper()
	var dataDirs []*identity.DataDir
	for i := 1; i <= 3; i++ {
		s, err := identity.OpenDataDir(c.fs[i], "/data", ident.NodeID(i))
		if err != nil {
			c.t.Fatal(err)
		}
		dataDirs = append(dataDirs, s)
	}
	g := &identity.Genesis{ClusterID: identity.NewClusterID(), Proposer: dataDirs[0].ID(), Round: 1}
	for i, s := range dataDirs {
		id := ident.NodeID(i + 1)
		g.Members = append(g.Members, identity.GenesisMember{
			Node: id, DirectoryID: s.ID(), MetaReplica: ident.ReplicaID(id), RaftAddr: c.cfg[id].Raft.Listen,
		})
	}
	for i, s := range dataDirs {
		log, err := raftlog.Open(raftlog.Options{
			FS: c.fs[i+1], Dir: "/data/raftlog", DirectoryID: s.ID(), Create: true,
			FileBytes: 1 << 20, MaxBytes: 8 << 20,
		})
		if err != nil {
			c.t.Fatal(err)
		}
		if err := errors.Join(s.Prepare(g), log.Close(), s.Close()); err != nil {
			c.t.Fatal(err)
		}
	}
	c.fs[1] = vfs.NewCrashableMem()
	return g
}
