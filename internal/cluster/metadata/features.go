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
	// least is the LeastVersion of the Image with the index leastAt.
	least   feature.Version
	leastAt ident.Index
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

// Version returns the cluster version that this node obeys.
func (f *Features) Version() feature.Version {
	// An Image that is not current may lack a hold. So this is asked before the Image is read.
	limit := feature.Latest
	if !f.isCurrent() {
		limit = feature.OldestHold
	}

	img := f.image()
	if hold := img.UpgradeHold(); hold != nil {
		return min(limit, hold.Version) // each node has confirmed it, and a stored version is not below it
	}
	if stored := img.ClusterVersion.Version; stored != 0 {
		return min(limit, stored)
	}
	return min(limit, f.inferredVersion(img))
}

func (f *Features) isCurrent() bool {
	select {
	case <-f.current:
		return true
	default:
		return f.current == nil
	}
}

// inferredVersion returns the version of a cluster that stores none and has no hold. It is that of 0.7 once each node
// is known to have that release or a later one. A node that has sent no Hello may still run 0.6.1, and get this node's
// entries through a node of 0.7 or 0.8.
func (f *Features) inferredVersion(img *Image) feature.Version {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, b := range img.tree.brokers.Scan {
		if b.Node != f.node && f.peers[b.Node] < feature.V07 {
			return f.leastVersion(img)
		}
	}
	return feature.V07
}

// leastVersion is Image.LeastVersion, which reads all topics, once for each Image. Metadata that has content of 0.7
// shows that no node needs older formats. So a cluster that uses these features keeps them while a node is away.
func (f *Features) leastVersion(img *Image) feature.Version {
	if f.least == 0 || f.leastAt != img.Index {
		f.least, f.leastAt = img.LeastVersion(), img.Index
	}
	return f.least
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

// PeerSupports reports whether a connected node understands the messages of a feature. A hold does not count here, so
// use it only for messages that are never stored. A node that has sent no Hello understands none.
func (f *Features) PeerSupports(node ident.NodeID, want feature.Feature) bool {
	v, known := f.PeerVersion(node)
	return known && v.Supports(want)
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

// FoundingVersion returns the version for the Genesis of these nodes. It is 0 if one of them may be unable to read a
// stored version.
func (f *Features) FoundingVersion(founders []GenesisMember) feature.Version {
	version := feature.Latest
	for _, m := range founders {
		v, _ := f.PeerVersion(m.Node)
		version = min(version, v)
	}
	if version < feature.FirstStored {
		return 0
	}
	return version
}
