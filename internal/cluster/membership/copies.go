package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/transport"
)

// This file keeps a copy of a node or of the cluster away from its original (decision 63). A copy has the same ids, and
// its counters may be higher. Only its address tells it from a restart.

// judgeCopy returns the refusal of a Hello that may come from a copy, or nil.
func (m *Member) judgeCopy(h identity.Hello) error {
	if err := m.judgeRenewal(h); err != nil {
		return err
	}
	if m.isElsewhere(h) || (h.State != identity.Member && m.isCurrent()) {
		if why := m.conflict(h); why != "" {
			return m.refuseCopy(h, why)
		}
	}

	switch live := m.connected(h.Node); {
	case live == nil:
	case live.DirectoryID != h.DirectoryID:
		return refuse(refusedNodeTaken, "node %d is running with store %s", h.Node, live.DirectoryID)
	case live.Run != h.Run:
		m.intruders.suspect(h, live.Run)
		return refuse(refusedNodeTaken, "node %d is running in another process, with the same store %s", h.Node,
			live.DirectoryID)
	}

	if why := m.opt.Memory.Tracker.Behind(h); why != "" {
		return restoredError(h, why)
	}
	return nil
}

// judgeRenewal refuses a data directory that has lost its identity, and is at an unknown address. It would replace an
// original that only restarts. The copy cannot always tell that itself, because it may have no metadata.
func (m *Member) judgeRenewal(h identity.Hello) error {
	if h.State == identity.Blank && h.Cluster != "" && m.isElsewhere(h) {
		return m.refuseCopy(h, "its data directory has lost its identity, and its address is not the node's")
	}
	return nil
}

func restoredError(h identity.Hello, why string) error {
	return fmt.Errorf("store %s of node %d is a restored copy: %s", h.DirectoryID, h.Node, why)
}

// connected returns the process with which a node is connected, or nil.
func (m *Member) connected(node ident.NodeID) *transport.PeerInfo {
	for _, p := range m.opt.Transport.Peers() {
		if p.Node == node && p.Up {
			return &p.Info
		}
	}
	return nil
}

// isCurrent reports whether the Image has been as new as the cluster's since the start.
func (m *Member) isCurrent() bool {
	select {
	case <-m.opt.Current:
		return true
	default:
		return false
	}
}

// isElsewhere reports whether the metadata and cluster.peers have only other addresses for the sender's node.
func (m *Member) isElsewhere(h identity.Hello) bool {
	known := []string{m.configuredAddr(h.Node)}
	if b := m.opt.Metadata.Image().Broker(h.Node); b != nil {
		known = append(known, b.RaftAddr)
	}
	known = slices.DeleteFunc(known, func(addr string) bool { return addr == "" })
	return len(known) > 0 && !slices.Contains(known, h.RaftAddr)
}

func (m *Member) configuredAddr(node ident.NodeID) string {
	for _, p := range m.opt.Config.Cluster.Peers {
		if p.ID == node {
			return p.Addr
		}
	}
	return ""
}

const olderDirectory = "its data directory is an older one: "

// conflict returns why the sender of a Hello has another history than this node, or "".
func (m *Member) conflict(h identity.Hello) string {
	if live := m.connected(h.Node); live != nil && live.DirectoryID == h.DirectoryID && live.Run != h.Run {
		return fmt.Sprintf("node %d is running at %s", h.Node, live.Addr)
	}
	if why := m.opt.Memory.Tracker.Behind(h); why != "" {
		return olderDirectory + why
	}
	if m.behindIn(h) != "" {
		return fmt.Sprintf("it has run with another node %d", m.opt.Node)
	}

	for _, b := range m.opt.Metadata.Image().Brokers() {
		for _, theirs := range h.Seen {
			if theirs.DirectoryID != b.DirectoryID {
				continue
			}
			if _, forked := m.opt.Memory.Tracker.Forked(theirs); forked {
				return fmt.Sprintf("it has run with another node %d", b.Node)
			}
		}
	}
	return ""
}

func (m *Member) refuseCopy(h identity.Hello, why string) error {
	if m.intruders.note(h) {
		m.opt.Log.Warn("refused a copy of a node", "peer", int32(h.Node), "addr", h.RaftAddr, "err", why)
	}
	return refuse(refusedCopy, "%s", why)
}

// probePrefix stands before the cluster id in a Hello that only asks whether its sender is a copy. So older releases
// refuse it as one of another cluster, before they believe any of it.
const probePrefix = "probe of "

// answerProbe always refuses.
func (m *Member) answerProbe(h identity.Hello) error {
	if why := m.conflict(h); why != "" {
		return m.refuseCopy(h, why)
	}
	return errors.New("no copy")
}

func (m *Member) hasMoved() bool { return m.opt.Metadata.Image().HasMoved(m.opt.Node, m.raftAddr()) }

// askFormerPeers returns an error if this node has moved, and its original cluster still runs at the former addresses.
// Silence is no objection, because the old machines of a moved cluster are gone. A node at its registered address
// believes no refusal as a copy, because that may come from the copy.
func (m *Member) askFormerPeers(ctx context.Context) error {
	if !m.hasMoved() {
		return nil
	}
	h := m.Hello()
	cluster := h.Cluster
	h.Cluster = probePrefix + cluster
	probe, err := h.Encode()
	if err != nil {
		return err
	}

	errs := task.Map(m.opt.Metadata.Image().JoinedBrokers(), func(b *metadata.Broker) error {
		if live := m.connected(b.Node); b.Node == m.opt.Node || (live != nil && live.Addr == b.RaftAddr) {
			return nil
		}
		return m.askFormerPeer(ctx, b, cluster, probe)
	})
	return cmp.Or(append(errs, ctx.Err())...)
}

func (m *Member) askFormerPeer(ctx context.Context, b *metadata.Broker, cluster string, probe []byte) error {
	answer, _ := errors.AsType[transport.Refusal](m.opt.Transport.Greet(ctx, b.Node, b.RaftAddr, probe))
	configured := m.configuredAddr(b.Node)
	switch {
	case answer.Code == refusedCopy:
		return copyError(b.Node, strings.TrimPrefix(answer.Text, refusalTexts[refusedCopy]+": "))
	case answer.Code == refusedForeignCluster && strings.HasSuffix(answer.Text, "I am of cluster "+cluster) &&
		configured != "" && configured != b.RaftAddr: // releases up to 0.9 say no more
		return copyError(b.Node, fmt.Sprintf("it runs at %s, but cluster.peers has %s for it", b.RaftAddr, configured))
	}
	return nil
}

const seeCopies = "see docs/operate/copies.md#a-copy-has-started"

// RefusedAsCopy returns the advice if a peer refuses this node as a copy or a second process, and otherwise "".
func (m *Member) RefusedAsCopy() string {
	for _, p := range m.opt.Transport.Peers() {
		if refusedWith(p, refusedCopy) || refusedWith(p, refusedNodeTaken) {
			return fmt.Sprintf("node %d runs, and refuses this process (%s); %s", p.Node, p.Refusal.Text, seeCopies)
		}
	}
	return ""
}

func copyError(node ident.NodeID, why string) error {
	return &hint.Error{
		Msg: fmt.Sprintf("this node is a copy, and node %d of its original cluster still runs: %s", node, why),
		Hint: "for a staging cluster, run 'chronik cluster recover --staging' on the copy of one node; to move a node, " +
			"stop it before you copy its disk; " + seeCopies,
	}
}
