package tiering

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/objstore/stores"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

const (
	// uploadMemory bounds the parts that uploads hold. Each upload counts as at least leastMemory. So 4 large segments
	// are on their way at the same time, or 16 small ones.
	uploadMemory = 4 * segment.PartBytes
	leastMemory  = segment.PartBytes / 4
	// A partition pauses after a failure, twice as long after each further one.
	firstPause   = time.Second
	longestPause = 16 * time.Second
)

// errEarlierFailed ends the upload of a segment that cannot become remote, because the one before it has not.
var errEarlierFailed = errors.New("the segment before it has not become remote")

// offloader is a partition that this node leads.
type offloader interface {
	Offload(ctx context.Context, i segment.Info, put func(context.Context, segment.Info, io.Reader) error) error
}

// putFunc writes a segment of a group to the store.
type putFunc func(context.Context, ident.RaftGroupID, segment.Info, io.Reader) error

// overdue is a partition that this node leads, with its segments beyond the local retention, the oldest first.
type overdue struct {
	group    ident.RaftGroupID
	name     string
	p        offloader
	segments []segment.Info
}

// line has the waiting segments of one partition. uploads.mu guards it.
type line struct {
	overdue
	// ctx ends when this node does not lead the partition any more, or the topic is no longer tiered.
	ctx    context.Context
	cancel context.CancelFunc
	// started is the number of segments that are on their way, and last is the newest of these uploads.
	started int
	last    *upload
	// broken: one of these uploads has failed, so all later ones would be in vain.
	broken bool
	// remote is the end of the last segment that has become remote. A search may be older than that.
	remote int64
	// since has, by base offset, when each of the segments was first found overdue.
	since    map[int64]time.Time
	pause    time.Duration // after the last failure; 0 after a success
	failedAt time.Time
	problem  error
}

// upload is one segment on its way. err is valid once done is closed.
type upload struct {
	segment segment.Info
	before  *upload // the upload of the segment before it, if that was still on its way
	done    chan struct{}
	err     error
}

// uploads makes overdue segments remote, a few at a time.
type uploads struct {
	put   putFunc
	log   *slog.Logger
	tasks sync.WaitGroup

	mu    sync.Mutex
	lines map[ident.RaftGroupID]*line
	// turns has the same lines. The first one that can begin an upload does so, and goes to the end.
	turns    []*line
	running  map[*upload]ident.RaftGroupID
	memory   int64 // of the uploads on their way
	unusable error // why no upload may begin
	counts   counts
}

// counts are the totals since the start of the node.
type counts struct{ segments, bytes, failures int64 }

func newUploads(put putFunc, log *slog.Logger) *uploads {
	return &uploads{put: put, log: log, lines: map[ident.RaftGroupID]*line{}, running: map[*upload]ident.RaftGroupID{}}
}

// wait returns when all uploads have ended. The context of update must have ended.
func (u *uploads) wait() { u.tasks.Wait() }

// await returns when the uploads of a group that are on their way now have ended.
func (u *uploads) await(ctx context.Context, g ident.RaftGroupID) error {
	u.mu.Lock()
	running := maps.Clone(u.running)
	u.mu.Unlock()

	for up, group := range running {
		if group != g {
			continue
		}
		select {
		case <-up.done:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// begun lets await wait for an upload that is not one of the lines, until the result is called.
func (u *uploads) begun(g ident.RaftGroupID) (end func()) {
	up := &upload{done: make(chan struct{})}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.running[up] = g
	return func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		delete(u.running, up)
		close(up.done)
	}
}

// update takes the result of a search, and begins uploads unless the store is unusable. The uploads of partitions that
// are missing in all are cancelled.
func (u *uploads) update(ctx context.Context, all []overdue, unusable error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	found := make(map[*line]bool, len(all))
	for _, o := range all {
		l := u.lines[o.group]
		if l == nil && len(o.segments) > 0 {
			l = &line{}
			l.ctx, l.cancel = context.WithCancel(ctx)
			l.overdue, u.lines[o.group], u.turns = o, l, append(u.turns, l)
		}
		if l != nil && l.p == o.p && len(o.segments) > 0 {
			found[l] = true
			l.take(o.segments)
		} else if l != nil && l.p == o.p && l.started > 0 {
			found[l], l.segments = true, nil // the last upload is about to report its success
		}
	}
	u.turns = slices.DeleteFunc(u.turns, func(l *line) bool {
		if !found[l] {
			l.cancel()
			delete(u.lines, l.group)
		}
		return !found[l]
	})
	u.unusable = unusable
	u.begin()
}

// take replaces the waiting segments.
func (l *line) take(segments []segment.Info) {
	l.segments = slices.DeleteFunc(segments, func(i segment.Info) bool { return i.BaseOffset < l.remote })
	since, now := make(map[int64]time.Time, len(l.segments)), time.Now()
	for _, i := range l.segments {
		at, known := l.since[i.BaseOffset]
		if !known {
			at = now
		}
		since[i.BaseOffset] = at
	}
	l.since = since
}

// next returns the segment whose upload may begin now. After a failure, only one segment is tried at a time.
func (l *line) next() (segment.Info, bool) {
	alone := l.broken || l.pause > 0
	if (alone && l.started > 0) || time.Since(l.failedAt) < l.pause || l.ctx.Err() != nil {
		return segment.Info{}, false
	}
	for _, i := range l.segments {
		if l.started == 0 || i.BaseOffset > l.last.segment.BaseOffset {
			return i, true
		}
	}
	return segment.Info{}, false
}

func memoryOf(i segment.Info) int64 { return min(max(i.Size, leastMemory), segment.PartBytes) }

// begin starts uploads while there is memory. A large segment is not passed by small ones. The caller holds u.mu.
func (u *uploads) begin() {
	for at := 0; at < len(u.turns) && u.unusable == nil; {
		l := u.turns[at]
		i, ok := l.next()
		if !ok {
			at++
			continue
		}
		if u.memory+memoryOf(i) > uploadMemory {
			return
		}
		up := &upload{segment: i, done: make(chan struct{})}
		if l.started > 0 {
			up.before = l.last
		}
		u.memory += memoryOf(i)
		u.running[up] = l.group
		l.started, l.last = l.started+1, up
		u.turns = append(slices.Delete(u.turns, at, at+1), l)
		u.tasks.Go(func() { u.run(l, up) })
	}
}

// run makes one segment remote.
func (u *uploads) run(l *line, up *upload) {
	up.err = l.p.Offload(l.ctx, up.segment, func(ctx context.Context, i segment.Info, r io.Reader) error {
		if err := u.put(ctx, l.group, i, r); err != nil {
			return err
		}
		return up.awaitTurn()
	})
	up.before = nil // else a busy partition would keep all its uploads in memory
	failed := u.ended(l, up)
	close(up.done)
	if failed {
		// With thousands of partitions, their own pauses would not spare a store that refuses all uploads.
		task.Sleep(l.ctx, firstPause)
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.memory -= memoryOf(up.segment)
	delete(u.running, up)
	u.begin()
}

// awaitTurn waits until the segment before this one is remote. Only the oldest local segment can become remote.
func (up *upload) awaitTurn() error {
	if up.before == nil {
		return nil
	}
	<-up.before.done // its context is the same
	if up.before.err != nil {
		return errEarlierFailed
	}
	return nil
}

// ended records the result of an upload. It reports whether the upload counts as a failure.
func (u *uploads) ended(l *line, up *upload) (failed bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	l.started--
	l.broken = l.started > 0 && (l.broken || up.err != nil)
	switch {
	case up.err == nil:
		l.remote, l.pause, l.problem = up.segment.NextOffset, 0, nil
		l.take(l.segments)
		u.counts.segments++
		u.counts.bytes += up.segment.Size
		u.log.Debug("segment is remote", "group", l.name, "offset", up.segment.BaseOffset, "bytes", up.segment.Size)
		return false
	case l.ctx.Err() != nil || overtaken(up.err):
		l.segments = nil // the next search finds those that are still overdue
		return false
	}
	u.counts.failures++
	if l.pause == 0 || time.Since(l.failedAt) >= l.pause { // else it has failed together with another upload
		l.pause = task.NextBackoff(l.pause, firstPause, longestPause)
		l.failedAt = time.Now()
	}
	if l.problem == nil {
		u.log.Warn("segment is not remote yet", "group", l.name, "offset", up.segment.BaseOffset, "err", up.err)
	}
	l.problem = up.err
	return true
}

// overtaken reports whether an upload has ended because the partition has changed meanwhile.
func overtaken(err error) bool {
	return errors.Is(err, errEarlierFailed) || errors.Is(err, partition.ErrSegmentsChanged) ||
		errors.Is(err, partition.ErrCompacting) ||
		errors.Is(err, partition.ErrNotLeader) || errors.Is(err, partition.ErrLeadershipLost)
}

// waiting describes the overdue segments of a group. It returns nil if there are none.
func (u *uploads) waiting(g ident.RaftGroupID) *api.Waiting {
	u.mu.Lock()
	defer u.mu.Unlock()
	l := u.lines[g]
	if l == nil || len(l.segments) == 0 {
		return nil
	}
	w := &api.Waiting{Bytes: l.bytes(), Seconds: time.Since(l.since[l.segments[0].BaseOffset]).Seconds()}
	w.Problem, _ = stores.Explain(cmp.Or(u.unusable, l.problem))
	return w
}

func (l *line) bytes() (n int64) {
	for _, i := range l.segments {
		n += i.Size
	}
	return n
}

// totals returns the counts, and the bytes of all overdue segments.
func (u *uploads) totals() (c counts, waiting int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, l := range u.turns {
		waiting += l.bytes()
	}
	return u.counts, waiting
}
