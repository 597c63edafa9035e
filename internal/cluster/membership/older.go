package membership

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/feature"
)

// This file refuses the nodes of releases before feature.OldestPeer, and tells the operator. No frame and no call
// passes in either direction, so for both sides the other node is away. Decision 55 has the invariants.

// olderAdvice names both ways. The refused node logs it, too. It must not contain a phrase of refusalTexts, because
// release 0.4 acts on these.
const olderAdvice = "upgrade all nodes to 0.10 and run 'chronik cluster upgrade finalize' first, or stop all nodes " +
	"and upgrade them together: see docs/reference/older-releases.md"

// olderLasts is the time for which a refused node counts as running. Both ends dial at least once a second.
const olderLasts = 15 * time.Second

// olderPeers has the nodes whose Hello was refused for its version.
type olderPeers struct {
	mu        sync.Mutex
	refusedAt map[ident.NodeID]time.Time
}

// note records a refusal, and reports whether it is the first one of late.
func (o *olderPeers) note(node ident.NodeID) (first bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.expire()
	_, known := o.refusedAt[node]
	o.refusedAt[node] = time.Now()
	return !known
}

func (o *olderPeers) forget(node ident.NodeID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.refusedAt, node)
}

func (o *olderPeers) nodes() []ident.NodeID {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.expire()
	return slices.Collect(maps.Keys(o.refusedAt))
}

func (o *olderPeers) expire() {
	maps.DeleteFunc(o.refusedAt, func(_ ident.NodeID, at time.Time) bool { return time.Since(at) > olderLasts })
}

// checkRelease refuses a node that announces a version below feature.OldestPeer, or none.
func (m *Member) checkRelease(node ident.NodeID, announced feature.Version) error {
	if announced >= feature.OldestPeer {
		m.older.forget(node)
		return nil
	}

	m.opt.Features.SetPeer(node, announced) // it may have been downgraded since its last Hello
	if m.older.note(node) {
		m.logOlder(node)
	}
	return fmt.Errorf("%s; %s", m.olderText(node), olderAdvice)
}

func (m *Member) logOlder(node ident.NodeID) {
	m.opt.Log.Warn("refused a node whose release is too old: "+olderAdvice, "peer", int32(node))
}

func (m *Member) olderText(node ident.NodeID) string {
	return fmt.Sprintf("node %d runs a release before %s, and cannot be in one cluster with the newer node %d", node,
		feature.OldestPeer.Release(), m.opt.Node)
}

// olderNodes returns the running nodes whose release is too old, in order.
func (m *Member) olderNodes() []ident.NodeID {
	nodes := m.older.nodes()
	for _, p := range m.opt.Transport.Peers() {
		if p.RefusedLast && p.Refusal.WantsGRPC() {
			nodes = append(nodes, p.Node)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// TooOld names the running nodes whose release is too old, and the remedy. It returns "" if there are none.
func (m *Member) TooOld() string {
	nodes := m.olderNodes()
	if len(nodes) == 0 {
		return ""
	}
	return fmt.Sprintf("nodes %v run a release before %s: %s", nodes, feature.OldestPeer.Release(), olderAdvice)
}

// Problems has a problem for each copy that has tried to connect, and for each running node whose release is too old.
func (m *Member) Problems() []api.GroupProblem {
	all := m.intruders.problems()
	for _, node := range m.olderNodes() {
		all = append(all, api.GroupProblem{Problem: finding.ReleaseTooOld.On(int32(node)).Advise(olderAdvice).
			Textf("node %d runs a release before %s, so the newer nodes refuse it", node, feature.OldestPeer.Release())})
	}
	return all
}
