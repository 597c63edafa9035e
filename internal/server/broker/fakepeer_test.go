package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/controller"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

// Codes of refusals between nodes (docs/formats/transport.md).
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

// underFakeLeader returns a session for which a fake peer is the metadata leader.
func underFakeLeader(
	t *testing.T, answer func(*fakePeer, context.Context, string) ([]byte, error),
) (*session, *fakePeer) {
	t.Helper()
	cfg := testConfig(t, nil)
	b := standalone(t, cfg, vfs.NewCrashableMem())
	var s *session
	eventually(t, "it serves", func() error {
		if s = b.session(); s == nil || !s.serving.Load() {
			return errors.New("not yet")
		}
		return nil
	})
	addr := testkit.Addr(t)
	hello := identity.Hello{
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
