//go:build integration

package broker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/controller"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/restore"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/transport"
	"chronik/test/lib/harness/inproc"
)

// TestJoinsThroughAnotherMember starts a node whose first connection is to a member that was cut off from the rest of
// the cluster at its restart and cannot register nodes. The node joins through another member.
func TestJoinsThroughAnotherMember(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	var cut atomic.Bool
	for i := 1; i <= 3; i++ {
		c.Node(i).Net = inproc.Hooks{Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			from1 := i == 1 && (addr == c.RaftAddr(2) || addr == c.RaftAddr(3))
			if to1 := i != 1 && addr == c.RaftAddr(1); cut.Load() && (from1 || to1) {
				return nil, errors.New("the line is cut")
			}
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}}
	}
	c.Start(1, 2, 3)
	c.serving(1, 2, 3)
	c.Stop(1)
	cut.Store(true)
	c.Start(1)
	cfg := testConfig(t, map[string]string{
		"node.id": "4", "cluster.peers": fmt.Sprintf("1@%s,2@%s,3@%s", c.RaftAddr(1), c.RaftAddr(2),
			c.RaftAddr(3)),
	})
	first := make(chan struct{}) // closed when node 4 is connected with node 1
	late := newNodes(t, 1)
	late.Node(1).Config = cfg
	late.Node(1).Net = inproc.Hooks{
		Receive: func(h transport.Handler) transport.Handler {
			return firstPeer{h, sync.OnceFunc(func() { close(first) })}
		},
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			if addr != c.RaftAddr(1) {
				select {
				case <-first:
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			}
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		},
	}
	late.Start(1)
	late.serving(1)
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
// gone, and if its metadata is current, as after a recovery.
func TestForeignPeersOneByOne(t *testing.T) {
	t.Parallel()
	refusal := func(of string) error {
		return transport.Refusal{Code: refusedForeignCluster, Text: "reworded, by " + of}
	}
	t.Run("starting", func(t *testing.T) { foreignPeersOneByOne(t, false, refusal) })
	t.Run("with current metadata", func(t *testing.T) { foreignPeersOneByOne(t, true, refusal) })
}

func foreignPeersOneByOne(t *testing.T, current bool, refusal func(of string) error) {
	addrs := []string{"", testkit.Addr(t), testkit.Addr(t), testkit.Addr(t)}
	s := unstarted(t, testConfig(t, map[string]string{
		"raft.listen": addrs[1], "cluster.peers": fmt.Sprintf("1@%s,2@%s,3@%s", addrs[1], addrs[2], addrs[3]),
	}))
	if current {
		close(s.exports.meta.current)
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
			MaxVersion:  feature.Latest,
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
	if err := s.member.CheckForeignCluster(); err != nil || len(s.Failed()) > 0 {
		t.Fatalf("ends although node 2 is gone: %v", err)
	}
	join(2, refusal("2 again"))
	if err := s.member.CheckForeignCluster(); (err == nil) != current {
		t.Errorf("all peers are of another cluster: %v", err)
	}
	if !current {
		select {
		case err := <-s.Failed():
			if err == nil {
				t.Error("the node ends without an error")
			}
		case <-time.After(waitTimeout):
			t.Error("the node does not end")
		}
	}
}

// unstarted returns a node with open data directory, log and ports whose work has not begun. It ends with the test.
func unstarted(t *testing.T, cfg *config.Config) *parts {
	t.Helper()
	b := unopened(t, cfg, vfs.NewCrashableMem())
	s := openWithoutRunning(t, b)
	t.Cleanup(func() {
		if err := s.Stop(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return s
}

// TestFoundingNeedsEveryConsent holds correctness rule 20: while one founder does
// not hold the genesis, its proposer is no member.
func TestFoundingNeedsEveryConsent(t *testing.T) {
	t.Parallel()
	mine, other, third := testkit.Addr(t), testkit.Addr(t), testkit.Addr(t)
	cfg := testConfig(t, map[string]string{
		"node.id": "1", "raft.listen": mine, "cluster.peers": "1@" + mine + ",2@" + other + ",3@" + third,
	})
	b := unopened(t, cfg, vfs.NewCrashableMem())
	s := openWithoutRunning(t, b)
	defer func() {
		if err := s.Stop(t.Context()); err != nil {
			t.Error(err)
		}
	}()
	s.tr.Start()
	var consents atomic.Bool
	hello := identity.Hello{
		MaxVersion:  feature.Latest,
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
		t.Errorf("refused by node 2, the data directory is %s", st)
	}
	consents.Store(true)
	if err := <-joined; err != nil || s.dataDir.State() != identity.Member {
		t.Errorf("node 2 holds it: %v, the data directory is %s", err, s.dataDir.State())
	}
}

// commit handles the message of a founder that the cluster is founded.
func (s *parts) commit(founder ident.DirectoryID, cluster string) error {
	_, err := s.methods.Call(s.Life(), transport.PeerInfo{DirectoryID: founder}, "boot.commit", []byte(cluster))
	return err
}

// TestFoundersHearFromEachOther: the proposer of a genesis loses its disk after only one of the other founders has
// the commit. That founder announces it to the third. Otherwise the third would give the genesis up when the proposer
// comes back without its data directory, and the metadata group of the two founders would never have a majority.
func TestFoundersHearFromEachOther(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		g := c.prepare()
		c.Start(2, 3)
		eventually(t, "2 and 3 have said Hello, prepared", func() error {
			if !c.parts(2).tr.Connected(3) || !c.parts(3).tr.Connected(2) {
				return errors.New("not yet")
			}
			return nil
		})
		if err := c.parts(2).commit(g.Proposer, g.ClusterID); err != nil {
			t.Fatal(err)
		}
		eventually(t, "3 is a member", func() error {
			if st := c.parts(3).dataDir.State(); st != identity.Member {
				return fmt.Errorf("it is %s", st)
			}
			return nil
		})
		c.Start(1)
		c.serving(1, 2, 3)
		if err := c.parts(3).commit(ident.NewDirectoryID(), g.ClusterID); err == nil {
			t.Error("a data directory that is no founder commits the genesis")
		}
	})
}

// prepare makes new nodes hold one genesis, as if node 1 had proposed it and then lost its disk.
func (c *trio) prepare() *identity.Genesis {
	c.t.Helper()
	var dataDirs []*identity.DataDir
	for i := 1; i <= 3; i++ {
		s, err := identity.OpenDataDir(c.Disk(i), "/data", "", ident.NodeID(i))
		if err != nil {
			c.t.Fatal(err)
		}
		dataDirs = append(dataDirs, s)
	}
	g := &identity.Genesis{ClusterID: identity.NewClusterID(), Proposer: dataDirs[0].ID(), Round: 1}
	for i, s := range dataDirs {
		id := ident.NodeID(i + 1)
		g.Members = append(g.Members, identity.GenesisMember{
			Node: id, DirectoryID: s.ID(), MetaReplica: ident.ReplicaID(id), RaftAddr: c.RaftAddr(i + 1),
		})
	}
	for i, s := range dataDirs {
		log, err := raftlog.Open(raftlog.Options{
			FS: c.Disk(i + 1), Dir: "/data/raftlog", DirectoryID: s.ID(), Create: true,
			FileBytes: 1 << 20, MaxBytes: 8 << 20,
		})
		if err != nil {
			c.t.Fatal(err)
		}
		if err := errors.Join(s.Prepare(g), log.Close(), s.Close()); err != nil {
			c.t.Fatal(err)
		}
	}
	c.Node(1).Disk = vfs.NewCrashableMem()
	return g
}

// Codes of refusals between nodes (docs/internals/formats/transport.md).
const (
	refusedNodeTaken      = 1
	refusedForeignCluster = 2
)

// fakePeer is a node with a real transport and nothing else.
type fakePeer struct {
	hello []byte
	tr    atomic.Pointer[transport.Transport]
	calls atomic.Int32
	call  func(ctx context.Context, method string) ([]byte, error)
	up    chan struct{}
	// refuses, if not nil, is the answer to Hellos.
	refuses error
}

func (d *fakePeer) Hello() []byte { return d.hello }

func (d *fakePeer) AcceptHello(b []byte) (transport.PeerInfo, error) {
	h, err := identity.DecodeHello(b)
	if d.refuses != nil {
		err = d.refuses
	}
	return transport.PeerInfo{Node: h.Node, DirectoryID: h.DirectoryID, Addr: h.RaftAddr}, err
}

func (d *fakePeer) Refused(ident.NodeID, transport.Refusal) {}

func (d *fakePeer) Frame(transport.PeerInfo, transport.Class, []byte) {}

func (d *fakePeer) PeerUp(transport.PeerInfo) { close(d.up) }

func (d *fakePeer) PeerDown(ident.NodeID) {}

func (d *fakePeer) Call(ctx context.Context, _ transport.PeerInfo, method string, _ []byte) ([]byte, error) {
	d.calls.Add(1)
	return d.call(ctx, method)
}

// fake connects a peer with the given Hello to the node at raft until the test ends.
func fake(
	t *testing.T, hello identity.Hello, raft string,
	call func(d *fakePeer, ctx context.Context, method string) ([]byte, error),
) *fakePeer {
	t.Helper()
	return fakeThat(t, nil, hello, raft, call)
}

// fakeThat is fake with a peer that refuses Hellos with the error refuses, if it is not nil.
func fakeThat(
	t *testing.T, refuses error, hello identity.Hello, raft string,
	call func(d *fakePeer, ctx context.Context, method string) ([]byte, error),
) *fakePeer {
	t.Helper()
	said, err := hello.Encode()
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", hello.RaftAddr)
	if err != nil {
		t.Fatal(err)
	}
	d := &fakePeer{hello: said, up: make(chan struct{}), refuses: refuses}
	d.call = func(ctx context.Context, method string) ([]byte, error) { return call(d, ctx, method) }
	tr, err := transport.New(transport.Options{
		Node:    hello.Node,
		Listen:  l,
		Peers:   map[ident.NodeID]string{1: raft},
		Handler: d,
		Logger:  slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	d.tr.Store(tr)
	t.Cleanup(tr.Close)
	tr.Start()
	return d
}

// underFakeLeader returns a node for which a fake peer is the metadata leader.
func underFakeLeader(
	t *testing.T, answer func(*fakePeer, context.Context, string) ([]byte, error),
) (*parts, *fakePeer) {
	t.Helper()
	cfg := testConfig(t, nil)
	b := standalone(t, cfg, vfs.NewCrashableMem())
	s := serves(t, b)
	addr := testkit.Addr(t)
	hello := identity.Hello{
		MaxVersion:  feature.Latest,
		Cluster:     s.dataDir.ClusterID(),
		Node:        9,
		DirectoryID: ident.NewDirectoryID(),
		State:       identity.Member,
		Boot:        1,
		Run:         1,
		RaftAddr:    addr,
	}
	d := fake(t, hello, cfg.Raft.Listen, answer)
	s.tr.SetPeer(9, addr)
	<-d.up
	other := leaders.New(9)
	other.Set(ident.MetaRaftGroup, 1000, true)
	if err := s.leaders.Merge(9, other.All()); err != nil {
		t.Fatal(err)
	}
	return s, d
}

// TestUncertainOutcomeIsNotRepeated submits a command to a leader that dies with it. The leader may have proposed it,
// so it is not submitted again. A command that certainly was not proposed is.
func TestUncertainOutcomeIsNotRepeated(t *testing.T) {
	t.Parallel()
	s, d := underFakeLeader(t, func(d *fakePeer, ctx context.Context, _ string) ([]byte, error) {
		go d.tr.Load().Close()
		<-ctx.Done()
		return nil, ctx.Err()
	})
	_, err := s.controller.Propose(t.Context(), &metadata.AllocateProducerIDs{})
	if err == nil || errors.Is(err, controller.ErrNotProposed) {
		t.Errorf("a command whose outcome is unknown: %v", err)
	}
	if n := d.calls.Load(); n != 1 {
		t.Fatalf("sent %d times", n)
	}
	eventually(t, "the dead leader gets no command", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if _, err := s.controller.Propose(ctx, &metadata.AllocateProducerIDs{}); !errors.Is(err,
			controller.ErrNotProposed) {
			return fmt.Errorf("got %w", err)
		}
		return nil
	})
}

// TestUnknownOutcomeHasItsReason: the answer of a leader on another node becomes the error that the leader's own
// clients get. They know which of these errors they may answer with another attempt.
func TestUnknownOutcomeHasItsReason(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		answer byte // as on the wire: 2 unknown, 3 late
		want   error
	}{{2, raftgroup.ErrLeadershipLost}, {3, raftgroup.ErrTimeout}, {77, raftgroup.ErrLeadershipLost}} {
		s, _ := underFakeLeader(t, func(*fakePeer, context.Context, string) ([]byte, error) {
			return append([]byte{c.answer}, "so it is"...), nil
		})
		if _, err := s.controller.Submit(t.Context(), &metadata.AllocateProducerIDs{}); !errors.Is(err, c.want) ||
			errors.Is(err, controller.ErrNotProposed) {
			t.Errorf("answer %d is %v, want %v", c.answer, err, c.want)
		}
	}
}

// TestSurvivorRestartsBesideForeignNodes restarts a node that is its cluster's only voter. It serves again although
// nodes of another cluster answer at its configured peers' addresses and refuse it before it leads.
func TestSurvivorRestartsBesideForeignNodes(t *testing.T) {
	t.Parallel()
	addrs := []string{"", testkit.Addr(t), testkit.Addr(t), testkit.Addr(t)}
	mem := vfs.NewCrashableMem()
	c := alone(t, testConfig(t, map[string]string{"raft.listen": addrs[1]}), mem)
	c.serving(1)
	c.Stop(1)
	for _, n := range []ident.NodeID{2, 3} {
		h := identity.Hello{
			MaxVersion:  feature.Latest,
			Node:        n,
			DirectoryID: ident.NewDirectoryID(),
			State:       identity.Member,
			Cluster:     identity.NewClusterID(),
			Boot:        1,
			Run:         1,
			RaftAddr:    addrs[n],
		}
		fakeThat(t, transport.Refusal{Code: refusedForeignCluster, Text: "another cluster"}, h, addrs[1], nil)
	}
	c.Node(1).Config = testConfig(t, map[string]string{
		"raft.listen": addrs[1], "cluster.peers": fmt.Sprintf("1@%s,2@%s,3@%s", addrs[1], addrs[2], addrs[3]),
	})
	for range 3 {
		c.Start(1)
		c.serving(1)
		eventually(t, "both peers refuse it", func() error {
			for _, p := range c.parts(1).tr.Peers() {
				if !p.RefusedLast || p.Refusal.Code != refusedForeignCluster {
					return fmt.Errorf("node %d does not", p.Node)
				}
			}
			return nil
		})
		if err := c.parts(1).member.CheckForeignCluster(); err != nil {
			t.Errorf("it would end: %v", err)
		}
		c.Stop(1)
	}
}

// TestDrillBesideItsOriginal makes a new cluster from a copy of a disk, and starts it while the old cluster runs. It
// neither names nor dials a node of the old one, and reports the missing nodes.
func TestDrillBesideItsOriginal(t *testing.T) {
	t.Parallel()
	original, drill := newTrio(t), newTrio(t)
	original.Start(1, 2, 3)
	original.produce(0, 1)
	original.serving(1, 2, 3)
	eventually(t, "node 1 knows all nodes", func() error {
		if known := original.broker(1).Source().Cluster().Nodes; len(known) < 3 {
			return fmt.Errorf("%+v", known)
		}
		return nil
	})
	original.Stop(1)
	drill.Node(1).Disk = original.copyOfDisk(1)
	if _, err := restore.Recover(t.Context(), restore.RecoverOptions{FS: drill.Disk(1), Dir: "/data"}); err != nil {
		t.Fatal(err)
	}
	drill.Start(1)
	drill.serving(1)

	md, err := kadm.NewClient(drill.client(1)).BrokerMetadata(t.Context())
	if err != nil || len(md.Brokers) != 1 {
		t.Errorf("Metadata: %+v, %v", md.Brokers, err)
	}
	src := drill.broker(1).Source()
	shown, err := json.Marshal([]any{src.Cluster(), src.Overview(t.Context()), drill.parts(1).meta.Image().Brokers()})
	if err != nil {
		t.Fatal(err)
	}
	for id := 1; id <= 3; id++ {
		cfg := original.config(id)
		for _, addr := range []string{cfg.Kafka.Listen, cfg.Raft.Listen, cfg.Admin.Listen} {
			if strings.Contains(string(shown), `"`+addr+`"`) {
				t.Errorf("the drill names %s of the old node %d", addr, cfg.Node.ID)
			}
		}
	}
	drill.awaits(2, 3)
	drill.Start(2) // its address is in the settings of node 1, and the old one has not replaced it
	drill.serving(2)
	drill.awaits(3)
	if n := drill.logged("refused by a peer"); n > 0 {
		t.Errorf("the drill has dialed the old cluster %d times", n)
	}

	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost,
		"http://"+original.AdminAddr(2)+"/v1/snapshots", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Close = true
	req.Header.Set("Chronik-Cluster", md.Cluster)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusMisdirectedRequest {
		t.Errorf("the old cluster answers a request for the drill with %s", resp.Status)
	}
}

// awaits checks that node 1 reports these nodes as not joined, and none as down.
func (c *trio) awaits(nodes ...int32) {
	c.t.Helper()
	problems := c.broker(1).Source().Health(c.t.Context()).Problems
	waits := func(p api.Problem) bool { return p.Kind == "not_joined" && slices.Equal(p.Nodes, nodes) }
	misleads := func(p api.Problem) bool { return p.Kind == "node_down" || p.Kind == "admin_address" }
	if !slices.ContainsFunc(problems, waits) || slices.ContainsFunc(problems, misleads) {
		c.t.Errorf("nodes %v have not joined: %+v", nodes, problems)
	}
}
