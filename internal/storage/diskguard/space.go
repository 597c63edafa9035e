package diskguard

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/transport"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/replicas"
)

// freeEvery is the time between two attempts to free space on a disk that is short of it. deleteEvery is how often a
// node looks for files of removed records otherwise.
const (
	freeEvery   = 2 * time.Second
	deleteEvery = 20 * time.Second
)

// Space frees disk space that a node does not need: files of removed records, and files of the raftlog if the disk is
// short of space. All fields are needed.
type Space struct {
	Log        *slog.Logger
	Disk       *Disk
	Raftlog    *raftlog.Log
	Host       *raftgroup.Host
	Partitions *replicas.Partitions
	Transport  *transport.Transport
}

// Run frees space until ctx ends.
func (s *Space) Run(ctx context.Context) {
	deleted := time.Now()
	for range task.Every(ctx, freeEvery) {
		if s.Disk.Short() {
			s.Raftlog.FreeSpace()
		} else if time.Since(deleted) < deleteEvery {
			continue
		}
		s.DeleteRemoved()
		deleted = time.Now()
		if s.Disk.Tight() {
			s.freeAhead(ctx)
		}
	}
}

// DeleteRemoved has the partitions whose records were removed take a checkpoint, because their files are deleted after
// it. It also makes snapshots smaller, which a node with little space may wait for.
func (s *Space) DeleteRemoved() {
	for _, r := range s.Host.Replicas() {
		if sm, ok := r.StateMachine().(*partition.StateMachine); ok && sm.HasRemoved() {
			r.FreeSpace(func() bool {
				s.Disk.makeRoomForCheckpoint()
				return true
			})
		}
	}
}

// methodLogStarts asks a peer for the log starts of its partitions. The answer has 16 bytes for each partition whose
// first records were removed: its Raft group and the log start, big-endian.
const methodLogStarts transport.Method[struct{}, []byte] = "partition.log_starts"

const logStartBytes = 16

// freeAhead removes the records that other nodes have removed already. A node with a tight disk applies no records. So
// it does not reach the later entries that remove old records, either, and would stay full. But the log starts that
// other nodes have applied are committed, and never go back (partition.StateMachine.FreeBefore).
func (s *Space) freeAhead(ctx context.Context) {
	for _, p := range s.Transport.Peers() {
		if p.Up {
			s.freeRemovedBy(ctx, p.Node)
			s.freeOffloadedBy(ctx, p.Node)
		}
	}
}

// freeRemovedBy removes the records that a peer has removed.
func (s *Space) freeRemovedBy(ctx context.Context, peer ident.NodeID) {
	ctx, cancel := context.WithTimeout(ctx, freeEvery)
	defer cancel()
	b, err := methodLogStarts.Call(ctx, s.Transport, peer, struct{}{})
	if err != nil {
		return
	}
	if err := s.freeBefore(b); err != nil {
		s.Log.Warn("peer answered wrongly", "peer", int32(peer), "err", err)
	}
}

// freeBefore takes an answer to methodLogStarts.
func (s *Space) freeBefore(b []byte) error {
	if len(b)%logStartBytes != 0 {
		return fmt.Errorf("%s: answer of %d bytes", methodLogStarts, len(b))
	}
	for ; len(b) > 0; b = b[logStartBytes:] {
		group, start := ident.RaftGroupID(binary.BigEndian.Uint64(b)), int64(binary.BigEndian.Uint64(b[8:]))
		p := s.Partitions.Get(group)
		if p == nil || start <= p.LogStartOffset() {
			continue
		}
		if start >= p.HighWatermark() { // only a snapshot can remove these records, and it needs a little room itself
			s.Disk.makeRoomForCheckpoint()
		}
		s.freeInPartition(group, "removed records early: the disk has no free space",
			func(sm *partition.StateMachine) bool { return sm.FreeBefore(start) })
	}
	return nil
}

// freeInPartition runs free on the apply worker of a partition, and logs the message if it has removed segments.
func (s *Space) freeInPartition(group ident.RaftGroupID, message string, free func(*partition.StateMachine) bool) {
	r := s.Host.Replica(group)
	if r == nil {
		return
	}
	sm, ok := r.StateMachine().(*partition.StateMachine)
	if !ok {
		return
	}
	r.FreeSpace(func() bool {
		freed := free(sm)
		if freed {
			s.Log.Info(message, "group", r.Spec().Name)
		}
		return freed
	})
}

// AddMethods adds the methods that the Space answers.
func (s *Space) AddMethods(m transport.Methods) {
	methodLogStarts.Handle(m, s.logStarts)
	methodRemoteSegments.Handle(m, s.remoteSegments)
}

func (s *Space) logStarts(context.Context, transport.PeerInfo, struct{}) ([]byte, error) {
	var b []byte
	for group, p := range s.Partitions.All() {
		if start := p.LogStartOffset(); start > 0 {
			b = binary.BigEndian.AppendUint64(b, uint64(group))
			b = binary.BigEndian.AppendUint64(b, uint64(start))
		}
	}
	return b, nil
}
