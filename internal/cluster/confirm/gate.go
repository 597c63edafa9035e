// Package confirm keeps a cluster that may be moved, copied or put back from harming its data or its original
// (decision 69).
//
// Each node has one Gate. It is closed from the first moment of the start. While it is closed, the node lets nothing
// expire, compacts nothing, and writes neither records nor offsets to a mirror's source. Package fence does the same
// for the object store. The Gate opens after these steps:
//
//	the node has joined  ──▶  it is at its registered address  ──▶  the object store has no later history
//	                               │ otherwise                           │ otherwise
//	                               ▼                                     ▼
//	                     chronik cluster confirm moved        chronik cluster confirm restored
//
// Both waits are in the metadata, so they survive restarts and changes of leader. A moved node has not registered its
// new address, and a cluster that has found another history has an unconfirmed fencing token.
package confirm

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
)

// These errors travel between nodes and to Kafka clients as text, so each has its own advice.
var (
	// ErrUnconfirmed reports that the cluster waits for the operator.
	ErrUnconfirmed = api.Errorf(api.ErrRefused, "%s; if its disks were put back, run 'chronik cluster confirm "+
		"restored'; if it is a copy, stop it", unconfirmedText)
	// ErrUnchecked reports that the node does not know yet whether the cluster has gone back.
	ErrUnchecked = api.Errorf(api.ErrUnavailable, "the node has not found in the object store yet that its "+
		"cluster is neither a copy nor put back; 'chronik health' says why")
)

const (
	unconfirmedText = "this cluster is a copy, or its disks were put back, so it deletes nothing and writes to " +
		"nothing outside"

	// usualCheck is the time within which a node has checked an object store that works.
	usualCheck = 20 * time.Second
)

// Gate decides whether a node may delete data, and write to other systems. A nil Gate is open.
type Gate struct {
	image      func() *metadata.Image
	objections []func() error

	// joined is the time at which the node began to check its history. It is nil before.
	joined atomic.Pointer[time.Time]
	// checked is closed by Pass.
	checked chan struct{}
	once    sync.Once
}

// NewGate returns a closed Gate.
func NewGate(image func() *metadata.Image) *Gate {
	return &Gate{image: image, checked: make(chan struct{})}
}

// AddObjection adds a function that closes the Gate of this node while it returns an error. The node must not run yet.
func (g *Gate) AddObjection(object func() error) { g.objections = append(g.objections, object) }

// Begin notes that the node has registered, and now checks its history.
func (g *Gate) Begin() { g.joined.Store(new(time.Now())) }

// Pass ends the check of this start: nothing shows that the cluster has gone back.
func (g *Gate) Pass() { g.once.Do(func() { close(g.checked) }) }

// HasPassed reports whether Pass was called.
func (g *Gate) HasPassed() bool {
	select {
	case <-g.checked:
		return true
	default:
		return false
	}
}

// IsOverdue reports whether the check takes longer than it does with an object store that works.
func (g *Gate) IsOverdue() bool {
	joined := g.joined.Load()
	return !g.HasPassed() && joined != nil && time.Since(*joined) >= usualCheck
}

// Err returns why the Gate is closed, or nil.
func (g *Gate) Err() error {
	if g == nil {
		return nil
	}
	if g.image().Fence.IsUnconfirmed() {
		return ErrUnconfirmed
	}

	for _, object := range g.objections {
		if err := object(); err != nil {
			return err
		}
	}
	if !g.HasPassed() {
		return ErrUnchecked
	}
	return nil
}

// Await is Err for a request that should not fail only because the node has just started.
func (g *Gate) Await(ctx context.Context) error {
	if g == nil {
		return nil
	}
	if joined := g.joined.Load(); joined != nil && !g.HasPassed() && !g.image().Fence.IsUnconfirmed() {
		select {
		case <-g.checked:
		case <-ctx.Done():
		case <-time.After(usualCheck - time.Since(*joined)):
		}
	}
	return g.Err()
}
