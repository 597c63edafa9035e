package tiering

import (
	"context"
	"errors"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/transport"
)

// methodUsable asks a node whether it has the store with the remote segments. Only a node that lacks it asks.
var methodUsable = peers.Method[struct{}, bool]{Name: "tier.usable", Timeout: askEvery}

const (
	// askEvery is the time between two questions of such a node. The others return no leadership to it for unfitFor.
	askEvery = 2 * time.Second
	unfitFor = 3 * askEvery
	// firstAnswerTimeout is how long a node keeps its leaderships while its store has never answered.
	firstAnswerTimeout = 10 * time.Second
)

// CutOff reports whether a node should not lead a group, because it lacks the store that the group needs.
func (t *Tiers) CutOff(g ident.RaftGroupID, node ident.NodeID) bool {
	return t.unfit.Has(node, unfitFor) && t.needsStore(t.opt.Metadata.Image(), g)
}

// needsStore reports whether a group is a partition that has remote segments here, or will get some.
func (t *Tiers) needsStore(img *metadata.Image, g ident.RaftGroupID) bool {
	topic, _ := img.TopicOf(g)
	if topic == nil {
		return false
	}
	p := t.opt.Partitions.Get(g)
	return topic.Tiered() || topic.Origin != nil || (p != nil && p.LocalStartOffset() > p.LogStartOffset())
}

// serveUsable answers methodUsable. It asks the store, because the last verdict may be older than a change that has hit
// all nodes.
func (t *Tiers) serveUsable(ctx context.Context, from transport.PeerInfo, _ struct{}) (bool, error) {
	t.unfit.Add(from.Node)
	return t.store.check(ctx) == nil, nil
}

// watchLeaderships hands over the partitions that need the store, as long as this node lacks it and others have it.
func (t *Tiers) watchLeaderships(ctx context.Context) {
	known := time.Now() // the last time at which the node had the store, or the cluster had none
	tried := leaders.HandOvers{}
	for range task.Every(ctx, askEvery) {
		img, err := t.opt.Metadata.Image(), t.Usable()
		if err == nil || img.Tiers.StoreID == "" {
			known = time.Now()
			clear(tried)
			continue
		}
		certain := errors.Is(err, ErrOtherStore) || errors.Is(err, ErrNoStore)
		if !certain && time.Since(known) < firstAnswerTimeout {
			continue
		}
		// The store may just have returned for all nodes.
		if fit := t.fitNodes(ctx); len(fit) > 0 && t.store.lacks(ctx) {
			t.handOver(img, fit, tried)
		}
	}
}

// fitNodes returns the other nodes that have the store.
func (t *Tiers) fitNodes(ctx context.Context) (fit []ident.NodeID) {
	for _, r := range methodUsable.AskEach(ctx, t.opt.Self, t.opt.Others(), struct{}{}) {
		if r.Err == nil && r.Answer {
			fit = append(fit, r.Node)
		}
	}
	return fit
}

func (t *Tiers) handOver(img *metadata.Image, fit []ident.NodeID, tried leaders.HandOvers) {
	moved := 0
	for _, r := range t.opt.Host.Replicas() {
		g := r.Group()
		if r.IsLeader() && t.needsStore(img, g) && tried.Try(r, leaders.Successors(img, g, fit)) != nil {
			moved++
		}
	}
	if moved > 0 {
		t.opt.Log.Warn("handing over leaderships: other nodes have the object store with the remote segments",
			"groups", moved)
	}
}
