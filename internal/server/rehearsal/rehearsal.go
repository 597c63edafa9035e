// Package rehearsal finds out whether this node would return to its cluster after a restart.
//
// A running node lives on what it has read and opened earlier. So it takes the steps of a start again, with the code of
// the start and with the files as they are now: settings, directories, ports, certificates, keys, and a new connection
// with each peer. PostgreSQL's pg_file_settings does that for the settings alone.
//
//   - A rehearsal writes nothing, and leaves the open connections alone.
//   - It judges the next start, and not the running node. So a restart that is the remedy has no obstacle.
//   - Only what a restart would lose counts. A peer that does not answer now is left out.
//   - The may-stop check gets a rehearsal that has begun after its question. Health gets the periodic ones, and shows
//     an obstacle after two in a row, because a file may be half written.
//
// It cannot know a changed environment, command line or program.
package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/transport"
	"chronik/internal/server/health"
)

const (
	// every is the time between two rehearsals, and afterObstacle that after the first one that has failed.
	every         = 10 * time.Second
	afterObstacle = 2 * time.Second
	// patience is the longest wait for a rehearsal. A disk may hang.
	patience = 12 * time.Second
)

// methodRehearse asks a node for the obstacles to its next start.
var methodRehearse = peers.Method[struct{}, []health.Obstacle]{Name: "start.rehearse", Timeout: patience}

// Options are the parts of the node that a Rehearser needs.
type Options struct {
	peers.Self
	// Config has the settings of the running node.
	Config *config.Config
	// Reload reads the settings as a start would. If it is nil, the node has no next start, as in a drill.
	Reload func() (*config.Config, error)
	// CheckData returns an error unless a start with these settings would find the node's data.
	CheckData func(next *config.Config) error
	// HasKeys reports whether the running node has the keys of its OAuth issuers.
	HasKeys   func() bool
	Serving   func() bool
	Listen    func(addr string) (net.Listener, error)
	Transport *transport.Transport
}

// Rehearser rehearses the starts of one node, one at a time.
type Rehearser struct {
	opt   Options
	asked chan struct{}
	// begun counts the rehearsals.
	begun atomic.Int64
	ended task.Signal

	mu   sync.Mutex
	last result
}

type result struct {
	number    int64
	obstacles []health.Obstacle
	// lasting: the rehearsal before has failed, too.
	lasting bool
}

// New returns a Rehearser that answers the other nodes.
func New(opt Options) *Rehearser {
	r := &Rehearser{opt: opt, asked: make(chan struct{}, 1)}
	methodRehearse.Handle(opt.Methods, r.awaitNext)
	methodDialBack.Handle(opt.Methods, r.dialBack)
	return r
}

// Run rehearses until ctx ends.
func (r *Rehearser) Run(ctx context.Context) {
	if r.opt.Reload == nil {
		return
	}
	for {
		before, pause := r.result(), every
		failed := len(before.obstacles) > 0
		if failed && !before.lasting {
			pause = afterObstacle
		}

		asked := false
		select {
		case <-ctx.Done():
			return
		case <-r.asked:
			asked = true
		case <-time.After(pause):
		}

		now := result{number: r.begun.Add(1)}
		now.obstacles = r.rehearse(ctx, asked || failed)
		now.lasting = failed && len(now.obstacles) > 0
		if ctx.Err() != nil {
			return
		}
		r.publish(before, now)
	}
}

func (r *Rehearser) result() result {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last
}

func (r *Rehearser) publish(before, now result) {
	r.mu.Lock()
	r.last = now
	r.mu.Unlock()
	r.ended.Notify()

	switch {
	case now.lasting && !before.lasting:
		r.opt.Log.Warn("this node would not return after a restart", "err", errors.New(now.obstacles[0].Text))
	case before.lasting && !now.lasting:
		r.opt.Log.Info("this node would return after a restart again")
	}
}

// awaitNext returns the result of a rehearsal that begins after the call.
func (r *Rehearser) awaitNext(ctx context.Context, _ struct{}) ([]health.Obstacle, error) {
	if r.opt.Reload == nil {
		return nil, nil
	}
	if !r.opt.Serving() {
		return nil, errors.New("it does not serve clients")
	}

	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	defer context.AfterFunc(r.opt.Life, cancel)()
	before := r.begun.Load()
	task.Nudge(r.asked)
	if err := task.Await(ctx, r.ended.Wait, func() bool { return r.result().number > before }); err != nil {
		return nil, fmt.Errorf("the check of its files and connections has not ended: %w", err)
	}
	return r.result().obstacles, nil
}

// Ask has nodes rehearse their starts now.
func (r *Rehearser) Ask(ctx context.Context, nodes []int32) []health.Rehearsal {
	var ids []ident.NodeID
	for _, node := range nodes {
		ids = append(ids, ident.NodeID(node))
	}

	var all []health.Rehearsal
	for _, reply := range methodRehearse.AskEach(ctx, r.opt.Self, ids, struct{}{}) {
		all = append(all, health.Rehearsal{
			Node: int32(reply.Node), Obstacles: reply.Answer, Err: reply.Err,
			NotConnected: errors.Is(reply.Err, peers.ErrNotConnected),
		})
	}
	return all
}

// Problems returns a warning while the rehearsals fail.
func (r *Rehearser) Problems() []api.GroupProblem {
	last := r.result()
	if !last.lasting {
		return nil
	}
	return []api.GroupProblem{{Problem: health.NoReturn(int32(r.opt.Node), last.obstacles)}}
}
