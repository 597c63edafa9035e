package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"chronik/internal/base/bytepool"
	"chronik/internal/schema"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// term is the registry during one leadership. This file reads the log.
type term struct {
	*Registry
	epoch int32
	// start is the log start of the view. If that moves, the view has versions that no restart would find.
	start int64
	view  *view

	reading lock
	next    atomic.Int64 // the view has all records before this offset
	// loaded is set when the view has all records of earlier leaders. Then loadedIn is valid.
	loaded   atomic.Bool
	began    time.Time
	loadedIn time.Duration

	texts  cache[*definition]
	parsed cache[schema.Schema]
}

func newTerm(r *Registry, epoch int32) *term {
	return &term{
		Registry: r, epoch: epoch, start: r.log.LogStartOffset(), view: newView(), reading: make(lock, 1),
		began: time.Now(),
	}
}

// confirm returns when the view has all records that were committed before the call (rule G11).
func (t *term) confirm(ctx context.Context) error {
	if err := t.log.ReadIndex(ctx); err != nil {
		return fmt.Errorf("%w: its leader reaches no majority: %s", ErrAgain, err.Error())
	}
	return t.catchUp(ctx)
}

// readBytes is how much of the log is read at once.
const readBytes = 1 << 20

// catchUp adds the applied records to the view.
func (t *term) catchUp(ctx context.Context) error {
	end := t.log.LastStable()
	if t.loaded.Load() && t.next.Load() >= end {
		return nil
	}
	if err := t.reading.take(ctx); err != nil {
		return err
	}
	defer t.reading.release()
	for t.next.Load() < end {
		var entries []entry
		next, err := t.read(max(t.next.Load(), t.log.LogStartOffset()), readBytes, func(r record.Record) {
			entries = append(entries, decodeEntry(r.Offset, r.Key, r.Value))
		})
		if err != nil {
			return err
		}
		t.view.apply(entries)
		t.next.Store(next)
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	if !t.loaded.Load() {
		t.loadedIn = time.Since(t.began)
		t.loaded.Store(true)
	}
	return nil
}

// read calls each for the committed records of some batches, from an offset on. It returns the offset after them.
func (t *term) read(from int64, maxBytes int, each func(record.Record)) (next int64, err error) {
	res, err := t.log.ReadCommitted(from, maxBytes)
	if err != nil {
		return 0, err
	}
	defer bytepool.Put(res.Buffer)
	next = res.LastStableOffset // compaction may have left no batch
	for data := res.Data; len(data) > 0; {
		b, err := record.Header(data)
		if err != nil {
			return 0, err
		}
		next, data = b.NextOffset(), data[b.Size():]
		if b.IsControl() || isAborted(b, res.Aborted) { // rule G4
			continue
		}
		err = b.ForEachPlain(func(r record.Record) error {
			if r.Offset >= from {
				each(r)
			}
			return nil
		})
		if err != nil { // a mirror copies batches without looking into them
			t.opt.Log.Warn("the schema registry skips a batch", "offset", b.BaseOffset(), "err", err)
		}
	}
	return next, nil
}

func isAborted(b record.Batch, aborted []segment.Aborted) bool {
	return b.IsTransactional() && slices.ContainsFunc(aborted, func(a segment.Aborted) bool {
		return a.ProducerID == b.ProducerID() && a.First <= b.BaseOffset() && b.BaseOffset() < a.Marker
	})
}

// definitionOf reads the record of a version. The caller must not change the result.
func (t *term) definitionOf(v *version) (*definition, error) {
	if d, ok := t.texts.get(v.content); ok {
		return d, nil
	}
	var d *definition
	_, err := t.read(v.offset, 1, func(r record.Record) {
		if r.Offset == v.offset {
			value, _ := decodeSchema(r.Value) // the same bytes were decoded for the view
			d = &value.definition
		}
	})
	if err != nil && !errors.Is(err, partition.ErrOffsetOutOfRange) {
		return nil, err
	}
	if d == nil {
		if t.view.at(v.slot) == v { // the log start has passed it
			t.forget(t)
		}
		return nil, fmt.Errorf("%w: the record of %v has just been removed", ErrAgain, v.slot)
	}
	t.texts.put(v.content, d, len(d.Schema)+len(d.Metadata)+len(d.RuleSet))
	return d, nil
}
