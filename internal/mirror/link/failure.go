package link

import (
	"maps"
	"sync"
	"time"
)

// Failure is a run of consecutive errors: the last one, and the time of the first. The zero value means success. It is
// a value without a lock. Its owner guards it together with the state that it describes, and hands out copies.
type Failure struct {
	err   error
	since time.Time
}

// Record takes the result of an attempt. A nil error ends the run. It returns the state before, for Link.LogAttempt.
func (f *Failure) Record(err error) (previous Failure) {
	previous = *f

	switch {
	case err == nil:
		*f = Failure{}
	case f.err == nil:
		*f = Failure{err: err, since: time.Now()}
	default:
		f.err = err
	}
	return previous
}

// Err returns the error of the last attempt.
func (f Failure) Err() error { return f.err }

// Since returns the time of the first error; zero without one.
func (f Failure) Since() time.Time { return f.since }

// Lasts reports whether the error has repeated for this long.
func (f Failure) Lasts(d time.Duration) bool { return f.err != nil && time.Since(f.since) >= d }

// Age returns how long the error has repeated; 0 without one.
func (f Failure) Age() time.Duration {
	if f.err == nil {
		return 0
	}
	return time.Since(f.since)
}

// LogAttempt logs the first error of a run, and the success that ends it. previous is the result of Failure.Record. The
// caller releases its lock first, because the log may be slow.
func (l *Link) LogAttempt(reason string, previous Failure, err error) {
	switch {
	case l.ctx.Err() != nil: // the end of the link has caused the error
	case err != nil && previous.err == nil:
		l.Log.Warn("mirror waits", "reason", reason, "err", err)
	case err == nil && previous.err != nil:
		l.Log.Info("mirror goes on", "after", reason, "waited", previous.Age().Round(time.Millisecond))
	}
}

// TopicFailures has the failures of an operation that is repeated for a changing set of topics. The zero value has
// none. All methods may be called from any goroutine.
type TopicFailures struct {
	mu      sync.Mutex
	byTopic map[string]Failure
}

// Record takes the results of one attempt, by topic. It forgets all other topics, because they no longer need the
// operation.
func (t *TopicFailures) Record(results map[string]error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	next := map[string]Failure{}
	for topic, err := range results {
		if err != nil {
			failure := t.byTopic[topic]
			failure.Record(err)
			next[topic] = failure
		}
	}
	t.byTopic = next
}

// Snapshot returns a copy of the failures after the last attempt, by topic.
func (t *TopicFailures) Snapshot() map[string]Failure {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.byTopic)
}
