package sharerpc

import (
	"context"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/share"
)

// remindEvery is the longest time for which dead-letter records wait for a new leader that no member asks for records.
const remindEvery = 5 * time.Second

// methodRemind tells a node that dead-letter records wait in partitions that it leads (rule Q12).
var methodRemind = peers.Method[[]reminder, struct{}]{Name: "share.remind", Timeout: 2 * time.Second}

type reminder struct {
	Group     []byte            `json:"group"` // the id need not be UTF-8
	Shard     ident.RaftGroupID `json:"shard"`
	Partition ident.RaftGroupID `json:"partition"`
}

// remind reminds the leaders of the dead-letter records that wait in the shards of this node. After an error, the next
// call does.
func (l *Link) remind(ctx context.Context) {
	waiting := map[ident.RaftGroupID][]reminder{}
	for shard, c := range l.opt.Coordinators.All() {
		for group, p := range c.AllShareState() {
			if p.WaitingDeadLetters() > 0 {
				waiting[p.Partition] = append(waiting[p.Partition], reminder{[]byte(group), shard, p.Partition})
			}
		}
	}
	partitions := slices.Sorted(maps.Keys(waiting))
	methodRemind.AskLeaders(ctx, l.opt.Self, partitions, func(led []ident.RaftGroupID) (all []reminder) {
		for _, g := range led {
			all = append(all, waiting[g]...)
		}
		return all
	})
}

func (l *Link) serveRemind(_ context.Context, all []reminder) (struct{}, error) {
	img := l.opt.Metadata.Image()
	for _, r := range all {
		of, replica := img.Partition(r.Partition), l.opt.Partitions.Get(r.Partition)
		if of != nil && replica != nil {
			l.opt.Remind(share.Source{Group: string(r.Group), Shard: r.Shard, Of: of, Replica: replica})
		}
	}
	return struct{}{}, nil
}
