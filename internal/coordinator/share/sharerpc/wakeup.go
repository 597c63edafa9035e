package sharerpc

import (
	"context"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/share"
)

// Wakeups (rule Q21) go to all other nodes, because a leader does not know which other topics a member reads. These
// limits hold for each of those nodes, however many groups, members and records there are.
const (
	// maxWakeups is the number of members in one message. Further wakeups are dropped.
	maxWakeups = 1024
	// One message is on its way at a time. wakeupPause follows one that was useful, and uselessWakeupPause all others.
	// So nodes that are busy, or have no session of the members, get few messages.
	wakeupPause, uselessWakeupPause = 2 * time.Millisecond, 250 * time.Millisecond
)

// methodWakeup tells a node that members have records waiting elsewhere. The answer is that of share.Queues.Wake.
var methodWakeup = peers.Method[[]share.MemberHash, bool]{Name: "share.wakeup", Timeout: time.Second}

// wakeups is a bounded set of members that one goroutine takes.
type wakeups struct {
	added chan struct{}

	mu      sync.Mutex
	members map[share.MemberHash]struct{}
}

func newWakeups() *wakeups {
	return &wakeups{added: make(chan struct{}, 1), members: map[share.MemberHash]struct{}{}}
}

func (w *wakeups) add(members ...share.MemberHash) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, m := range members {
		if len(w.members) < maxWakeups {
			w.members[m] = struct{}{}
		}
	}
	task.Nudge(w.added)
}

// batches yields all members that were added since the last batch, until ctx ends.
func (w *wakeups) batches(ctx context.Context) iter.Seq[[]share.MemberHash] {
	return func(yield func([]share.MemberHash) bool) {
		for {
			select {
			case <-ctx.Done():
				return
			case <-w.added:
			}

			w.mu.Lock()
			members := slices.Collect(maps.Keys(w.members))
			clear(w.members)
			w.mu.Unlock()
			if len(members) > 0 && !yield(members) {
				return
			}
		}
	}
}

// SendWakeup is the share.Options.SendWakeup of this node.
func (l *Link) SendWakeup(member share.MemberHash) { l.wakeups.add(member) }

// spreadWakeups hands the wakeups to one goroutine for each other node, so that a slow node delays no other.
func (l *Link) spreadWakeups(ctx context.Context) {
	var senders sync.WaitGroup
	defer senders.Wait()

	unsent := map[ident.NodeID]*wakeups{}
	for members := range l.wakeups.batches(ctx) {
		for _, node := range l.opt.Others() {
			if unsent[node] == nil {
				w := newWakeups()
				unsent[node] = w
				senders.Go(func() {
					w.send(ctx, func(members []share.MemberHash) (bool, error) {
						return methodWakeup.Ask(ctx, l.opt.Self, node, members)
					})
				})
			}
			unsent[node].add(members...)
		}
	}
}

// send sends the wakeups for one node until ctx ends. None is repeated: without it, the member only waits longer.
func (w *wakeups) send(ctx context.Context, ask func([]share.MemberHash) (useful bool, err error)) {
	for members := range w.batches(ctx) {
		pause := uselessWakeupPause
		if useful, err := ask(members); err == nil && useful {
			pause = wakeupPause
		}
		task.Sleep(ctx, pause)
	}
}

func (l *Link) serveWakeup(_ context.Context, members []share.MemberHash) (bool, error) {
	if len(members) > maxWakeups {
		return false, errMessage
	}
	return l.opt.Wake(members), nil
}
