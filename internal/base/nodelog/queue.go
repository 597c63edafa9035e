package nodelog

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"sync"
	"time"
)

const (
	// patience is how long callers wait for the output within one second.
	patience = 50 * time.Millisecond
	// laneBytes bounds the waiting lines of a lane.
	laneBytes = 4 << 20
	// tellEvery is how often dropped lines are reported while the output does not catch up.
	tellEvery = 10 * time.Second
	// flushTimeout is how long the end of the process waits for the output.
	flushTimeout = 5 * time.Second
)

// Queue writes the log of a process to an output that may hang: a file on a frozen disk, or a pipe that
// nobody reads. A node logs under locks and on its Raft workers, so it would hang, too.
//
// Another goroutine writes the lines, in their order. While the output is fast, the caller waits for that, so a kill or
// a panic loses no line. Otherwise the lines wait in memory. Those that find no room there, or whose write fails, are
// dropped. A line tells their number when the output works again.
type Queue struct {
	out    io.Writer
	format func(io.Writer) slog.Handler

	mu sync.Mutex
	// Audit lines have their own room, so that a flood of other lines does not displace them.
	common, audit lane
	// lines begins with the one that is being written.
	lines []queuedLine
	// idle is closed when the writing goroutine ends. It is nil while there is none.
	idle chan struct{}
	// waited is how long callers have waited in the second that began at second.
	waited time.Duration
	second time.Time
	// lastTold is when dropped lines were last reported.
	lastTold time.Time
}

// lane takes one kind of lines.
type lane struct {
	q *Queue
	// bytes is the size of its waiting lines. told is the part of dropped that the log has reported.
	bytes, dropped, told int
}

type queuedLine struct {
	text    []byte
	lane    *lane
	added   time.Time
	written chan struct{} // nil: nobody waits
}

// NewQueue returns a Queue for out. format makes a handler that calls Write once for each line. Call Flush at the end.
func NewQueue(out io.Writer, format func(io.Writer) slog.Handler) *Queue {
	q := &Queue{out: out, format: format}
	q.common.q, q.audit.q = q, q
	return q
}

// Handlers returns the handlers that write to the Queue: one for audit lines, and one for all others.
func (q *Queue) Handlers() (common, audit slog.Handler) {
	return q.format(&q.common), q.format(&q.audit)
}

// Dropped returns the number of lines that were dropped so far.
func (q *Queue) Dropped() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.common.dropped + q.audit.dropped
}

// Flush waits until no line is left. It returns false if the output hangs.
func (q *Queue) Flush() bool {
	q.mu.Lock()
	idle := q.idle
	q.mu.Unlock()
	return idle == nil || await(idle, flushTimeout)
}

func await(done <-chan struct{}, limit time.Duration) bool {
	select {
	case <-done:
		return true
	case <-time.After(limit):
		return false
	}
}

// Write takes one line. It never fails.
func (l *lane) Write(text []byte) (int, error) {
	q, began := l.q, time.Now()
	if written, limit := q.add(l, text, began); written != nil {
		await(written, limit)
		q.mu.Lock()
		q.waited += time.Since(began)
		q.mu.Unlock()
	}
	return len(text), nil
}

// add appends a line or drops it. If the caller shall wait for the write, it returns a channel and a time limit.
func (q *Queue) add(l *lane, text []byte, now time.Time) (written chan struct{}, limit time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if l.bytes >= laneBytes {
		l.dropped++
		return nil, 0
	}
	if now.Sub(q.second) >= time.Second {
		q.second, q.waited = now, 0
	}
	behind := len(q.lines) > 0 && now.Sub(q.lines[0].added) >= patience
	if !behind && q.waited < patience {
		written = make(chan struct{})
	}
	l.bytes += len(text)
	q.lines = append(q.lines, queuedLine{bytes.Clone(text), l, now, written})
	if q.idle == nil {
		q.idle = make(chan struct{})
		go q.writeAll()
	}
	return written, patience - q.waited
}

// writeAll writes lines until none is left.
func (q *Queue) writeAll() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.lines) > 0 {
		next := q.lines[0]
		q.mu.Unlock()
		_, err := q.out.Write(next.text)
		q.mu.Lock()
		q.lines[0] = queuedLine{}
		q.lines = q.lines[1:]
		next.lane.bytes -= len(next.text)
		if next.written != nil {
			close(next.written)
		}
		if err != nil {
			next.lane.dropped++
		} else if len(q.lines) == 0 || time.Since(q.lastTold) >= tellEvery {
			q.tellDropped()
		}
	}
	close(q.idle)
	q.idle, q.lines = nil, nil
}

// tellDropped reports the lines that were dropped since the last report. It releases q.mu during the write.
func (q *Queue) tellDropped() {
	common, audit := q.common.dropped-q.common.told, q.audit.dropped-q.audit.told
	if common+audit == 0 {
		return
	}
	r := slog.NewRecord(time.Now(), slog.LevelWarn, "log lines were dropped because the output did not take them", 0)
	r.AddAttrs(slog.Int("lines", common+audit))
	if audit > 0 { // a reader of only the audit lines must see the gap
		r.AddAttrs(slog.Bool("audit", true), slog.Int("audit_lines", audit))
	}
	q.mu.Unlock()
	err := q.format(q.out).Handle(context.Background(), r)
	q.mu.Lock()
	if err == nil {
		q.common.told += common
		q.audit.told += audit
		q.lastTold = r.Time
	}
}
