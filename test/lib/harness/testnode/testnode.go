//go:build integration

package testnode

import (
	"context"

	"chronik/internal/server/broker"
	"chronik/test/lib/harness/inproc"
)

// Start is an inproc.StartFunc.
func Start(n inproc.Node) (inproc.Process, error) { return start(n, false) }

// StartMoved is Start for a disk that has run at other addresses. It stands for the operator who confirms the move.
func StartMoved(n inproc.Node) (inproc.Process, error) { return start(n, true) }

func start(n inproc.Node, mayMove bool) (inproc.Process, error) {
	return broker.Start(context.Background(), broker.Options{
		Config: n.Config, Log: n.Log, Version: "test", FS: n.FS, Bucket: n.Store, Net: broker.Net(n.Net), Wall: n.Wall,
		MayMove: mayMove,
	})
}

// Broker returns a running node of a cluster.
func Broker(c *inproc.Cluster, id int) *broker.Broker { return c.Node(id).Process.(*broker.Broker) }
