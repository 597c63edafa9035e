package kafka

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/task"
	"chronik/internal/coordinator/group"
	"chronik/internal/server/usage"
	"chronik/internal/server/wire"
)

// CoordinatorLimits slows and refuses clients that create too much in the coordinators. Only new groups and new
// transactional ids are refused. A nil Tracker allows everything.
type CoordinatorLimits struct {
	Groups, Members, TransactionalIDs *usage.Tracker
}

// admitGroup is for a request that creates a group if it does not exist. bytes is what the request will store.
func (l CoordinatorLimits) admitGroup(ctx context.Context, r *wire.Request, c Coordinator, id string, bytes int) error {
	if l.Groups == nil {
		return nil
	}
	forecast := c.BytesIfNew(id)
	if forecast == 0 {
		return nil
	}
	return admitNew(ctx, r, l.Groups, id, max(forecast, int64(bytes)))
}

// admitMember is for the first request of a member. Sessions end by themselves, so a rate bounds the members.
func (l CoordinatorLimits) admitMember(ctx context.Context, r *wire.Request, c Coordinator, id string) error {
	if l.Groups != nil && c.BytesIfNew(id) > 0 {
		return l.admitGroup(ctx, r, c, id, r.Size)
	}
	return delayRequest(ctx, r, l.Members.Add(r.Sender(), id, 1))
}

// admitCommit is for a commit that may create a group. The commit of a member creates no group.
func (l CoordinatorLimits) admitCommit(
	ctx context.Context, r *wire.Request, c Coordinator, req *kmsg.OffsetCommitRequest,
) error {
	if req.Generation >= 0 {
		return nil
	}
	bytes := 0
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			bytes += group.OffsetBytes + len(req.Group) + len(t.Topic) + len(orEmpty(p.Metadata))
		}
	}
	if bytes == 0 {
		return nil
	}
	return l.admitGroup(ctx, r, c, req.Group, bytes)
}

func (l CoordinatorLimits) admitTxnID(ctx context.Context, r *wire.Request, c TxnCoordinator, id string) error {
	if l.TransactionalIDs == nil {
		return nil
	}
	bytes := c.BytesIfNew(id)
	if bytes == 0 {
		return nil
	}
	return admitNew(ctx, r, l.TransactionalIDs, id, bytes)
}

func admitNew(ctx context.Context, r *wire.Request, counter *usage.Tracker, name string, bytes int64) error {
	pause, refusal := counter.Admit(r.Sender(), name, bytes)
	if err := delayRequest(ctx, r, pause); err != nil {
		return err
	}
	if refusal != nil {
		return failf(kerr.PolicyViolation, "%v; 'chronik health' has the remedy", refusal)
	}
	return nil
}

// delayRequest holds a request, and so the later ones of its connection. A pause after the answer would not slow a
// program that makes a new client each time.
func delayRequest(ctx context.Context, r *wire.Request, d time.Duration) error {
	if d == 0 {
		return nil
	}
	r.GiveBack() // the requests of others must not wait for its memory
	defer waits(ctx)()
	if !task.Sleep(ctx, d) {
		return kerr.CoordinatorNotAvailable
	}
	return nil
}
