// Package nodelog is the log of a node. Log has its level, and keeps its recent lines for debug bundles. Summarizer
// sums up repeated lines, and Queue writes them without blocking the node. redact.go removes secrets from texts.
//
// A changed level is only in memory and has an end. It needs no majority and no disk, and nobody can forget it. No
// level, changed or configured, holds back an audit line.
//
// Lines are redacted before they are kept (line.go). Debug lines, other lines and warnings each have their own room,
// so that the level debug does not displace the warning that made the operator turn it on.
package nodelog

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// roomBytes bounds the text of each of the three kinds of lines.
const roomBytes = 1 << 20

// Log has the level and the recent lines.
type Log struct {
	configured slog.Level
	change     atomic.Pointer[change] // nil: the configured level holds

	mu                    sync.Mutex
	count                 uint64
	debug, info, warnings room
}

type change struct {
	level slog.Level
	until time.Time
}

// room has the newest lines of one kind, the oldest first.
type room struct {
	lines []line
	bytes int
}

type line struct {
	number uint64
	text   string
}

// New returns a Log with the level of the node's settings.
func New(configured slog.Level) *Log { return &Log{configured: configured} }

// Configured returns the level to which each change goes back.
func (l *Log) Configured() slog.Level { return l.configured }

// SetLevel changes the level for a time. It replaces an earlier change.
func (l *Log) SetLevel(level slog.Level, d time.Duration) {
	if level == l.configured {
		l.change.Store(nil)
		return
	}
	l.change.Store(&change{level, time.Now().Add(d)})
}

// Level returns the present level, and the time until it goes back. That is 0 for the configured level.
func (l *Log) Level() (level slog.Level, left time.Duration) {
	c := l.change.Load()
	if c == nil {
		return l.configured, 0
	}
	if left = time.Until(c.until); left > 0 {
		return c.level, left
	}
	l.change.CompareAndSwap(c, nil)
	return l.configured, 0
}

// Recent returns the kept lines in their order.
func (l *Log) Recent() (text []byte) {
	l.mu.Lock()
	all := slices.Concat(l.debug.lines, l.info.lines, l.warnings.lines)
	l.mu.Unlock()
	slices.SortFunc(all, func(a, b line) int { return cmp.Compare(a.number, b.number) })
	for _, one := range all {
		text = append(text, one.text...)
	}
	return text
}

func (l *Log) keep(level slog.Level, text string) {
	r := &l.info
	switch {
	case level < slog.LevelInfo:
		r = &l.debug
	case level >= slog.LevelWarn:
		r = &l.warnings
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count++
	r.lines = append(r.lines, line{l.count, text})
	r.bytes += len(text)
	for r.bytes > roomBytes {
		r.bytes -= len(r.lines[0].text)
		r.lines[0] = line{}
		r.lines = r.lines[1:]
	}
}

// Wrap returns a handler that keeps the lines of the present level, and passes them on. The level of next is not used.
func (l *Log) Wrap(next slog.Handler) slog.Handler { return handler{log: l, next: next} }

type handler struct {
	log   *Log
	next  slog.Handler
	attrs []slog.Attr
	audit bool
}

// Enabled implements slog.Handler.
func (h handler) Enabled(_ context.Context, level slog.Level) bool {
	lowest, _ := h.log.Level()
	return h.audit || level >= lowest
}

// Handle implements slog.Handler.
func (h handler) Handle(ctx context.Context, r slog.Record) error {
	h.log.keep(r.Level, redactedLine(r, h.attrs))
	return h.next.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.attrs = slices.Concat(h.attrs, attrs)
	h.audit = slices.ContainsFunc(h.attrs, func(a slog.Attr) bool { return a.Key == "audit" })
	h.next = h.next.WithAttrs(attrs)
	return h
}

// WithGroup implements slog.Handler. The kept lines have no groups.
func (h handler) WithGroup(name string) slog.Handler {
	h.next = h.next.WithGroup(name)
	return h
}
