package broker

import (
	"context"
	"fmt"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/losses"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/server/admin"
	"chronik/internal/server/observe"
)

// batchQuestion asks for the digest of the batch at an offset, once the replica has applied an index.
type batchQuestion struct {
	Topic     string      `json:"topic"`
	Partition int32       `json:"partition"`
	Offset    int64       `json:"offset"`
	Applied   ident.Index `json:"applied"`
}

// batchDigest shows the effect of no entry behind Last.
type batchDigest struct {
	Digest api.Digest  `json:"digest"`
	Last   ident.Index `json:"last"`
}

const batchPatience = 3 * time.Second

var methodBatchDigest = peers.Method[batchQuestion, batchDigest]{Name: "losses.batch_digest", Timeout: batchPatience}

// addDifferences notes a difference that 'chronik verify' has found, if the nodes find it, too.
func addDifferences(n *node, self peers.Self, host *raftgroup.Host, view *observe.View, notes *losses.Notes) {
	methodBatchDigest.Handle(n.methods, func(ctx context.Context, q batchQuestion) (batchDigest, error) {
		var r *raftgroup.Replica
		if p := self.Metadata.Image().TopicPartition(q.Topic, q.Partition); p != nil {
			r = host.Replica(p.RaftGroup)
		}
		if r == nil {
			return batchDigest{}, fmt.Errorf("no replica on node %d: %w", n.id, api.ErrNotFound)
		}

		ctx, cancel := context.WithTimeout(ctx, batchPatience)
		defer cancel()
		for r.Status().AppliedIndex < q.Applied {
			if !task.Sleep(ctx, 20*time.Millisecond) {
				return batchDigest{}, fmt.Errorf("the replica on node %d lags: %w", n.id, api.ErrUnavailable)
			}
		}
		d, err := view.Digest(ctx, q.Topic, q.Partition, q.Offset, q.Offset+1)
		return batchDigest{d, r.Status().LastIndex}, err
	})

	n.addRoutes(admin.Handle(func(ctx context.Context, r adminapi.CompareBatch) (adminapi.Comparison, error) {
		differs, err := batchDiffers(ctx, self, r)
		if differs {
			notes.Add(losses.Differs, fmt.Sprintf("%s-%d", r.Topic, r.Partition), func() {})
			err = notes.Store(ctx)
		}
		return adminapi.Comparison{Differs: differs}, err
	}))
}

// batchDiffers reads the other replica between two reads of this one, in the order of their logs. If the batch here
// stays the same, no compaction or deletion explains a difference.
func batchDiffers(ctx context.Context, self peers.Self, r adminapi.CompareBatch) (bool, error) {
	q := batchQuestion{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset}
	var got [3]string
	for i, node := range []ident.NodeID{self.Node, ident.NodeID(r.Node), self.Node} {
		answer, err := methodBatchDigest.Ask(ctx, self, node, q)
		if err != nil {
			return false, api.Errorf(api.ErrUnavailable, "node %d: %v", node, err)
		}
		if d := answer.Digest; d.From != r.Offset || d.To != r.Offset+1 {
			return false, nil // it lacks the offset
		}
		got[i], q.Applied = answer.Digest.SHA256, answer.Last
	}
	return got[0] == got[2] && got[0] != got[1], nil
}
