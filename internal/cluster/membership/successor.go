package membership

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

// methodDirIDOf asks a member which directory id the metadata has for a node (4 bytes, big-endian). The answer
// is that id, zero for none. It is at least as new as the call.
const methodDirIDOf transport.Method[[]byte, []byte] = "meta.store_of"

// The time that a node waits for its own metadata replica before it asks the others whether it was replaced, and the
// time between two such questions.
const (
	doubtAfter = 2 * time.Second
	doubtEvery = time.Second
)

// AwaitMetadata returns once this node's Image has been as new as the cluster's. A disk that was replaced and then
// put back has members as peers, but no leader sends to its replica any more. Then the node ends, and the data
// directory gets a new identity like any copy.
func (m *Member) AwaitMetadata(ctx context.Context) error {
	doubt := time.NewTimer(doubtAfter)
	defer doubt.Stop()
	said := ""
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-m.opt.Current:
			return nil
		case <-doubt.C:
		}
		if why := m.MetadataWait(); why != said {
			said = why
			m.opt.Log.Warn("metadata group not heard yet", "reason", why)
		}
		if err := cmp.Or(m.CheckForeignCluster(), m.askFormerPeers(ctx)); err != nil {
			return err
		}
		if err := m.checkReplaced(ctx); err != nil {
			return err
		}
		doubt.Reset(doubtEvery)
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
		cmp.Or(m.TooOld(), m.OneWay()))
}

// WatchSuccessor ends the node when the metadata has another data directory for this node. That happens when another
// process took this node's place while this one was frozen or cut off. Without this check the old process would
// continue: no leader sends to it, and it keeps the node's id from its successor. It asks when its metadata replica
// has no leader.
func (m *Member) WatchSuccessor(ctx context.Context) {
	silent := time.Duration(0)
	for range task.Every(ctx, doubtEvery) {
		silent += doubtEvery
		if r := m.opt.Host.Replica(ident.MetaRaftGroup); r != nil && r.Status().LeaderNode != 0 {
			silent = 0
		}
		if silent < doubtAfter {
			continue
		}
		if err := m.checkReplaced(ctx); err != nil {
			m.opt.End(err)
			return
		}
	}
}

// checkReplaced returns an error if a member reports that another data directory has replaced this one.
func (m *Member) checkReplaced(ctx context.Context) error {
	if dirID, by := m.askDirID(ctx); dirID != (ident.DirectoryID{}) && dirID != m.opt.DataDir.ID() {
		return m.replacedError(fmt.Sprintf("node %d", by), dirID)
	}
	return nil
}

// replacedError returns the error that ends a node because its id has another data directory. source is the source
// of that information.
func (m *Member) replacedError(source string, dirID ident.DirectoryID) error {
	return fmt.Errorf("%w: %s says that node %d has had data directory %s since", ErrRestored, source, m.opt.Node,
		dirID)
}

// removedError returns the error that ends a node which was removed from the cluster.
func (m *Member) removedError() error {
	return &hint.Error{
		Msg:  fmt.Sprintf("node %d was removed from the cluster", m.opt.Node),
		Hint: "to add it again, " + hint.MoveAside("its files") + " and start it with an empty data directory",
	}
}

// askDirID asks the connected peers which directory id this node has. It returns zero if none of them knows.
func (m *Member) askDirID(ctx context.Context) (ident.DirectoryID, ident.NodeID) {
	ctx, cancel := context.WithTimeout(ctx, doubtAfter)
	defer cancel()
	req := binary.BigEndian.AppendUint32(nil, uint32(m.opt.Node))
	for _, p := range m.opt.Transport.Peers() {
		if !p.Up {
			continue
		}
		var dirID ident.DirectoryID
		if b, err := methodDirIDOf.Call(ctx, m.opt.Transport, p.Node, req); err == nil &&
			copy(dirID[:], b) == len(dirID) &&
			dirID != (ident.DirectoryID{}) {
			return dirID, p.Node
		}
	}
	return ident.DirectoryID{}, 0
}

// serveDirIDOf answers methodDirIDOf. It reads through the metadata leader, because an older Image may not have the
// data directory with which the asking node has just joined.
func (m *Member) serveDirIDOf(ctx context.Context, _ transport.PeerInfo, req []byte) ([]byte, error) {
	if len(req) != 4 {
		return nil, fmt.Errorf("%s: %d bytes", methodDirIDOf, len(req))
	}
	ctx, cancel := context.WithTimeout(ctx, doubtAfter)
	defer cancel()
	if err := m.opt.Controller.ReadMetadata(ctx); err != nil {
		return nil, err
	}
	dirID := m.opt.Metadata.Image().DirectoryIDOf(ident.NodeID(binary.BigEndian.Uint32(req)))
	return dirID[:], nil
}
