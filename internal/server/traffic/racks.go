package traffic

import (
	"slices"
	"sync"
	"sync/atomic"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/transport"
)

// The kinds of bytes between racks.
const (
	kindReplication = "replication"
	kindSnapshot    = "snapshot"
	kindConsumer    = "consumer"
)

// otherRack stands for all racks without a node, so that clients cannot make series.
const otherRack = "other"

// racks counts the bytes that go from one rack to another.
type racks struct {
	bytes sync.Map // from route to *atomic.Int64

	mu sync.Mutex
	// replicated has the bytes to each peer that are counted already.
	replicated map[ident.NodeID]uint64
}

type route struct{ from, to, kind string }

func (r *racks) of(way route) *atomic.Int64 {
	n, ok := r.bytes.Load(way)
	if !ok {
		n, _ = r.bytes.LoadOrStore(way, new(atomic.Int64))
	}
	return n.(*atomic.Int64)
}

func (r *racks) add(way route, bytes int64) {
	if way.from != "" && way.to != "" && way.from != way.to {
		r.of(way).Add(bytes)
	}
}

func rackOf(img *metadata.Image, node ident.NodeID) string {
	if b := img.Broker(node); b != nil {
		return b.Rack
	}
	return ""
}

// rackCounter returns the counter for the bytes to a consumer, or nil if they stay in the rack.
func (m *Meter) rackCounter(img *metadata.Image, rack string) *atomic.Int64 {
	here := rackOf(img, m.node)
	if here == "" || here == rack {
		return nil
	}
	if !slices.ContainsFunc(img.Brokers(), func(b *metadata.Broker) bool { return b.Rack == rack }) {
		rack = otherRack
	}
	return m.racks.of(route{here, rack, kindConsumer})
}

// clientRack is the rack of a consumer, with its rackCounter in one Image.
type clientRack struct {
	name    string
	index   ident.Index
	counter *atomic.Int64
}

func (c *call) countRack(rack string, bytes int) {
	known, index := &c.client.rack, c.img.Index
	if known.name != rack || known.index != index {
		*known = clientRack{clip(rack), index, c.m.rackCounter(c.img, rack)}
	}
	if known.counter != nil {
		known.counter.Add(int64(bytes))
	}
}

// CountSnapshot counts a peer's call about snapshots. Small snapshots travel in requests, and large ones in answers.
func (m *Meter) CountSnapshot(peer ident.NodeID, requestBytes, answerBytes int) {
	img := m.metadata.Image()
	here, there := rackOf(img, m.node), rackOf(img, peer)
	m.racks.add(route{there, here, kindSnapshot}, int64(requestBytes))
	m.racks.add(route{here, there, kindSnapshot}, int64(answerBytes))
}

// countReplication adds what the transport has sent since the last call. A plain sum would fall when a peer leaves.
func (m *Meter) countReplication(peers func() []transport.PeerStatus) {
	r, img := &m.racks, m.metadata.Image()
	r.mu.Lock()
	defer r.mu.Unlock()
	counted := r.replicated
	r.replicated = map[ident.NodeID]uint64{}
	for _, p := range peers() {
		fresh := p.BytesSent
		if fresh >= counted[p.Node] { // otherwise the peer was removed and added again
			fresh -= counted[p.Node]
		}
		r.replicated[p.Node] = p.BytesSent
		here, there := rackOf(img, m.node), rackOf(img, p.Node)
		r.add(route{here, there, kindReplication}, int64(fresh))
		// Prometheus sees no increase in the first value of a series.
		r.add(route{here, there, kindConsumer}, 0)
		m.CountSnapshot(p.Node, 0, 0)
	}
	r.of(route{rackOf(img, m.node), otherRack, kindConsumer})
}
