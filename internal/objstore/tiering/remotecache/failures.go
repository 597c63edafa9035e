package remotecache

import (
	"context"
	"errors"
	"time"

	"chronik/internal/base/task"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
	"chronik/internal/storage/segment"
)

// All functions of this file need the lock of the Cache.

const (
	// hiddenFor is how long the calls for a key do not get the errors of the store (rule S27).
	hiddenFor = 30 * time.Second
	// The pauses between the requests for a key double from firstPause to maxPause.
	firstPause, maxPause = 100 * time.Millisecond, 5 * time.Second
	// maxCopyPause is maxPause for a segment that is being copied. Its reader expects it soon.
	maxCopyPause = 500 * time.Millisecond
	// refuseFor is how long after a failure of the store calls with wait fail at once. So a request with many
	// partitions waits for a store that hangs only once.
	refuseFor = time.Second
	// stalledAfter is the time of failures after which a reader counts as standing still.
	stalledAfter = 10 * time.Second
	// warnEvery is the least time between two lines of the log about a store that fails.
	warnEvery = time.Minute
)

// cause is the reason why a fetch has failed.
type cause int

const (
	unavailable cause = iota
	lost
	corrupt
	copying // not an error
	causes
)

var causeNames = [...]string{unavailable: "store", lost: "lost", corrupt: "damaged"}

func causeOf(err error) cause {
	switch {
	case errors.Is(err, errCopying):
		return copying
	case errors.Is(err, bucket.ErrNotFound), errors.Is(err, bucket.ErrArchived):
		return lost
	case errors.Is(err, layout.ErrCorrupt):
		return corrupt
	}
	return unavailable
}

// stateOf describes a segment whose fetch has failed, although the store answers.
func stateOf(c cause, err error) string {
	switch {
	case c == corrupt:
		return layout.Corrupt
	case errors.Is(err, bucket.ErrArchived):
		return layout.Archived
	}
	return layout.Missing
}

// failure has the failed fetches of a key since its last successful one.
type failure struct {
	segment segment.Info
	err     error
	cause   cause
	// shown reports whether calls get err.
	shown bool
	// since is the beginning of the first fetch with this cause, failed the end of the last one, and retry the end of
	// the pause.
	since, failed, retry time.Time
	pause                time.Duration
	timeouts             int
	asked                time.Time
}

// outage has the failures of the store as a whole.
type outage struct {
	err    error     // of the last request; nil after a success
	at     time.Time // of err
	warned time.Time
	logged bool // the log has the failure, and not its end
}

// pause reports whether a key must not be fetched now. It also returns the error for a call that lacks its bytes, or
// nil if the call shall just wait.
func (c *Cache) pause(at pieceKey, now time.Time) (paused bool, err error) {
	f := c.failures[at]
	if f == nil {
		return false, nil
	}
	f.asked = now
	if f.shown {
		err = f.err
	}
	return now.Before(f.retry), err
}

// refusal returns the error with which a call with wait fails without a request, if any.
func (c *Cache) refusal(at pieceKey, now time.Time) error {
	if c.life.Err() != nil {
		return errClosed
	}
	if f := c.failures[at]; f != nil && now.Before(f.retry) {
		return f.err
	}
	if c.outage.err != nil && now.Sub(c.outage.at) < refuseFor {
		return c.outage.err
	}
	return nil
}

// ended takes the result of a request.
func (c *Cache) ended(at pieceKey, i segment.Info, began time.Time, err error) {
	if c.life.Err() != nil {
		return
	}
	if err == nil {
		delete(c.failures, at)
		c.storeWorks()
		return
	}
	now, cause := time.Now(), causeOf(err)
	f := c.failures[at]
	if f == nil || f.cause != cause {
		f = &failure{segment: i, cause: cause, since: began, asked: now}
		c.failures[at] = f
	}
	f.pause = task.NextBackoff(f.pause, firstPause, maxPause)
	c.errors[cause]++
	switch cause {
	case unavailable:
		f.shown = now.Sub(f.since) >= hiddenFor
		c.storeFailed(err, now)
	case copying:
		f.pause = min(f.pause, maxCopyPause)
	default:
		f.shown = true
		at.stream.report(i, cause, err)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		f.timeouts++
	}
	f.err, f.failed, f.retry = err, now, now.Add(f.pause)
	if f.pause < tickEvery {
		time.AfterFunc(f.pause, at.stream.wake)
	}
}

func (c *Cache) storeFailed(err error, now time.Time) {
	o := &c.outage
	o.err, o.at = err, now
	if o.warned.IsZero() || now.Sub(o.warned) >= warnEvery {
		o.warned, o.logged = now, true
		c.opt.Log.Warn("cannot read remote records from the object store: their readers wait", "err", err)
	}
}

func (c *Cache) storeWorks() {
	if c.outage.logged {
		c.opt.Log.Info("the object store delivers remote records again")
	}
	c.outage.err, c.outage.logged = nil, false
}

// report names a lost or corrupt segment in the log, once.
func (s *Stream) report(i segment.Info, cause cause, err error) {
	if s.named[nameOf(i)] {
		return
	}
	if s.named == nil {
		s.named = map[segmentName]bool{}
	}
	s.named[nameOf(i)] = true
	s.c.opt.Log.Error("a remote segment cannot be read: its readers stop until its objects are back",
		"group", s.name, "cause", stateOf(cause, err),
		"segment", i.FolderName(), "first_offset", i.BaseOffset, "next_offset", i.NextOffset, "err", err)
}
