package broker

import (
	"context"
	"time"

	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/peers"
)

// methodSpeedUp takes a number of seconds. It is no entry of the metadata, so a node forgets it when it restarts.
var methodSpeedUp = peers.Method[int32, struct{}]{Name: "recovery.speed_up", Timeout: 5 * time.Second}

func (s *session) speedUp(_ context.Context, seconds int32) (struct{}, error) {
	d := time.Duration(seconds) * time.Second
	s.b.traffic.SpeedUp(d)
	if d > 0 {
		s.log.Info("the recovery of replicas is not throttled for producers", "for", d)
	} else {
		s.log.Info("the recovery of replicas is throttled for producers")
	}
	return struct{}{}, nil
}

func (v view) SpeedUp(ctx context.Context, seconds int32) (out adminapi.SpeedUpResult) {
	out.Seconds = seconds
	for _, r := range methodSpeedUp.AskAll(ctx, v.b.session().self, seconds) {
		node := adminapi.SpeedUpNode{Node: int32(r.Node)}
		if r.Err != nil {
			node.Error = r.Err.Error()
		}
		out.Nodes = append(out.Nodes, node)
	}
	return out
}
