//go:build integration

package main

import (
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
)

// program is the process of a client, which may lose its connections or crash.
type program struct {
	w *world

	mu      sync.Mutex
	conns   []net.Conn
	crashed bool
}

func (p *program) client(opts ...kgo.Opt) *kgo.Client {
	return p.w.client(append(opts, kgo.Dialer(p.dial), kgo.AlwaysRetryEOF())...)
}

func (p *program) dial(ctx context.Context, _, host string) (net.Conn, error) {
	c, err := p.w.net.dial(ctx, 0, host)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.crashed {
		_ = c.Close() // in memory
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ENETDOWN}
	}
	p.conns = append(p.conns, c)
	return c, nil
}

// disconnect closes all connections. After a crash the program gets no new ones.
func (p *program) disconnect(crash bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.crashed = p.crashed || crash
	for _, c := range p.conns {
		_ = c.Close() // in memory
	}
	p.conns = nil
}

func (p *program) hasCrashed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.crashed
}

// crew runs the members of a group. They come and go while the load runs. The last ones stay until stop.
type crew struct {
	w    *world
	stop context.CancelFunc
	ctx  context.Context
	wg   sync.WaitGroup
}

func newCrew(w *world) *crew {
	c := &crew{w: w}
	c.ctx, c.stop = context.WithCancel(context.Background())
	return c
}

// crashEvery: one of so many members crashes. Its group then waits for its session to end.
const crashEvery = 16

// repeat runs one member after another. live returns when its context ends. One of crashes members has crashed by then.
func (c *crew) repeat(name string, crashes int, live func(context.Context, *program, *rand.Rand)) {
	rng := c.w.rand(name)
	c.wg.Go(func() {
		for c.ctx.Err() == nil {
			p := &program{w: c.w}
			life, end := context.WithCancel(c.ctx)
			span := time.Duration(800+rng.IntN(4000)) * time.Millisecond
			if rng.IntN(3) == 0 {
				time.AfterFunc(time.Duration(rng.Int64N(int64(span))), func() { p.disconnect(false) })
			}
			crash := rng.IntN(crashes) == 0
			time.AfterFunc(span, func() {
				if c.w.load.ctx.Err() != nil {
					return
				}
				if crash {
					p.disconnect(true)
					c.w.count("members crashed", 1)
				}
				end()
			})
			live(life, p, rng)
			end()
			time.Sleep(time.Duration(rng.IntN(1000)) * time.Millisecond)
		}
	})
}

// finish stops the members.
func (c *crew) finish() {
	c.stop()
	c.wg.Wait()
}

// shard is the replica of the coordinator shard on a node.
type shard struct {
	*group.Coordinator
	node  int
	term  ident.Term
	leads bool
}

// shards returns the running replicas of the only shard of consumer groups.
func (w *world) shards() (all []shard) {
	for _, n := range w.nodes {
		for _, r := range n.replicas() {
			if r.Spec().Topic != metadata.OffsetsTopic {
				continue
			}
			if c := n.current().b.Coordinator(r.Group()); c != nil {
				all = append(all, shard{c, n.id, r.Status().Term, r.IsLeader()})
			}
		}
	}
	return all
}
