package metadata

import (
	"math"
	"slices"

	"chronik/internal/base/ident"
)

// DirectoryIDOf returns the data directory of a node: that of its registration or, before the first
// one, that of its metadata replica. It is zero for an unknown node.
func (i *Image) DirectoryIDOf(node ident.NodeID) ident.DirectoryID {
	if b := i.Broker(node); b != nil {
		return b.DirectoryID
	}
	if i.Meta != nil {
		if r := i.Meta.OnNode(node); r != nil {
			return r.DirectoryID
		}
	}
	return ident.DirectoryID{}
}

// RegisterBroker adds a node or updates its addresses. If its data directory is another one than
// before, all replicas on the old data directory are marked lost, and fresh ones are named on the
// new data directory (correctness rule 21). Result: *RegisterResult.
type RegisterBroker struct {
	ClusterID   string            `json:"cluster_id,omitempty"` // "" = not checked
	Node        ident.NodeID      `json:"node"`
	DirectoryID ident.DirectoryID `json:"store"`
	// Previous is the node's data directory in the proposer's Image (DirectoryIDOf), zero for none. The
	// command is refused if the node has got yet another data directory since.
	Previous  ident.DirectoryID `json:"previous,omitzero"`
	KafkaHost string            `json:"kafka_host"`
	KafkaPort int32             `json:"kafka_port"`
	RaftAddr  string            `json:"raft_addr"`
	AdminAddr string            `json:"admin_addr"`
	Rack      string            `json:"rack,omitempty"`
	// Returns: the data directory has its replicas from before it was replaced. Those that no other replica can have
	// replaced are no longer lost.
	Returns bool `json:"returns,omitempty"`
}

// Kind implements Command.
func (*RegisterBroker) Kind() string { return "register_broker" }

// RegisterResult answers RegisterBroker. A new node creates its metadata replica from it;
// the replica starts empty.
type RegisterResult struct {
	ClusterID string `json:"cluster_id"`
	// MetaReplica is the node's replica of the metadata group on its data directory.
	MetaReplica ident.ReplicaID `json:"meta_replica"`
	// CreatedAt is the index that named MetaReplica; its creation record contains it.
	CreatedAt ident.Index `json:"created_at"`
	// Founder: genesis created MetaReplica, so this answer must not.
	Founder bool `json:"founder,omitempty"`
	// Lost counts the replicas declared lost by this registration.
	Lost    int          `json:"lost,omitempty"`
	Members []MetaMember `json:"members"`
}

// MetaMember is a replica of the metadata group with its node and data directory.
type MetaMember struct {
	Replica     ident.ReplicaID   `json:"replica"`
	Node        ident.NodeID      `json:"node"`
	DirectoryID ident.DirectoryID `json:"store"`
	Learner     bool              `json:"learner,omitempty"`
	RaftAddr    string            `json:"raft_addr,omitempty"` // "" = not registered yet
}

func (w *work) register(c *RegisterBroker) (*RegisterResult, *Error) {
	switch {
	case c.ClusterID != "" && c.ClusterID != w.img.ClusterID:
		return nil, ErrClusterMismatch.with("node %d is of cluster %s, this is %s", c.Node, c.ClusterID,
			w.img.ClusterID)
	case c.Node <= 0 || c.DirectoryID.IsZero():
		return nil, ErrBadCommand.with("register: node and store are needed")
	case len(c.KafkaHost) > maxAddr || len(c.RaftAddr) > maxAddr || len(c.AdminAddr) > maxAddr || len(c.Rack) > maxAddr:
		return nil, ErrBadCommand.with("register: an address or rack has more than %d bytes", maxAddr)
	}
	if node := w.img.tree.removed.Value(string(c.DirectoryID[:])); node != 0 {
		return nil, ErrRemoved.with("node %d was removed from the cluster", node)
	}
	if err := w.img.CheckAdmitted(c.Node); err != nil {
		return nil, err
	}
	known := w.img.DirectoryIDOf(c.Node)
	if known != c.DirectoryID && known != c.Previous {
		return nil, ErrStaleRegistration.with("node %d is store %s now", c.Node, known)
	}
	for _, b := range w.img.tree.brokers.Scan {
		if b.DirectoryID == c.DirectoryID && b.Node != c.Node {
			return nil, ErrStaleRegistration.with("store %s belongs to node %d", c.DirectoryID, b.Node)
		}
	}
	b := &Broker{
		Node: c.Node, DirectoryID: c.DirectoryID, KafkaHost: c.KafkaHost, KafkaPort: c.KafkaPort,
		RaftAddr: c.RaftAddr, AdminAddr: c.AdminAddr, Rack: c.Rack, RegisteredAt: w.img.Index,
	}
	if err := w.refuseOriginal(b); err != nil {
		return nil, err
	}
	if old := w.img.Broker(c.Node); old != nil {
		b.Draining, b.Listeners = old.Draining, old.Listeners
		b.MaintenanceSince = old.MaintenanceSince
	}
	w.img.tree.brokers.Set(b.Node, b)
	lost := 0
	if known != c.DirectoryID {
		if c.Returns {
			w.resumeReplicas(c.Node, c.DirectoryID)
		}
		lost = w.loseDataDirs(c.Node, c.DirectoryID)
	}
	r := w.ensureMetaReplica(b)
	w.balanceMeta()
	return &RegisterResult{
		ClusterID: w.img.ClusterID, MetaReplica: r.ID, CreatedAt: r.CreatedAt,
		Founder: r.CreatedAt == 0, Lost: lost, Members: w.img.MetaMembers(),
	}, nil
}

const (
	maxAddr         = 1024
	maxCoordinators = 10_000
	maxListeners    = 100
)

// MetaMembers lists the metadata group's replicas with their nodes' addresses.
func (i *Image) MetaMembers() []MetaMember {
	if i.Meta == nil {
		return nil
	}
	ms := make([]MetaMember, 0, len(i.Meta.Replicas))
	for _, r := range i.Meta.Replicas {
		m := MetaMember{Replica: r.ID, Node: r.Node, DirectoryID: r.DirectoryID, Learner: !r.Voter()}
		if b := i.Broker(r.Node); b != nil {
			m.RaftAddr = b.RaftAddr
		}
		ms = append(ms, m)
	}
	return ms
}

// loseDataDirs marks the replicas of node on all data directories except keep as lost, and names a
// fresh replica on keep for each. It returns the number of lost replicas.
func (w *work) loseDataDirs(node ident.NodeID, keep ident.DirectoryID) int {
	var hit []ident.RaftGroupID
	for p, r := range w.img.PartitionsOn(node) {
		if r.DirectoryID != keep && (len(hit) == 0 || hit[len(hit)-1] != p.RaftGroup) {
			hit = append(hit, p.RaftGroup)
		}
	}
	slices.Sort(hit)
	lost := 0
	for _, g := range slices.Compact(hit) {
		p := w.img.Partition(g).clone()
		changed := 0
		for _, r := range append([]Replica(nil), p.Replicas...) {
			if r.Node == node && r.DirectoryID != keep && w.markLost(p, r.ID, node, keep) {
				changed++
			}
		}
		if changed > 0 {
			lost += changed
			p.Generation++
			w.setPartition(p)
		}
	}
	return lost
}

// markLost marks replica id of p as lost and names a fresh one at (node, data directory), unless another
// replica already joins in its place. The caller has cloned p. It reports whether p changed.
//
//	voter           → marked Lost, still counted; a fresh replica joins in its place
//	lost voter      → the same, if no replica joins in its place. Only Image.Recovered
//	                  creates such voters, and never in the metadata group
//	joining replica → dropped and to be removed; a fresh one joins in the same place
//	learner         → dropped and to be removed; a fresh learner
func (w *work) markLost(
	p *Partition, id ident.ReplicaID, node ident.NodeID, dirID ident.DirectoryID,
) bool {
	r := p.Replica(id)
	fresh := Replica{Node: node, DirectoryID: dirID, Witness: r.Witness, CreatedAt: w.img.Index}
	switch {
	case r.Voter():
		known := r.Lost
		r.Lost = true
		if (known && p.Kind == ident.KindMetadata) || p.Successor(id) != nil {
			// A move or swap is under way, so its replica takes the place. If that one is lost too, markLost is called
			// for it.
			return !known
		}
		fresh.Joining, fresh.Replaces = true, id
	case r.Joining:
		fresh.Joining, fresh.Replaces = true, r.Replaces
		p.startRemoval(id)
	default:
		fresh.Learner = true
		p.startRemoval(id)
	}
	fresh.ID = w.nextReplica()
	p.Replicas = append(p.Replicas, fresh)
	return true
}

// MayReplaceVoter reports whether a joining replica may stand for a lost voter that Replicas does not show. A replica
// gets its vote in Raft a moment before the metadata learns of it. If it is lost in between, only Removing has it.
func (p *Partition) MayReplaceVoter(r Replica) bool { return r.Joining && len(p.Removing) > 0 }

// Successor returns the replica that joins in the place of id, or nil.
func (p *Partition) Successor(id ident.ReplicaID) *Replica {
	for i := range p.Replicas {
		if p.Replicas[i].Joining && p.Replicas[i].Replaces == id {
			return &p.Replicas[i]
		}
	}
	return nil
}

// startRemoval moves replica id to Removing: the group's leader removes it.
func (p *Partition) startRemoval(id ident.ReplicaID) {
	p.Replicas = slices.DeleteFunc(p.Replicas, func(r Replica) bool { return r.ID == id })
	p.Removing = append(p.Removing, id)
}

// RetireBroker removes a node from the cluster. The node must have no replica except that
// of the metadata group. Result: nil.
type RetireBroker struct {
	Node ident.NodeID `json:"node"`
	// Forever: the node's data directory cannot register again. Another one can after ReadmitBroker.
	Forever bool `json:"forever,omitempty"`
}

// Kind implements Command.
func (*RetireBroker) Kind() string { return "retire_broker" }

func (w *work) retire(c *RetireBroker) *Error {
	b := w.img.Broker(c.Node)
	if b == nil {
		return ErrUnknownBroker.with("node %d", c.Node)
	}
	for p := range w.img.PartitionsOn(c.Node) {
		if p.Kind != ident.KindMetadata {
			return ErrBrokerInUse.with("node %d still has %s", c.Node, p.Name())
		}
	}
	for p := range w.img.RaftGroups() {
		if p.Move != nil && slices.Contains(withWitness(p.Move.Nodes, p.Move.Witness), c.Node) {
			return ErrBrokerInUse.with("%s is about to move to node %d", p.Name(), c.Node)
		}
	}
	if err := w.img.CheckLeaving(c.Node); err != nil {
		return err
	}
	if err := w.retireMeta(c.Node); err != nil {
		return err
	}
	if c.Forever {
		w.img.tree.removed.Set(string(b.DirectoryID[:]), c.Node)
		w.decommission(c.Node)
	}
	w.img.tree.brokers.Delete(c.Node)
	w.img.tree.configs.Delete(c.Node)
	w.balanceMeta()
	return nil
}

// DrainBroker sets whether a node gets new replicas. Result: nil.
type DrainBroker struct {
	Node     ident.NodeID `json:"node"`
	Draining bool         `json:"draining"`
}

// Kind implements Command.
func (*DrainBroker) Kind() string { return "drain_broker" }

func (w *work) drain(c *DrainBroker) *Error {
	old := w.img.Broker(c.Node)
	if old == nil {
		return ErrUnknownBroker.with("node %d", c.Node)
	}
	if err := w.img.CheckLeaving(c.Node); err != nil && c.Draining {
		return err
	}
	b := *old
	b.Draining = c.Draining
	w.img.tree.brokers.Set(b.Node, &b)
	return nil
}

// SetListeners replaces the addresses of a node's further listeners. It is not a part of RegisterBroker, because nodes
// of older releases must be able to apply a registration. Result: nil.
type SetListeners struct {
	Node      ident.NodeID `json:"node"`
	Listeners []Listener   `json:"listeners"` // in order of their names
}

// Kind implements Command.
func (*SetListeners) Kind() string { return "set_listeners" }

// complete reports whether l can be stored.
func (l *Listener) complete() bool {
	texts := l.Name != "" && len(l.Name) <= maxAddr && l.Host != "" && len(l.Host) <= maxAddr
	return texts && l.Port >= 1 && l.Port <= math.MaxUint16
}

// setListeners replaces the addresses of a node's further listeners.
func (w *work) setListeners(c *SetListeners) *Error {
	old := w.img.Broker(c.Node)
	if old == nil {
		return ErrUnknownBroker.with("node %d", c.Node)
	}
	if len(c.Listeners) > maxListeners {
		return ErrBadCommand.with("node %d has %d further listeners, at most %d are possible", c.Node, len(c.Listeners),
			maxListeners)
	}
	for i, l := range c.Listeners {
		switch {
		case !l.complete():
			return ErrBadCommand.with("node %d: listener %q needs a name, a host and a port", c.Node, l.Name)
		case i > 0 && c.Listeners[i-1].Name >= l.Name:
			return ErrBadCommand.with("node %d: the listeners are not in order of their names", c.Node)
		}
	}
	b := *old
	b.Listeners = slices.Clip(c.Listeners)
	if err := w.refuseOriginal(&b); err != nil {
		return err
	}
	w.img.tree.brokers.Set(b.Node, &b)
	return nil
}
