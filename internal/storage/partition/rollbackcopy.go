package partition

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
)

// This file has the state of a rollback: how far the source of a former mirror has the records that were written here.
// Package mirror copies them, and has the rules.

// Anchor translates an offset. The source has all committed records below Offset, and has them below its own offset
// Source. Late counts the offsets below Source that others have written there after the cutover.
type Anchor struct{ Offset, Source, Late int64 }

// Progress is the newest anchor of a rollback, with the producer that writes to the source.
type Progress struct {
	Anchor
	// Producer is -1 until the source has given an id. Sequence is that of the next record.
	Producer int64
	Epoch    int16
	Sequence int32
}

// RollbackCopy is the payload of a KindRollbackCopy, in big-endian order.
type RollbackCopy struct {
	// Version counts the changes. It is 0 if the partition has no rollback.
	Version int64
	// Closed: the partition refuses batches. Revision is that of the topic's metadata, which has decided this.
	Closed   bool
	Revision ident.Index
	Progress
}

// rollbackCopy is the replicated state. It is immutable.
type rollbackCopy struct {
	RollbackCopy
	// anchors ascend, and end with the newest. The first one is the cutover.
	anchors []Anchor
}

// maxAnchors is part of the format, because apply removes anchors.
const maxAnchors = 512

var (
	// errReverting is the error for a batch while a revert runs. It may be cancelled, so clients try again.
	errReverting = fmt.Errorf("the topic is being rolled back to the source of its mirror: %w", ErrBusy)
	// errRollbackCopyChanged is the error for a change that is based on an older state.
	errRollbackCopyChanged = errors.New("the rollback has changed meanwhile")
)

// Back has the methods for the rollback of a partition.
type Back struct{ p *Partition }

// Back returns the rollback of the partition, also if none has begun.
func (p *Partition) Back() Back { return Back{p} }

// State returns the state of the rollback.
func (b Back) State() RollbackCopy { return b.p.sm.view.Load().back.RollbackCopy }

// Anchors returns the anchors of the rollback in their order. The caller must not change them.
func (b Back) Anchors() []Anchor { return b.p.sm.view.Load().back.anchors }

// HasAllFrom reports whether no record from an offset on is gone, except values that a later record supersedes.
func (b Back) HasAllFrom(offset int64) bool {
	v := b.p.sm.view.Load()
	return v.start <= offset && v.marks.swept() <= offset
}

// Change lets edit change the rollback, and commits that if this replica still leads in the term. edit is called
// again if another change came first. It ends the rollback by the version 0.
func (b Back) Change(ctx context.Context, term int32, edit func(*RollbackCopy) error) error {
	for {
		lead, next := b.p.leading(), b.State()
		if lead == nil || lead.epoch != term {
			return ErrNotLeader
		}
		next.Version++
		if err := edit(&next); err != nil {
			return err
		}
		err := b.p.commandOf(ctx, lead, KindRollbackCopy, appendFixed(nil, next))
		if !errors.Is(err, errRollbackCopyChanged) {
			return err
		}
	}
}

func appendFixed(b []byte, v any) []byte {
	b, _ = binary.Append(b, binary.BigEndian, v) // all fields have a fixed size
	return b
}

// applyRollbackCopy takes the next state of the rollback.
func (s *StateMachine) applyRollbackCopy(payload []byte, o *outcome) error {
	var next RollbackCopy
	if n, err := binary.Decode(payload, binary.BigEndian, &next); err != nil || n != len(payload) {
		return fmt.Errorf("%w: rollback of %d bytes", ErrCorrupt, len(payload))
	}
	switch {
	case next.Version == 0:
		s.back = rollbackCopy{}
	case next.Version != s.back.Version+1:
		o.err = errRollbackCopyChanged
	case next.Offset < s.back.Offset || next.Offset > s.log.StagedOffset():
		o.err = fmt.Errorf("%w: the rollback cannot go from %d to %d", ErrOffsetOutOfRange, s.back.Offset, next.Offset)
	default:
		s.back = rollbackCopy{next, withAnchor(s.back.anchors, next.Anchor)}
	}
	return nil
}

// IsPlainUpTo reports whether each offset between two anchors has a record, here and in the source.
func (a Anchor) IsPlainUpTo(b Anchor) bool {
	return b.Offset-a.Offset == b.Source-a.Source && a.Late == b.Late
}

// withAnchor returns the anchors with a new last one. It leaves out one that follows from its neighbours. If there are
// too many, the intervals grow with their distance from the end, because most consumers are near it.
func withAnchor(all []Anchor, a Anchor) []Anchor {
	n := len(all)
	if n > 0 && all[n-1] == a {
		return all
	}
	if n > 1 && all[n-2].IsPlainUpTo(all[n-1]) && all[n-1].IsPlainUpTo(a) {
		n--
	}
	all = append(all[:n:n], a)
	if len(all) <= maxAnchors {
		return all
	}
	best, least := 1, math.Inf(1)
	for k := 1; k < n; k++ {
		cost := float64(all[k+1].Offset-all[k-1].Offset) / float64(a.Offset-all[k-1].Offset+1)
		if all[k].Late != all[k-1].Late {
			cost = 1 // without this anchor, groups would get the late records and as many others again
		}
		if cost < least {
			best, least = k, cost
		}
	}
	return slices.Delete(all, best, best+1)
}

// needed returns the offset from which the rollback needs the records unchanged (rule M31).
func (w *rollbackCopy) needed() int64 {
	if w.Version == 0 {
		return math.MaxInt64
	}
	return w.Offset
}

// await waits until the rollback needs no record below an offset.
func (b Back) await(ctx context.Context, offset int64) error {
	p := b.p
	var news task.Signal
	w := NewWatcher(news.Notify)
	p.Watch(w)
	defer p.Unwatch(w)
	return fromEngine(task.Await(ctx, news.Wait, func() bool {
		v := p.sm.view.Load()
		return offset <= v.back.needed() || offset > v.next || p.leading() == nil
	}))
}

// decodeRollbackCopy reads the part that version 7 adds at the end of a blob.
func (s *state) decodeRollbackCopy(r *blobReader) error {
	at := r.at
	n, err := binary.Decode(r.b[r.at:], binary.BigEndian, &s.back.RollbackCopy)
	r.at += n
	last := Anchor{}
	for range r.count(binary.Size(last)) {
		a := Anchor{r.i64(), r.i64(), r.i64()}
		if a.Offset < last.Offset {
			err = errors.New("its anchors go back")
		}
		s.back.anchors, last = append(s.back.anchors, a), a
	}
	if err == nil && s.back.Version == 0 {
		err = errors.New("it has no version")
	}
	if err == nil && (len(s.back.anchors) == 0 || last != s.back.Anchor || last.Offset > s.next) {
		err = fmt.Errorf("it ends with the anchor %+v", last)
	}
	if err != nil {
		return fmt.Errorf("%w: blob: byte %d: rollback: %w", ErrCorrupt, at, err)
	}
	return nil
}
