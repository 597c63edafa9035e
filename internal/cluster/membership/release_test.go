package membership

import (
	"testing"

	"chronik/internal/base/ident"
)

func TestGateForUnknownMembers(t *testing.T) {
	g, nodes := newReleaseGate(1), []ident.NodeID{1, 2, 3, 4, 5, 5}
	for _, node := range []ident.NodeID{2, 3, 4} {
		if g.allowsAny(nodes) {
			t.Errorf("before the Hello of node %d, which may have a voter beside node 5", node)
		}
		g.greet(node)
	}
	if !g.allowsAny(nodes) {
		t.Error("one node that is down keeps it closed")
	}
	if g.shut(); g.allowsAny(nodes) {
		t.Error("it is open on a restored disk")
	}
}
