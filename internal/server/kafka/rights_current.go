package kafka

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/task"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// This file keeps stale users and ACLs from authorizing a request. An administrative change waits for a linearizable
// read of the metadata (rule A29). Requests for records and groups are too frequent for that, and rely on the node's
// lease (rule A30).

// administers reports whether an API makes administrative changes. That follows from its permissions, so a new API
// needs no further declaration.
func (n *needs) administers() bool {
	const changing = 1<<acl.Create | 1<<acl.Delete | 1<<acl.Alter | 1<<acl.AlterConfigs
	return n.administrative || n.operations()&changing != 0
}

// usesData reports whether an API reads or writes records, offsets or the state of groups and transactions.
func (n *needs) usesData() bool { return n.operations()&(1<<acl.Read|1<<acl.Write) != 0 }

// operations returns a bit for each operation that the API needs on any resource.
func (n *needs) operations() uint32 { return 1<<n.topic | 1<<n.group | 1<<n.txn | 1<<n.cluster }

// admit runs before the handler of each request, and returns the handler's context. If ok is false, the request gets no
// response, and its connection must end: no error code makes all clients ask another node, and a producer's later
// batches must not overtake a refused one.
func (a *access) admit(ctx context.Context, n *needs, r *wire.Request) (_ context.Context, ok bool) {
	if !n.administers() {
		return ctx, !n.usesData() || r.Client().Local || a.leaseExpired == nil || !a.leaseExpired(r.Received)
	}
	if validatesOnly(r.Body) {
		return ctx, true
	}

	limited, cancel := context.WithTimeout(ctx, confirmWait(r.Body))
	defer cancel()
	if a.confirm(limited, r.Client()) != nil {
		// The handler knows where its response has the errors. It gets errUnconfirmed from each check of a permission.
		unconfirmed := *r.Client()
		unconfirmed.Unconfirmed = true
		r.SetClient(&unconfirmed)
		return ctx, true
	}
	return context.WithValue(ctx, confirmedKey{}, true), true
}

type confirmedKey struct{}

// isConfirmed reports whether admit has confirmed the client of the request with this context.
func isConfirmed(ctx context.Context) bool { return ctx.Value(confirmedKey{}) != nil }

func validatesOnly(req kmsg.Request) bool {
	switch req := req.(type) {
	case *kmsg.CreateTopicsRequest:
		return req.ValidateOnly
	case *kmsg.CreatePartitionsRequest:
		return req.ValidateOnly
	case *kmsg.AlterConfigsRequest:
		return req.ValidateOnly
	case *kmsg.IncrementalAlterConfigsRequest:
		return req.ValidateOnly
	case *kmsg.AlterClientQuotasRequest:
		return req.ValidateOnly
	}
	return false
}

const (
	// minConfirmWait outlasts an election. It also holds for a request with a shorter timeout: some clients send 0,
	// which asks for the change to begin, and not for its result.
	minConfirmWait = 5 * time.Second
	// maxConfirmWait leaves the change its own time before clients give up.
	maxConfirmWait = adminTimeout / 2
	confirmBackoff = 50 * time.Millisecond
)

func confirmWait(req kmsg.Request) time.Duration {
	timed, ok := req.(kmsg.TimeoutRequest)
	if !ok {
		return maxConfirmWait
	}
	return min(max(time.Duration(timed.Timeout())*time.Millisecond, minConfirmWait), maxConfirmWait)
}

const unconfirmedText = "nothing was changed, because this node cannot confirm the client's permissions with the " +
	"leader of the metadata"

var (
	errUnconfirmed = failf(kerr.RequestTimedOut, unconfirmedText)
	// errUnconfirmedGroup makes the client look for the coordinator again.
	errUnconfirmedGroup = failf(kerr.CoordinatorNotAvailable, unconfirmedText)
)

// confirm returns nil when this node's Image has all changes that were acknowledged before the call, and the client's
// credentials are still valid in it. ctx must have a deadline.
func (a *access) confirm(ctx context.Context, c *acl.Client) error {
	if !a.refreshImage(ctx) {
		return errUnconfirmed
	}

	// The node closes the connections of a deleted user in the background, which this request may outrun.
	err := a.cluster.Image().Security().CheckCredentials(c)
	if err != nil {
		a.record.LoginFailed(c, c.User, "", err.Error())
	}
	return err
}

// refreshImage reports whether this node's Image got all changes that were acknowledged before the call. ctx must have
// a deadline.
func (a *access) refreshImage(ctx context.Context) bool {
	// A read fails at once during an election, which the request waits for.
	for a.cluster.ReadMetadata(ctx) != nil {
		resume := waits(ctx)
		again := task.Sleep(ctx, confirmBackoff)
		resume()
		if !again {
			return false
		}
	}
	return true
}
