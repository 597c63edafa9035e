package identity

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"slices"

	"chronik/internal/base/ident"
)

// maxFounders bounds a decoded Genesis.
const maxFounders = 1024

// roundBits is the number of bits for rounds within one boot.
const roundBits = 20

// GenesisMember is a founding node.
type GenesisMember struct {
	Node        ident.NodeID      `json:"node"`
	DirectoryID ident.DirectoryID `json:"store"`
	MetaReplica ident.ReplicaID   `json:"meta_replica"`
	Learner     bool              `json:"learner,omitempty"`
	RaftAddr    string            `json:"raft_addr"`
}

// Genesis is the founding of a cluster: its id and the founders, by node id. The first founder is the proposer.
type Genesis struct {
	ClusterID string            `json:"cluster_id"`
	Proposer  ident.DirectoryID `json:"proposer"`
	// Round begins with the proposer's boot. It is higher than the round of any Genesis of the same proposer that a
	// data directory still holds.
	Round   uint64          `json:"round"`
	Members []GenesisMember `json:"members"`
}

// NewGenesis returns a genesis of the data directories in s. voters is the number of founders that vote in the metadata
// group: those with the lowest node ids.
func NewGenesis(s Situation, voters int) *Genesis {
	g := &Genesis{ClusterID: NewClusterID(), Proposer: s.Me.DirectoryID, Round: s.Me.Boot << roundBits}
	all := map[ident.NodeID]Hello{s.Node: s.Me}
	for n, h := range s.Live {
		if slices.Contains(s.Peers, n) {
			all[n] = h
		}
	}
	for _, h := range all {
		if h.Genesis != nil && h.Genesis.Proposer == s.Me.DirectoryID {
			g.Round = max(g.Round, h.Genesis.Round+1)
		}
	}
	for i, n := range sortedNodes(all) {
		g.Members = append(g.Members, GenesisMember{
			Node:        n,
			DirectoryID: all[n].DirectoryID,
			MetaReplica: ident.ReplicaID(i + 1),
			Learner:     i >= voters,
			RaftAddr:    all[n].RaftAddr,
		})
	}
	return g
}

// boot returns the boot of the proposer's data directory in which g was made.
func (g *Genesis) boot() uint64 { return g.Round >> roundBits }

// Names reports whether dirID is that of a founder.
func (g *Genesis) Names(dirID ident.DirectoryID) bool {
	return slices.ContainsFunc(g.Members, func(m GenesisMember) bool { return m.DirectoryID == dirID })
}

// Equal reports whether two geneses are the same.
func (g *Genesis) Equal(o *Genesis) bool {
	if g == nil || o == nil {
		return false
	}
	return g.ClusterID == o.ClusterID && g.Proposer == o.Proposer && g.Round == o.Round &&
		slices.Equal(g.Members, o.Members)
}

// check returns an error if g is impossible for the founder node with the id dirID. For node 0, it accepts any
// founder.
func (g *Genesis) check(node ident.NodeID, dirID ident.DirectoryID) error {
	id, err := base64.RawURLEncoding.DecodeString(g.ClusterID)
	if err != nil || len(id) != 16 {
		return fmt.Errorf("genesis: cluster id %.40q: want 22 characters of base64", g.ClusterID)
	}
	if len(g.Members) == 0 || len(g.Members) > maxFounders {
		return fmt.Errorf("genesis of %s: %d founders", g.ClusterID, len(g.Members))
	}
	named := node == 0
	dirIDs := make(map[ident.DirectoryID]bool, len(g.Members))
	for i, m := range g.Members {
		if m.Node <= 0 || m.DirectoryID.IsZero() || m.MetaReplica != ident.ReplicaID(i+1) {
			return fmt.Errorf("genesis of %s: founder %d: node %d, store %s, replica %d", g.ClusterID, i, m.Node,
				m.DirectoryID, m.MetaReplica)
		}
		if (i > 0 && m.Node <= g.Members[i-1].Node) || dirIDs[m.DirectoryID] {
			return fmt.Errorf("genesis of %s: founder %d: node %d out of order or its store named twice", g.ClusterID,
				i, m.Node)
		}
		dirIDs[m.DirectoryID] = true
		named = named || (m.Node == node && m.DirectoryID == dirID)
	}
	switch {
	case g.Members[0].Learner:
		return fmt.Errorf("genesis of %s: no voter", g.ClusterID)
	case g.Members[0].DirectoryID != g.Proposer:
		return fmt.Errorf("genesis of %s: proposed by store %s, which is not the lowest node's", g.ClusterID,
			g.Proposer)
	case !named:
		return fmt.Errorf("genesis of %s does not name store %s of node %d", g.ClusterID, dirID, node)
	}
	return nil
}

// NewClusterID returns a random id as Kafka writes it: 22 characters of URL-safe base64.
func NewClusterID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // crypto/rand.Read never fails since Go 1.24
	return base64.RawURLEncoding.EncodeToString(b[:])
}
