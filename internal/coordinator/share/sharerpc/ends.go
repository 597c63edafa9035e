package sharerpc

import (
	"context"
	"maps"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
)

// methodEnds asks a node for the high watermarks of partitions. The answer has those that it leads. A silent leader
// delays the first assignment of a topic until the timeout.
var methodEnds = peers.Method[endsRequest, endsAnswer]{Name: "share.ends", Timeout: 2 * time.Second}

type endsRequest struct {
	Partitions []ident.RaftGroupID `json:"partitions"`
}

type endsAnswer struct {
	Ends map[ident.RaftGroupID]int64 `json:"ends"`
}

// Ends is the group.Options.Ends of this node. Only leaders count, because a follower may be far behind.
func (l *Link) Ends(ctx context.Context, partitions []*metadata.Partition) map[ident.RaftGroupID]int64 {
	request := func(led []ident.RaftGroupID) endsRequest { return endsRequest{led} }
	ends := map[ident.RaftGroupID]int64{}
	for _, r := range methodEnds.AskLeaders(ctx, l.opt.Self, metadata.RaftGroupsOf(partitions), request) {
		if r.Err == nil { // else the node is away
			maps.Copy(ends, r.Answer.Ends)
		}
	}
	return ends
}

func (l *Link) serveEnds(_ context.Context, req endsRequest) (endsAnswer, error) {
	ends := map[ident.RaftGroupID]int64{}
	for _, g := range req.Partitions {
		p := l.opt.Partitions.Get(g)
		if p == nil {
			continue
		}
		if leads, _ := p.Leader(); leads {
			ends[g] = p.HighWatermark()
		}
	}
	return endsAnswer{ends}, nil
}
