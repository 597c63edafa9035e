package membership

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

// methodDirIDOf asks a member which directory id the metadata has for a node (4 bytes, big-endian). The answer
// is that id, zero for none, and from release 0.10 on the node's metadata replica (8 bytes). It is at least as new as
// the call.
const methodDirIDOf transport.Method[[]byte, []byte] = "meta.store_of"

// The time that a node waits for its own metadata replica before it asks the others whether it was replaced, and the
// time between two such questions.
const (
	askAfter = 2 * time.Second
	askEvery = time.Second
)

// AwaitMetadata returns once this node's Image has been as new as the cluster's. A disk that was replaced and then
// put back has members as peers, but no leader sends to its replica any more. Then the node ends: see
// checkReturn.
func (m *Member) AwaitMetadata(ctx context.Context) error {
	ask := time.NewTimer(askAfter)
	defer ask.Stop()
	said := ""
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-m.opt.Current:
			return nil
		case <-ask.C:
		}
		if why := m.MetadataWait(); why != said {
			said = why
			m.opt.Log.Warn("metadata group not heard yet", "reason", why)
		}
		if err := cmp.Or(m.CheckForeignCluster(), m.askFormerPeers(ctx)); err != nil {
			return err
		}
		if err := m.checkReturn(ctx); err != nil {
			return err
		}
		ask.Reset(askEvery)
	}
}

const ifOnMajority = " (if that is so on a majority, see docs/operate/runbooks.md#records-are-corrupt)"

// MetadataWait returns the reason why this node's Image is not current yet.
func (m *Member) MetadataWait() string {
	why := "it has no replica here yet"
	if r := m.opt.Host.Replica(ident.MetaRaftGroup); r != nil {
		switch st := r.Status(); {
		case st.State.Ended():
			why = fmt.Sprintf("its replica here is %s: %s%s", st.State, st.Reason, ifOnMajority)
		case st.Reason != "" && st.LeaderNode == 0:
			why = fmt.Sprintf("its replica here is corrupt: %s%s", st.Reason, ifOnMajority)
		case st.State == raftgroup.StateReceiving:
			why = "its snapshot is on the way here"
		case st.LeaderNode == 0 && st.Unsure:
			why = "this node has lost the end of its Raft log, so its vote counts only with those of all other voters " +
				"(see docs/operate/runbooks.md#a-node-has-lost-the-end-of-its-raft-log)"
		case st.LeaderNode == 0:
			why = "no leader of it is heard"
		case st.LeaderNode != m.opt.Node && !m.opt.Transport.Connected(st.LeaderNode):
			why = fmt.Sprintf("its leader, node %d, is unreachable", st.LeaderNode)
		default:
			why = fmt.Sprintf("its leader, node %d, is heard", st.LeaderNode)
		}
	}
	reached := m.opt.Controller.Reached()
	var missed []ident.NodeID
	for _, p := range m.opt.Transport.Peers() {
		if !slices.Contains(reached, p.Node) {
			missed = append(missed, p.Node)
		}
	}
	return joinText(fmt.Sprintf("%s; reachable: nodes %v, unreachable: nodes %v", why, reached[1:], missed),
		cmp.Or(m.TooOld(), m.RefusedAsCopy(), m.OneWay()))
}

// WatchSuccessor ends the node when the metadata has another data directory for this node. That happens when another
// process took this node's place while this one was frozen or cut off. Without this check the old process would
// continue: no leader sends to it, and it keeps the node's id from its successor. It asks when its metadata replica
// has no leader.
func (m *Member) WatchSuccessor(ctx context.Context) {
	silent := time.Duration(0)
	for range task.Every(ctx, askEvery) {
		silent += askEvery
		if r := m.opt.Host.Replica(ident.MetaRaftGroup); r != nil && r.Status().LeaderNode != 0 {
			silent = 0
		}
		if silent < askAfter {
			continue
		}
		if at := m.askPlace(ctx); m.isReplaced(at) {
			m.opt.End(m.replacedError(at))
			return
		}
	}
}

// place is what the metadata has for this node, according to the member by. It is zero if no member has answered.
type place struct {
	by    ident.NodeID
	dirID ident.DirectoryID
	meta  ident.ReplicaID
}

func (m *Member) isReplaced(at place) bool { return at.by != 0 && at.dirID != m.opt.DataDir.ID() }

// checkReturn ends a starting node whose data directory was replaced. If a partition has stopped without that
// directory, it takes its place again, and the error is ErrReturned (rule C5). Otherwise it is ErrRestored.
//
// The registration comes before the new metadata replica. After a crash in between, both steps are repeated.
func (m *Member) checkReturn(ctx context.Context) error {
	at, own := m.askPlace(ctx), m.opt.Host.Replica(ident.MetaRaftGroup)
	lacksMeta := own != nil && at.meta > own.ID() && !own.Status().State.Ended() // an ended one asks for its successor
	if !m.isReplaced(at) && !lacksMeta {
		return nil
	}

	switch err := m.boot.join(ctx, at.by); {
	case err == nil:
		return ErrReturned
	case errors.Is(err, metadata.ErrInvalidRequest):
		return m.replacedError(at)
	case errors.Is(err, metadata.ErrNotUpgraded):
		return &hint.Error{
			Msg: fmt.Sprintf("this data directory was replaced by %s, and partitions have stopped without it", at.dirID),
			Hint: "keep it: it can return when the upgrade is finalized. Until then, start the node with the other one; " +
				"see 'chronik cluster upgrade status'",
		}
	default:
		m.opt.Log.Warn("the replaced data directory has not returned yet", "err", err)
		return nil
	}
}

// replacedError returns the error that ends a node because its id has another data directory.
func (m *Member) replacedError(at place) error {
	return fmt.Errorf("%w: node %d says that node %d has had data directory %s since", ErrRestored, at.by, m.opt.Node,
		at.dirID)
}

// removedError returns the error that ends a node which was removed from the cluster.
func (m *Member) removedError() error {
	return &hint.Error{
		Msg: fmt.Sprintf("node %d was removed from the cluster", m.opt.Node),
		Hint: fmt.Sprintf("to add it again, run 'chronik cluster readmit %d', ", m.opt.Node) +
			hint.MoveAside("its files") + " and start it with an empty data directory",
	}
}

// askPlace asks the connected peers, until one knows a data directory of this node.
func (m *Member) askPlace(ctx context.Context) place {
	ctx, cancel := context.WithTimeout(ctx, askAfter)
	defer cancel()
	req := binary.BigEndian.AppendUint32(nil, uint32(m.opt.Node))
	for _, p := range m.opt.Transport.Peers() {
		if !p.Up {
			continue
		}
		at := place{by: p.Node}
		b, err := methodDirIDOf.Call(ctx, m.opt.Transport, p.Node, req)
		if err != nil || copy(at.dirID[:], b) < len(at.dirID) || at.dirID.IsZero() {
			continue
		}
		if rest := b[len(at.dirID):]; len(rest) >= 8 {
			at.meta = ident.ReplicaID(binary.BigEndian.Uint64(rest))
		}
		return at
	}
	return place{}
}

// serveDirIDOf answers methodDirIDOf. It reads through the metadata leader, because an older Image may not have the
// data directory with which the asking node has just joined.
func (m *Member) serveDirIDOf(ctx context.Context, _ transport.PeerInfo, req []byte) ([]byte, error) {
	if len(req) != 4 {
		return nil, fmt.Errorf("%s: %d bytes", methodDirIDOf, len(req))
	}
	ctx, cancel := context.WithTimeout(ctx, askAfter)
	defer cancel()
	if err := m.opt.Controller.ReadMetadata(ctx); err != nil {
		return nil, err
	}
	img, node := m.opt.Metadata.Image(), ident.NodeID(binary.BigEndian.Uint32(req))
	dirID, meta := img.DirectoryIDOf(node), ident.ReplicaID(0)
	if img.Meta != nil && img.Meta.OnNode(node) != nil {
		meta = img.Meta.OnNode(node).ID
	}
	return binary.BigEndian.AppendUint64(dirID[:], uint64(meta)), nil
}
