package partition

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// CompactOptions are the settings of one pass.
type CompactOptions struct {
	// DeleteRetention is delete.retention.ms.
	DeleteRetention time.Duration
	// MinLag is min.compaction.lag.ms. It counts back from Date; zero: from this machine's date.
	MinLag time.Duration
	Date   time.Time
	// Deletes reports whether retention also removes segments. Then an output spans at most segment.ms.
	Deletes bool
	// OnlyTombstones leaves the dirty records for a later pass, and reads only where tombstones have become old enough.
	OnlyTombstones bool
	// KeyBytes limits the memory for keys.
	KeyBytes int64
	// Wait limits the rate of reads and writes; nil: no limit.
	Wait segment.Limit
}

// CompactResult describes a pass.
type CompactResult struct {
	// From and To are the surveyed range. If they are equal, no record was dirty.
	From, To int64
	Keys     int // in the surveyed range
	// Of the segments that the pass has replaced, and of their outputs.
	SegmentsBefore, SegmentsAfter int
	BytesBefore, BytesAfter       int64
}

// Compact runs one pass on the leader. It removes records that later ones supersede, and old tombstones. Segments that
// were replaced before an error stay replaced. Errors: ErrNotLeader, ErrSegmentsChanged, ErrRemote, ErrMissing, that of
// ctx, and those of files.
func (p *Partition) Compact(ctx context.Context, o CompactOptions) (CompactResult, error) {
	if !p.takeTurn() {
		return CompactResult{}, ErrCompacting
	}
	defer p.endTurn()
	lead := p.leading()
	if lead == nil {
		return CompactResult{}, ErrNotLeader
	}
	if p.sm.view.Load().log.Tiers().RemoteSize() > 0 {
		return CompactResult{}, ErrRemote
	}
	if p.sm.IsIncomplete() {
		return CompactResult{}, ErrMissing
	}
	c := &pass{p: p, o: o, lead: lead, kind: KindCleaned}
	err := p.read(func(v *view) error { return c.run(ctx, v) })
	return c.res, err
}

// ErrCompacting means that a pass runs already, or that an erasure rewrites a segment.
var ErrCompacting = errors.New("the partition is being compacted")

// pass is one run of compaction.
type pass struct {
	p    *Partition
	o    CompactOptions
	lead *role
	kind Kind // of its entries
	res  CompactResult
	decision
	// clean is the clean offset of the segments after the pass. If the last batch of the log stays whole, it lies
	// above.
	clean int64
	// end is the end of the segments that the pass may change. The survey ends before it if its table was full.
	end int64
	// swept is the offset below which earlier passes have removed the tombstones.
	swept int64
}

func (c *pass) run(ctx context.Context, v *view) error {
	todo, err := c.look(ctx, v)
	if err != nil {
		return err
	}
	maxMs := int64(math.MaxInt64)
	if c.o.Deletes {
		maxMs = v.cfg.SegmentMs
	}
	for _, inputs := range splitInputs(todo, v.cfg.SegmentBytes, maxMs) {
		if err := c.cleanInputs(ctx, v, inputs); err != nil {
			return err
		}
	}
	if c.to == c.end {
		c.p.covered.Store(c.end)
	}
	if c.tombstones > c.swept {
		return c.p.command(ctx, KindSwept, binary.BigEndian.AppendUint64(nil, uint64(c.tombstones)))
	}
	return nil
}

// look surveys the dirty range and returns the segments that may have records to remove.
func (c *pass) look(ctx context.Context, v *view) ([]segment.Info, error) {
	pin := v.log.Capture()
	defer pin.Release()
	todo := newPlan(pin.SealedFiles(), pin.StartOffset, c.p.obstacles(v, c.o))
	to := todo.to
	if c.o.OnlyTombstones {
		to = todo.from
	}
	s, err := readKeys(ctx, pin, todo.from, to, c.o.KeyBytes, c.o.Wait)
	if err != nil {
		return nil, err
	}
	c.survey, c.end, c.swept = s, todo.to, v.marks.swept()
	c.res.From, c.res.To, c.res.Keys = s.from, s.to, s.keys.used
	c.tombstones = v.marks.removable(c.lead.stamp(time.Now()), c.o.DeleteRetention.Milliseconds())
	if err := c.findLast(ctx, pin, todo, v.stable); err != nil {
		return nil, err
	}
	c.clean = s.to
	if c.whole >= 0 {
		c.clean = min(s.to, c.whole)
	}
	return slices.DeleteFunc(todo.segments, func(i segment.Info) bool {
		hasOldTombstones := i.NextOffset > c.swept && i.BaseOffset < c.tombstones
		return i.BaseOffset >= s.to || (c.o.OnlyTombstones && !hasOldTombstones)
	}), nil
}

// date returns the time from which MinLag counts back.
func (o *CompactOptions) date() time.Time { return cmp.Or(o.Date, time.Now()) }

// findLast finds the record before the last stable offset, if the plan has it. Applications wait until they have read
// up to this offset, or to the end of the log, which is the same without an open transaction (rule S12). The batch of a
// marker or of a committed transaction stays whole. Aborted records go: an open transaction follows them, and readers
// go on when it ends.
func (c *pass) findLast(ctx context.Context, pin *segment.Pin, todo plan, stable int64) error {
	c.last, c.whole = -1, -1
	if len(todo.segments) == 0 || todo.to < stable {
		return nil
	}
	return c.keepLast(ctx, pin, todo.to)
}

// keepLast sets last and whole for a log that ends at an offset.
func (d *decision) keepLast(ctx context.Context, pin *segment.Pin, end int64) error {
	d.last, d.whole = -1, -1
	return pin.EachBatch(ctx, end-1, end, nil, func(b record.Batch, committed bool) error {
		switch {
		case committed && !b.IsTransactional():
			d.last = end - 1
		case committed || b.IsControl():
			d.whole = b.BaseOffset()
		}
		return nil
	})
}

// cleanInputs removes records from neighbouring segments on all replicas.
func (c *pass) cleanInputs(ctx context.Context, v *view, inputs []segment.Info) error {
	pin := v.log.Capture()
	defer pin.Release()
	if !pin.Has(inputs) {
		return fmt.Errorf("%w: %s", ErrSegmentsChanged, inputs[0].Name())
	}
	removes, err := c.removes(ctx, pin, inputs)
	if err != nil {
		return err
	}
	entry := cleaned{clean: c.clean, retention: c.o.DeleteRetention.Milliseconds(), inputs: inputs}
	if !removes && !worthJoining(inputs) {
		if allClean(inputs, c.clean) {
			return nil
		}
		return c.propose(ctx, entry)
	}
	out, err := c.write(ctx, pin, inputs)
	if err != nil {
		return err
	}
	entry.out = &out
	if err := c.name(ctx, entry); err != nil {
		return err
	}
	c.res.SegmentsBefore += len(inputs)
	c.res.SegmentsAfter++
	for _, i := range inputs {
		c.res.BytesBefore += i.Size
	}
	c.res.BytesAfter += out.Info.Size
	return nil
}

// removes reports whether the pass removes something from the inputs. It reads only what the survey does not tell.
func (c *pass) removes(ctx context.Context, pin *segment.Pin, inputs []segment.Info) (bool, error) {
	first, end := inputs[0].BaseOffset, inputs[len(inputs)-1].NextOffset
	if c.keys.used == 0 && allClean(inputs, c.clean) {
		// An earlier pass has found all but the tombstones that have become old enough since.
		return c.findsRemoval(ctx, pin, max(first, c.swept), min(end, c.tombstones), c.o.Wait)
	}

	// In this range, the table knows each record that goes.
	from := min(max(first, c.from, c.tombstones), end)
	to := max(min(end, c.clean, c.plainTo), from)
	if c.keys.supersedesAny(from, to) {
		return true, nil
	}
	found, err := c.findsRemoval(ctx, pin, to, end, c.o.Wait)
	if found || err != nil {
		return found, err
	}
	return c.findsRemoval(ctx, pin, first, from, c.o.Wait)
}

func allClean(inputs []segment.Info, to int64) bool {
	return !slices.ContainsFunc(inputs, func(i segment.Info) bool { return i.Clean < to })
}

// write writes the output for some neighbouring segments into the directory of prepared files.
func (c *pass) write(ctx context.Context, pin *segment.Pin, inputs []segment.Info) (segment.Output, error) {
	sm := c.p.sm
	dir := sm.preparedDir()
	if err := vfs.MkdirAllSync(sm.fs, dir); err != nil {
		return segment.Output{}, err
	}
	return pin.Rewrite(ctx, segment.Rewrite{
		Inputs: inputs, Dir: dir, Term: int64(c.lead.epoch), Count: sm.outputs.Add(1), Clean: c.clean,
		Keep: c.keep, Whole: c.whole, Limit: c.o.Wait,
	})
}

// name prepares the output on a majority of the voters and then names it in an entry (rule S2). The file is released
// only if it is certain that no entry names it.
func (c *pass) name(ctx context.Context, entry cleaned) error {
	file := preparedFile(*entry.out)
	err := c.p.replica.Prepare(ctx, file)
	if err == nil {
		if err = c.propose(ctx, entry); err == nil || !refused(err) {
			return err
		}
	}
	c.p.replica.ReleasePrepared(file.Name)
	return fmt.Errorf("segment %s: %w", file.Name, err)
}

// refused reports whether an entry was not appended or had no effect.
func refused(err error) bool {
	unknown := errors.Is(err, ErrLeadershipLost) || errors.Is(err, ErrTimeout)
	return errors.Is(err, ErrSegmentsChanged) || errors.Is(err, ErrBusy) || (errors.Is(err, ErrNotLeader) && !unknown)
}

func (c *pass) propose(ctx context.Context, entry cleaned) error {
	if now := c.p.leading(); now == nil || now.epoch != c.lead.epoch {
		return ErrNotLeader // the numbers of outputs count in one term
	}
	return c.p.commandOf(ctx, c.lead, c.kind, entry.encode())
}

// Seal makes the next record begin a new segment on all replicas, so that a pass can cover all records.
func (p *Partition) Seal(ctx context.Context) error {
	now, end := time.Now(), p.sm.view.Load().next
	if err := p.command(ctx, KindSealed, nil); err != nil {
		return err
	}
	p.seen.add(end, now)
	return nil
}
