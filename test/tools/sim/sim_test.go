package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/testkit"
	"chronik/test/tools/sim/machine"
)

// small is the test guest of package machine, which is compiled once.
var small *machine.Guest

func TestMain(m *testing.M) {
	code := m.Run()
	if small != nil {
		if err := small.Close(); err != nil {
			panic(err)
		}
	}
	if err := goleak.Find(); err != nil {
		panic(err)
	}
	os.Exit(code)
}

// simulate runs the command with args over the small guest.
func simulate(t *testing.T, args ...string) (string, error) {
	t.Helper()
	o, err := parse(args, os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	if small == nil {
		if small, err = machine.Build(t.Context(), ".", "./machine/testdata/guest"); err != nil {
			t.Fatal(err)
		}
	}
	s := &sim{options: o, exec: small.Run, out: &out}
	if o.single {
		err = s.one(t.Context())
	} else {
		err = s.sweep(t.Context())
	}
	return out.String(), err
}

func TestFull_Sweep(t *testing.T) {
	testkit.Full(t)
	out, err := simulate(t, "-n", "23", "-steps", "4", "-check", "5", "--", "-mode", "mixed")
	if err != nil {
		t.Fatal(err, out)
	}
	if !strings.Contains(out, "seeds 1 to 23: 23 seeds, 92 events") ||
		!strings.Contains(out, "crash 46, cut 23, wipe 23;") ||
		!strings.Contains(out, "4 run twice, 0 violations") {
		t.Error(out)
	}
	out, err = simulate(t, "-from", "24", "-n", "2", "--", "-mode", "violation")
	if !errors.Is(err, errViolation) || !strings.Contains(out, "seed 24: VIOLATION of agreement") {
		t.Error(err, out)
	}
}

// TestFull_TooFewSeeds checks -least for a sweep that the time limit ends, and for a complete one.
func TestFull_TooFewSeeds(t *testing.T) {
	testkit.Full(t)
	out, err := simulate(t, "-n", "3", "-steps", "4", "-least", "3", "--", "-mode", "mixed")
	if err != nil || strings.Contains(out, "TOO FEW") {
		t.Error(err, out)
	}
	o, err := parse([]string{"-n", "3", "-least", "3", "-workers", "1", "-for", "10ms"}, os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	var short bytes.Buffer
	s := &sim{options: o, out: &short, exec: func(_ context.Context, a machine.Args) (machine.Result, error) {
		time.Sleep(300 * time.Millisecond) // longer than the time limit for starting seeds
		return machine.Result{Seed: a.Seed}, nil
	}}
	if err := s.sweep(t.Context()); !errors.Is(err, errTooFew) ||
		!strings.Contains(short.String(), "were run to their end, -least asks for 3\n") {
		t.Error(err, short.String())
	}
	if _, err := parse([]string{"-n", "3", "-least", "4"}, io.Discard); err == nil {
		t.Error("more than there are")
	}
}

// TestCounterStaysZero checks that a sweep with -least fails if a counter is 0 in all seeds.
func TestCounterStaysZero(t *testing.T) {
	for seeds, want := range map[string]error{"2": errTooFew, "3": nil} {
		o, err := parse([]string{"-n", seeds, "-least", seeds}, os.Stderr)
		if err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		s := &sim{options: o, out: &out, exec: func(_ context.Context, a machine.Args) (machine.Result, error) {
			return machine.Result{Seed: a.Seed, Counts: map[string]int64{"placed bytes": int64(a.Seed / 3)}}, nil
		}}
		err = s.sweep(t.Context())
		if !errors.Is(err, want) || strings.Contains(out.String(), "none had any placed bytes") != (want != nil) {
			t.Error(seeds, err, out.String())
		}
	}
}

// TestFull_ViolationIsReduced has a guest that fails with at least 37 steps and the faults 1 and 6.
func TestFull_ViolationIsReduced(t *testing.T) {
	testkit.Full(t)
	out, err := simulate(t, "-n", "50", "-steps", "400", "-workers", "3", "--", "-mode", "violation", "-need", "37")
	if !errors.Is(err, errViolation) {
		t.Error(err)
	}
	want := " -steps 37 -skip 0,2,3,4,5,7 -- -mode violation -need 37\n"
	if !strings.Contains(out, "VIOLATION of agreement: as asked") ||
		!strings.Contains(out, "steps 400 to 37, faults 8 to 2") || !strings.HasSuffix(out, want) {
		t.Fatal(out)
	}
	// The printed command fails, as printed.
	words := strings.Fields(out[strings.LastIndex(out, "./test/tools/sim")+len("./test/tools/sim"):])
	out, err = simulate(t, words...)
	if !errors.Is(err, errViolation) || !strings.Contains(out, "VIOLATION of agreement") {
		t.Error(err, out)
	}
}

// TestFull_CrashIsReduced has a guest that panics: it has no result, but its plan is known.
func TestFull_CrashIsReduced(t *testing.T) {
	testkit.Full(t)
	out, err := simulate(t, "-seed", "9", "-steps", "100", "-minimise", "1m", "--", "-mode", "panic")
	if !errors.Is(err, errViolation) ||
		!strings.Contains(out, "VIOLATION of crash: exit code 2 without a result: panic: broken at 100") ||
		!strings.HasSuffix(out, "-seed 9 -steps 1 -skip 0,1,2,3,4,5,6,7 -- -mode panic\n") {
		t.Error(err, out)
	}
}

// TestReducer checks that all unnecessary faults are skipped, whatever their order, and that another
// violation is not taken for the original one.
func TestReducer(t *testing.T) {
	for _, needed := range [][]int{{}, {0}, {19}, {3, 4}, {0, 10, 19}, {1, 2, 3, 5, 8, 13}} {
		run := func(_ context.Context, a machine.Args) (machine.Result, error) {
			r := machine.Result{Faults: make([]string, 20), Counts: map[string]int64{"nodes": 5}}
			if i := slices.Index(a.Flags, "-nodes"); i >= 0 && a.Flags[i+1] == "3" {
				r.Violation = &machine.Violation{Check: "other"}
				return r, nil
			}
			left := kept(r, a.Skip)
			if a.Steps >= 25 && !slices.ContainsFunc(needed, func(i int) bool { return !slices.Contains(left, i) }) {
				r.Violation = &machine.Violation{
					Check: machine.Crash, Detail: "panic: at " + string(rune('0'+len(left)%10)) + "\nand more",
				}
			}
			return r, nil
		}
		a := machine.Args{Seed: 1, Steps: 1000, Flags: []string{"-x"}}
		r, _ := run(t.Context(), a)
		d := &reducer{run: run, workers: 4, args: a, result: r}
		d.reduce(t.Context())
		if got := kept(d.result, d.args.Skip); !slices.Equal(got, needed) || d.args.Steps != 25 ||
			!slices.Equal(d.args.Flags, []string{"-x", "-nodes", "4"}) {
			t.Errorf("needed %v: left %v of %d steps, %v, after %d runs", needed, got, d.args.Steps, d.args.Flags,
				d.tried)
		}
	}
}

// TestFewerStepsPlanNoOthers checks that faults beyond the fewer steps are skipped by name.
func TestFewerStepsPlanNoOthers(t *testing.T) {
	r := machine.Result{Faults: []string{"kill at=49 node=1", "cut", "flip at=50 n=7", "wipe at=149"}}
	if got := later(r, 50); !slices.Equal(got, []int{2, 3}) {
		t.Error(got)
	}
}

// TestDeterminismIsChecked checks that a run with another trace the second time is a violation,
// which is reduced by running every candidate twice.
func TestDeterminismIsChecked(t *testing.T) {
	o, err := parse([]string{"-n", "10", "-steps", "100", "-check", "4"}, os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	var n atomic.Uint64
	s := &sim{options: o, out: &out, exec: func(_ context.Context, a machine.Args) (machine.Result, error) {
		r := machine.Result{Seed: a.Seed, Steps: a.Steps, Hash: "same"}
		if a.Seed == 8 && a.Steps > 12 {
			r.Trace = n.Add(1)
		}
		return r, nil
	}}
	if err := s.sweep(t.Context()); !errors.Is(err, errViolation) {
		t.Error(err)
	}
	if !strings.Contains(out.String(), "seed 8: VIOLATION of determinism") ||
		!strings.HasSuffix(out.String(), "-seed 8 -steps 13\n") {
		t.Error(out.String())
	}
}
