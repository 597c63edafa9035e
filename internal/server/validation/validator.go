package validation

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/schema/registry"
)

const (
	// patience is how long a request waits for the registry. A registry that takes longer counts as away.
	patience = time.Second
	// An answer that is older than refreshAfter is used, and asked for again. If it is older than staleAfter, the batch
	// first waits for that.
	refreshAfter = 10 * time.Second
	staleAfter   = 30 * time.Second
	// recountAfter is how long a topic that only counts believes that a schema is not registered.
	recountAfter = time.Second
	// maxQuestions bounds one lookup.
	maxQuestions = 4096
	// Topics that only count may wait for countBurst lookups at once, and then for countRate in a second.
	countRate, countBurst = 5, 200
)

// Options of a Validator. All are needed.
type Options struct {
	Node   ident.NodeID
	Logger *slog.Logger
	// Ask sends a request to the leader of the registry.
	Ask func(context.Context, *registry.Request) registry.Answer
}

// Validator has what a node knows about the schemas of records. Its Job must run.
type Validator struct {
	opt Options
	// lookups counts those that have begun.
	lookups    atomic.Uint64
	asked      task.Signal
	countWaits *rate.Limiter
	report     report

	mu    sync.RWMutex
	cache cache
	next  *lookup
	// busySince is the beginning of the lookup in flight; zero without one.
	busySince time.Time
	// failure is the error of the last lookup.
	failure error
}

// lookup is one request to the registry.
type lookup struct {
	questions []question
	has       map[question]bool
	done      chan struct{}
}

func newLookup() *lookup { return &lookup{has: map[question]bool{}, done: make(chan struct{})} }

// New returns a Validator.
func New(opt Options) *Validator {
	return &Validator{
		opt: opt, cache: newCache(), next: newLookup(), countWaits: rate.NewLimiter(countRate, countBurst),
		report: report{senders: map[senderKey]*sender{}},
	}
}

// cached returns the last answer to a question, or nil.
func (v *Validator) cached(q question) *answer {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.cache.get(q)
}

// ask adds questions to the next lookup, as far as it has room. It returns a channel that is closed at the end of that
// lookup, or nil if the registry is away.
func (v *Validator) ask(questions []question) <-chan struct{} {
	defer v.asked.Notify()
	v.mu.Lock()
	defer v.mu.Unlock()
	l := v.next
	for _, q := range questions {
		if !l.has[q] && len(l.questions) < maxQuestions {
			l.has[q] = true
			l.questions = append(l.questions, q)
		}
	}
	hangs := !v.busySince.IsZero() && time.Since(v.busySince) >= patience
	if hangs || v.failure != nil {
		return nil
	}
	return l.done
}

// Request has what the batches of one produce request share. The zero value is ready.
type Request struct {
	// firstLookup is the number of the first lookup that began after the request had arrived (rule 1).
	firstLookup uint64
	waited      time.Duration
}

// await reports whether a lookup has ended within the rest of the request's patience.
func (r *Request) await(ctx context.Context, done <-chan struct{}) bool {
	if done == nil || r.waited >= patience {
		return false
	}
	began := time.Now()
	defer func() { r.waited += time.Since(began) }()
	select {
	case <-done:
		return true
	case <-time.After(patience - r.waited):
	case <-ctx.Done():
	}
	return false
}
