//go:build integration

package main

import (
	"context"
	"strings"
	"sync"
	"time"

	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
)

// frames stands between a node's transport and the node. It drops, repeats and delays
// single frames, and so also reorders them, each with the network's current probability.
type frames struct {
	transport.Handler
	w    *world
	node int
	run  *run

	mu   sync.Mutex
	gone bool
	late sync.WaitGroup
}

// chances are the probabilities for a frame, in percent.
type chances struct{ lost, twice, late int }

// Frame implements transport.Handler.
func (f *frames) Frame(from transport.PeerInfo, class transport.Class, frame []byte) {
	f.run.spend(costFrame, false)
	f.w.trace.frame(int(from.Node), f.node, len(frame))
	c, rng := f.w.chances(), f.w.rand("frames")
	roll := func(percent int) bool { return rng.IntN(100) < percent }
	if lost, twice, late := roll(c.lost), roll(c.twice), roll(c.late); lost {
		return
	} else if twice {
		f.later(rng.IntN(20), from, class, append([]byte(nil), frame...))
	} else if late {
		f.later(rng.IntN(200), from, class, frame)
		return
	}
	f.Handler.Frame(from, class, frame)
}

func (f *frames) later(ms int, from transport.PeerInfo, class transport.Class, frame []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.gone {
		return
	}
	f.late.Go(func() {
		time.Sleep(time.Duration(ms) * time.Millisecond)
		f.mu.Lock()
		gone := f.gone
		f.mu.Unlock()
		if !gone {
			f.Handler.Frame(from, class, frame)
		}
	})
}

// end drops the frames that are still delayed, because the node is about to stop.
func (f *frames) end() {
	f.mu.Lock()
	f.gone = true
	f.mu.Unlock()
}

// Sent implements transport.Recycler.
func (f *frames) Sent(method string, resp []byte) {
	if r, ok := f.Handler.(transport.Recycler); ok {
		r.Sent(method, resp)
	}
}

// Call implements transport.Handler.
func (f *frames) Call(ctx context.Context, from transport.PeerInfo, method string, req []byte) ([]byte, error) {
	f.run.spend(costCall, strings.HasPrefix(method, "snapshot."))
	f.w.trace.call(int(from.Node), f.node, method, len(req))
	if s := f.w.signals; s != nil {
		if err := s.around.admit(ctx, transfer{f.w.nodes[from.Node-1], method}); err != nil {
			return nil, err
		}
	}
	if method == snapshot.MethodApplied {
		return f.w.backfills.serve(ctx, f.w.nodes[from.Node-1], req, func() ([]byte, error) {
			return f.Handler.Call(ctx, from, method, req)
		})
	}
	return f.Handler.Call(ctx, from, method, req)
}
