package layout

import (
	"context"
	"sync/atomic"
	"time"

	"chronik/internal/base/task"
	"chronik/internal/objstore/bucket"
)

// Patience is the time for which a patient store repeats a read.
const Patience = 10 * time.Minute

// StoreError is the error of a patient store. It tells the errors of the store from those of a local disk.
type StoreError struct{ error }

// Unwrap returns the error of the bucket.
func (e StoreError) Unwrap() error { return e.error }

// Patient returns a Store that repeats reads after temporary errors. It does so only after the first answer, so that a
// wrong address is reported soon. waiting gets each such error, from any goroutine. It may be nil.
func (a *Store) Patient(isTemporary func(error) bool, waiting func(error)) *Store {
	return New(&patient{Bucket: a.b, isTemporary: isTemporary, waiting: waiting})
}

type patient struct {
	bucket.Bucket
	isTemporary func(error) bool
	waiting     func(error)
	answered    atomic.Bool
}

func (p *patient) repeat(ctx context.Context, call func() error) error {
	began := time.Now()
	for pause := time.Second; ; pause = task.NextBackoff(pause, time.Second, 15*time.Second) {
		err := call()
		if err == nil {
			p.answered.Store(true)
			return nil
		}
		if ctx.Err() != nil || !p.answered.Load() || !p.isTemporary(err) || time.Since(began) >= Patience {
			return StoreError{err}
		}
		if p.waiting != nil {
			p.waiting(err)
		}
		if !task.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}

// ReadAt implements bucket.Bucket.
func (p *patient) ReadAt(ctx context.Context, name string, b []byte, off int64) (n int, err error) {
	err = p.repeat(ctx, func() (err error) {
		n, err = p.Bucket.ReadAt(ctx, name, b, off)
		return err
	})
	return n, err
}

// Dirs implements bucket.Bucket.
func (p *patient) Dirs(ctx context.Context, dir string) (names []string, err error) {
	err = p.repeat(ctx, func() (err error) {
		names, err = p.Bucket.Dirs(ctx, dir)
		return err
	})
	return names, err
}

// List implements bucket.Bucket. fn gets each object once, also if the listing begins again.
func (p *patient) List(ctx context.Context, dir string, fn func(bucket.Object) error) error {
	seen := map[string]bool{}
	var refused error
	err := p.repeat(ctx, func() error {
		err := p.Bucket.List(ctx, dir, func(o bucket.Object) error {
			if !seen[o.Name] {
				seen[o.Name] = true
				refused = fn(o)
			}
			return refused
		})
		if refused == nil {
			return err
		}
		return nil
	})
	if refused != nil {
		return refused
	}
	return err
}
