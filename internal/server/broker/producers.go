package broker

import (
	"context"
	"fmt"
	"sync"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/server/producerids"
	"chronik/internal/server/usage"
	"chronik/internal/storage/partition"
)

// producerService gives out producer ids, and bounds those that the replicas remember.
type producerService struct {
	ids   *producerIDs
	limit *producerids.Limit
}

func addProducers(n *node, cl *cluster, store *storage, served *replicaSet, counts *usage.Node) *producerService {
	limit := producerids.New(producerids.Options{
		Self: &cl.self, Partitions: &served.partitions, Usage: counts, Max: n.cfg.MaxProducerIDs(),
	})
	limit.AddMethods(n.methods)
	n.Go(limit.Run)

	ids := &producerIDs{node: n.id, cluster: cl.client, ownRange: store.ownProducers}
	return &producerService{ids: ids, limit: limit}
}

// producerIDs takes ids from blocks that the metadata gives to this node. It implements kafka.ProducerIDs.
type producerIDs struct {
	node     ident.NodeID
	cluster  peers.Cluster
	ownRange func() partition.IDRange

	mu sync.Mutex
	// The rest of the block is [next, end).
	next, end int64
}

// NextProducerID takes an id of this node's block, and requests a new block when the old one is used up.
func (p *producerIDs) NextProducerID(ctx context.Context) (int64, error) {
	if id, ok := p.takeFromBlock(); ok {
		return id, nil
	}

	// No lock is held, so several requests may get a block. All but one of these blocks are dropped after their first
	// id, which is no problem because there are enough.
	cmd := &metadata.AllocateProducerIDs{Node: p.node}
	res, err := p.cluster.Submit(ctx, cmd)
	if err != nil {
		return 0, err
	}
	block, ok := res.(*metadata.ProducerIDBlock)
	if !ok || block.Count < 1 {
		return 0, fmt.Errorf("metadata answered %s with %v", cmd.Kind(), res)
	}
	first := p.ownRange().From + block.First

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next >= p.end {
		p.next, p.end = first+1, first+int64(block.Count)
	}
	return first, nil
}

func (p *producerIDs) takeFromBlock() (id int64, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next >= p.end {
		return 0, false
	}
	p.next++
	return p.next - 1, true
}
