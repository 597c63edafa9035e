package broker

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
)

// TestRemovedNode removes a node while it runs. It ends with advice, also when it is started again, and does not
// disturb the others. With an empty disk it joins under the same id.
func TestRemovedNode(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	c.produce(0, 3)
	remove := &metadata.RetireBroker{Node: 3, Forever: true}
	if _, err := c.b[1].session().controller.Submit(t.Context(), remove); !errors.Is(err, metadata.ErrBrokerInUse) {
		t.Fatalf("a node with replicas: %v", err)
	}
	c.vacate(3, 1, 2)
	if _, err := c.b[1].session().controller.Submit(t.Context(), remove); err != nil {
		t.Fatal(err)
	}
	for i, when := range []string{"removed while it runs", "started again"} {
		if i > 0 {
			c.start(3)
		}
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		err := c.b[3].Wait(ctx)
		cancel()
		if err == nil || !strings.Contains(err.Error(), "node 3 was removed from the cluster") ||
			!strings.Contains(hint.Of(err), "empty data directory") {
			t.Fatalf("%s: ended with %v, hint %q", when, err, hint.Of(err))
		}
		c.b[3] = nil
		c.produce(3+i, 1)
	}
	c.fs[3] = vfs.NewCrashableMem()
	c.start(3)
	c.serving(1, 2, 3)
	c.produce(5, 1)
}

// vacate moves all replicas of a node away: each group keeps those on the other nodes.
func (c *trio) vacate(node ident.NodeID, others ...ident.NodeID) {
	c.t.Helper()
	ctl := c.b[others[0]].session().controller
	assign, begin := &metadata.AssignReplicas{}, &metadata.BeginMoves{}
	for p := range c.b[others[0]].session().meta.Image().PartitionsOn(node) {
		if p.Kind != ident.KindMetadata {
			assign.RaftGroups = append(assign.RaftGroups, metadata.NewAssignment{RaftGroup: p.RaftGroup, Nodes: others})
			begin.RaftGroups = append(begin.RaftGroups, p.RaftGroup)
		}
	}
	for _, cmd := range []metadata.Command{assign, begin} {
		if _, err := ctl.Submit(c.t.Context(), cmd); err != nil {
			c.t.Fatal(err)
		}
	}
	eventually(c.t, "the node has no replicas", func() error {
		for p := range c.b[others[0]].session().meta.Image().PartitionsOn(node) {
			if p.Kind != ident.KindMetadata {
				return fmt.Errorf("%s: %+v", p.Name(), p)
			}
		}
		return nil
	})
}
