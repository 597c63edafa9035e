package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/liveness"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
)

// HandleFrame handles a raft frame from a peer: the transport's Handler.Frame.
// The frame is owned by the callee. It never blocks on I/O.
func (h *Host) HandleFrame(from transport.PeerInfo, frame []byte) error {
	src, err := raftwire.Decode(frame, func(it raftwire.Item) {
		// A contradiction with the Hello of the connection, or a replica that is
		// not mine: dropped (correctness rule 19).
		if it.Source.Node != from.Node || it.Source.DirectoryID != from.DirectoryID {
			return
		}
		if it.To == 0 && it.Kind == raftwire.KindStatus {
			h.onNodeStatus(from.Node, &it)
			return
		}
		if r := h.byID(it.To); r != nil && r.Group() == it.Group && r.released.Load() {
			h.flow.Detach(&it, len(frame))
			r.postItem(it)
		}
	})
	if src != nil && src.Node == from.Node && src.DirectoryID == from.DirectoryID {
		h.opt.Events.PeerLSN(src.Node, src.DirectoryID, src.LSN)
	}
	if err != nil {
		return fmt.Errorf("from node %d: %w", from.Node, err)
	}
	return nil
}

// IsFrame reports whether b is a raft frame: other frames share the stream.
func IsFrame(b []byte) bool { return len(b) > 0 && b[0] == FrameMagic }

// PeerUp must be called when a node is connected.
func (h *Host) PeerUp(p transport.PeerInfo) {
	h.monitor.Connect(p.Node, p.DirectoryID)
	h.flow.Connect(p.Node)
	h.peersChanged(p.Node, false)
}

// PeerDown must be called when a node's connection has ended.
func (h *Host) PeerDown(node ident.NodeID) {
	h.flow.Disconnect(node)
	h.monitor.Disconnect(node)
	h.peersChanged(node, true)
}

func (h *Host) peersChanged(node ident.NodeID, down bool) {
	h.notifyAll(func(in *inbox) {
		in.flags |= flagPeers
		if !down {
			in.addEvent(liveness.Event{Node: node, Change: liveness.NodeConnected})
			return
		}
		in.addEvent(liveness.Event{Node: node, Change: liveness.NodeDisconnected})
	})
}

// sendHeartbeats sends the peers their node heartbeats, at each tick of the host, and tells the replicas of each
// contact that has ended.
func (h *Host) sendHeartbeats(now time.Time) {
	// Peers must not rely on groups whose worker stands still, or on a node whose groups never become idle.
	grace := h.opt.Lateness.Grace()
	vouch := !h.opt.NeverQuiesce && !h.raft.Stuck(h.opt.ticksIn(h.monitor.Silence()+grace))

	for _, node := range h.monitor.Tick(now, grace, vouch) {
		h.log.Info("lost contact with node", "peer", node)
		h.postEvent(liveness.Event{Node: node, Change: liveness.NodeSilent})
	}
}

// Silent reports whether a connected node has stopped answering: its process stands still, or the network drops
// all packets. Its connection ends seconds later.
func (h *Host) Silent(node ident.NodeID) bool { return h.monitor.IsSilent(node) }

// Full reports whether a node refuses clients' records because its disk is full, as far as this node knows.
func (h *Host) Full(node ident.NodeID) bool { return h.monitor.IsFull(node) }

// onNodeStatus handles what a peer says about itself. States of newer releases are ignored.
func (h *Host) onNodeStatus(from ident.NodeID, it *raftwire.Item) {
	if h.flow.HandleStatus(from, it) {
		return
	}
	if epochChanged := h.monitor.HandleStatus(from, it); epochChanged {
		h.postEvent(liveness.Event{Node: from, Change: liveness.EpochChanged})
	}
}

// postEvent has all replicas told of an event. Node heartbeats must not wait for that, so the timers' goroutine does
// it. An event that still waits there is not posted again.
func (h *Host) postEvent(ev liveness.Event) {
	if _, waits := h.posted.LoadOrStore(ev, true); waits {
		return
	}
	h.timers.After(0, func() {
		h.posted.Delete(ev)
		h.notifyAll(func(in *inbox) { in.addEvent(ev) })
	})
}

// notifyAll changes the inbox of every replica. Each finds out by itself whether the change concerns it.
func (h *Host) notifyAll(change func(in *inbox)) {
	for _, r := range h.Replicas() {
		r.notify(change)
	}
}

// onLogPressure takes a request of the raftlog for space: these replicas' entries keep its oldest file. They trim that
// file's entries behind their checkpoints, and take a checkpoint if theirs is not beyond the file. For a while, their
// running transfers keep no log: raftlog.max_bytes limits the log that pins keep. A receiver may then need a second,
// smaller snapshot. If the request is urgent, they keep no log for followers either, and none behind their checkpoints.
// keptForCatchUp has the exception.
func (h *Host) onLogPressure(holders []raftlog.Holder, urgent bool) {
	for _, held := range holders {
		if r := h.byID(held.Replica); r != nil {
			onPressure := func(r *raftSide, _ *raftwire.Outbox) { r.onLogPressure(held.UpTo, urgent) }
			r.notify(func(in *inbox) { in.local = append(in.local, localEvent{quiet: true, fn: onPressure}) })
		}
	}
}

// onLogCorruption takes the raftlog's report that it cannot read entries that a replica relies on.
func (h *Host) onLogCorruption(id ident.ReplicaID, err error) {
	lost, isLost := errors.AsType[*raftlog.LostError](err)
	switch r := h.byID(id); {
	case r == nil:
	case isLost:
		r.reportLost(lost)
	default:
		r.failLog(fmt.Errorf("%w: %w", ErrCorrupt, err))
	}
}

// onCorruptFile handles a local file that was found corrupt while it was sent. A checkpoint is written again.
// Other files cannot be rebuilt here, so the replica is corrupt: as a leader it would keep out the followers that
// need the file.
func (h *Host) onCorruptFile(s snapshot.CorruptFile) {
	r := h.byID(s.Replica)
	switch {
	case r == nil || r.dying.Load() || s.Dir != r.dir.LivePath(): // it is being removed
	case errors.Is(s.Err, checkpoint.ErrNoCheckpoint) && r.snapIndex.Load() == 0: // it has not written one yet
	case s.Name == checkpoint.FileName:
		r.notifyCorruption(CorruptTransfer, s.Err)
		r.renewCheckpoint(s.Err)
	case r.reportFiles(s.Err):
		r.notifyCorruption(CorruptTransfer, s.Err)
	}
}

// prepareFile is the snapshot server's Preparer: the leader of a group wants this node's replica to have a file.
func (h *Host) prepareFile(ctx context.Context, req snapshot.PrepareRequest) (ready bool, err error) {
	r := h.Replica(req.Group)
	if r == nil || !r.released.Load() || r.dying.Load() || !r.isIntact() {
		return false, fmt.Errorf("Raft group %d: %w", req.Group, errNotServing)
	}
	return r.prepareFor(ctx, req)
}

// releaseFile is the snapshot server's Releaser.
func (h *Host) releaseFile(group ident.RaftGroupID, name string) {
	if r := h.Replica(group); r != nil {
		r.dropFile(name)
	}
}

// SpaceAvailable makes the replicas that wait for disk space try again at once.
func (h *Host) SpaceAvailable() {
	for _, r := range h.Replicas() {
		r.toApply.resume()
	}
}

var (
	// errNotServing means that this node cannot give the bytes of a group now.
	errNotServing = errors.New("no intact replica of the Raft group here")
	// errNoReplica means that this node has no bytes of a group. Peers connect only after all replicas were opened.
	errNoReplica = fmt.Errorf("%w: %w", errNotServing, os.ErrNotExist)
)

// findLive is the snapshot server's Finder.
func (h *Host) findLive(group ident.RaftGroupID) (string, error) {
	r := h.Replica(group)
	if r == nil {
		return "", fmt.Errorf("Raft group %d: %w", group, errNoReplica)
	}
	if !r.released.Load() || r.dying.Load() || !r.isIntact() {
		return "", fmt.Errorf("Raft group %d: %w", group, errNotServing)
	}
	return r.dir.LivePath(), nil
}
