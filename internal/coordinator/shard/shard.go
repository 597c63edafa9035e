package shard

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
)

// ErrLoading is returned while the replica leads and its leadership is not confirmed yet.
var ErrLoading = errors.New("shard: the coordinator is loading its state")

// Replica is the part of *raftgroup.Replica that a Shard uses.
type Replica interface {
	Propose(data []byte, opt raftgroup.ProposeOptions, w raftgroup.Waiter)
	ReadIndex(deadline time.Time, done func(ident.Index, error))
}

// Options configure a Shard. All fields are required.
type Options struct {
	// Load builds the live state from the replicated state, at the start of a
	// leadership. The lock is held.
	Load func(term ident.Term)
	// Unload discards the live state and answers the requests that wait in it. It is
	// called once after each Load. The lock is held.
	Unload func()
	// Timeout bounds the wait for a commit and for a read index.
	Timeout time.Duration
	Logger  *slog.Logger
}

// retryConfirm is the time between two attempts to confirm a leadership.
const retryConfirm = time.Second

// phase is the progress of a Shard in its leadership.
type phase uint8

const (
	phaseFollowing phase = iota // the replica does not lead
	phaseLoading                // the replica leads, the read index is not confirmed
	phaseServing
	phaseClosed
)

// Shard runs the live part of one coordinator on one node. Do, Confirm, Start and
// Close may be called from any goroutine without the lock; all other methods need it.
type Shard struct {
	replica Replica
	role    *Role
	opt     Options

	mu    sync.Mutex // held for computing only: no proposal, reply or I/O
	phase phase
	term  ident.Term // the term of the leadership that phase describes
	later []func()   // to be run in order after mu is released

	timers  timerHeap
	alarm   *time.Timer // runs the timers that are due; nil until the first one
	alarmAt time.Time   // zero: the alarm is not set

	background sync.WaitGroup
}

// New returns the Shard of a replica. role is the one in the replica's state machine.
func New(r Replica, role *Role, opt Options) *Shard {
	return &Shard{replica: r, role: role, opt: opt}
}

// Start makes the Shard follow the replica's role. Load may run before Start returns.
func (s *Shard) Start() {
	s.role.watch(s.roleChanged)
	s.roleChanged()
}

// Close ends the leadership for the coordinator and waits for its goroutines. Err
// returns raftgroup.ErrStopped from then on.
func (s *Shard) Close() {
	s.role.watch(nil)
	s.Do(func() {
		s.unload()
		s.phase = phaseClosed
		if s.alarm != nil {
			s.alarm.Stop()
		}
	})
	s.background.Wait()
}

// Do runs fn with the lock held and then, without the lock, the functions that fn
// has passed to Later.
func (s *Shard) Do(fn func()) {
	s.mu.Lock()
	fn()
	later := s.takeLater()
	s.mu.Unlock()
	runAll(later)
}

// Later runs f after the lock is released.
func (s *Shard) Later(f func()) { s.later = append(s.later, f) }

func (s *Shard) takeLater() []func() {
	later := s.later
	s.later = nil
	return later
}

func runAll(fs []func()) {
	for _, f := range fs {
		f()
	}
}

// Go runs fn on a goroutine that Close waits for. On a closed Shard fn does not run.
func (s *Shard) Go(fn func()) {
	if s.phase != phaseClosed {
		s.background.Go(fn)
	}
}

// Err returns nil while the coordinator serves, else ErrLoading,
// raftgroup.ErrNotLeader or raftgroup.ErrStopped.
func (s *Shard) Err() error {
	switch s.phase {
	case phaseServing:
		return nil
	case phaseLoading:
		return ErrLoading
	case phaseClosed:
		return raftgroup.ErrStopped
	case phaseFollowing:
	}
	return raftgroup.ErrNotLeader
}

// Propose appends an entry after the lock is released. done is called exactly once,
// without the lock, with the result of applying the entry or the error that
// raftgroup.Waiter describes. It runs on an apply goroutine or a raft worker and must not block.
func (s *Shard) Propose(data []byte, done func(raftgroup.Result, error)) {
	deadline := time.Now().Add(s.opt.Timeout)
	s.Later(func() {
		s.replica.Propose(data, raftgroup.ProposeOptions{Deadline: deadline}, waiter(done))
	})
}

// ProposeInTerm is Propose for an entry that depends on the present state. It is appended only during this leadership,
// and has no deadline. So after done, no coordinator serves from a state that the entry will still change.
func (s *Shard) ProposeInTerm(data []byte, done func(raftgroup.Result, error)) {
	opt := raftgroup.ProposeOptions{Term: s.term}
	s.Later(func() { s.replica.Propose(data, opt, waiter(done)) })
}

type waiter func(raftgroup.Result, error)

// Applied implements raftgroup.Waiter.
func (w waiter) Applied(_ ident.Index, _ ident.Term, res raftgroup.Result, err error) { w(res, err) }

// Confirm blocks until the replicated state here contains every entry that was
// committed before the call, also by a newer leader (correctness rule 26). It
// returns the error of Err if the coordinator does not serve.
func (s *Shard) Confirm(ctx context.Context) error {
	s.mu.Lock()
	err := s.Err()
	s.mu.Unlock()
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	s.replica.ReadIndex(time.Now().Add(s.opt.Timeout), func(_ ident.Index, err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// ConfirmLater asks a majority whether this replica still leads, after the lock is released. done is called once, with
// the lock held.
func (s *Shard) ConfirmLater(done func(error)) {
	s.Later(func() {
		s.replica.ReadIndex(time.Now().Add(s.opt.Timeout), func(_ ident.Index, err error) {
			s.Do(func() { done(err) })
		})
	})
}

// roleChanged ends the old leadership and starts the new one. It runs on a raft
// worker and must not block. Two calls may overtake each other, so each one uses
// the role that is current when it holds the lock.
func (s *Shard) roleChanged() {
	s.mu.Lock()
	defer s.mu.Unlock()
	term, leading := s.role.current()
	if s.phase == phaseClosed || (leading && s.phase != phaseFollowing && s.term == term) {
		return
	}
	s.unload()
	if leading {
		s.phase, s.term = phaseLoading, term
	}
	replies := s.takeLater()
	s.Go(func() {
		runAll(replies)
		if leading {
			s.confirm(term)
		}
	})
}

// unload ends a leadership. The lock is held.
func (s *Shard) unload() {
	if s.phase == phaseServing {
		s.timers = nil
		s.opt.Unload()
	}
	s.phase = phaseFollowing
}

// confirm starts the read index that a new leadership needs before it may load.
func (s *Shard) confirm(term ident.Term) {
	s.replica.ReadIndex(time.Now().Add(s.opt.Timeout), func(_ ident.Index, err error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.Go(func() { s.confirmed(term, err) }) // a raft worker calls this function
	})
}

// confirmed loads the state, or repeats the read index after an error.
func (s *Shard) confirmed(term ident.Term, err error) {
	s.Do(func() {
		switch {
		case !s.loading(term):
		case err == nil:
			s.phase = phaseServing
			s.opt.Load(term)
		default:
			s.Later(func() {
				s.opt.Logger.Warn("coordinator cannot confirm its leadership yet", "term", uint64(term), "err", err)
			})
			time.AfterFunc(retryConfirm, func() {
				s.mu.Lock()
				defer s.mu.Unlock()
				if s.loading(term) {
					s.Go(func() { s.confirm(term) })
				}
			})
		}
	})
}

func (s *Shard) loading(term ident.Term) bool { return s.phase == phaseLoading && s.term == term }
