package kafka

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// FindCoordinator: versions 0 to 6.
//
//	v1  type of the key: 0 is a group, 1 a transactional id
//	v3  flexible
//	v4  several keys
//	v5  TRANSACTION_ABORTABLE may come back: it does not
//	v6  type 2 is a share group: there are none

const (
	coordinatorOfGroup       = 0
	coordinatorOfTransaction = 1
)

func findCoordinator(
	h *groupRequests, ctx context.Context, conn *connState, r *wire.Request, req *kmsg.FindCoordinatorRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
	keys := req.CoordinatorKeys
	if req.Version < 4 {
		keys = []string{req.CoordinatorKey}
	}
	refused := make([]error, len(keys))
	for i, key := range keys {
		refused[i] = h.authorizeKey(r, req.CoordinatorType, key)
	}
	var shards []*metadata.Partition
	var err error
	if slices.Contains(refused, nil) { // the first request creates the shards
		shards, err = h.shardsFor(ctx, req)
	}
	if len(shards) > 0 { // a client that gets no coordinator pauses longer each time
		var asked []*metadata.Partition
		for _, key := range keys {
			asked = append(asked, shardOf(shards, key))
		}
		h.awaitHandOver(ctx, asked)
		h.awaitElection(ctx, asked)
	}
	for i, key := range keys {
		c := kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: -1, Port: -1}
		var b *metadata.Broker
		kerror := cmp.Or(refused[i], err)
		if kerror == nil {
			b, kerror = h.coordinatorOf(shards, key)
		}
		e, reachable := endpointOf(r.Client(), b)
		if kerror == nil && !reachable {
			kerror = kerr.CoordinatorNotAvailable
		}
		if kerror != nil {
			c.ErrorCode, c.ErrorMessage = h.code(r.Key, kerror), message(kerror)
		} else {
			c.NodeID, c.Host, c.Port = e.node, e.host, e.port
		}
		resp.Coordinators = append(resp.Coordinators, c)
	}
	h.sendAwayIfCutOff(conn, r, slices.ContainsFunc(resp.Coordinators, func(c kmsg.FindCoordinatorResponseCoordinator) bool {
		return c.ErrorCode == kerr.CoordinatorNotAvailable.Code
	}))
	if req.Version < 4 {
		c := resp.Coordinators[0]
		resp.Coordinators = nil
		resp.ErrorCode, resp.ErrorMessage = c.ErrorCode, c.ErrorMessage
		resp.NodeID, resp.Host, resp.Port = c.NodeID, c.Host, c.Port
	}
	return resp
}

// authorizeKey checks the permission to find a coordinator. Unknown types of keys are refused later.
func (h *groupRequests) authorizeKey(r *wire.Request, typ int8, key string) error {
	switch typ {
	case coordinatorOfGroup:
		return h.authorize(r, acl.Group, key)
	case coordinatorOfTransaction:
		return h.authorize(r, acl.TransactionalID, key)
	default:
		return nil
	}
}

// shardsFor returns the shards among which the keys are divided.
func (h *groupRequests) shardsFor(
	ctx context.Context, req *kmsg.FindCoordinatorRequest,
) ([]*metadata.Partition, error) {
	switch req.CoordinatorType {
	case coordinatorOfGroup:
		return h.groupShards(ctx)
	case coordinatorOfTransaction:
		return h.txnShards(ctx)
	default:
		return nil, failf(kerr.InvalidRequest, "coordinators of type %d are not served", req.CoordinatorType)
	}
}
