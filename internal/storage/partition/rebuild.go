package partition

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/segment"
)

// A replica whose Apply waits for an output of compaction has the segments from which the leader wrote it. The entry
// lacks a few of the leader's decisions, but each has few possible values. A rebuild tries them in turn:
//
//  1. It writes the output under a temporary name, which a start removes.
//  2. It compares the hashes with those in the entry. So a wrong guess costs time, and never changes a record.
//  3. It syncs the file, renames it, and syncs the directory, as the leader has done. Apply then finds it.

// ErrNotRebuilt means that the inputs do not give the bytes of an output, for example because the leader's release
// compresses in another way.
var ErrNotRebuilt = errors.New("the file cannot be written again from its inputs")

// missingOutput returns the error of Apply for an entry whose output is not here.
func (s *StateMachine) missingOutput(c cleaned) error {
	tombstones := s.marks.onceRemovable(s.maxTime, c.retention)
	return &raftgroup.MissingFile{
		File: preparedFile(*c.out),
		Rebuild: func(ctx context.Context, memory int64, wait func(context.Context, int) error) error {
			v := s.view.Load()
			pin := v.log.Capture()
			defer pin.Release()

			r := rebuild{cleaned: c, pin: pin, dir: preparedDirOf(s.fs, v.dir), tombstones: tombstones, wait: wait}
			if err := vfs.MkdirAllSync(s.fs, r.dir); err != nil {
				return err
			}
			return r.run(ctx, memory)
		},
	}
}

// onceRemovable returns the results that removable has had up to now, the latest first.
func (ms cleanMarks) onceRemovable(now, retention int64) (offsets []int64) {
	latest := ms.removable(now, retention)
	for _, m := range slices.Backward(ms) {
		if m.offset <= latest {
			offsets = append(offsets, m.offset)
		}
	}
	return append(offsets, 0)
}

// rebuild writes the output of one entry again.
type rebuild struct {
	cleaned
	pin *segment.Pin
	dir string
	// tombstones has the possible values of decision.tombstones.
	tombstones []int64
	wait       segment.Limit
}

func (r *rebuild) run(ctx context.Context, keyBytes int64) error {
	if !r.pin.Has(r.inputs) {
		return ErrSegmentsChanged
	}
	sealed := r.pin.SealedFiles()
	first := slices.IndexFunc(sealed, func(i segment.Info) bool { return i.Name() == r.inputs[0].Name() })
	r.inputs = sealed[first : first+len(r.inputs)] // the entry has only their names

	ends, err := r.possibleEnds(ctx, sealed)
	if err != nil {
		return err
	}

	// Records below the clean offsets of the inputs supersede none of them. The log start may have moved since.
	dirty := r.clean
	for _, i := range r.inputs {
		dirty = min(dirty, cleanOffset(i))
	}
	for _, from := range slices.Compact([]int64{max(dirty, r.pin.StartOffset), dirty}) {
		for _, end := range ends {
			keys, err := readKeys(ctx, r.pin, min(from, end.to), end.to, keyBytes, r.wait)
			if err != nil {
				return err
			}
			err = r.write(ctx, decision{survey: keys, last: end.last, whole: end.whole})
			if !errors.Is(err, ErrNotRebuilt) {
				return err
			}
		}
	}
	return ErrNotRebuilt
}

// passEnd has the end of a survey, and the record or the batch that stays because it was the last one (rule S12).
type passEnd struct{ to, last, whole int64 }

// possibleEnds returns those of the passes that have the clean offset of the entry.
func (r *rebuild) possibleEnds(ctx context.Context, sealed []segment.Info) ([]passEnd, error) {
	ends := []passEnd{{r.clean, -1, -1}}
	for _, i := range sealed {
		if r.clean < i.BaseOffset || r.clean > i.NextOffset {
			continue
		}
		var d decision
		if err := d.keepLast(ctx, r.pin, i.NextOffset); err != nil {
			return nil, err
		}

		if d.whole == r.clean { // the survey has covered that batch
			ends = append(ends, passEnd{i.NextOffset, d.last, d.whole})
		} else if i.NextOffset == r.out.Info.NextOffset {
			ends = append(ends, passEnd{r.clean, d.last, d.whole})
		}
	}
	return ends, nil
}

// write tries a decision with each limit for tombstones that makes a difference for the inputs.
func (r *rebuild) write(ctx context.Context, d decision) error {
	out := r.out.Info
	var limits []int64
	for _, offset := range r.tombstones {
		limits = append(limits, min(max(offset, out.BaseOffset), out.NextOffset))
	}

	for _, d.tombstones = range slices.Compact(limits) {
		_, err := r.pin.Rewrite(ctx, segment.Rewrite{
			Inputs: r.inputs, Dir: r.dir, Term: out.Term, Count: out.Count, Clean: r.clean,
			Keep: d.keep, Whole: d.whole, Limit: r.wait, Chunks: r.out.Chunks,
		})
		if !errors.Is(err, segment.ErrOtherBytes) {
			return err
		}
	}
	return fmt.Errorf("%s: %w", out.Name(), ErrNotRebuilt)
}
