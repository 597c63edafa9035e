package machine

import (
	"bytes"
	"context"
	_ "embed" // the text of clock
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// A change replaces a part of one file of Go's runtime that occurs exactly once.
type change struct{ file, old, by string }

// clock replaces the runtime's file for the build tag faketime, which the Go playground uses.
//
//go:embed patch/clock.go.txt
var clock []byte

const clockFile = "time_fake.go"

var changes = []change{
	// All randomness comes from the seed, and from one stream for all threads.
	{"rand.go", "globalRand.state.Init(*seed)", "simStart(seed)\n\tglobalRand.state.Init(*seed)"},
	{"rand.go", "mp := getg().m\n\tc := &mp.chacha8", "mp := &m0\n\tc := &mp.chacha8"},
	{"rand.go", "mp := getg().m\n\t// Implement wyrand", "mp := &m0\n\t// Implement wyrand"},
	{"rand.go", "mp := getg().m\n\t\t// Implement wyrand", "mp := &m0\n\t\t// Implement wyrand"},
	{"rand.go", "mp.cheaprand = uint32(rand())", "mp.cheaprand = uint32(bootstrapRand())"},
	{"rand.go", "mp.cheaprand64 = rand()", "mp.cheaprand64 = bootstrapRand()"},
	{
		"vgetrandom_linux.go", "if vgetrandomAlloc.stateSize == 0 {",
		"if true {\n\t\treturn simRandom(p), true\n\t}\n\tif vgetrandomAlloc.stateSize == 0 {",
	},
	// There is one thread. No other one preempts goroutines, and none takes over while packages are initialized.
	{"proc.go", `const haveSysmon = GOARCH != "wasm"`, "const haveSysmon = false"},
	{"proc.go", "getg().m.lockedInt++\n\tdolockOSThread()", "getg().m.lockedInt++"},
	// Before each step of the clock, the runtime looks for a deadlock among all goroutines. With twelve nodes, that
	// took most of the time. It still reports a deadlock when no timer is left.
	{"proc.go", "grunning := 0\n\tforEachG(", "grunning := 1\n\t_ = ("},
	// At its limit of processor time, a program prints the stacks of its goroutines.
	{"sigtab_linux_generic.go", `{_SigNotify, "SIGXCPU:`, `{_SigNotify + _SigThrow, "SIGXCPU:`},
	{
		"proc.go", "\t\t\tfaketime = when\n",
		"\t\t\tfaketime = when\n\t\t\tif when > simLimit {\n\t\t\t\tunlock(&sched.lock)\n\t\t\t\tthrow(\"" +
			timeIsOver + "\")\n\t\t\t}\n",
	},
}

// timeIsOver is the runtime's message at the limit of virtual time.
const timeIsOver = "the virtual time is over"

// A Guest is a program that runs deterministically. Its runs may be active at the same time.
type Guest struct{ dir string }

// Build compiles the command pkg (an import path, or ./test/tools/sim/guest) of the module in dir. Thanks to the go command's
// cache only the first build is slow.
func Build(ctx context.Context, dir, pkg string) (*Guest, error) {
	tmp, err := os.MkdirTemp("", "chronik-sim-")
	if err != nil {
		return nil, fmt.Errorf("machine: %w", err)
	}
	g := &Guest{tmp}
	overlay, err := writeOverlay(ctx, dir, tmp)
	if err == nil {
		_, err = goCommand(ctx, dir, "build", "-trimpath", "-buildvcs=false", "-ldflags=-w",
			"-tags=faketime,integration", "-overlay="+overlay, "-o", g.path(), pkg)
	}
	if err != nil {
		return nil, errors.Join(err, g.Close())
	}
	return g, nil
}

// Close removes the guest. No run may be active.
func (g *Guest) Close() error { return os.RemoveAll(g.dir) }

// path always has the same length. The guest reads it, and another size of that allocation gives another run.
func (g *Guest) path() string {
	return filepath.Join(g.dir, "guest"+strings.Repeat("_", max(0, 120-len(g.dir))))
}

// writeOverlay writes the changed files of the runtime into tmp, and the file for the -overlay flag that lists them.
func writeOverlay(ctx context.Context, dir, tmp string) (string, error) {
	root, err := goCommand(ctx, dir, "env", "GOROOT")
	if err != nil {
		return "", err
	}
	runtime := filepath.Join(string(bytes.TrimSpace(root)), "src", "runtime")
	texts := map[string]string{clockFile: string(clock)}
	for _, c := range changes {
		text, ok := texts[c.file]
		if !ok {
			b, err := os.ReadFile(filepath.Join(runtime, c.file))
			if err != nil {
				return "", fmt.Errorf("machine: %w", err)
			}
			text = string(b)
		}
		if n := strings.Count(text, c.old); n != 1 {
			return "", fmt.Errorf("machine: this version of Go has %d times %q in runtime/%s: change package machine",
				n, c.old, c.file)
		}
		texts[c.file] = strings.Replace(text, c.old, c.by, 1)
	}
	replace := map[string]string{}
	for name, text := range texts {
		to := filepath.Join(tmp, name)
		if err := os.WriteFile(to, []byte(text), 0o600); err != nil {
			return "", fmt.Errorf("machine: %w", err)
		}
		replace[filepath.Join(runtime, name)] = to
	}
	list, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", fmt.Errorf("machine: %w", err)
	}
	to := filepath.Join(tmp, "overlay.json")
	return to, os.WriteFile(to, list, 0o600)
}

// goCommand runs the go command in dir. Without cgo a program has only the threads that Go's runtime starts. The
// caller's GOFLAGS do not count: libraries read them from the build information, which would change each run. Errors
// contain the command's output.
func goCommand(ctx context.Context, dir string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOWORK=off", "GOFLAGS=-gcflags=all=-dwarf=false")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("machine: go %s: %w\n%s", args[0], err, bytes.TrimSpace(stderr.Bytes()))
	}
	return out, nil
}
