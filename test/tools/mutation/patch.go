package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// mutation is one deliberate bug.
type mutation struct {
	nr, name string
	// its description, the rule or invariant that it breaks, and the packages whose own
	// tests run in addition to those of the changed packages
	what, breaks string
	tests        []string
	files        []fileDiff
}

// fileDiff is the change of one file, with its path relative to the module's root.
type fileDiff struct {
	path  string
	hunks []hunk
}

// hunk replaces the lines before by after. line is their place when the patch was
// made, 1 for the first.
type hunk struct {
	line          int
	before, after []string
}

var errPatch = errors.New("bad patch")

// firstLine begins a mutation in a file, and has its number and name.
const firstLine = "Mutation: "

// readMutations reads the mutations of all files in dir, in the order of their numbers. only, if not empty, names the
// wanted numbers and areas.
func readMutations(dir string, only []string) ([]mutation, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.patches"))
	if err != nil {
		return nil, err
	}
	var ms []mutation
	seen := map[string]string{}
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		area := strings.TrimSuffix(filepath.Base(file), ".patches")
		parts := strings.Split("\n"+string(b), "\n"+firstLine)
		if parts[0] != "" {
			return nil, fmt.Errorf("%s: %w: it does not begin with %q", file, errPatch, firstLine)
		}
		for _, part := range parts[1:] {
			name, text, _ := strings.Cut(part, "\n")
			m, err := parseMutation(name, []byte(text))
			if err != nil {
				return nil, fmt.Errorf("%s: %w", file, err)
			}
			if other := seen[m.nr]; other != "" {
				return nil, fmt.Errorf("%w: %s and %s have the same number", errPatch, other, m.name)
			}
			seen[m.nr] = m.name
			if len(only) == 0 || slices.Contains(only, m.nr) || slices.Contains(only, area) {
				ms = append(ms, m)
			}
		}
	}
	slices.SortFunc(ms, func(a, b mutation) int { return cmp.Or(len(a.nr)-len(b.nr), strings.Compare(a.nr, b.nr)) })
	for _, nr := range only {
		if seen[nr] == "" && !slices.Contains(files, filepath.Join(dir, nr+".patches")) {
			return nil, fmt.Errorf("%w: there is no mutation %s in %s", errPatch, nr, dir)
		}
	}
	return ms, nil
}

// parseMutation reads the patch with the name NN-name: lines "What:", "Breaks:", "Tests:", then a unified diff.
func parseMutation(name string, b []byte) (mutation, error) {
	var m mutation
	fail := func(format string, args ...any) (mutation, error) {
		return m, fmt.Errorf("%s: %w: %s", name, errPatch, fmt.Sprintf(format, args...))
	}
	var ok bool
	if m.nr, m.name, ok = strings.Cut(name, "-"); !ok || m.nr == "" || m.name == "" {
		return fail("the name is not NN-name")
	}
	lines := strings.Split(strings.TrimSuffix(string(b), "\n"), "\n")
	at := 0
	for ; at < len(lines) && !strings.HasPrefix(lines[at], "--- "); at++ {
		key, value, _ := strings.Cut(lines[at], ": ")
		switch key {
		case "What":
			m.what = value
		case "Breaks":
			m.breaks = value
		case "Tests":
			m.tests = strings.Fields(value)
		}
	}
	if m.what == "" || m.breaks == "" {
		return fail("no line \"What: \" or \"Breaks: \"")
	}
	for at < len(lines) {
		d, next, err := parseFile(lines, at)
		if err != nil {
			return fail("line %d: %v", next+1, err)
		}
		m.files = append(m.files, d)
		at = next
	}
	if len(m.files) == 0 {
		return fail("it changes nothing")
	}
	return m, nil
}

// parseFile reads one file's diff and returns the line behind it.
func parseFile(lines []string, at int) (fileDiff, int, error) {
	if at+1 >= len(lines) || !strings.HasPrefix(lines[at+1], "+++ b/") {
		return fileDiff{}, at, errors.New("--- without +++ b/")
	}
	d := fileDiff{path: strings.TrimPrefix(lines[at+1], "+++ b/")}
	if path.Clean(d.path) != d.path || strings.HasPrefix(d.path, "..") || path.IsAbs(d.path) {
		return d, at + 1, fmt.Errorf("path %q leads outside", d.path)
	}
	for at += 2; at < len(lines) && !strings.HasPrefix(lines[at], "diff "); {
		if !strings.HasPrefix(lines[at], "@@ -") {
			return d, at, fmt.Errorf("%q is no hunk", lines[at])
		}
		h, next, err := parseHunk(lines, at)
		if err != nil {
			return d, at, err
		}
		d.hunks = append(d.hunks, h)
		at = next
	}
	for at < len(lines) && !strings.HasPrefix(lines[at], "--- ") {
		at++
	}
	if len(d.hunks) == 0 {
		return d, at, errors.New("a file without hunks")
	}
	return d, at, nil
}

func parseHunk(lines []string, at int) (hunk, int, error) {
	start, _, _ := strings.Cut(strings.TrimPrefix(lines[at], "@@ -"), " ")
	start, _, _ = strings.Cut(start, ",")
	line, err := strconv.Atoi(start)
	if err != nil {
		return hunk{}, at, err
	}
	h := hunk{line: line}
	for at++; at < len(lines); at++ {
		l := lines[at]
		switch {
		case l == "" || l[0] == ' ':
			l = strings.TrimPrefix(l, " ")
			h.before, h.after = append(h.before, l), append(h.after, l)
		case l[0] == '-':
			h.before = append(h.before, l[1:])
		case l[0] == '+':
			h.after = append(h.after, l[1:])
		case l[0] == '\\':
		default:
			return h, at, endHunk(&h)
		}
	}
	return h, at, endHunk(&h)
}

func endHunk(h *hunk) error {
	if len(h.before) == 0 || slices.Equal(h.before, h.after) {
		return errors.New("a hunk without context or change")
	}
	return nil
}

// apply returns src with the hunks of d. Each must match exactly one place: the
// code around it may have moved, but the changed lines must be the same.
func (d *fileDiff) apply(src []byte) ([]byte, error) {
	lines := strings.Split(string(src), "\n")
	moved := 0
	for i := range d.hunks {
		h := &d.hunks[i]
		at := h.place(lines, h.line-1+moved)
		if at < 0 {
			return nil, fmt.Errorf("%w: %s: the lines of the hunk at %d are not there any more, or not only once",
				errPatch, d.path, h.line)
		}
		lines = slices.Replace(lines, at, at+len(h.before), h.after...)
		moved += len(h.after) - len(h.before)
	}
	return []byte(strings.Join(lines, "\n")), nil
}

// place returns the place of the hunk: the original one, or else the only other match; -1: none.
func (h *hunk) place(lines []string, guess int) int {
	matches := func(at int) bool {
		return at >= 0 && at+len(h.before) <= len(lines) && slices.Equal(lines[at:at+len(h.before)], h.before)
	}
	if matches(guess) {
		return guess
	}
	found := -1
	for at := range lines {
		if !matches(at) {
			continue
		}
		if found >= 0 {
			return -1
		}
		found = at
	}
	return found
}

// change applies m to the tree in dir and returns a function that reverts it. On error nothing has changed.
func (m *mutation) change(dir string) (undo func() error, err error) {
	before, after := map[string][]byte{}, map[string][]byte{}
	for i := range m.files {
		d := &m.files[i]
		name := filepath.Join(dir, filepath.FromSlash(d.path))
		src, err := os.ReadFile(name)
		if err != nil {
			return nil, fmt.Errorf("mutation %s-%s: %w", m.nr, m.name, err)
		}
		out, err := d.apply(src)
		if err != nil {
			return nil, fmt.Errorf("mutation %s-%s: %w", m.nr, m.name, err)
		}
		if bytes.Equal(src, out) {
			return nil, fmt.Errorf("mutation %s-%s: %w: %s stays as it is", m.nr, m.name, errPatch, d.path)
		}
		before[name], after[name] = src, out
	}
	undo = func() error { return writeAll(before) }
	if err := writeAll(after); err != nil {
		return nil, errors.Join(err, undo())
	}
	return undo, nil
}

func writeAll(files map[string][]byte) error {
	var errs []error
	for name, b := range files {
		errs = append(errs, os.WriteFile(name, b, 0o644))
	}
	return errors.Join(errs...)
}

// packages are the import paths, relative to the module, whose tests run first.
func (m *mutation) packages() []string {
	var ps []string
	for i := range m.files {
		ps = append(ps, "./"+path.Dir(m.files[i].path))
	}
	for _, t := range m.tests {
		if !strings.HasPrefix(t, "test/") {
			t = "internal/" + t
		}
		ps = append(ps, "./"+t)
	}
	slices.Sort(ps)
	return slices.Compact(ps)
}
