package broker

import (
	"fmt"
	"testing"

	"chronik/internal/base/ident"
)

// TestLeadershipMovesOnce: node 4 gets the place of the leader, and is the next preferred one. The leadership goes
// there at once, and not to an old voter first.
func TestLeadershipMovesOnce(t *testing.T) {
	t.Parallel()
	c := newNodes(t, 4)
	c.start(1, 2, 3, 4)
	c.serving(1, 2, 3, 4)
	group := c.place(1, 2, 3)
	leaders := c.b[1].session().leaders
	leads := func(node ident.NodeID) {
		t.Helper()
		eventually(t, fmt.Sprintf("node %d leads", node), func() error {
			if l := leaders.Get(group); l.Node != node {
				return fmt.Errorf("%+v", l)
			}
			return nil
		})
	}
	leads(1)
	term := leaders.Get(group).Term
	c.move(4, 2, 3)
	c.moved(4, 2, 3)
	leads(4)
	if l := leaders.Get(group); l.Term != term+1 {
		t.Errorf("%+v after term %d", l, term)
	}
}
