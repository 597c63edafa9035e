package partition

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// This file makes segments remote. doc.go has the rules.

var (
	// ErrFetching means that remote records are on their way. The Watchers are notified when a read should be repeated.
	ErrFetching = segment.ErrFetching
	// ErrRemoteStore means that the object store cannot deliver remote records now. The replica is intact.
	ErrRemoteStore = segment.ErrStore
	// ErrRemote means that a partition cannot be compacted, because it has remote segments.
	ErrRemote = errors.New("the partition has segments that are only in the object store")
)

const (
	// OffloadWithin is the longest time from the first object of a folder to the entry that names it (rule S21).
	OffloadWithin = time.Hour
	// sealAfter is how long the active segment must have been unchanged before Overdue seals it. Otherwise a producer
	// whose records have old times would get a new segment with each call.
	sealAfter = 10 * time.Second
)

// LocalStartOffset returns the first readable offset that is not in a remote segment.
func (p *Partition) LocalStartOffset() int64 {
	v := p.sm.view.Load()
	return min(max(v.log.Tiers().RemoteEnd(), v.start), v.next)
}

// Segments lists all segments, the remote ones first.
func (p *Partition) Segments() []segment.Info { return p.sm.view.Load().log.Segments() }

// Overdue returns the sealed local segments beyond the limits of r, oldest first. If the active segment is too old or
// too large, the leader proposes to seal it, so that a later call returns it. Overdue does not wait.
func (p *Partition) Overdue(now time.Time, r Retention) []segment.Info {
	v := p.sm.view.Load()
	local, sealed := v.log.Tiers().LocalSegments()
	written := p.lastWrites(v)
	end := beyond(local, r, now.UnixMilli(), written, v.cfg.SegmentBytes)
	due := slices.DeleteFunc(slices.Clone(local), func(i segment.Info) bool { return i.NextOffset > end })
	if sealed || len(local) == 0 {
		return due
	}
	active := local[len(local)-1]
	seal := r.Ms >= 0 && p.neverEnds(active, now, v.cfg.SegmentMs)
	if len(due) == len(local) {
		due = due[:len(due)-1]
		if active.Size <= v.cfg.SegmentBytes {
			r.Bytes = -1 // otherwise a limit of 0 would give each batch a segment
		}
		expired := beyond([]segment.Info{active}, r, now.UnixMilli(), written, v.cfg.SegmentBytes) > 0
		seal = seal || (expired && written(active) <= now.Add(-sealAfter).UnixMilli())
	}
	// Half of the possible segments are left for those that reach their size.
	if seal && v.log.Tiers().Count() < segment.MaxSegments/2 {
		p.propose(context.Background(), KindSealed, nil, func(raftgroup.Result, error) {})
	}
	return due
}

// neverEnds reports whether the active segment has been open for segmentMs, and does not end by time. Its age counts
// from the time of its first batch, which is in the future.
func (p *Partition) neverEnds(active segment.Info, now time.Time, segmentMs int64) bool {
	if active.FirstTimestamp <= now.UnixMilli() {
		return false
	}
	p.seen.addFirst(active.BaseOffset, active.NextOffset, now)
	return now.Sub(p.seen.bound(active.BaseOffset, now)).Milliseconds() >= segmentMs
}

// Offload makes the oldest local segment remote on all replicas. put gets the segment with the name of a new folder,
// and its bytes. It returns when parts and index are durable there (rule S20). Errors: ErrNotLeader, ErrCompacting,
// ErrSegmentsChanged, those of put, and those of Append.
func (p *Partition) Offload(
	ctx context.Context, i segment.Info, put func(context.Context, segment.Info, io.Reader) error,
) error {
	lead := p.leading()
	if lead == nil {
		return ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, OffloadWithin)
	defer cancel()
	v := p.sm.view.Load()
	r, ok := v.log.Tiers().NewReader(i, func(b record.Batch) error { return v.epochs.checkBatch(b) })
	if !ok {
		return fmt.Errorf("%w: %s", ErrSegmentsChanged, i.Name())
	}
	i.Folder = segment.Folder{Term: int64(lead.epoch), Count: newFolderCount()}
	i.Written = min(p.sm.written(v.dir, i), p.sm.wall().UnixMilli())
	err := put(ctx, i, r)
	switch {
	case err != nil && p.sm.view.Load().log.Tiers().RemoteEnd() > i.BaseOffset:
		return fmt.Errorf("%w: %s", ErrSegmentsChanged, i.Name()) // its file is gone
	case r.Err() != nil:
		return p.report(fromSegment(r.Err()))
	case err != nil:
		return err
	}
	invariant.Point("partition.offload.uploaded")
	return p.nameFolder(ctx, lead, i)
}

// newFolderCount returns a positive random number. A copy of the cluster has the same terms and counters (rule S21).
func newFolderCount() int64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails since Go 1.24
	return int64(binary.BigEndian.Uint64(b[:])>>1) | 1
}

// nameFolder proposes the entry of a segment whose folder is complete, and waits until it is applied.
func (p *Partition) nameFolder(ctx context.Context, lead *role, i segment.Info) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("folder %s: %w", i.FolderName(), err)
	}
	// No entry that replaces the segment may come in between, because replicas with a full disk apply this one ahead of
	// its turn.
	if !p.takeTurn() {
		return ErrCompacting
	}
	defer p.endTurn()
	if now, _ := segmentAt(p.Segments(), i.BaseOffset); now.Name() != i.Name() {
		return fmt.Errorf("%w: %s", ErrSegmentsChanged, i.Name())
	}
	return p.commandOf(ctx, lead, KindOffloaded, encodeOffloaded(i))
}

// commandOf is command for an entry that is valid only in the term of lead.
func (p *Partition) commandOf(ctx context.Context, lead *role, kind Kind, payload []byte) error {
	done := make(chan error, 1)
	deadline, _ := ctx.Deadline()
	p.replica.Propose(encodeEntry(kind, lead.stamp(time.Now()), payload),
		raftgroup.ProposeOptions{Deadline: deadline, Term: ident.Term(lead.epoch)},
		waiterFunc(func(res raftgroup.Result, err error) { done <- resultError(res, err) }))
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fromEngine(ctx.Err())
	}
}

// encodeOffloaded returns the payload of a KindOffloaded. FreeAhead gets only entries of up to 64 bytes.
func encodeOffloaded(i segment.Info) []byte {
	be := binary.BigEndian
	var b []byte
	for _, v := range []int64{i.BaseOffset, i.Term, i.Count, i.Written, i.Folder.Count} {
		b = be.AppendUint64(b, uint64(v))
	}
	return be.AppendUint32(be.AppendUint32(b, uint32(i.Folder.Term)), uint32(i.Size))
}

// decodeOffloaded is the inverse of encodeOffloaded.
func decodeOffloaded(payload []byte) (segment.Info, error) {
	r := codec.NewReader(payload, ErrCorrupt)
	i := segment.Info{BaseOffset: int64(r.U64("base offset")), Term: int64(r.U64("term")), Count: int64(r.U64("count"))}
	i.Written = int64(r.U64("date"))
	i.Folder.Count, i.Folder.Term = int64(r.U64("count of the folder")), int64(r.U32("term of the folder"))
	i.Size = int64(r.U32("size"))
	if i.Folder.Count < 0 || i.Folder.Term == 0 || i.Folder.Term > math.MaxInt32 {
		r.Fail(r.Offset(), "folder %s", i.FolderName())
	}
	return i, r.End()
}

// applyOffloaded makes a segment remote. Nothing is staged.
func (s *StateMachine) applyOffloaded(payload []byte, o *outcome) error {
	i, err := decodeOffloaded(payload)
	if err == nil && !s.log.Tiers().Offload(i) {
		o.err = fmt.Errorf("%w: %s", ErrSegmentsChanged, i.Name())
	}
	return err
}

// OffloadAhead makes segments remote before this replica has applied their entries, to make room for the entries before
// them (rule S29). The Raft group must have committed them: they come from a waiting entry, or from the state of
// another replica. It runs on the apply worker, and returns false if no file is freed.
//
// The result is the same as in turn. If two entries name folders for one segment, the later one counts everywhere. The
// exception for compacted topics is that of FreeBefore.
func (s *StateMachine) OffloadAhead(remote ...segment.Info) (freed bool) {
	if s.compacts() || len(s.marks) > 0 {
		return false
	}
	for _, i := range remote {
		if i.IsRemote() && i.BaseOffset >= s.log.Tiers().RemoteEnd() && s.log.Tiers().Offload(i) {
			freed = true
		}
	}
	return freed
}
