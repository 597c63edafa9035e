package sharerpc

import (
	"context"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/transport"
)

// methodEnds asks a node for the high watermarks of partitions. The answer has those that it leads.
const methodEnds transport.Method[endsRequest, endsAnswer] = "share.ends"

type endsRequest struct {
	Partitions []ident.RaftGroupID `json:"partitions"`
}

type endsAnswer struct {
	Ends map[ident.RaftGroupID]int64 `json:"ends"`
}

// endsWait bounds the time for which a silent leader delays the first assignment of a topic.
const endsWait = 2 * time.Second

// Ends is the group.Options.Ends of this node. Only leaders count, because a follower may be far behind.
func (l *Link) Ends(ctx context.Context, partitions []*metadata.Partition) map[ident.RaftGroupID]int64 {
	asked := map[ident.NodeID][]ident.RaftGroupID{}
	for _, p := range partitions {
		if leader := l.opt.Leaders.Get(p.RaftGroup).Node; leader != 0 {
			asked[leader] = append(asked[leader], p.RaftGroup)
		}
	}
	answers := peers.Each(slices.Sorted(maps.Keys(asked)), func(node ident.NodeID) endsAnswer {
		if node == l.opt.Peers.Self {
			return l.endsHere(asked[node])
		}
		answer, err := methodEnds.Call(ctx, l.opt.Peers.Within(endsWait), node, endsRequest{asked[node]})
		if err != nil {
			return endsAnswer{} // the node is away, or has release 0.6.0
		}
		return answer
	})
	ends := map[ident.RaftGroupID]int64{}
	for _, answer := range answers {
		maps.Copy(ends, answer.Ends)
	}
	return ends
}

func (l *Link) serveEnds(_ context.Context, _ transport.PeerInfo, req endsRequest) (endsAnswer, error) {
	return l.endsHere(req.Partitions), nil
}

func (l *Link) endsHere(partitions []ident.RaftGroupID) endsAnswer {
	ends := map[ident.RaftGroupID]int64{}
	for _, g := range partitions {
		p := l.opt.Partitions.Get(g)
		if p == nil {
			continue
		}
		if leads, _ := p.Leader(); leads {
			ends[g] = p.HighWatermark()
		}
	}
	return endsAnswer{ends}
}
