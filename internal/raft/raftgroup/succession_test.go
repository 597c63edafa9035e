package raftgroup

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"chronik/internal/base/ident"
)

// After the death or the stop of a leader's node, the first node of the succession leads that is left.
func TestSuccession(t *testing.T) {
	for _, order := range [][]ident.NodeID{{1, 2, 3}, {1, 3, 2}, {2, 1, 3}, {3, 2, 1}} {
		for how, end := range map[string]func(nd *node){
			"dies":  func(nd *node) { nd.kill(0) },
			"stops": func(nd *node) { nd.stop(context.Background()) },
		} {
			t.Run(fmt.Sprint(order, how), func(t *testing.T) {
				prepare := func(c *cluster) {
					c.tune = func(o *Options) { o.Succession = func(ident.RaftGroupID) []ident.NodeID { return order } }
				}
				inCluster(t, 3, prepare, func(c *cluster) {
					c.create(3)
					c.fill("k", 0, 10)
					time.Sleep(time.Second) // all replicas have all entries
					gone := c.leader()
					want := slices.DeleteFunc(slices.Clone(order), func(n ident.NodeID) bool { return n == gone.id })[0]
					end(gone)
					if got := c.leader().id; got != want {
						t.Errorf("node %d leads after node %d, want node %d", got, gone.id, want)
					}
				})
			})
		}
	}
}
