package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"chronik/internal/base/ident"
	"chronik/internal/raft/fetch"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
	"chronik/internal/storage/segment"
)

// The fencing token does not show all backups of an undone history: disks whose snapshots were taken at different times
// can mix two histories under one token (rule Z7). So the replicas compare each file of a backup with their own, before
// any of its bytes is used (rule J6).

// Backups is that of fetch.Options. The first reader of each backup has only the bytes whose history a connected
// replica confirms. The second also has those that all of them lack, or have corrupt, because it may be the last copy.
func (s *Service) Backups(ctx context.Context, g ident.RaftGroupID) (all []fetch.Backup, _ error) {
	reads, err := s.opt.Backups(ctx, g)
	for _, read := range reads {
		all = append(all, fetch.Backup{Confirmed: s.compared(g, read, false), Any: s.compared(g, read, true)})
	}
	return all, err
}

func (s *Service) compared(g ident.RaftGroupID, backup fetch.ReadFunc, isLastResort bool) fetch.ReadFunc {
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
	backup       fetch.ReadFunc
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

// read is a fetch.ReadFunc.
func (b *comparedBackup) read(ctx context.Context, r fetch.Range, buf []byte) ([]byte, error) {
	got, err := b.backup(ctx, r, buf)
	if len(got) == 0 {
		return nil, err
	}

	select {
	case b.turn <- struct{}{}:
		defer func() { <-b.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	switch f := b.confirm(ctx, r.File, r.Off); {
	case r.Off < f.confirmed:
		return got[:min(int64(len(got)), f.confirmed-r.Off)], err
	case f.forked || !b.isLastResort:
		return nil, nil
	case f.failure != nil:
		return nil, f.failure
	}
	return got, err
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

	backup, replica := &fetch.Window{Read: b.backup}, &fetch.Window{Read: b.s.readAtOnce(node, b.group)}
	if sm := runningState(r); sm != nil && node == b.s.opt.Node {
		// This node's replica may be under repair, and must not report its unreadable blocks again.
		replica.Read = fetch.Filling(func(_ context.Context, name string, p []byte, off int64) (int, error) {
			n, _ := sm.ReadFile(name, p, off)
			return n, nil
		})
	}
	found, err := segment.CompareCopies(name, index, copyIn(ctx, replica.Fill), copyIn(ctx, backup.Fill))
	return found, cmp.Or(err, replica.Err, backup.Err)
}
