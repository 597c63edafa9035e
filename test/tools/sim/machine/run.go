package machine

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Args describe one run. Runs of the same guest with equal Seed, Steps, Skip and
// Flags are equal to the byte.
type Args struct {
	Seed  uint64
	Steps int
	// Skip holds the indexes of the planned faults that do not happen.
	Skip []int
	// Flags are further arguments of the guest.
	Flags []string
	// Log, if not nil, receives the guest's output as it is printed.
	Log io.Writer `json:"-"`
	// Virtual limits the run's virtual time, CPU its processor time, in whole seconds. Zero means DefaultVirtual and
	// DefaultCPU. Real time has no limit, because it depends on the load of the machine.
	Virtual, CPU time.Duration
}

// flags returns the guest's arguments.
func (a Args) flags() []string {
	out := []string{"-seed", strconv.FormatUint(a.Seed, 10), "-steps", strconv.Itoa(a.Steps)}
	if len(a.Skip) > 0 {
		out = append(out, "-skip", JoinInts(a.Skip))
	}
	return append(out, a.Flags...)
}

// JoinInts writes indexes in the format of the guest's and the command's -skip.
func JoinInts(ints []int) string {
	parts := make([]string, len(ints))
	for i, n := range ints {
		parts[i] = strconv.Itoa(n)
	}
	return strings.Join(parts, ",")
}

// A Violation names the check that failed, and the details. A run without a result
// has a violation of one of the host's checks: see Crash and Hung.
type Violation struct {
	Check  string `json:"check"`
	Detail string `json:"detail"`
}

// The checks of the host.
const (
	// Crash: the guest panicked, ran out of memory, or ended without a result.
	Crash = "crash"
	// Hung: the guest passed the limit of virtual time or of processor time.
	Hung = "hung"
)

// A Result is the result of a run. The fields with JSON names are the guest's report.
type Result struct {
	Seed  uint64 `json:"seed"`
	Steps int    `json:"steps"`
	// Hash is the guest's own hash of its observations.
	Hash   string `json:"hash"`
	Events int64  `json:"events"`
	// Virtual is the virtual time of the measured part of the run.
	Virtual time.Duration `json:"virtual_ns"`
	// Faults are the kinds of the planned faults, skipped ones included, in order.
	Faults    []string         `json:"faults"`
	Violation *Violation       `json:"violation"`
	Counts    map[string]int64 `json:"counts"`

	// Trace is a hash of everything that the guest printed. Equal runs have equal traces.
	Trace uint64 `json:"-"`
	// Wall is the real time that the run took.
	Wall time.Duration `json:"-"`
	// Output is the end of the guest's output, Stderr the beginning of that of its runtime.
	Output []byte `json:"-"`
	Stderr []byte `json:"-"`
}

const (
	keepHead   = 64 << 10
	keepOutput = 1 << 20
	keepStderr = 64 << 10
	detailSize = 2000
)

// outOfCPU begins the runtime's message at the limit of processor time.
const outOfCPU = "SIGXCPU: "

// Limits of a run.
const (
	DefaultVirtual = 24 * time.Hour
	DefaultCPU     = 10 * time.Minute // ends an endless loop; a seed with many kinds of clients needs up to two minutes
	memoryLimit    = 4 << 30          // the guest's data; its program text and stacks need little
)

// environment is the complete environment of every guest. One thread runs one goroutine after another.
var environment = []string{"GOMAXPROCS=1", "GODEBUG=asyncpreemptoff=1", "GOTRACEBACK=all"}

// Run runs the guest once, in its own process. An error means that there is no result, because ctx ended or the process
// did not start. Errors of the guest are Violations.
func (g *Guest) Run(ctx context.Context, a Args) (Result, error) {
	began := time.Now()
	if a.Virtual == 0 {
		a.Virtual = DefaultVirtual
	}
	if a.CPU == 0 {
		a.CPU = DefaultCPU
	}
	trace := fnv.New64a()
	stdout, stderr := &tail{max: keepOutput, also: a.Log, trace: trace}, &tail{max: keepStderr, trace: io.Discard}
	cmd := exec.CommandContext(ctx, g.path())
	cmd.Args = append([]string{fmt.Sprintf("%d %d", a.Seed, a.Virtual)}, a.flags()...)
	cmd.Dir = "/" // the guest reads that, too
	cmd.Env, cmd.Stdout, cmd.Stderr = environment, stdout, stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // only this process handles an interrupt
	err := cmd.Start()
	if err == nil {
		err = errors.Join(limit(cmd.Process.Pid, a.CPU), exited(cmd.Wait()))
	}
	if ctx.Err() != nil {
		return Result{}, ctx.Err()
	}
	if err != nil {
		return Result{}, fmt.Errorf("machine: %w", err)
	}
	r := Result{Seed: a.Seed, Steps: a.Steps, Output: stdout.bytes(), Stderr: stderr.bytes()}
	if len(r.Stderr) == keepStderr { // the reason comes first, and the stacks of many goroutines follow
		r.Stderr = stderr.head
	}
	state := cmd.ProcessState
	switch why := crashText(string(r.Stderr)); {
	case bytes.Contains(r.Stderr, []byte("fatal error: "+timeIsOver)):
		r.Violation = &Violation{Hung, fmt.Sprintf("still running after %v of virtual time", a.Virtual)}
	case strings.HasPrefix(why, outOfCPU), state.ExitCode() < 0 && state.UserTime()+state.SystemTime() >= a.CPU:
		r.Violation = &Violation{Hung, fmt.Sprintf("still computing after %v: %s", a.CPU, why)}
	default:
		r.report(state.ExitCode(), r.Output, r.Stderr)
	}
	r.Trace, r.Wall = trace.Sum64(), time.Since(began)
	if r.Faults == nil {
		r.Faults = planned(stdout.head)
	}
	return r, nil
}

// exited returns the errors of exec.Cmd.Wait, except that the process failed.
func exited(err error) error {
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		return nil
	}
	return err
}

// Prefixes of the guest's lines that are for the host.
const (
	planPrefix   = "PLAN " // then the names of the planned faults, as JSON
	resultPrefix = "RESULT "
)

// planned returns the faults of the guest's plan. It prints them first, so that they
// are known even if the run has no result.
func planned(head []byte) []string {
	for line := range bytes.Lines(head) {
		if text, ok := bytes.CutPrefix(line, []byte(planPrefix)); ok {
			var names []string
			_ = json.Unmarshal(text, &names) // an error only leads to a shorter list of faults
			return names
		}
	}
	return nil
}

// report reads the guest's last line. Exit code 0 without a
// violation and 1 with one are the two regular ends.
func (r *Result) report(code int, stdout, stderr []byte) {
	seed, steps := r.Seed, r.Steps
	text := strings.TrimRight(string(stdout), "\n")
	line, ok := strings.CutPrefix(text[strings.LastIndexByte(text, '\n')+1:], resultPrefix)
	var unreadable error
	if ok {
		unreadable = json.Unmarshal([]byte(line), r)
		r.Seed, r.Steps = seed, steps
	}
	switch {
	case unreadable != nil:
		r.Violation = &Violation{Crash, fmt.Sprintf("result line: %v: %s", unreadable, lastOf(line, detailSize))}
	case ok && code == 0 && r.Violation == nil, ok && code == 1 && r.Violation != nil:
	case ok && code <= 1:
		r.Violation = &Violation{
			Crash, fmt.Sprintf("exit code %d does not fit the result %s", code, lastOf(line, detailSize)),
		}
	default:
		r.Violation = &Violation{
			Crash, fmt.Sprintf("exit code %d without a result: %s", code, crashText(string(stderr))),
		}
	}
}

// crashText extracts the reason and the place from the output of Go's runtime.
func crashText(stderr string) string {
	for _, start := range []string{"panic: ", "fatal error: ", outOfCPU, "runtime: "} {
		if i := strings.Index("\n"+stderr, "\n"+start); i >= 0 {
			return firstOf(stderr[i:], detailSize)
		}
	}
	return lastOf(stderr, detailSize)
}

func firstOf(s string, n int) string {
	return strings.TrimSpace(s[:min(n, len(s))])
}

func lastOf(s string, n int) string {
	return strings.TrimSpace(s[max(0, len(s)-n):])
}

// A tail keeps the first keepHead bytes written to it and the last max, and passes
// everything on.
type tail struct {
	max   int
	head  []byte
	buf   []byte
	also  io.Writer
	trace io.Writer
}

func (t *tail) Write(p []byte) (int, error) {
	_, _ = t.trace.Write(p) // a hash does not fail
	t.head = append(t.head, p[:min(len(p), keepHead-len(t.head))]...)
	t.buf = append(t.buf, p...)
	if len(t.buf) > 2*t.max {
		t.buf = append(t.buf[:0], t.buf[len(t.buf)-t.max:]...)
	}
	if t.also != nil {
		_, _ = t.also.Write(p) // an error in writing the log does not change the run
	}
	return len(p), nil
}

func (t *tail) bytes() []byte {
	return t.buf[max(0, len(t.buf)-t.max):]
}
