package shard

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// world is a Shard with a replica that the test plays. events lists the actions of the Shard in order.
type world struct {
	*Shard
	role Role

	mu     sync.Mutex
	events []string
	reads  []func(ident.Index, error) // read indexes without an answer
	waiter raftgroup.Waiter           // of the last proposal
}

func start(t *testing.T) *world {
	w := &world{}
	w.Shard = New(w, &w.role, Options{
		Load:    func(term ident.Term) { w.note("load %d", term) },
		Unload:  func() { w.note("unload"); w.Later(func() { w.note("replies") }) },
		Timeout: time.Second, Logger: slog.New(slog.DiscardHandler),
	})
	w.Start()
	t.Cleanup(w.Close)
	return w
}

func (w *world) note(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events = append(w.events, fmt.Sprintf(format, args...))
}

// Propose implements Replica.
func (w *world) Propose(data []byte, _ raftgroup.ProposeOptions, waiter raftgroup.Waiter) {
	w.note("propose %s", data)
	w.waiter = waiter
}

// ReadIndex implements Replica.
func (w *world) ReadIndex(_ time.Time, done func(ident.Index, error)) {
	w.note("read index")
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reads = append(w.reads, done)
}

// lead changes the role and waits until the Shard has reacted.
func (w *world) lead(term ident.Term, leading bool) {
	w.role.RoleChanged(0, term, leading)
	synctest.Wait()
}

// answer answers the oldest read index.
func (w *world) answer(err error) {
	w.mu.Lock()
	done := w.reads[0]
	w.reads = w.reads[1:]
	w.mu.Unlock()
	done(0, err)
	synctest.Wait()
}

// expect compares the events since the last call, and the error of Err.
func (w *world) expect(t *testing.T, state error, events ...string) {
	t.Helper()
	synctest.Wait()
	w.Do(func() {
		if err := w.Err(); !errors.Is(err, state) {
			t.Errorf("state %v, want %v", err, state)
		}
	})
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Equal(w.events, events) {
		t.Errorf("events %q, want %q", w.events, events)
	}
	w.events = nil
}

func TestLeadershipFromStartToEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t)
		w.expect(t, raftgroup.ErrNotLeader)
		w.lead(1, true)
		w.expect(t, ErrLoading, "read index")
		w.answer(nil)
		w.expect(t, nil, "load 1")
		w.lead(1, true) // reported twice
		w.expect(t, nil)
		w.lead(2, false)
		w.expect(t, raftgroup.ErrNotLeader, "unload", "replies")
		w.lead(3, true)
		w.answer(nil)
		w.expect(t, nil, "read index", "load 3")
		w.lead(4, true) // the end of term 3 was not reported
		w.expect(t, ErrLoading, "unload", "replies", "read index")
		w.Close()
		w.expect(t, raftgroup.ErrStopped)
		w.answer(nil)
		w.lead(5, true)
		w.expect(t, raftgroup.ErrStopped)
	})
}

func TestUnconfirmedLeadershipDoesNotLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t)
		w.lead(1, true)
		w.answer(raftgroup.ErrTimeout)
		w.expect(t, ErrLoading, "read index")
		time.Sleep(retryConfirm)
		w.expect(t, ErrLoading, "read index")
		w.lead(2, false)
		w.lead(3, true)
		w.expect(t, ErrLoading, "read index")
		w.answer(nil) // of term 1
		w.expect(t, ErrLoading)
		w.answer(raftgroup.ErrTimeout)
		w.lead(4, false)
		time.Sleep(2 * retryConfirm)
		w.expect(t, raftgroup.ErrNotLeader)
	})
}

// Reports of role changes may overtake each other on their way to the lock. The role at that moment counts.
func TestLateReportOfARoleChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t)
		w.lead(1, true)
		w.answer(nil)
		w.roleChanged() // reports a time before the leadership
		w.expect(t, nil, "read index", "load 1")
		w.role.leading = false // its own report is still on the way
		w.roleChanged()
		w.expect(t, raftgroup.ErrNotLeader, "unload", "replies")
	})
}

// Proposals and replies leave in the order in which they were put off, after the lock is released.
func TestLaterRunsInOrderWithoutTheLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t)
		w.Do(func() {
			w.Later(func() { w.Do(func() { w.note("first") }) })
			w.Shard.Propose([]byte("x"), func(res raftgroup.Result, err error) { w.note("applied: %v, %v", res, err) })
			w.Later(func() { w.note("last") })
			w.note("computed")
		})
		w.waiter.Applied(7, 1, "result", nil)
		w.expect(t, raftgroup.ErrNotLeader, "computed", "first", "propose x", "last", "applied: result, <nil>")
	})
}

func TestTimers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t)
		at := func(seconds int, name string) {
			w.At(time.Now().Add(time.Duration(seconds)*time.Second), func(time.Time) { w.note("%s", name) })
		}
		w.Do(func() { at(1, "set by a follower") })
		w.lead(1, true)
		w.answer(nil)
		w.Do(func() {
			at(20, "of the old leadership")
			at(3, "c")
			at(1, "a")
			w.At(time.Now().Add(2*time.Second), func(time.Time) { w.note("b"); at(2, "d") })
		})
		time.Sleep(10 * time.Second)
		w.expect(t, nil, "read index", "load 1", "a", "b", "c", "d")
		w.lead(2, false)
		w.lead(3, true)
		w.answer(nil)
		w.Do(func() { at(30, "late"); at(2, "early") })
		time.Sleep(20 * time.Second)
		w.expect(t, nil, "unload", "replies", "read index", "load 3", "early")
	})
}

func TestConfirm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t)
		if err := w.Confirm(t.Context()); !errors.Is(err, raftgroup.ErrNotLeader) {
			t.Error(err)
		}
		w.lead(1, true)
		w.answer(nil)
		for _, want := range []error{nil, raftgroup.ErrLeadershipLost} {
			got := make(chan error, 1)
			go func() { got <- w.Confirm(t.Context()) }()
			synctest.Wait()
			if len(got) != 0 {
				t.Error("confirmed without the read index")
			}
			w.answer(want)
			if err := <-got; !errors.Is(err, want) {
				t.Errorf("%v, want %v", err, want)
			}
		}
	})
}

// Close waits for the goroutines of Go, and none starts after it.
func TestCloseWaitsForGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t)
		w.Do(func() { w.Go(func() { time.Sleep(time.Minute); w.note("done") }) })
		w.Close()
		w.Do(func() { w.Go(func() { w.note("started after Close") }) })
		w.expect(t, raftgroup.ErrStopped, "done")
	})
}
