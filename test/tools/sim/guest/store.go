//go:build integration

package main

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
)

var errStoreDown = errors.New("the object store is down")

// store is the object store of a run. The checks read mem directly, without delays and faults.
type store struct {
	w   *world
	mem *buckettest.Mem
	rng *rand.Rand

	mu    sync.Mutex
	fault string // the kind of the active fault; "": none
	// late are the deletions that have not arrived yet.
	late []*time.Timer
	// deletions counts those that have arrived. doomed has the names of all that were sent.
	deletions int
	doomed    map[string]bool
	// jumps are the times at which the store's clock has jumped ahead by storeJump.
	jumps []time.Time
}

const storeJump = 50 * time.Hour

func newStore(w *world) *store {
	return &store{w: w, mem: buckettest.NewMem(), rng: w.rand("store"), doomed: map[string]bool{}}
}

// jump lets two days pass for the objects.
func (s *store) jump() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.jumps = append(s.jumps, time.Now())
}

// date returns a time as the store's clock has shown it.
func (s *store) date(t time.Time) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	date := t
	for _, at := range s.jumps {
		if at.Before(t) {
			date = date.Add(storeJump)
		}
	}
	return date
}

// checkName checks that a write of records meets no late deletion and replaces no other bytes (rule S21).
func (s *store) checkName(name string, data []byte) {
	if !strings.Contains(name, "/segments/") && !strings.Contains(name, "/objects/") {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.mem.Bytes(name); s.doomed[name] || (old != nil && !bytes.Equal(old, data)) {
		s.w.fail("no name of an object is used twice", "%s", name)
	}
}

// storeKinds are the kinds of faults of the store.
var storeKinds = []string{"store-slow", "store-down", "store-hangs", "store-read-only", "store-loses-answers"}

// setFault begins a fault, or ends it if kind is empty.
func (s *store) setFault(kind string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault = kind
}

func (s *store) has(kind string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fault == kind
}

// delete removes an object. Every second deletion takes effect up to an hour later.
func (s *store) delete(name string) {
	arrive := func() {
		s.mem.Lose(name)
		s.w.count("objects deleted", 1)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.deletions++
	}
	delay := time.Duration(0)
	if s.rng.IntN(2) == 0 {
		delay = time.Duration(s.rng.Int64N(int64(time.Hour) >> s.rng.IntN(12)))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.doomed[name] = true
	s.late = append(s.late, time.AfterFunc(delay, arrive))
}

// deliver lets all late deletions arrive now.
func (s *store) deliver() {
	s.mu.Lock()
	for _, t := range s.late {
		if t.Stop() {
			t.Reset(0)
		}
	}
	s.mu.Unlock()
	time.Sleep(step)
}

func (s *store) deleted() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.deletions
}

// storeLink is the store as one run of a node sees it.
type storeLink struct {
	bucket.Bucket
	s *store
	r *run
}

// do sends a request. One that has left takes effect even if the node dies meanwhile.
func (l storeLink) do(ctx context.Context, writes bool, effect func(context.Context) error) error {
	if err := ctx.Err(); err != nil || l.r.ended() {
		return errors.Join(err, errPowerOff)
	}
	most := 10 * time.Millisecond
	if l.s.has("store-slow") {
		most = 1500 * time.Millisecond
	}
	time.Sleep(time.Duration(l.s.rng.Int64N(int64(most))))
	for l.s.has("store-hangs") {
		time.Sleep(step)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	switch {
	case l.s.has("store-down"):
		return errStoreDown
	case writes && l.s.has("store-read-only"):
		return buckettest.ErrReadOnly
	}
	err := effect(context.WithoutCancel(ctx))
	if l.s.has("store-loses-answers") && l.s.rng.IntN(2) == 0 {
		return bucket.ErrStalled
	}
	return err
}

func (l storeLink) ReadAt(ctx context.Context, name string, p []byte, off int64) (n int, err error) {
	err = l.do(ctx, false, func(ctx context.Context) (err error) {
		n, err = l.Bucket.ReadAt(ctx, name, p, off)
		return err
	})
	return n, err
}

func (l storeLink) Put(ctx context.Context, name string, data []byte) error {
	l.s.checkName(name, data)
	return l.do(ctx, true, func(ctx context.Context) error { return l.Bucket.Put(ctx, name, data) })
}

func (l storeLink) PutIfAbsent(ctx context.Context, name string, data []byte) error {
	l.s.checkName(name, data)
	return l.do(ctx, true, func(ctx context.Context) error { return l.Bucket.PutIfAbsent(ctx, name, data) })
}

func (l storeLink) Copy(ctx context.Context, from, to string) error {
	return l.do(ctx, true, func(ctx context.Context) error { return l.Bucket.Copy(ctx, from, to) })
}

func (l storeLink) List(ctx context.Context, dir string, fn func(bucket.Object) error) error {
	return l.do(ctx, false, func(ctx context.Context) error {
		return l.Bucket.List(ctx, dir, func(o bucket.Object) error {
			o.Modified = l.s.date(o.Modified)
			return fn(o)
		})
	})
}

func (l storeLink) Dirs(ctx context.Context, dir string) (dirs []string, err error) {
	err = l.do(ctx, false, func(ctx context.Context) (err error) {
		dirs, err = l.Bucket.Dirs(ctx, dir)
		return err
	})
	return dirs, err
}

func (l storeLink) Delete(ctx context.Context, name string) error {
	return l.do(ctx, true, func(context.Context) error {
		l.s.delete(name)
		return nil
	})
}
