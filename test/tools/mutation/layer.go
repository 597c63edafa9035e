package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// state is how one run of a layer ended.
type state string

const (
	green state = "green"
	red   state = "red"
	// hung: the layer's own time limit ended it.
	hung state = "hung"
	// unbuilt: the tested code does not compile. Nothing was tested.
	unbuilt state = "does not compile"
	// cut: this program's time limit ended it, so there is no verdict.
	cut state = "ended without a verdict"
)

// outcome is the result of one run of a layer.
type outcome struct {
	state state
	// failed names the failures: package.Test, or a check of the simulation.
	failed []string
	// seeds is the number of seeds that ran; 0 for layers without seeds.
	seeds  int
	took   time.Duration
	output string
}

// bad reports whether the run found an error.
func (o *outcome) bad() bool { return o.state == red || o.state == hung }

// layer is one kind of test. run tests the tree in dir with the tests that concern m.
// again, if not empty, names the failures of an earlier run.
type layer interface {
	name() string
	run(ctx context.Context, dir string, m *mutation, again []string) outcome
}

// goTests is a layer of ordinary tests.
type goTests struct {
	title string
	// of returns the packages for a mutation.
	of      func(*mutation) []string
	pattern string // -run
	env     []string
	limit   time.Duration // for the tests of each package
	// quick ends a run at the first failed test.
	quick bool
}

func (l *goTests) name() string { return l.title }

func (l *goTests) run(ctx context.Context, dir string, m *mutation, again []string) outcome {
	pkgs, pattern := l.of(m), l.pattern
	if len(again) > 0 {
		pkgs, pattern = narrow(again)
	}
	// Paths are trimmed, so that the next run, in another copy, can use the build cache.
	args := []string{"test", "-tags=long,integration", "-json", "-trimpath", "-vet=off", "-count=1"}
	args = append(args, "-timeout", l.limit.String())
	var until *regexp.Regexp
	if l.quick {
		until = testFailed // -failfast would still wait for parallel tests and other packages, which may hang
		args = append(args, "-p=1")
	}
	if pattern != "" {
		args = append(args, "-run", pattern)
	}
	// The go command limits each package; this limit covers all of them.
	wait := time.Duration(len(pkgs)+1)*l.limit + time.Minute
	r := command{dir: dir, limit: wait, env: l.env, until: until}.run(ctx, "go", append(args, pkgs...)...)
	return judgeTests(r)
}

// narrow returns the packages and the pattern that run only the failed tests. If a package
// failed outside of a test, all its tests run.
func narrow(failed []string) (pkgs []string, pattern string) {
	var tests []string
	whole := false
	for _, f := range failed {
		pkg, test, _ := strings.Cut(f, ": ")
		pkgs = append(pkgs, pkg)
		if test == "" {
			whole = true
		}
		tests = append(tests, regexp.QuoteMeta(test))
	}
	slices.Sort(pkgs)
	pkgs = slices.Compact(pkgs)
	if whole {
		return pkgs, ""
	}
	return pkgs, "^(" + strings.Join(tests, "|") + ")$"
}

// testFailed is the line of 'go test -json' about a failed test or subtest.
var testFailed = regexp.MustCompile(`"Action":"fail","Package":"[^"]*","Test":`)

// testEvent is a line of 'go test -json'.
type testEvent struct {
	Action, Package, Test, Output string
}

// judgeTests reads the output of 'go test -json'.
func judgeTests(r ran) outcome {
	o := outcome{took: r.took}
	var text strings.Builder
	failed := map[string]bool{}  // packages
	running := map[string]bool{} // package and test
	timedOut := false
	sc := bufio.NewScanner(bytes.NewReader(r.out))
	sc.Buffer(nil, 64<<20)
	for sc.Scan() {
		var e testEvent
		if json.Unmarshal(sc.Bytes(), &e) != nil {
			text.WriteString(sc.Text() + "\n")
			continue
		}
		text.WriteString(e.Output)
		test, _, sub := strings.Cut(e.Test, "/")
		pkg := e.Package
		key := pkg + ": " + test
		switch e.Action {
		case "build-fail":
			o.state = unbuilt
		case "run":
			running[key] = true
		case "pass", "skip":
			if test != "" && !sub {
				delete(running, key)
			}
		case "fail":
			if test == "" {
				failed[pkg] = true
			} else if !slices.Contains(o.failed, key) {
				o.failed = append(o.failed, key)
			}
		case "output":
			timedOut = timedOut || strings.HasPrefix(e.Output, "panic: test timed out after ")
		}
	}
	o.output = text.String()
	for pkg := range failed { // if a process died, its test may have no verdict
		blamed := slices.ContainsFunc(o.failed, func(f string) bool { return strings.HasPrefix(f, pkg+": ") })
		for key := range running {
			if !blamed && strings.HasPrefix(key, pkg+": ") {
				o.failed = append(o.failed, key)
			}
		}
		if !slices.ContainsFunc(o.failed, func(f string) bool { return strings.HasPrefix(f, pkg+": ") }) {
			o.failed = append(o.failed, pkg+": ")
		}
	}
	slices.Sort(o.failed)
	switch {
	case o.state == unbuilt:
	case r.cut:
		o.state = cut
	case timedOut:
		o.state = hung
	case len(o.failed) > 0:
		o.state = red
	case r.err != nil:
		o.state = unbuilt // the go command itself failed: nothing was tested
	default:
		o.state = green
	}
	return o
}

// simulation is the layer of seeds: one command that names the seed and the check of a
// violation and then has an exit code other than 0.
type simulation struct {
	args  []string
	limit time.Duration
}

func (*simulation) name() string { return "sim" }

func (l *simulation) run(ctx context.Context, dir string, _ *mutation, _ []string) outcome {
	return judgeSeeds(command{dir: dir, limit: l.limit}.run(ctx, l.args[0], l.args[1:]...))
}

// The simulation's output for a violation, and its last line.
var (
	violation = regexp.MustCompile(`(?m)^sim: seed (\d+): VIOLATION of ([^:\n]+)`)
	seedsDone = regexp.MustCompile(`(?m)^sim: seeds \d+ to \d+: (\d+) seeds`)
)

// judgeSeeds reads the simulation's output. No other code knows its format. A
// sweep begins with seed 1 and stops at the first violation.
func judgeSeeds(r ran) outcome {
	o := outcome{took: r.took, output: string(r.out)}
	if m := seedsDone.FindSubmatch(r.out); m != nil {
		o.seeds, _ = strconv.Atoi(string(m[1])) // only digits match; a number that is too large becomes 0
	}
	lowest := 0
	for _, m := range violation.FindAllSubmatch(r.out, -1) {
		if seed, err := strconv.Atoi(string(m[1])); err == nil && (lowest == 0 || seed < lowest) {
			lowest, o.failed = seed, []string{string(m[2])}
		}
	}
	switch {
	case r.cut:
		o.state = cut
	case r.err == nil && o.seeds > 0 && lowest == 0:
		o.state = green
	case r.err != nil && lowest > 0:
		o.state, o.seeds = red, lowest
	default: // it ended without a verdict
		o.state = unbuilt
		o.output = fmt.Sprintf("%v\n%s", r.err, o.output)
	}
	return o
}
