package nodelog

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	interval = 10 * time.Second
	// burst lines of a kind pass. Each interval with at most rare lines gives rare of them back.
	burst = 200
	rare  = 50
	// Beyond maxKinds, new kinds of a level count as one. Only the first keyBytes of a message tell its kind.
	maxKinds = 1000
	keyBytes = 128
)

// Summarizer is a slog.Handler that sums up repeated log lines. One event can make each of 100,000 replicas log the
// same.
//
// Lines are of one kind if they have the same level and message. Words with digits do not count, so the name of a
// partition makes no difference. The first lines of a kind pass. After that, each interval has one line: the first one
// that was held back, with the number of all of them in the attribute "repeated". Lines pass again when their kind has
// become rare.
//
// All lines pass at the debug level, and so do those of a logger with the attribute "audit".
type Summarizer struct {
	*kinds
	next, audit slog.Handler
	// attrs are formatted only for a line that passes, because each replica has a logger.
	attrs []slog.Attr
}

// kinds is the state that a Handler shares with those that are made from it.
type kinds struct {
	mu    sync.Mutex
	byKey map[string]*kind
	// timer ends the interval. It is nil while there are no kinds.
	timer   *time.Timer
	passAll bool
	// writing is held while sums are written, so that Close waits for them. It is taken before mu.
	writing sync.Mutex
}

type kind struct {
	// used is the used part of burst. lines and held count the lines of this interval, and those that did not pass.
	used, lines, held int
	// example is the first held line, and to is its handler.
	example slog.Record
	to      slog.Handler
}

// NewSummarizer returns a Handler that writes audit lines to audit, and all others to next. Call Close at the end.
func NewSummarizer(next, audit slog.Handler) *Summarizer {
	debug := next.Enabled(context.Background(), slog.LevelDebug)
	return &Summarizer{kinds: &kinds{byKey: map[string]*kind{}, passAll: debug}, next: next, audit: audit}
}

// Enabled implements slog.Handler.
func (h *Summarizer) Enabled(ctx context.Context, level slog.Level) bool {
	return h.next.Enabled(ctx, level)
}

// WithAttrs implements slog.Handler.
func (h *Summarizer) WithAttrs(attrs []slog.Attr) slog.Handler {
	if len(h.attrs) > 0 {
		attrs = slices.Concat(h.attrs, attrs)
	}
	if slices.ContainsFunc(attrs, func(a slog.Attr) bool { return a.Key == "audit" }) {
		return h.audit.WithAttrs(attrs)
	}
	return &Summarizer{h.kinds, h.next, h.audit, attrs}
}

// WithGroup implements slog.Handler.
func (h *Summarizer) WithGroup(name string) slog.Handler {
	audit := h.audit.WithAttrs(slices.Clone(h.attrs))
	return &Summarizer{kinds: h.kinds, next: h.target().WithGroup(name), audit: audit.WithGroup(name)}
}

// target returns the next handler with the attributes of this one.
func (h *Summarizer) target() slog.Handler { return h.next.WithAttrs(slices.Clone(h.attrs)) }

// Handle implements slog.Handler.
func (h *Summarizer) Handle(ctx context.Context, r slog.Record) error {
	if !h.passes(r) {
		return nil
	}
	return h.target().Handle(ctx, r)
}

// passes counts a line, and reports whether it is to be written now.
func (h *Summarizer) passes(r slog.Record) bool {
	key := append(make([]byte, 0, keyBytes), byte(r.Level))
	for word := range strings.SplitSeq(r.Message, " ") {
		if !strings.ContainsFunc(word, isDigit) {
			key = append(key, word[:min(len(word), keyBytes-len(key))]...)
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.passAll {
		return true
	}
	k := h.kindOf(key)
	k.lines++
	if k.used < burst {
		k.used++
		return true
	}
	if k.held == 0 {
		k.example = frozen(r)
		k.to = h.target()
	}
	k.held++
	return false
}

func isDigit(c rune) bool { return '0' <= c && c <= '9' }

// frozen returns a copy of a line that refers to no value that its caller may change.
func frozen(r slog.Record) slog.Record {
	out := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	for a := range r.Attrs {
		a.Value = a.Value.Resolve()
		if a.Value.Kind() == slog.KindGroup || (a.Value.Kind() == slog.KindAny && !isScalar(a.Value.Any())) {
			a.Value = slog.StringValue(fmt.Sprint(a.Value.Any()))
		}
		out.AddAttrs(a)
	}
	return out
}

// isScalar reports whether v is a number of a named type, such as an id. It stays a number in JSON.
func isScalar(v any) bool {
	value := reflect.ValueOf(v)
	return value.CanInt() || value.CanUint()
}

func (s *kinds) kindOf(key []byte) *kind {
	k := s.byKey[string(key)]
	if k == nil && len(s.byKey) >= maxKinds {
		key = key[:1]
		k = s.byKey[string(key)]
	}
	if k == nil {
		k = &kind{}
		s.byKey[string(key)] = k
	}
	if s.timer == nil {
		s.timer = time.AfterFunc(interval, s.writeSums)
	}
	return k
}

// Close writes the last sums. All later lines pass.
func (h *Summarizer) Close() {
	h.mu.Lock()
	h.passAll = true
	h.mu.Unlock()
	h.writeSums()
}

func (s *kinds) writeSums() {
	s.writing.Lock()
	defer s.writing.Unlock()
	for _, k := range s.endInterval() {
		k.example.Time = time.Now()
		k.example.AddAttrs(slog.Int("repeated", k.held))
		_ = k.to.Handle(context.Background(), k.example) // like slog.Logger, which has nobody to tell
	}
}

// endInterval returns the kinds with held lines, and begins the next interval.
func (s *kinds) endInterval() (sums []kind) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(s.byKey)) {
		k := s.byKey[key]
		if k.held > 0 {
			sums = append(sums, *k)
		}
		if k.lines <= rare {
			k.used -= rare
		}
		*k = kind{used: k.used}
		if k.used <= 0 || s.passAll {
			delete(s.byKey, key)
		}
	}
	switch {
	case len(s.byKey) > 0:
		s.timer.Reset(interval)
	case s.timer != nil:
		s.timer.Stop()
		s.timer = nil
	}
	return sums
}
