package metadata

import (
	"chronik/internal/base/ident"
	"chronik/internal/cluster/feature"
)

// Genesis creates the cluster. It is the first command of a metadata group and is refused
// later. Result: *GenesisResult.
type Genesis struct {
	ClusterID string `json:"cluster_id"`
	// Members are the founders, with the replica ids that their metadata replicas have (identity.NewGenesis).
	Members []GenesisMember `json:"members"`
	// Coordinators is the number of coordinator shards. It never changes.
	Coordinators int32 `json:"coordinators"`
	Level        int   `json:"level"`
	// Version is the first cluster version (Features.FoundingVersion). It is 0 in entries of old releases.
	Version feature.Version `json:"version,omitempty"`
}

// LevelStrictTokens is the Level of the clusters that are founded since release 0.9. Nodes of 0.9 and 0.10 need it to
// refuse access tokens without a configured issuer and audience. Other releases keep any level without reading it.
const LevelStrictTokens = 1

// Kind implements Command.
func (*Genesis) Kind() string { return "genesis" }

// GenesisMember is a node's metadata replica when the cluster is created.
type GenesisMember struct {
	Node        ident.NodeID      `json:"node"`
	DirectoryID ident.DirectoryID `json:"store"`
	Replica     ident.ReplicaID   `json:"replica"`
	Learner     bool              `json:"learner,omitempty"`
}

// GenesisResult answers Genesis.
type GenesisResult struct {
	ClusterID string `json:"cluster_id"`
}

func (w *work) genesis(c *Genesis) (*GenesisResult, *Error) {
	switch {
	case w.img.ClusterID != "":
		return nil, ErrClusterExists.with("cluster %s", w.img.ClusterID)
	case c.ClusterID == "" || len(c.Members) == 0 || c.Coordinators < 1 || c.Coordinators > maxCoordinators:
		return nil, ErrBadCommand.with("genesis: cluster id, members and 1 to %d coordinators are needed",
			maxCoordinators)
	case c.Version != 0 && c.Version < feature.FirstStored:
		return nil, ErrBadCommand.with("genesis: cluster version %d cannot be stored", c.Version)
	}
	p := &Partition{RaftGroup: ident.MetaRaftGroup, Kind: ident.KindMetadata, Topic: MetaTopic, Generation: 1}
	next := ident.ReplicaID(1)
	for _, m := range c.Members {
		given := m.Node > 0 && m.Replica != 0 && !m.DirectoryID.IsZero()
		if !given || p.Replica(m.Replica) != nil || p.OnNode(m.Node) != nil {
			return nil, ErrBadCommand.with("genesis: member on node %d: ids must be given and distinct", m.Node)
		}
		p.Replicas = append(p.Replicas,
			Replica{ID: m.Replica, Node: m.Node, DirectoryID: m.DirectoryID, Learner: m.Learner})
		if !m.Learner {
			p.Founders = append(p.Founders, Founder{m.Replica, m.Node, m.DirectoryID})
		}
		next = max(next, m.Replica+1)
	}
	if len(p.Founders) == 0 {
		return nil, ErrBadCommand.with("genesis: no voter")
	}
	w.img.ClusterID = c.ClusterID
	w.img.CoordinatorCount = c.Coordinators
	w.img.Level = c.Level
	w.img.ClusterVersion.Version = c.Version
	w.img.NextReplica = next
	w.img.NextRaftGroup = ident.MetaRaftGroup + 1
	w.setPartition(p)
	w.setACLDefault(ACLDefault{New: true})
	return &GenesisResult{ClusterID: c.ClusterID}, nil
}
