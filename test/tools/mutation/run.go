package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// verdict is the result of a layer's runs for a mutation.
type verdict string

const (
	caught   verdict = "caught"
	caughtH  verdict = "hung"     // caught: the layer's own time limit ended it twice
	survived verdict = "survived" // the layer passed
	unsteady verdict = "unsteady" // failed only once: not caught
	invalid  verdict = "invalid"  // the patch does not compile, or the layer gave no verdict
)

func (v verdict) isCaught() bool { return v == caught || v == caughtH }

// result is one layer's verdict on one mutation.
type result struct {
	verdict verdict
	by      string // the first test or check that failed
	seeds   int
	took    time.Duration
	note    string // the reason why it is invalid
	// repeated names the tests of the run that failed again. It is empty if that run had the whole layer.
	repeated []string
}

// detail names the failure, with its seed if the layer has seeds.
func (r *result) detail() string {
	if r.verdict.isCaught() && r.seeds > 0 {
		return fmt.Sprintf("seed %d: %s", r.seeds, r.by)
	}
	return r.by
}

// unread reports whether no build or test reads a directory: it is hidden, or has results in the root.
func unread(dir string) bool {
	hidden := dir != "." && strings.HasPrefix(filepath.Base(dir), ".")
	return hidden || slices.Contains([]string{"bin", "data", "tmp"}, dir) || strings.HasPrefix(dir, "bench-")
}

// copyTree copies the tree below from, without the directories that no build or test reads.
func copyTree(from, to string) error {
	return filepath.WalkDir(from, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(from, name)
		if err != nil {
			return err
		}
		dst := filepath.Join(to, rel)
		switch {
		case d.IsDir() && unread(rel):
			return filepath.SkipDir
		case d.IsDir():
			return os.MkdirAll(dst, 0o755)
		case !d.Type().IsRegular():
			return nil
		}
		b, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		st, err := d.Info()
		if err != nil {
			return err
		}
		return os.WriteFile(dst, b, st.Mode().Perm())
	})
}

// tester runs mutations through layers in a copy of the tree.
type tester struct {
	dir    string // the copy
	layers []layer
	say    func(format string, args ...any)
}

var errBaseline = errors.New("the tree as it is does not pass")

// tryAll tries each mutation, and returns an error that lists those that are not caught.
func (t *tester) tryAll(ctx context.Context, ms []mutation) error {
	var uncaught []string
	for i := range ms {
		m := &ms[i]
		r, err := t.try(ctx, m)
		if err != nil {
			return err
		}
		if !r.verdict.isCaught() {
			line := fmt.Sprintf("%s-%s, %s: %s (breaks %s)", m.nr, m.name, r.verdict, m.what, m.breaks)
			uncaught = append(uncaught, line)
		}
	}

	if len(uncaught) > 0 {
		return fmt.Errorf("%d of %d mutations are not caught:\n  %s", len(uncaught), len(ms),
			strings.Join(uncaught, "\n  "))
	}
	t.say("%d of %d mutations are caught", len(ms), len(ms))
	return nil
}

// try asks the layers until one catches m or gives no verdict. It returns the result of the last layer that it asked.
func (t *tester) try(ctx context.Context, m *mutation) (result, error) {
	undo, err := m.change(t.dir)
	if err != nil {
		return result{}, err
	}

	var r result
	var last layer
	for _, last = range t.layers {
		r = t.ask(ctx, last, m)
		if ctx.Err() != nil {
			break
		}

		t.say("   %-9s %-9s %6.1fs  %s-%s  %s", last.name(), r.verdict, r.took.Seconds(), m.nr, m.name, r.detail())
		if r.note != "" {
			t.say("%s", r.note)
		}
		if r.verdict.isCaught() || r.verdict == invalid {
			break
		}
	}
	if err := errors.Join(ctx.Err(), undo()); err != nil || !r.verdict.isCaught() {
		return r, err
	}

	// A test that also fails without the mutation has caught nothing.
	if o := last.run(ctx, t.dir, m, r.repeated); o.state != green {
		return r, fmt.Errorf("%w: %s: %s %s\n%s", errBaseline, last.name(), o.state, strings.Join(o.failed, ", "),
			tail(o.output))
	}
	return r, nil
}

// ask runs one layer, and repeats the failed tests: a mutation is caught only if they fail twice. If only chance made a
// test fail, the whole layer runs again, because tests after it may fail each time.
func (t *tester) ask(ctx context.Context, l layer, m *mutation) result {
	o := l.run(ctx, t.dir, m, nil)
	r := result{seeds: o.seeds, took: o.took, by: first(o.failed)}
	switch {
	case o.state == green:
		r.verdict = survived
	case !o.bad():
		r.verdict, r.note = invalid, fmt.Sprintf("%s\n%s", o.state, tail(o.output))
	default:
		r.repeated = o.failed
		again := l.run(ctx, t.dir, m, r.repeated)
		if !again.bad() {
			r.repeated = nil
			again = l.run(ctx, t.dir, m, nil)
		}
		switch {
		case !again.bad():
			r.verdict = unsteady
		case again.state == hung || o.state == hung:
			r.verdict, r.by = caughtH, first(again.failed)
		default:
			r.verdict, r.by = caught, first(again.failed)
		}
	}
	return r
}

func first(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return strings.TrimSuffix(names[0], ": ")
}

// tail returns the end of an output for people to read.
func tail(s string) string {
	lines := strings.Split(strings.TrimRight(s, "\n"), "\n")
	return strings.Join(lines[max(0, len(lines)-40):], "\n")
}
