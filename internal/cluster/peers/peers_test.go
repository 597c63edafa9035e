package peers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

// network plays the other nodes. Node 2 answers, 3 is not connected, 4 has an older release, and 5 is silent.
type network struct {
	transport.Sender
	methods transport.Methods
}

func (network) Connected(node ident.NodeID) bool { return node != 1 && node != 3 }

func (n network) Call(ctx context.Context, node ident.NodeID, method string, req []byte) ([]byte, error) {
	switch node {
	case 4:
		return nil, transport.ErrUnknownMethod
	case 5:
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return n.methods.Call(ctx, transport.PeerInfo{}, method, req)
}

var methodEcho = Method[string, string]{Name: "test.echo", Timeout: time.Second}

// newSelf returns node 1. Its answers begin with "here", and those of node 2 with "there".
func newSelf() Self {
	answering := func(place string) Methods {
		m := NewMethods()
		methodEcho.Handle(m, func(ctx context.Context, req string) (string, error) {
			if req == "slowly" {
				task.Sleep(ctx, time.Minute)
			}
			return place + " " + req, ctx.Err()
		})
		return m
	}
	return Self{
		Node: 1, Metadata: metadata.NewCache(), Leaders: leaders.New(1), Methods: answering("here"),
		Sender: network{methods: answering("there").Methods},
	}
}

func expect(t *testing.T, got []Reply[string], want ...Reply[string]) {
	t.Helper()
	if !slices.EqualFunc(got, want, func(g, w Reply[string]) bool {
		return g.Node == w.Node && g.Answer == w.Answer && errors.Is(g.Err, w.Err)
	}) {
		t.Errorf("%v, want %v", got, want)
	}
}

// TestAskEach: each node has its own reply, and all are asked at the same time.
func TestAskEach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		expect(t, methodEcho.AskEach(t.Context(), newSelf(), []ident.NodeID{5, 1, 2, 3, 4, 5}, "a"),
			Reply[string]{5, "", context.DeadlineExceeded}, Reply[string]{1, "here a", nil},
			Reply[string]{2, "there a", nil}, Reply[string]{3, "", ErrNotConnected},
			Reply[string]{4, "", ErrOldRelease}, Reply[string]{5, "", context.DeadlineExceeded})
		if took := time.Since(began); took != methodEcho.Timeout {
			t.Errorf("it took %v", took)
		}
	})
}

func TestAskEachHardlyWaitsForAStalledNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := newSelf(), time.Now()
		s.FitnessOf = func(ident.NodeID) raftgroup.Fitness { return raftgroup.Stalled }
		expect(t, methodEcho.AskEach(t.Context(), s, []ident.NodeID{2, 5}, "a"),
			Reply[string]{2, "there a", nil}, Reply[string]{5, "", context.DeadlineExceeded})
		if took := time.Since(began); took != stalledTimeout {
			t.Errorf("it took %v", took)
		}
	})
}

// TestAskAll: a node that does not know its cluster yet asks itself, and the timeout is not for its own answer.
func TestAskAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		expect(t, methodEcho.AskAll(t.Context(), newSelf(), "slowly"), Reply[string]{1, "here slowly", nil})
	})
}

// TestAskLeader: the wait for a silent leader ends when the Raft group has another one.
func TestAskLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSelf()
		ask := func() []Reply[string] { return []Reply[string]{methodEcho.AskLeader(t.Context(), s, 7, "a")} }
		expect(t, ask(), Reply[string]{0, "", ErrNoLeader})
		s.Leaders.Observe(7, 1, 5)
		time.AfterFunc(time.Millisecond, func() { s.Leaders.Observe(7, 2, 2) })
		expect(t, ask(), Reply[string]{5, "", context.Canceled})
		expect(t, ask(), Reply[string]{2, "there a", nil})
	})
}

// TestAskLeaders: each leader gets one request, with its own Raft groups.
func TestAskLeaders(t *testing.T) {
	s := newSelf()
	s.Leaders.Observe(7, 1, 2)
	s.Leaders.Set(8, 1, true)
	s.Leaders.Observe(9, 1, 2)
	request := func(led []ident.RaftGroupID) string { return fmt.Sprint(led) }
	expect(t, methodEcho.AskLeaders(t.Context(), s, []ident.RaftGroupID{7, 8, 9, 10}, request),
		Reply[string]{1, "here [8]", nil}, Reply[string]{2, "there [7 9]", nil})
}
