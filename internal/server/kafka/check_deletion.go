package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/kafkaext"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// CheckDeletion: version 0. It is Chronik's own, and package kafkaext declares it.
//
// A client that may delete a topic often may not describe the groups that read it. So the node looks at the groups for
// it. The client learns only whether a group needs what it may delete anyway.

// DeletionCheck answers a request with all permissions. It names no group for which hides is true. hides is nil for
// a user who may describe all groups.
type DeletionCheck func(
	ctx context.Context, user *acl.Client, req *kafkaext.CheckDeletionRequest, hides func(group string) bool,
) (kept map[string]error, _ error)

// deletionRequests is for the request of this file.
type deletionRequests struct {
	*groupRequests
	check DeletionCheck
}

func checkDeletion(
	h *deletionRequests, ctx context.Context, r *wire.Request, req *kafkaext.CheckDeletionRequest,
) kmsg.Response {
	defer waits(ctx)()
	ctx, cancel := bounded(ctx, req.TimeoutMillis)
	defer cancel()

	kept, err := h.checkPermitted(ctx, r, *req)
	resp := req.ResponseKind().(*kafkaext.CheckDeletionResponse)
	resp.ErrorCode, resp.Failure = kafkaext.FailureOf(err)
	h.counted(r.Key, resp.ErrorCode)
	for group, refusal := range kept {
		one := kafkaext.KeptGroup{Group: group}
		one.ErrorCode, one.Failure = kafkaext.FailureOf(refusal)
		resp.Kept = append(resp.Kept, one)
	}
	return resp
}

// checkPermitted leaves out what the client may not delete. The deletion itself refuses that, and records the refusal.
func (h *deletionRequests) checkPermitted(
	ctx context.Context, r *wire.Request, req kafkaext.CheckDeletionRequest,
) (kept map[string]error, _ error) {
	user := r.Client()
	switch {
	case user.Unconfirmed:
		return nil, refusalOf(r, acl.Topic)
	case len(req.Groups) > 0:
		req.Groups = slices.DeleteFunc(req.Groups, func(group string) bool {
			return !h.sees(user, acl.Delete, acl.Group, group)
		})
		if len(req.Groups) == 0 {
			return nil, nil
		}
	case !h.sees(user, acl.Delete, acl.Cluster, acl.ClusterName):
		req.Topics = slices.DeleteFunc(req.Topics, func(topic string) bool {
			return !h.sees(user, acl.Delete, acl.Topic, topic)
		})
	}

	switch {
	case len(req.Groups)+len(req.Topics) == 0:
		return nil, nil
	case h.check == nil:
		return nil, kerr.UnsupportedVersion
	case h.seesAll(user, acl.Describe, acl.Group):
		return h.check(ctx, user, &req, nil)
	}
	return h.check(ctx, user, &req, func(group string) bool { return !h.sees(user, acl.Describe, acl.Group, group) })
}
