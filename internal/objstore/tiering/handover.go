package tiering

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

// methodUsable asks a node whether it has the store with the remote segments. Only a node that lacks it asks.
const methodUsable transport.Method[struct{}, bool] = "tier.usable"

const (
	// askEvery is the time between two questions of such a node. The others return no leadership to it for unfitFor.
	askEvery = 2 * time.Second
	unfitFor = 3 * askEvery
	// firstAnswerTimeout is how long a node keeps its leaderships while its store has never answered.
	firstAnswerTimeout = 10 * time.Second
)

// unfitNodes has the time at which each node has last reported that it lacks the store.
type unfitNodes struct {
	mu sync.Mutex
	at map[ident.NodeID]time.Time
}

func (u *unfitNodes) add(node ident.NodeID) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.at == nil {
		u.at = map[ident.NodeID]time.Time{}
	}
	u.at[node] = time.Now()
}

func (u *unfitNodes) has(node ident.NodeID) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	at, reported := u.at[node]
	return reported && time.Since(at) < unfitFor
}

// CutOff reports whether a node should not lead a group, because it lacks the store that the group needs.
func (t *Tiers) CutOff(g ident.RaftGroupID, node ident.NodeID) bool {
	return t.unfit.has(node) && t.needsStore(t.opt.Metadata.Image(), g)
}

// needsStore reports whether a group is a partition that has remote segments here, or will get some.
func (t *Tiers) needsStore(img *metadata.Image, g ident.RaftGroupID) bool {
	mp := img.Partition(g)
	if mp == nil || mp.Kind != ident.KindPartition {
		return false
	}
	topic, p := img.TopicByID(mp.TopicID), t.opt.Partitions.Get(g)
	return topic.Tiered() || topic.Origin != nil || p != nil && p.LocalStartOffset() > p.LogStartOffset()
}

// serveUsable answers methodUsable. It asks the store, because the last verdict may be older than a change that has hit
// all nodes.
func (t *Tiers) serveUsable(ctx context.Context, from transport.PeerInfo, _ struct{}) (bool, error) {
	t.unfit.add(from.Node)
	return t.store.check(ctx) == nil, nil
}

// watchLeaderships hands over the partitions that need the store, as long as this node lacks it and others have it.
func (t *Tiers) watchLeaderships(ctx context.Context) {
	known := time.Now() // the last time at which the node had the store, or the cluster had none
	for range task.Every(ctx, askEvery) {
		img, err := t.opt.Metadata.Image(), t.Usable()
		if err == nil || img.Tiers.StoreID == "" {
			known = time.Now()
			continue
		}
		certain := errors.Is(err, ErrOtherStore) || errors.Is(err, ErrNoStore)
		if !certain && time.Since(known) < firstAnswerTimeout {
			continue
		}
		// The store may just have returned for all nodes.
		if fit := t.fitNodes(ctx, img); len(fit) > 0 && t.store.lacks(ctx) {
			t.handOver(img, fit)
		}
	}
}

// fitNodes returns the other nodes that have the store.
func (t *Tiers) fitNodes(ctx context.Context, img *metadata.Image) []ident.NodeID {
	nodes := peers.Each(peers.Nodes(img, t.opt.Node), func(node ident.NodeID) ident.NodeID {
		if node == t.opt.Node {
			return 0
		}
		fit, err := methodUsable.Call(ctx, t.opt.Peers.Within(askEvery), node, struct{}{})
		if err != nil || !fit || img.Broker(node).Draining {
			return 0
		}
		return node
	})
	return slices.DeleteFunc(nodes, func(node ident.NodeID) bool { return node == 0 })
}

func (t *Tiers) handOver(img *metadata.Image, fit []ident.NodeID) {
	moved := 0
	for _, r := range t.opt.Host.Replicas() {
		if !r.IsLeader() || !t.needsStore(img, r.Group()) {
			continue
		}
		if to := successor(img.Partition(r.Group()), r.Status().Followers, fit); to != 0 {
			r.TransferLeadership(to)
			moved++
		}
	}
	if moved > 0 {
		t.opt.Log.Warn("handing over leaderships: other nodes have the object store with the cold segments",
			"groups", moved)
	}
}

// successor returns the first voter on a fit node that can lead at once; 0 if there is none. A group takes no records
// while its leader waits for a successor to catch up.
func successor(mp *metadata.Partition, followers []raftgroup.Follower, fit []ident.NodeID) ident.ReplicaID {
	for _, r := range mp.Replicas {
		at := slices.IndexFunc(followers, func(f raftgroup.Follower) bool { return f.Replica == r.ID })
		if at < 0 || !slices.Contains(fit, r.Node) {
			continue
		}
		f := followers[at]
		hindered := f.Learner || f.Halted || f.Waits || f.Full
		if f.Alive && !hindered && f.State == "StateReplicate" && f.Lag <= metadata.CatchUpEntries {
			return r.ID
		}
	}
	return 0
}
