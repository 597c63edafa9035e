package peers

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
)

// TestEach: all nodes are asked at the same time, and the answers keep the order of the nodes.
func TestEach(t *testing.T) {
	var asked sync.WaitGroup
	asked.Add(3)
	got := Each([]int{3, 1, 2}, func(node int) string {
		asked.Done()
		asked.Wait()
		return fmt.Sprint("node ", node)
	})
	if !slices.Equal(got, []string{"node 3", "node 1", "node 2"}) {
		t.Errorf("%q", got)
	}
}

// TestNodes: a node that does not know its cluster yet asks itself.
func TestNodes(t *testing.T) {
	if got := Nodes(metadata.NewCache().Image(), 7); !slices.Equal(got, []ident.NodeID{7}) {
		t.Errorf("%v", got)
	}
}
