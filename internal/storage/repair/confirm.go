package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
	"chronik/internal/storage/segment"
)

// The fencing token does not show all backups of an undone history: disks whose snapshots were taken at different times
// can mix two histories under one token (rule Z7). So the replicas compare each file of a backup with their own, before
// any of its bytes is used (rule J6).

// ConfirmRanges prepares a backup for a snapshot. Its chunks are compared with the sender's hashes, but its ranges need
// a confirmation. A nil backup stays nil.
func (s *Service) ConfirmRanges(g ident.RaftGroupID, backup snapshot.ChunkSource) snapshot.ChunkSource {
	if ranges, ok := backup.(snapshot.RangeSource); ok {
		return confirmedRanges{backup, s.confirmed(g, ranges.ReadRange)}
	}
	return backup
}

type confirmedRanges struct {
	snapshot.ChunkSource
	read ReadFunc
}

// ReadRange implements snapshot.RangeSource.
func (c confirmedRanges) ReadRange(ctx context.Context, name string, p []byte, off int64) (int, error) {
	return c.read(ctx, name, p, off)
}

// confirmed returns a backup that has only the bytes whose history a connected replica confirms. That is for a backup
// that is asked before the replicas, which send the rest.
func (s *Service) confirmed(g ident.RaftGroupID, backup ReadFunc) ReadFunc {
	return s.compared(g, backup, false)
}

// lastResort returns a backup that also has the bytes about which no connected replica can say anything, because all
// lack them or have corrupt ones. That is for a backup that is asked after the replicas, and may be the last copy.
func (s *Service) lastResort(g ident.RaftGroupID, backup ReadFunc) ReadFunc {
	return s.compared(g, backup, true)
}

func (s *Service) compared(g ident.RaftGroupID, backup ReadFunc, isLastResort bool) ReadFunc {
	b := &comparedBackup{
		s: s, group: g, backup: backup, isLastResort: isLastResort,
		turn: make(chan struct{}, 1), files: map[string]*fileHistory{},
	}
	return b.read
}

// comparedBackup is one backup during one snapshot, backfill or repair.
type comparedBackup struct {
	s            *Service
	group        ident.RaftGroupID
	backup       ReadFunc
	isLastResort bool

	// turn has a token while files is used. A mutex would stop the clock of tests with slow networks.
	turn  chan struct{}
	files map[string]*fileHistory
}

// fileHistory is what the replicas have said about one file of a backup.
type fileHistory struct {
	// confirmed is the number of bytes at its start. forked: a replica has another history.
	confirmed int64
	forked    bool
	// unasked are the nodes that may know more. failure is that of the first comparison that had no result.
	unasked []ident.NodeID
	failure error
}

// read is a ReadFunc.
func (b *comparedBackup) read(ctx context.Context, name string, p []byte, off int64) (int, error) {
	n, err := b.backup(ctx, name, p, off)
	if n == 0 {
		return 0, err
	}

	select {
	case b.turn <- struct{}{}:
		defer func() { <-b.turn }()
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	switch f := b.confirm(ctx, name, off); {
	case off < f.confirmed:
		return int(min(int64(n), f.confirmed-off)), err
	case f.forked || !b.isLastResort:
		return 0, nil
	case f.failure != nil:
		return 0, f.failure
	}
	return n, err
}

// confirm asks one replica after the other, until one confirms the byte at off.
func (b *comparedBackup) confirm(ctx context.Context, name string, off int64) *fileHistory {
	s, r := b.s, b.s.opt.Host.Replica(b.group)
	if r == nil {
		return &fileHistory{failure: raftgroup.ErrStopped}
	}
	f := b.files[name]
	if f == nil {
		f = &fileHistory{unasked: append([]ident.NodeID{s.opt.Node}, s.replicaNodes(r)...)}
		b.files[name] = f
	}

	for ; f.confirmed <= off && len(f.unasked) > 0; f.unasked = f.unasked[1:] {
		node := f.unasked[0]
		found, err := b.compareWith(ctx, r, node, name)
		f.confirmed, f.forked = max(f.confirmed, found.Same), f.forked || found.Forked
		if err != nil {
			f.failure = cmp.Or(f.failure, fmt.Errorf("compare the backup of %s with node %d: %w", name, node, err))
		}
		if found.Forked {
			s.opt.Log.Warn("a backup has records of another history, which are not used", "group", uint64(b.group),
				"file", name, "node", int32(node))
		}
	}
	return f
}

// compareWith compares a file of the backup with that on a node. A node that is not connected, or cannot send the file,
// confirms nothing. That is no error, unlike an answer that does not arrive.
func (b *comparedBackup) compareWith(
	ctx context.Context, r *raftgroup.Replica, node ident.NodeID, name string,
) (segment.Agreement, error) {
	index, err := methodIndex.Ask(ctx, b.s.opt.Self, node, indexRequest{b.group, name})
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, transport.ErrUnreachable) {
		return segment.Agreement{}, err
	}
	if len(index) == 0 {
		return segment.Agreement{}, ctx.Err()
	}

	backup := &source{read: b.backup}
	replica := &source{read: func(ctx context.Context, name string, p []byte, off int64) (int, error) {
		// This node's replica may be under repair, and must not report its unreadable blocks again.
		if sm := runningState(r); sm != nil && node == b.s.opt.Node {
			n, _ := sm.ReadFile(name, p, off)
			return n, nil
		}
		piece, err := methodRead.Ask(ctx, b.s.opt.Self, node, readRequest{Group: b.group, File: name, At: off})
		return copy(p, piece), err
	}}
	found, err := segment.CompareCopies(name, index, replica.asCopy(ctx), backup.asCopy(ctx))
	return found, cmp.Or(err, replica.err, backup.err)
}
