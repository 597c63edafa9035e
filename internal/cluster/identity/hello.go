package identity

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/feature"
)

// Hello introduces a node to a peer when a connection opens.
type Hello struct {
	Version     int               `json:"v"` // version of this encoding: 1
	Cluster     string            `json:"cluster,omitempty"`
	Node        ident.NodeID      `json:"node"`
	DirectoryID ident.DirectoryID `json:"store"`
	State       State             `json:"state"`
	// JoinOnly is set for a data directory that was renewed. It never founds a cluster.
	JoinOnly bool `json:"join_only,omitempty"`
	// Genesis is set while the data directory is prepared.
	Genesis *Genesis `json:"genesis,omitempty"`
	// PeersHash is the digest of the configured peers. All founders must have the same list.
	PeersHash string `json:"peers"`
	Boot      uint64 `json:"boot"`
	Run       uint64 `json:"run"`
	// LSN is the highest durable LSN of the node's raftlog when it was opened.
	LSN      uint64 `json:"lsn"`
	RaftAddr string `json:"raft_addr"`
	// Seen has the highest boot and LSN that the node saw of each data directory, also of the receiver's.
	Seen []Sighting `json:"seen,omitempty"`
	// MaxVersion is the highest cluster version that the node supports. Releases up to 0.4.0 do not send it.
	MaxVersion feature.Version `json:"entries,omitempty"`
	// MaxReplicas is how many replicas of topics the node takes.
	MaxReplicas int `json:"max_replicas,omitempty"`
	// Founders are those of the node's settings, and may be empty.
	Founders []ident.NodeID `json:"founders,omitzero"`
}

// helloVersion is the encoding's version.
const helloVersion = 1

// Encode returns the JSON encoding of h.
func (h Hello) Encode() ([]byte, error) {
	h.Version = helloVersion
	return json.Marshal(h)
}

// DecodeHello decodes the result of Encode.
func DecodeHello(b []byte) (Hello, error) {
	var h Hello
	if err := codec.UnmarshalJSON(b, &h); err != nil {
		return h, fmt.Errorf("hello: %w", err)
	}
	if err := codec.CheckVersion(h.Version, helloVersion); err != nil {
		return h, fmt.Errorf("hello of %w", err)
	}
	if h.Node <= 0 || h.DirectoryID.IsZero() {
		return h, fmt.Errorf("hello of node %d, store %s: out of range", h.Node, h.DirectoryID)
	}
	if len(h.Seen) > maxSightings {
		return h, fmt.Errorf("hello of node %d: %d sightings, limit %d", h.Node, len(h.Seen), maxSightings)
	}
	var err error
	if h.Genesis != nil {
		err = h.Genesis.check(h.Node, h.DirectoryID)
	}
	switch {
	case err != nil:
		return h, fmt.Errorf("hello of node %d: %w", h.Node, err)
	case h.State == Blank && h.Genesis == nil:
	case h.State == Prepared && h.Genesis != nil:
	case h.State == Member && h.Cluster != "":
	default:
		return h, fmt.Errorf("hello of node %d: state %q of cluster %q does not go with what else it says", h.Node,
			h.State, h.Cluster)
	}
	return h, nil
}

// PeersHash returns a digest of the configured peers' ids in any order. Addresses are not part of it: the founders
// are nodes and their data directories, and the same node may have different addresses for different peers.
func PeersHash(peers map[ident.NodeID]string) string {
	list := make([]string, 0, len(peers))
	for _, n := range slices.Sorted(maps.Keys(peers)) {
		list = append(list, n.String())
	}
	sum := sha256.Sum256([]byte(strings.Join(list, ",")))
	return hex.EncodeToString(sum[:8])
}
