package machine

import (
	"bytes"
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/testkit"
)

// guest is compiled once for all tests.
var guest *Guest

func TestMain(m *testing.M) {
	code := m.Run()
	if guest != nil {
		if err := guest.Close(); err != nil {
			panic(err)
		}
	}
	if err := goleak.Find(); err != nil {
		panic(err)
	}
	os.Exit(code)
}

// build compiles the guest before the first test that needs it.
func build(t *testing.T) *Guest {
	t.Helper()
	testkit.Full(t)
	if guest == nil {
		var err error
		if guest, err = Build(t.Context(), ".", "./testdata/guest"); err != nil {
			t.Fatal(err)
		}
	}
	return guest
}

func run(t *testing.T, a Args, mode string) Result {
	t.Helper()
	if a.Steps == 0 {
		a.Steps = 10
	}
	a.Flags = append([]string{"-mode", mode}, a.Flags...)
	r, err := guest.Run(t.Context(), a)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestFull_SameSeedSameBytes(t *testing.T) {
	build(t)
	seen := map[uint64]string{}
	for seed := range uint64(5) {
		var results [4]Result
		var all sync.WaitGroup
		for i := range results { // in parallel: runs share nothing
			all.Go(func() { results[i] = run(t, Args{Seed: seed}, "mixed") })
		}
		all.Wait()
		for i, r := range results {
			if r.Violation != nil {
				t.Fatalf("seed %d: %+v", seed, r.Violation)
			}
			if !bytes.Equal(r.Output, results[0].Output) || r.Trace != results[0].Trace ||
				r.Virtual != results[0].Virtual || r.Hash != results[0].Hash {
				t.Errorf("seed %d: run %d differs:\n%s\n%s", seed, i, results[0].Output, r.Output)
			}
		}
		seen[results[0].Trace] = results[0].Hash
	}
	hashes := map[string]bool{}
	for _, h := range seen {
		hashes[h] = true
	}
	if len(seen) != 5 || len(hashes) != 5 {
		t.Errorf("5 seeds have %d traces and %d hashes", len(seen), len(hashes))
	}
}

func TestFull_VirtualTime(t *testing.T) {
	build(t)
	for mode, want := range map[string]string{
		"sleep": "1h0m0s 1h0m0s\n",
		"jump":  "0s -25h0m0s\n",
		"busy":  "time went on\n",
	} {
		r := run(t, Args{}, mode)
		if got, _, _ := strings.Cut(string(r.Output), resultPrefix); r.Violation != nil || got != want {
			t.Errorf("%s: %q, want %q; %+v", mode, got, want, r.Violation)
		}
	}
	r := run(t, Args{}, "sleep")
	if r.Virtual < time.Hour || r.Virtual > time.Hour+time.Millisecond {
		t.Errorf("an hour's sleep took %v", r.Virtual)
	}
}

func TestFull_Report(t *testing.T) {
	build(t)
	r := run(t, Args{Seed: 1<<63 + 5, Steps: 7, Skip: []int{0, 3}}, "violation")
	if r.Violation == nil || *r.Violation != (Violation{"agreement", "as asked"}) {
		t.Errorf("violation %+v", r.Violation)
	}
	if r.Seed != 1<<63+5 || r.Steps != 7 {
		t.Errorf("seed %d, steps %d", r.Seed, r.Steps)
	}
	if r.Events != 7 || r.Hash == "" || len(r.Faults) != 8 || r.Counts["nodes"] != 3 {
		t.Errorf("result %+v", r)
	}
	if r := run(t, Args{Skip: []int{6}}, "violation"); r.Violation != nil {
		t.Errorf("without its fault: %+v", r.Violation)
	}
}

// TestFull_BadEnds checks that every run ends and reports how, whatever the guest does.
func TestFull_BadEnds(t *testing.T) {
	build(t)
	for _, c := range []struct {
		mode, check, detail string
		args                Args
	}{
		{mode: "panic", check: Crash, detail: "panic: broken at 10"},
		{mode: "deadlock", check: Crash, detail: "all goroutines are asleep"},
		{mode: "exit", check: Crash, detail: "exit code 7"},
		{mode: "silent", check: Crash, detail: "exit code 0 without a result"},
		{mode: "liar", check: Crash, detail: "exit code 0 does not fit"},
		{mode: "garbage", check: Crash, detail: "result line"},
		{mode: "bomb", check: Crash, detail: "out of memory"},
		{mode: "ask", check: Hung, detail: "still computing after 1s: SIGXCPU", args: Args{CPU: time.Second}},
		{mode: "spin", check: Hung, detail: "still computing after 1s: SIGXCPU", args: Args{CPU: time.Second}},
		{
			mode:   "forever",
			check:  Hung,
			detail: "still running after 10h0m0s of virtual time",
			args:   Args{Virtual: 10 * time.Hour},
		},
	} {
		t.Run(c.mode, func(t *testing.T) {
			t.Parallel()
			r := run(t, c.args, c.mode)
			if r.Violation == nil || r.Violation.Check != c.check || !strings.Contains(r.Violation.Detail, c.detail) {
				t.Errorf("%+v", r.Violation)
			}
			if c.mode == "panic" && len(r.Faults) != 8 {
				t.Errorf("the plan is lost: %v", r.Faults)
			}
		})
	}
}

func TestFull_OutputIsBounded(t *testing.T) {
	build(t)
	var log bytes.Buffer
	r := run(t, Args{Log: &log}, "flood")
	if r.Violation != nil || len(r.Output) > keepOutput || log.Len() < 3*keepOutput {
		t.Errorf("kept %d of %d: %+v", len(r.Output), log.Len(), r.Violation)
	}
	if !bytes.HasSuffix(log.Bytes(), r.Output) {
		t.Error("what is kept is not the end")
	}
}

func TestFull_CancelledRunSaysNothing(t *testing.T) {
	build(t)
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(100*time.Millisecond, cancel)
	if r, err := guest.Run(ctx, Args{Flags: []string{"-mode", "ask"}}); !errors.Is(err, context.Canceled) {
		t.Errorf("%+v, %v", r, err)
	}
}

// TestAnotherGo checks that a Go version whose runtime the changes do not fit is named.
func TestAnotherGo(t *testing.T) {
	changes = append(changes, change{"rand.go", "no such text", ""})
	defer func() { changes = changes[:len(changes)-1] }()
	if _, err := Build(t.Context(), ".", "./testdata/guest"); err == nil ||
		!strings.Contains(err.Error(), `0 times "no such text" in runtime/rand.go`) {
		t.Error(err)
	}
}
