package leaders

import (
	"context"

	"chronik/internal/base/ident"
)

// While returns a context that ends as soon as the group has another leader. A call to the leader needs it, because a
// node that has died may not have closed its connections.
func (l *Table) While(
	ctx context.Context, g ident.RaftGroupID, leader ident.NodeID,
) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		for changed := l.Changed(); ctx.Err() == nil && l.Get(g).Node == leader; {
			select {
			case <-changed:
				changed = l.Changed()
			case <-ctx.Done():
			}
		}
	}()
	return ctx, cancel
}
