// Package jobs runs the background jobs of a node, and knows which of them fail.
//
// A job only does its work and returns an error. The Runner repeats it, and logs each cause once. A job that has failed
// for half a minute appears in 'chronik health' and in a metric.
//
// Scripts wait for a healthy cluster. So a failure is not reported after the next success, after the end of the job,
// while the job has no turn on this node, or while the node lacks something that the job needs.
package jobs

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"reflect"
	"sync"
	"time"

	"chronik/internal/base/task"
)

// Job describes repeated work. Name, Failure and Do are needed. Defaults are in brackets.
type Job struct {
	// Name is unique on the node. It is the label of the metric, so it never changes.
	Name string
	// Do makes one attempt. It should not wait for work, because its last error counts until it returns.
	Do func(context.Context) error
	// While reports whether the job has its turn, for example because the node leads. Any goroutine may call it.
	While func() bool

	// Delay comes before the first attempt.
	Delay time.Duration
	// Every is the pause after an attempt. Pause replaces it if the length varies. With 0, the job waits for Wake.
	Every time.Duration
	Pause func() time.Duration
	// Retry is the pause after a failure [the usual one, at most a minute]. It doubles up to MaxRetry [Retry].
	Retry, MaxRetry time.Duration
	// Wake has events that end a pause. Settle waits after one, so that several lead to one attempt.
	Wake   []Event
	Settle func(context.Context)

	// Failure tells operators what is wrong while the job fails, in the log and in 'chronik health'.
	Failure string
	// Advice tells them what to do, unless the error has a hint.
	Advice   string
	Severity Severity
	// Kind is the kind of the health problem, if one exists already for this failure [api.JobFails].
	Kind  string
	Needs Need
}

// Event returns a channel that becomes ready at the next event, like task.Signal.Wait.
type Event func() <-chan struct{}

// Severity says how much a failure matters.
type Severity int

// The severities.
const (
	Normal Severity = iota // the cluster is not healthy
	Minor                  // the cluster stays healthy, with a note
	Severe                 // as Normal, and the log has an error instead of a warning
)

// Need is something whose lack is a health problem of its own. Failures during that lack are only logged.
type Need int

// The needs.
const (
	Majority    Need = iota + 1 // the cluster can commit changes
	ObjectStore                 // the object store works
)

// Resource is what the node knows about a Need. Each field may be nil.
type Resource struct {
	// Lacking reports whether the node lacks it at present.
	Lacking func() bool
	// Explain returns a short cause and advice for one of its errors.
	Explain func(error) (cause, advice string)
}

// ErrDone is the result of a job that has finished its work for good.
var ErrDone = errors.New("the job is done")

// turnEvery is the longest time between two calls of While for a job that is due.
const turnEvery = 10 * time.Second

// Runner has the jobs of one node.
type Runner struct {
	log       *slog.Logger
	resources map[Need]Resource

	mu      sync.Mutex
	running []*state
}

// NewRunner returns a Runner without jobs.
func NewRunner(log *slog.Logger, resources map[Need]Resource) *Runner {
	return &Runner{log: log, resources: resources}
}

// Run repeats a job until ctx ends or the job is done.
func (r *Runner) Run(ctx context.Context, job Job) {
	s := r.add(job)
	defer r.remove(s)
	if job.Delay > 0 && !task.Sleep(ctx, job.Delay) {
		return
	}
	for {
		events := job.events() // before the attempt, so that none is missed
		pause, again := r.attempt(ctx, s)
		if !again {
			return
		}
		if woken := wait(ctx, pause, events); woken && job.Settle != nil {
			job.Settle(ctx)
		}
		if ctx.Err() != nil {
			return
		}
	}
}

// attempt does the work if the job has its turn, and returns the next pause.
func (r *Runner) attempt(ctx context.Context, s *state) (pause time.Duration, again bool) {
	if !s.hasTurn() {
		s.forget()
		return s.pauseUpTo(turnEvery), true
	}
	switch err := s.Do(ctx); {
	case ctx.Err() != nil:
		return 0, false
	case err == nil || errors.Is(err, ErrDone):
		r.succeeded(s)
		return s.pause(), err == nil
	default:
		r.failed(ctx, s, err)
		first := cmp.Or(s.Retry, s.pauseUpTo(time.Minute))
		return task.BackoffAfter(s.failures, first, max(first, s.MaxRetry)), true
	}
}

func (j *Job) hasTurn() bool { return j.While == nil || j.While() }

func (j *Job) pause() time.Duration {
	if j.Pause != nil {
		return j.Pause()
	}
	return j.Every
}

func (j *Job) pauseUpTo(limit time.Duration) time.Duration {
	return min(cmp.Or(j.pause(), limit), limit)
}

func (j *Job) events() (all []reflect.SelectCase) {
	for _, next := range j.Wake {
		all = append(all, receive(next()))
	}
	return all
}

// wait reports whether one of the events has ended the pause.
func wait(ctx context.Context, pause time.Duration, events []reflect.SelectCase) bool {
	var over <-chan time.Time
	if pause > 0 {
		over = time.After(pause)
	}
	chosen, _, _ := reflect.Select(append(events, receive(over), receive(ctx.Done())))
	return chosen < len(events)
}

func receive(channel any) reflect.SelectCase {
	return reflect.SelectCase{Dir: reflect.SelectRecv, Chan: reflect.ValueOf(channel)}
}
