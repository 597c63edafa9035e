package metadata

import (
	"slices"
	"sync"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/feature"
)

// Features tells a node which formats it may write. It is the only place that derives this from the metadata and from
// the releases of other nodes.
type Features struct {
	node    ident.NodeID
	image   func() *Image
	current <-chan struct{}

	mu    sync.Mutex
	peers map[ident.NodeID]feature.Version // the highest version of each node, from its last Hello
}

// NewFeatures returns the Features of a node. current is closed once the Image has been as new as the cluster's. With
// nil, the Image always counts as current.
func NewFeatures(node ident.NodeID, image func() *Image, current <-chan struct{}) *Features {
	return &Features{node: node, image: image, current: current, peers: map[ident.NodeID]feature.Version{}}
}

// Supports reports whether the formats of a feature may be written.
func (f *Features) Supports(want feature.Feature) bool { return f.Version().Supports(want) }

// Require returns nil if the formats of a feature may be written, and otherwise an *Error for users.
func (f *Features) Require(want feature.Feature) error {
	if f.Supports(want) {
		return nil
	}

	nodes := f.OlderNodes(want.Since())
	if len(nodes) == 0 { // during a hold, each node may be downgraded; and an unheard one may be older
		nodes = f.image().Nodes()
	}
	if len(nodes) == 0 { // the Image of a wiped node is empty
		nodes = []ident.NodeID{f.node}
	}
	return ErrNotUpgraded.with("nodes %v run an older release, or are held at its formats; this feature needs a "+
		"finalized upgrade: see 'chronik cluster upgrade status'", nodes)
}

// Version returns the cluster version that this node obeys. It is at least that of feature.Base.
func (f *Features) Version() feature.Version {
	// An Image that is not current may lack a hold. So this is asked before the Image is read.
	if !f.isCurrent() {
		return feature.Base.Since()
	}
	return max(feature.Base.Since(), min(f.image().ClusterVersion.Version, feature.Latest))
}

func (f *Features) isCurrent() bool {
	select {
	case <-f.current:
		return true
	default:
		return f.current == nil
	}
}

// SetPeer records the highest version that a node has announced in its Hello, also if it was refused for that.
func (f *Features) SetPeer(node ident.NodeID, v feature.Version) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.peers[node] = v
}

// PeerVersion returns the highest version of a node's release, or false if the node has sent no Hello.
func (f *Features) PeerVersion(node ident.NodeID) (feature.Version, bool) {
	if node == f.node {
		return feature.Latest, true
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	v, known := f.peers[node]
	return v, known
}

// OlderNodes returns the registered nodes whose release is known to lack a version, in order.
func (f *Features) OlderNodes(want feature.Version) (nodes []ident.NodeID) {
	img := f.image()
	f.mu.Lock()
	defer f.mu.Unlock()
	for node, v := range f.peers {
		if v < want && img.Broker(node) != nil {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// FoundingVersion returns the version for the Genesis of these nodes. An unheard one has at least feature.OldestPeer.
func (f *Features) FoundingVersion(founders []GenesisMember) feature.Version {
	version := feature.Latest
	for _, m := range founders {
		v, _ := f.PeerVersion(m.Node)
		version = min(version, v)
	}
	return max(version, feature.OldestPeer)
}
