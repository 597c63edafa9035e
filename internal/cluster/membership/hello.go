package membership

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/identity"
	"chronik/internal/raft/transport"
)

// Hello returns this node's current Hello.
func (m *Member) Hello() identity.Hello {
	st := m.opt.DataDir
	h := identity.Hello{
		Cluster:     st.ClusterID(),
		Node:        m.opt.Node,
		DirectoryID: st.ID(),
		State:       st.State(),
		JoinOnly:    st.JoinOnly(),
		PeersHash:   m.boot.hash,
		Boot:        st.Boot(),
		Run:         st.Run(),
		LSN:         m.opt.Memory.opened,
		RaftAddr:    m.raftAddr(),
		Seen:        m.opt.Memory.Tracker.Evidence(),
		MaxVersion:  feature.Latest,
		MaxReplicas: m.opt.Config.MaxReplicas(),
		Founders:    identity.Founders(m.opt.Config),
	}
	if h.State == identity.Prepared {
		h.Genesis = st.Genesis()
	}
	return h
}

// behindIn returns why this data directory is older than the state of it that a peer has seen, or "".
func (m *Member) behindIn(h identity.Hello) string {
	me := m.opt.DataDir.ID()
	i := slices.IndexFunc(h.Seen, func(s identity.Sighting) bool { return s.DirectoryID == me })
	if i < 0 {
		return ""
	}
	return h.Seen[i].Behind(m.opt.DataDir.Boot(), m.opt.DataDir.Run(), m.opt.Memory.opened)
}

// checkOwnDataDir ends the node if an accepted peer shows that its data directory is an older copy. At another address
// it gets no new identity, with which it could replace an original that only restarts.
func (m *Member) checkOwnDataDir(h identity.Hello) {
	behind := m.behindIn(h)
	if behind == "" {
		return
	}

	m.gate.shut()        // before another peer's connection releases replicas that must not vote
	m.opt.Host.Silence() // already released replicas must not vote while the node ends
	if m.hasMoved() {
		m.opt.End(copyError(h.Node, olderDirectory+behind))
	} else {
		m.opt.End(fmt.Errorf("%w: node %d says: %s", ErrRestored, h.Node, behind))
	}
}

// claimGrace is the time for which a peer must claim that another process has this node's id. The peer notices the
// end of a process when its connections end, or after 3 s without an answer to keepalives. Until then it refuses a
// successor.
const claimGrace = 5 * time.Second

// watchRefusal ends the node if a peer still refuses it with code after claimGrace, and verdict then returns an error.
func (m *Member) watchRefusal(node ident.NodeID, code uint8, verdict func(transport.PeerStatus) error) {
	var look func()
	look = func() {
		for _, p := range m.opt.Transport.Peers() {
			if m.opt.Life.Err() != nil || p.Node != node || p.Refusal.Code != code {
				continue
			}
			if err := verdict(p); err != nil && p.RefusedLast { // otherwise it did not answer the last attempt
				m.opt.End(err)
			} else {
				time.AfterFunc(claimGrace, look)
			}
		}
	}
	time.AfterFunc(claimGrace, look)
}

func takenError(p transport.PeerStatus) error {
	return &hint.Error{
		Msg: fmt.Sprintf("node %d refuses this process: %s", p.Node, p.Refusal.Text),
		Hint: "another process runs with this node id; stop it or choose another node.id; if this data " +
			"directory is a copy, " + seeCopies,
	}
}

// checkRemoval does not believe a removal while the metadata's leader is heard. Then a copy of the cluster has removed
// its own copy of this node, and answers at a peer's address.
func (m *Member) checkRemoval(transport.PeerStatus) error {
	if r := m.opt.Host.Replica(ident.MetaRaftGroup); r != nil {
		if leader := r.Status().LeaderNode; leader == m.opt.Node || m.opt.Transport.Connected(leader) {
			return nil
		}
	}
	return m.removedError()
}

// CheckForeignCluster returns an error if all configured peers refuse this node as one of another cluster, each of
// them at the last attempt: then this node is the foreign one. If only some peers are foreign, that is an error of
// their operator. A node with current metadata has its cluster, even if foreign nodes use the addresses of its peers,
// as old disks do after a recovery.
func (m *Member) CheckForeignCluster() error {
	if m.isCurrent() {
		return nil
	}
	last, peers := "", m.opt.Transport.Peers()
	for _, c := range m.opt.Config.Cluster.Peers {
		if c.ID == m.opt.Node {
			continue
		}
		i := slices.IndexFunc(peers, func(p transport.PeerStatus) bool { return p.Node == c.ID })
		if i < 0 || !refusedWith(peers[i], refusedForeignCluster) {
			return nil
		}
		last = peers[i].Refusal.Text
	}
	if last == "" {
		return nil
	}
	return &hint.Error{
		Msg: fmt.Sprintf("every peer refuses this node: %s", last),
		Hint: fmt.Sprintf("%s contains the data of another cluster, or cluster.peers names another cluster's nodes",
			m.opt.Config.Node.DataDir),
	}
}

// AcceptHello decides whether a node may connect with this one (correctness rule 18). Only the Hello of an
// accepted node counts as evidence.
func (m *Member) AcceptHello(b []byte) (transport.PeerInfo, error) {
	hello, err := identity.DecodeHello(b)
	if err != nil {
		return transport.PeerInfo{}, err
	}
	info := transport.PeerInfo{Node: hello.Node, DirectoryID: hello.DirectoryID, Run: hello.Run, Addr: hello.RaftAddr}
	mine := m.opt.DataDir.ClusterID()
	switch {
	case hello.Node == m.opt.Node:
		return info, fmt.Errorf("node %d is my own id: two nodes are configured with it", hello.Node)
	case hello.Cluster == probePrefix+mine:
		return info, m.answerProbe(hello)
	case hello.Cluster != "" && mine != hello.Cluster && (mine != "" || strings.HasPrefix(hello.Cluster, probePrefix)):
		return info, refuse(refusedForeignCluster, "node %d is of cluster %s, I am of cluster %s", hello.Node,
			hello.Cluster, mine)
	}
	if node := m.opt.Metadata.Image().Removed(hello.DirectoryID); node != 0 {
		return info, refuse(refusedRemoved, "node %d with store %s", node, hello.DirectoryID)
	}
	if err := m.judgeCopy(hello); err != nil {
		return info, err
	}
	if err := m.checkRelease(hello.Node, hello.MaxVersion); err != nil {
		return info, err
	}

	m.checkOwnDataDir(hello)
	behind, err := m.opt.Memory.greeted(hello)
	switch {
	case err != nil:
		return info, err
	case behind != "": // a newer run has come meanwhile
		return info, restoredError(hello, behind)
	}
	m.noteForks(hello)
	m.boot.greeted(hello)
	m.opt.Features.SetPeer(hello.Node, hello.MaxVersion)
	m.limits.Store(hello.Node, hello.MaxReplicas)
	return info, nil
}

// Refused handles the refusal of a peer.
func (m *Member) Refused(node ident.NodeID, reason transport.Refusal) {
	if reason.WantsGRPC() {
		m.opt.Features.SetPeer(node, 0)
		m.logOlder(node)
		return
	}
	switch reason.Code {
	case refusedNodeTaken:
		m.watchRefusal(node, reason.Code, takenError)
		return
	case refusedRemoved:
		m.watchRefusal(node, reason.Code, m.checkRemoval)
		return
	}
	m.opt.Log.Warn("refused by a peer", "peer", int32(node), "err", reason.Text)
	if m.opt.DataDir.State() == identity.Member {
		return // it may get a majority without these peers: AwaitMetadata checks that after a while
	}
	if err := m.CheckForeignCluster(); err != nil {
		m.opt.End(err)
	}
}

// Codes of refusals, as they travel (docs/internals/formats/transport.md). They are for the peer to decide by.
const (
	// refusedNodeTaken: another process with this node id is connected.
	refusedNodeTaken uint8 = 1
	// refusedForeignCluster: the node's data belongs to another cluster.
	refusedForeignCluster uint8 = 2
	// refusedRemoved: the node was removed from the cluster with this data directory.
	refusedRemoved uint8 = 3
	// refusedCopy: the node has an unknown address and another history.
	refusedCopy uint8 = 4
)

// refusalTexts is how the text of a refusal with a code begins.
var refusalTexts = map[uint8]string{
	refusedNodeTaken:      "node id is taken",
	refusedForeignCluster: "another cluster",
	refusedRemoved:        "removed from the cluster",
	refusedCopy:           "a copy",
}

// refuse returns the error that refuses a peer's Hello with code.
func refuse(code uint8, format string, args ...any) error {
	return transport.Refusal{Code: code, Text: refusalTexts[code] + ": " + fmt.Sprintf(format, args...)}
}

// refusedWith reports whether the last answer of the peer was a refusal with code.
func refusedWith(p transport.PeerStatus, code uint8) bool {
	return p.RefusedLast && p.Refusal.Code == code
}

// oneWayAfter is the time after which a connection in one direction is reported. A peer that accepts a connection
// begins its own at once.
const oneWayAfter = 1500 * time.Millisecond

// OneWay names the peers that accept connections from this node and open none to it, "" if there are none. Then the
// address that this node gives them is wrong or outdated, or a firewall blocks it.
func (m *Member) OneWay() string {
	var nodes []ident.NodeID
	for _, p := range m.opt.Transport.Peers() {
		if p.OneWay >= oneWayAfter {
			nodes = append(nodes, p.Node)
		}
	}
	if len(nodes) == 0 {
		return ""
	}
	text := fmt.Sprintf("nodes %v answer, but cannot connect to this node at %s", nodes, m.raftAddr())
	if m.raftAddr() != m.opt.Config.Raft.Listen {
		text += fmt.Sprintf(", its address in cluster.peers; raft.listen is %s", m.opt.Config.Raft.Listen)
	}
	if m.AwaitsName() {
		text += "; a DNS cache may still have its former IP address"
	}
	return text
}

// AwaitsName reports whether the peers of OneWay may only be waiting for a DNS cache. Those do that
// which see another source address than this node's.
func (m *Member) AwaitsName() bool {
	var longest time.Duration
	for _, p := range m.opt.Transport.Peers() {
		longest = max(longest, p.OneWay)
	}
	return transport.IsName(m.raftAddr()) && longest > 0 && longest < 2*transport.NameLifetime
}

// joinText joins two parts of a message. The second may be empty.
func joinText(a, b string) string {
	if b == "" {
		return a
	}
	return a + "; " + b
}
