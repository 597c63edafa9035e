package partition

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"sort"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// This file has the leader's side of an erasure. rewritten.go applies its entries, and doc.go has the rules.

// ErrNotYet means that a pass must wait for other work.
var ErrNotYet = errors.New("it waits")

// EraseOptions are the settings of a pass.
type EraseOptions struct {
	// Wait limits the rate of reads and writes; nil: no limit.
	Wait segment.Limit
	// IsMirrored: a mirror may still add records at offsets that the erasure covers.
	IsMirrored bool
	// HasRoom reports whether the disk can take a further file of this size.
	HasRoom func(bytes int64) bool
	// Put writes the folder of a remote segment, as for Offload. It then calls name, which proposes the entry.
	Put func(ctx context.Context, i segment.Info, r io.Reader, name func() error) error
}

// Found is the result of a search for erased records.
type Found struct {
	// Records has their number for each of Filter.IDs.
	Records []int64
	// Segments are those that have some, or have records below the log start.
	Segments []segment.Info
	// Unreadable names the first batch that may have some, but whose records cannot be read.
	Unreadable error
}

// Erased returns the last erasure whose records this replica's state no longer has.
func (p *Partition) Erased() Token { return p.sm.view.Load().erased }

// Pending returns the erasures that follow it, or nil.
func (p *Partition) Pending() *Filter { return p.sm.erasures.After(p.Erased()) }

// Searched returns the segments that Find reads.
func (p *Partition) Searched(f *Filter) (all []segment.Info) {
	for _, i := range p.Segments() {
		if f.reaches(i.BaseOffset, i.NextOffset) {
			all = append(all, i)
		}
	}
	return all
}

// Find reads the log of a leader, and changes nothing. Errors: ErrNotLeader, those of wait, and those of Fetch.
func (p *Partition) Find(ctx context.Context, f *Filter, wait segment.Limit) (Found, error) {
	found := Found{Records: make([]int64, len(f.IDs))}
	if err := p.ReadIndex(ctx); err != nil {
		return found, err
	}
	for from, end := f.From, p.HighWatermark(); from < end; {
		if p.leading() == nil {
			return found, ErrNotLeader
		}
		err := p.read(func(v *view) error {
			i, ok := segmentAt(v.log.Segments(), from)
			if !ok || !f.reaches(i.BaseOffset, i.NextOffset) {
				from = end
				return nil
			}
			return found.search(ctx, v, i, &from, f, wait)
		})
		// After ErrGone, the next segment at this offset has the same records.
		if err != nil && !errors.Is(err, segment.ErrGone) && !errors.Is(err, errEnough) {
			return found, err
		}
	}
	return found, nil
}

// search looks at the batches of a segment from an offset on, and moves the offset behind each.
func (found *Found) search(
	ctx context.Context, v *view, i segment.Info, from *int64, f *Filter, wait segment.Limit,
) error {
	return v.log.Walk(ctx, i, wait, func(b record.Batch) error {
		if b.NextOffset() > v.next { // the view may lack its epoch
			return errEnough
		}
		if err := v.epochs.checkBatch(b); err != nil || b.NextOffset() <= *from {
			return err
		}
		first := *from
		*from = b.NextOffset()
		if !f.reaches(b.BaseOffset(), b.NextOffset()) {
			return nil
		}
		offsets, err := b.Offsets(func(r record.Record) bool {
			k := f.Match(r, b.PartitionLeaderEpoch())
			if k >= 0 && r.Offset >= max(v.start, first) {
				found.Records[k]++
			}
			return k >= 0
		})
		goes := len(offsets) > 0 || (err != nil && b.NextOffset() <= v.start)
		if n := len(found.Segments); goes && (n == 0 || found.Segments[n-1].Name() != i.Name()) {
			found.Segments = append(found.Segments, i)
		} else if !goes {
			found.Unreadable = cmp.Or(found.Unreadable, err)
		}
		return nil
	})
}

// segmentAt returns the first segment that ends after an offset.
func segmentAt(all []segment.Info, offset int64) (i segment.Info, ok bool) {
	k := sort.Search(len(all), func(k int) bool { return all[k].NextOffset > offset })
	if k == len(all) {
		return i, false
	}
	return all[k], true
}

// Erase removes the records of f on all replicas, and then stores its token. It calls onFound before it changes a
// segment. It may be repeated after any error, also by another leader.
func (p *Partition) Erase(ctx context.Context, f *Filter, o EraseOptions, onFound func(Found) error) error {
	lead := p.leading()
	switch v := p.sm.view.Load(); {
	case lead == nil:
		return ErrNotLeader
	case o.IsMirrored && v.next < f.To && f.To != math.MaxInt64:
		return fmt.Errorf("%w: the mirror has not copied the records up to offset %d", ErrNotYet, f.To)
	case p.sm.IsIncomplete():
		return ErrMissing
	case f.Copies: // the search must see the copies that Append has let pass before it knew the erasure
		if err := p.setErased(ctx, lead, v.erased); err != nil {
			return err
		}
	}

	found, err := p.Find(ctx, f, o.Wait)
	if err == nil {
		err = onFound(found)
	}
	done := int64(0)
	for _, i := range found.Segments {
		if err == nil && i.NextOffset > done { // compaction may have joined it with the one before
			done, err = p.rewriteAt(ctx, lead, i, f, o)
		}
	}
	if err = cmp.Or(err, found.Unreadable); err != nil {
		return err
	}
	invariant.Point("partition.erase.rewritten")
	return p.setErased(ctx, lead, f.Token)
}

func (p *Partition) setErased(ctx context.Context, lead *role, token Token) error {
	return p.commandOf(ctx, lead, KindErased, binary.BigEndian.AppendUint64(nil, uint64(token)))
}

// HasBelowStart reports whether the first segment begins below the log start, and may still have records there.
func (p *Partition) HasBelowStart() bool {
	v := p.sm.view.Load()
	i, ok := segmentAt(v.log.Segments(), v.start)
	return ok && i.BaseOffset < v.start && p.erasedBelow.Load() < v.start
}

var errEnough = errors.New("enough")

// EraseBelowStart rewrites the first segment on all replicas, if it has records below the log start.
func (p *Partition) EraseBelowStart(ctx context.Context, o EraseOptions) error {
	lead := p.leading()
	if lead == nil {
		return ErrNotLeader
	}
	var first segment.Info
	has, start := false, p.LogStartOffset()
	err := p.read(func(v *view) error {
		i, ok := segmentAt(v.log.Segments(), v.start)
		if !ok || i.BaseOffset >= v.start {
			return nil
		}
		first = i
		return v.log.Walk(ctx, i, o.Wait, func(b record.Batch) error {
			if b.NumRecords() == 0 {
				return nil
			}
			offsets, _ := (*Filter)(nil).offsets(b, v.start) // a batch that cannot be read goes as a whole
			has = len(offsets) > 0 || b.NextOffset() <= v.start
			return errEnough
		})
	})
	if has {
		_, err = p.rewriteAt(ctx, lead, first, nil, o)
	}
	if errors.Is(err, segment.ErrGone) {
		return ErrSegmentsChanged
	}
	if err != nil && !errors.Is(err, errEnough) {
		return err
	}
	p.erasedBelow.Store(start)
	return nil
}

// rewriteAt rewrites the segment that has the offsets of was by now. It returns the end of that segment.
func (p *Partition) rewriteAt(
	ctx context.Context, lead *role, was segment.Info, f *Filter, o EraseOptions,
) (next int64, err error) {
	select {
	case p.turn <- struct{}{}:
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	r := &rewriter{p: p, lead: lead, filter: f, o: o}
	defer func() {
		if !r.proposed {
			p.endTurn()
		}
	}()

	i, ok, err := p.sealedAt(ctx, was)
	if err != nil || !ok {
		return 0, err
	}
	err = p.read(func(v *view) error { return r.run(ctx, v, i) })
	if errors.Is(err, segment.ErrGone) {
		err = fmt.Errorf("%w: %s", ErrSegmentsChanged, i.Name())
	}
	return i.NextOffset, err
}

// sealedAt returns the segment that has the offsets of was, and seals it if it is the active one. ok is false if
// retention has removed it.
func (p *Partition) sealedAt(ctx context.Context, was segment.Info) (i segment.Info, ok bool, err error) {
	for range 2 {
		v := p.sm.view.Load()
		pin := v.log.Capture()
		i, ok = segmentAt(pin.Files(), was.BaseOffset)
		_, isSealed := segmentAt(pin.SealedFiles(), was.BaseOffset)
		pin.Release()
		switch {
		case !ok || i.BaseOffset > was.BaseOffset:
			return i, false, nil
		case !isSealed:
			err = p.Seal(ctx)
		case i.NextOffset > v.back.needed(): // rule M31
			return i, false, fmt.Errorf("%w: the rollback of a mirror has not copied the records to the source", ErrNotYet)
		default:
			return i, true, nil
		}
		if err != nil {
			return i, false, err
		}
	}
	return i, false, fmt.Errorf("the partition cannot begin a new segment, because it has %d", segment.MaxSegments)
}

// rewriter replaces one segment. It has the partition's turn.
type rewriter struct {
	p      *Partition
	lead   *role
	filter *Filter
	o      EraseOptions
	// proposed: the turn ends when the outcome of the entry is known (rule S34).
	proposed bool
}

func (r *rewriter) run(ctx context.Context, v *view, i segment.Info) error {
	sm := r.p.sm
	if i.NextOffset > v.next {
		return fmt.Errorf("%w: %s", ErrSegmentsChanged, i.Name())
	}
	if !r.o.HasRoom(i.Size) {
		return fmt.Errorf("the disk of its leader has no free space to rewrite a segment of %d bytes", i.Size)
	}
	entry := rewritten{start: v.start, cleaned: cleaned{inputs: []segment.Info{i}, clean: i.Clean}}
	if r.filter != nil {
		entry.token = r.filter.Token
	}
	out, err := sm.writeWithout(ctx, v, r.filter, v.start, segment.Rewrite{
		Inputs: entry.inputs, Term: int64(r.lead.epoch), Count: sm.outputs.Add(1), Clean: i.Clean, Limit: r.o.Wait,
	})
	if err != nil {
		return err
	}
	entry.out = &out
	invariant.Point("partition.erase.written")
	if i.IsRemote() {
		return r.upload(ctx, v, entry)
	}

	file := preparedFile(out)
	if err = r.p.replica.Prepare(ctx, file); err == nil { // rule S2
		if err = r.propose(ctx, entry); err == nil || !refused(err) {
			return err
		}
	}
	r.p.replica.ReleasePrepared(file.Name)
	return fmt.Errorf("segment %s: %w", file.Name, fromEngine(err))
}

// upload moves the output to a new folder of the object store, and names it.
func (r *rewriter) upload(ctx context.Context, v *view, entry rewritten) error {
	ctx, cancel := context.WithTimeout(ctx, OffloadWithin) // rule S21
	defer cancel()
	fs, out := r.p.sm.fs, entry.out
	path := fs.PathJoin(preparedDirOf(fs, v.dir), out.Info.Name())
	index, _ := segment.IndexOf(path)
	defer func() { // a later checkpoint removes them otherwise
		_ = checkpoint.RemovePrepared(fs, fs.PathDir(v.dir), fs.PathBase(path))
		_ = vfs.RemoveIfExists(fs, index)
	}()

	f, err := fs.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // read only
	out.Info.Folder, out.Chunks = segment.Folder{Term: int64(r.lead.epoch), Count: newFolderCount()}, nil
	return r.o.Put(ctx, out.Info, f, func() error { return r.propose(ctx, entry) })
}

func (r *rewriter) propose(ctx context.Context, entry rewritten) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	invariant.Point("partition.erase.prepared")
	done := make(chan error, 1)
	r.proposed = true
	r.p.replica.Propose(encodeEntry(KindRewritten, r.lead.stamp(time.Now()), entry.encode()),
		raftgroup.ProposeOptions{Term: ident.Term(r.lead.epoch)},
		waiterFunc(func(res raftgroup.Result, err error) {
			r.p.endTurn()
			done <- resultError(res, err)
		}))
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fromEngine(ctx.Err())
	}
}

// writeWithout writes a segment into the prepared directory, without the records below start and those of f.
func (s *StateMachine) writeWithout(
	ctx context.Context, v *view, f *Filter, start int64, r segment.Rewrite,
) (segment.Output, error) {
	r.Dir = preparedDirOf(s.fs, v.dir)
	if err := vfs.MkdirAllSync(s.fs, r.Dir); err != nil {
		return segment.Output{}, err
	}
	in := r.Inputs[0]
	return segment.WriteOutput(ctx, s.fs, r, func(ctx context.Context, add func(record.Batch) error) error {
		var parts []byte
		gapFrom, gapEpoch := in.BaseOffset, int32(0) // the batches below start become one gap
		return v.log.Walk(ctx, in, r.Limit, func(b record.Batch) (err error) {
			if err := v.epochs.checkBatch(b); err != nil {
				return err
			}
			if b.NextOffset() <= start {
				gapEpoch = b.PartitionLeaderEpoch()
				return nil
			}
			parts = record.AppendGap(parts[:0], gapFrom, b.BaseOffset(), gapEpoch)
			gapFrom = b.NextOffset()
			offsets, _ := f.offsets(b, start) // the search has named a batch that cannot be read
			if len(offsets) == 0 && len(parts) == 0 {
				return add(b)
			}
			if parts, err = record.AppendWithout(parts, b, offsets); err != nil {
				return err
			}
			return record.EachBatch(parts, func(part record.Batch) error {
				// After compaction, a batch may begin with offsets of an earlier epoch.
				if epoch := v.epochs.at(part.LastOffset()); epoch >= 0 {
					record.Stamp(part.Bytes(), part.BaseOffset(), epoch)
				}
				return add(part)
			})
		})
	})
}
