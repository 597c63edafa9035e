package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"chronik/internal/base/task"
)

// verdict is the result of a layer's runs for a mutation.
type verdict string

const (
	caught   verdict = "caught"
	caughtH  verdict = "hung"     // caught: the layer's own time limit ended it twice
	survived verdict = "survived" // the layer passed
	unsteady verdict = "unsteady" // failed only once: not caught
	invalid  verdict = "invalid"  // the patch does not apply or compile, or the layer gave no verdict
)

func (v verdict) isCaught() bool { return v == caught || v == caughtH }

// result is one layer's verdict on one mutation.
type result struct {
	nr, name, sum string
	layer         string
	verdict       verdict
	by            string // the first test or check that failed
	seeds         int
	seconds       float64
	commit        string
	note          string // the reason why it is invalid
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
	commit string
	say    func(format string, args ...any)
	// keep is called with each result.
	keep func(result) error
}

var errBaseline = errors.New("the tree as it is does not pass")

// baseline checks that every layer passes on the unchanged tree. A failure
// there would make every verdict worthless.
func (t *tester) baseline(ctx context.Context) error {
	for _, l := range t.layers {
		o := l.run(ctx, t.dir, nil, nil)
		t.say("   %-9s %-9s %6.1fs  the tree as it is", l.name(), o.state, o.took.Seconds())
		if o.state != green {
			return fmt.Errorf("%w: %s: %s %s\n%s", errBaseline, l.name(), o.state, strings.Join(o.failed, ", "),
				tail(o.output))
		}
	}
	return nil
}

// tryAll tries so many mutations at a time, each in its own copy of the tree below parent. A hanging test then delays
// no others.
func (t *tester) tryAll(ctx context.Context, ms []mutation, atOnce int, parent string) ([]result, error) {
	free := make(chan tester, atOnce)
	for i := range atOnce {
		one := *t
		one.dir = filepath.Join(parent, fmt.Sprint(i))
		if err := copyTree(t.dir, one.dir); err != nil {
			return nil, err
		}
		free <- one
	}
	all := make([][]result, len(ms))
	err := task.Each(len(ms), atOnce, func(i int) (err error) {
		one := <-free
		defer func() { free <- one }()
		if ctx.Err() == nil {
			all[i], err = one.try(ctx, &ms[i])
		}
		return err
	})
	return slices.Concat(all...), cmp.Or(ctx.Err(), err)
}

// try applies m, runs every layer, and reverts m.
func (t *tester) try(ctx context.Context, m *mutation) (rs []result, err error) {
	undo, err := m.change(t.dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, undo()) }()
	for _, l := range t.layers {
		r := t.ask(ctx, l, m)
		r.nr = m.nr
		r.name = m.name
		r.sum = m.sum
		r.layer = l.name()
		r.commit = t.commit
		t.say("   %-9s %-9s %6.1fs  %s-%s  %s", l.name(), r.verdict, r.seconds, m.nr, m.name, r.by)
		if r.note != "" {
			t.say("%s", r.note)
		}
		rs = append(rs, r)
		if err := t.keep(r); err != nil {
			return rs, err
		}
		if ctx.Err() != nil {
			return rs, ctx.Err()
		}
	}
	return rs, nil
}

// ask runs one layer, and repeats the failed tests: a mutation is caught only if they fail twice. If only chance made a
// test fail, the whole layer runs again, because tests after it may fail each time.
func (t *tester) ask(ctx context.Context, l layer, m *mutation) result {
	o := l.run(ctx, t.dir, m, nil)
	r := result{seeds: o.seeds, seconds: o.took.Seconds(), by: first(o.failed)}
	switch {
	case o.state == green:
		r.verdict = survived
	case !o.bad():
		r.verdict, r.note = invalid, fmt.Sprintf("%s\n%s", o.state, tail(o.output))
	default:
		again := l.run(ctx, t.dir, m, o.failed)
		if !again.bad() {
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

// uncaught lists the mutations that no layer caught, and those without a verdict.
func uncaught(ms []mutation, rs []result) []string {
	var out []string
	for i := range ms {
		m := &ms[i]
		ok, bad := false, ""
		for _, r := range rs {
			if r.nr != m.nr || r.sum != m.sum {
				continue
			}
			ok = ok || r.verdict.isCaught()
			if r.verdict == invalid {
				bad = ": " + r.layer + " gave no verdict"
			}
		}
		if !ok || bad != "" {
			out = append(out, m.nr+" "+m.name+bad)
		}
	}
	return out
}
