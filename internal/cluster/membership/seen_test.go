package membership

import (
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
)

// TestSeenNodes: a node that restarts within seconds stays in the answers to clients. One that is dead leaves them.
func TestSeenNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newSeenNodes()
		nodes := []*metadata.Broker{{Node: 2}, {Node: 3}}
		down := map[ident.NodeID]bool{3: true}
		pass := func(d time.Duration) {
			for range d / lookEvery {
				time.Sleep(lookEvery)
				p.look(nodes, func(n ident.NodeID) bool { return !down[n] })
			}
		}
		want := func(when string, second, third bool) {
			t.Helper()
			if p.lately(2) != second || p.lately(3) != third {
				t.Errorf("%s: node 2 %v, node 3 %v", when, p.lately(2), p.lately(3))
			}
		}
		want("at the start", true, true)
		pass(missedAfter)
		want("node 3 has never been here", true, false)
		for range 3 {
			down[2] = true
			pass(missedAfter - lookEvery)
			want("during a restart", true, false)
			down[2] = false
			pass(lookEvery)
		}
		down[2] = true
		pass(missedAfter)
		want("dead", false, false)
		down[2], down[3] = false, false
		pass(lookEvery)
		want("both are back", true, true)
		down[2] = true
		p.endedSilent(2)
		want("silent", false, true)
		pass(lookEvery)
		want("still silent", false, true)
		down[2] = false
		pass(lookEvery)
		want("it answers again", true, true)
	})
}
