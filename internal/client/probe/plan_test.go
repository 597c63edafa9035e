package probe

import (
	"fmt"
	"testing"

	"chronik/internal/base/api"
)

func TestPlan(t *testing.T) {
	three := [][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}
	for _, c := range []struct {
		name       string
		nodes      string // a letter for each: its rack, or D if it drains, or X if it is down
		partitions [][]int32
		want       string
	}{
		{"one node", "a", nil, "{map[] [[1]]}"},
		{"racks", "aabc", nil, "{map[] [[1 3 4] [2 3 4] [3 4 1] [4 1 3]]}"},
		{"it fits", "aaa", three, "{map[] []}"},
		{"a new node", "aaaa", three, "{map[] [[4 1 2]]}"},
		{"grown from one node", "aaa", [][]int32{{1}}, "{map[0:[1 2 3]] [[2 3 1] [3 1 2]]}"},
		{"a drained node", "aaaD", append(three, three[0]), "{map[] []}"},
		{"its successor", "aaaDa", append(three, three[0]), "{map[3:[5 1 2]] []}"},
		{"a node that is down", "aaaX", append(three, three[0]), "{map[] []}"},
		{"fewer replicas on purpose", "aaa", [][]int32{{1, 2}, {2, 3}, {3, 1}}, "{map[] []}"},
	} {
		var nodes []api.Node
		for i, rack := range c.nodes {
			n := api.Node{ID: int32(i + 1), Rack: string(rack), Draining: rack == 'D', Alive: rack != 'X'}
			nodes = append(nodes, n)
		}
		if got := fmt.Sprint(planTopic(c.partitions, nodes)); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}
