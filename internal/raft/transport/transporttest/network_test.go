package transporttest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/transport"
)

// host is a Handler that records its calls.
type host struct {
	node   ident.NodeID
	onCall func(context.Context, transport.PeerInfo, string, []byte) ([]byte, error)

	mu     sync.Mutex
	refuse error // the answer to Hellos, if not nil
	// events has the calls about each peer, in their order: "up", "down", "refused: …".
	events map[ident.NodeID][]string
	frames map[transport.Class][]string
}

func (h *host) Hello() []byte { return []byte{byte(h.node)} }

func (h *host) AcceptHello(b []byte) (transport.PeerInfo, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return transport.PeerInfo{Node: ident.NodeID(b[0])}, h.refuse
}

func (h *host) event(peer ident.NodeID, format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.events[peer] = append(h.events[peer], fmt.Sprintf(format, args...))
}

func (h *host) Refused(node ident.NodeID, r transport.Refusal) {
	h.event(node, "refused: %d %s", r.Code, r.Text)
}
func (h *host) PeerUp(p transport.PeerInfo) { h.event(p.Node, "up") }
func (h *host) PeerDown(node ident.NodeID)  { h.event(node, "down") }

func (h *host) Frame(_ transport.PeerInfo, class transport.Class, frame []byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.frames[class] = append(h.frames[class], string(frame))
}

// received returns the frames of a class in their order of arrival.
func (h *host) received(class transport.Class) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.frames[class])
}

func (h *host) Call(ctx context.Context, from transport.PeerInfo, method string, req []byte) ([]byte, error) {
	return h.onCall(ctx, from, method, req)
}

func newHost(node ident.NodeID) *host {
	return &host{node: node, events: map[ident.NodeID][]string{}, frames: map[transport.Class][]string{}}
}

// join adds hosts 1 to n and waits until they are connected.
func join(net *Network, n int) ([]*host, []*Node) {
	var hs []*host
	var ns []*Node
	for i := range n {
		h := newHost(ident.NodeID(i + 1))
		hs = append(hs, h)
		ns = append(ns, net.Join(h.node, h))
		synctest.Wait()
	}
	return hs, ns
}

func expect(t *testing.T, h *host, want string) {
	t.Helper()
	synctest.Wait()
	h.mu.Lock()
	defer h.mu.Unlock()
	if got := fmt.Sprint(h.events); got != want {
		t.Errorf("node %d: events %s, want %s", h.node, got, want)
	}
}

func TestNetworkUpAndDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := NewNetwork(0)
		hs, ns := join(net, 3)
		expect(t, hs[0], "map[2:[up] 3:[up]]")
		ns[0].Send(2, transport.Append, []byte("lost in the cut"))
		net.Partition(1, 2)
		net.Partition(1, 2)
		expect(t, hs[0], "map[2:[up down] 3:[up]]")
		expect(t, hs[1], "map[1:[up down] 3:[up]]")
		expect(t, hs[2], "map[1:[up] 2:[up]]")
		for node, want := range map[ident.NodeID]bool{1: false, 2: false, 3: true, 9: false} {
			if ns[0].Connected(node) != want {
				t.Errorf("connected with node %d: %v", node, !want)
			}
		}
		if ns[0].Send(2, transport.Control, nil) {
			t.Error("a frame was taken for a node behind the cut")
		}
		net.Heal(1, 2)
		expect(t, hs[0], "map[2:[up down up] 3:[up]]")
		if len(hs[1].received(transport.Append)) != 0 {
			t.Error("a frame survived its connection")
		}
		net.Isolate(3)
		expect(t, hs[2], "map[1:[up down] 2:[up down]]")
		net.HealAll()
		expect(t, hs[2], "map[1:[up down up] 2:[up down up]]")
		net.Kill(3)
		ns[2].Close() // no longer there
		expect(t, hs[2], "map[1:[up down up] 2:[up down up]]")
		expect(t, hs[1], "map[1:[up down up] 3:[up down up down]]")
		expect(t, hs[0], "map[2:[up down up] 3:[up down up down]]")
		if ns[2].Send(1, transport.Control, nil) {
			t.Error("a dead node sends")
		}
		ns[1].Close()
		net.Close()
		expect(t, hs[1], "map[1:[up down up down] 3:[up down up down]]")
	})
}

func TestNetworkRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := NewNetwork(0)
		a, b := newHost(1), newHost(2)
		b.refuse = transport.Refusal{Code: 7, Text: "no"}
		net.Join(1, a)
		net.Join(2, b)
		time.Sleep(5 * retryRefused)
		expect(t, a, "map[2:[refused: 7 no]]")
		expect(t, b, "map[]")
		b.mu.Lock()
		b.refuse = nil
		b.mu.Unlock()
		time.Sleep(2 * retryRefused)
		expect(t, a, "map[2:[refused: 7 no up]]")
		net.Close()
	})
}

// receivedFor returns which of 100 frames arrive, in their order of arrival.
func receivedFor(seed uint64, set func(*Network)) []string {
	net := NewNetwork(seed)
	defer net.Close()
	hs, ns := join(net, 2)
	set(net)
	for i := range 100 {
		ns[0].Send(2, transport.Append, fmt.Appendf(nil, "%02d", i))
	}
	time.Sleep(time.Second)
	synctest.Wait()
	return hs[1].received(transport.Append)
}

func TestNetworkLossDelayReorder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := func(n *Network) { n.SetDelay(time.Millisecond, 20*time.Millisecond) }
		lossy := func(n *Network) { n.SetLoss(0.3) }
		mixed := func(n *Network) { slow(n); n.SetReorder(true) }
		all := receivedFor(1, slow)
		if len(all) != 100 || !slices.IsSorted(all) {
			t.Errorf("delay alone: %v", all)
		}
		some := receivedFor(1, lossy)
		if len(some) < 50 || len(some) > 90 || !slices.IsSorted(some) {
			t.Errorf("loss of 0.3: %d of 100 arrive", len(some))
		}
		if again := receivedFor(1, lossy); !slices.Equal(some, again) {
			t.Error("the same seed loses other frames")
		}
		if other := receivedFor(2, lossy); slices.Equal(some, other) {
			t.Error("another seed loses the same frames")
		}
		shuffled := receivedFor(1, mixed)
		if len(shuffled) != 100 || slices.IsSorted(shuffled) {
			t.Errorf("reorder: %v", shuffled)
		}
		if again := receivedFor(1, mixed); !slices.Equal(shuffled, again) {
			t.Error("the same seed gives another order")
		}
		if r := receivedFor(1, func(n *Network) { n.SetReorder(true) }); len(r) != 100 || slices.IsSorted(r) {
			t.Errorf("reorder without delay: %v", r)
		}
	})
}

func TestNetworkDelayTakesTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := NewNetwork(0)
		defer net.Close()
		hs, ns := join(net, 2)
		net.SetDelay(10*time.Millisecond, 10*time.Millisecond)
		ns[0].Send(2, transport.Control, []byte("a"), nil, []byte("b"))
		time.Sleep(9 * time.Millisecond)
		synctest.Wait()
		if len(hs[1].received(transport.Control)) != 0 {
			t.Error("too early")
		}
		time.Sleep(time.Millisecond)
		synctest.Wait()
		if got := hs[1].received(transport.Control); fmt.Sprint(got) != "[ab]" {
			t.Errorf("frames %v", got)
		}
	})
}

// TestNetworkOneWay drops one direction: everything in it is lost, and neither node sees a change.
func TestNetworkOneWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := NewNetwork(0)
		defer net.Close()
		hs, ns := join(net, 2)
		hs[0].onCall = func(context.Context, transport.PeerInfo, string, []byte) ([]byte, error) { return nil, nil }
		synctest.Wait()
		net.Drop(1, 2, true)
		if !ns[0].Send(2, transport.Append, []byte("x")) || !ns[1].Send(1, transport.Append, []byte("y")) {
			t.Error("the loss shows")
		}
		synctest.Wait()
		if at1, at2 := hs[0].received(transport.Append), hs[1].received(transport.Append); len(at1) != 1 ||
			len(at2) != 0 {
			t.Errorf("frames %v and %v", at1, at2)
		}
		expect(t, hs[0], "map[2:[up]]")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := ns[1].Call(ctx, 1, "m", nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("call whose answer is lost: %v", err)
		}
		net.Heal(1, 2)
		if _, err := ns[1].Call(t.Context(), 1, "m", nil); err != nil {
			t.Errorf("call after healing: %v", err)
		}
	})
}

func TestNetworkCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := NewNetwork(0)
		defer net.Close()
		hs, ns := join(net, 2)
		hs[1].onCall = func(ctx context.Context, from transport.PeerInfo, method string, req []byte) ([]byte, error) {
			switch method {
			case "echo":
				return append([]byte(from.Node.String()+":"), req...), nil
			case "fail":
				return nil, errors.New("no such topic")
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}
		synctest.Wait()
		net.SetDelay(time.Second, time.Second)
		begin := time.Now()
		if got, err := ns[0].Call(t.Context(), 2, "echo", []byte("hi")); err != nil || string(got) != "1:hi" ||
			time.Since(begin) != 2*time.Second {
			t.Errorf("echo: %q, %v after %s", got, err, time.Since(begin))
		}
		if _, err := ns[0].Call(t.Context(), 2, "fail", nil); !errors.Is(err, transport.ErrRemote) ||
			err.Error() != "node 2: fail: no such topic" {
			t.Errorf("fail: %v", err)
		}
		if _, err := ns[0].Call(t.Context(), 3, "echo", nil); !errors.Is(err, transport.ErrUnreachable) {
			t.Errorf("unknown node: %v", err)
		}
		if _, err := ns[0].Call(t.Context(), 2, "echo", make([]byte, transport.MaxFrame+1)); !errors.Is(err,
			transport.ErrTooLarge) {
			t.Errorf("too large: %v", err)
		}
		go func() {
			time.Sleep(5 * time.Second)
			net.Partition(1, 2)
		}()
		if _, err := ns[0].Call(t.Context(), 2, "hang", nil); !errors.Is(err, transport.ErrUnreachable) {
			t.Errorf("cut in mid-call: %v", err)
		}
	})
}

// Heal undoes Partition and Drop between a and b.
func (n *Network) Heal(a, b ident.NodeID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.heal(a, b)
}
