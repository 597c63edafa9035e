// Command buildcost measures what a new checkout costs: the processor time of a build with an empty cache, that of the
// first 'go test ./...' after it, and that of another one after a change of one admin operation. It also prints the
// time to compile, vet, link and run each package.
//
//	go run ./test/buildcost [COMMIT]
//
// It works in a temporary clone with its own build cache, and without GOFLAGS. Downloads of modules do not count.
// A busy machine needs more processor time for the same work, and a test can fail there. The report names such tests.
package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

func main() {
	flag.Usage = func() { fmt.Fprintln(os.Stderr, "usage: go run ./test/buildcost [COMMIT]") }
	log := flag.String("log", "", "run the arguments as a command, and add its time to this file")
	flag.Parse()
	if *log != "" && flag.NArg() > 0 {
		os.Exit(timeStep(*log, flag.Args()))
	}
	if flag.NArg() > 1 {
		flag.Usage()
		os.Exit(2)
	}
	if err := run(cmp.Or(flag.Arg(0), "HEAD")); err != nil {
		fmt.Fprintln(os.Stderr, "buildcost:", err)
		os.Exit(1)
	}
}

func run(commit string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	out, err := exec.CommandContext(ctx, "git", "rev-parse", "--show-toplevel", "--verify", commit+"^{commit}").Output()
	if err != nil {
		return fmt.Errorf("git finds no commit %q here: %w", commit, err)
	}
	root, hash, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	dir, err := os.MkdirTemp("", "buildcost")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }() // it is temporary
	c := checkout{dir}
	if err := c.create(ctx, root, hash); err != nil {
		return err
	}

	fmt.Println("commit", hash)
	if err := c.measure(ctx, "with an empty cache", "build", "-o", "bin/chronik", "./cmd/chronik"); err != nil {
		return err
	}

	// A failed test does not prevent the next measurement.
	first := c.measure(ctx, "after the build", "test", "./...")
	if err := cmp.Or(ctx.Err(), changeOperation(filepath.Join(c.sources(), operationFile))); err != nil {
		return errors.Join(first, err)
	}
	return errors.Join(first, c.measure(ctx, "after a change of an admin operation", "test", "./..."))
}

// operationFile declares admin operations. The first parameter with the tag operationTag is changed.
const (
	operationFile = "internal/client/adminapi/cluster.go"
	operationTag  = `path:"node" min:"`
)

// changeOperation gives the minimum of a parameter a leading zero. The behaviour stays, but the programs differ, so
// the go command cannot use the cached results of their tests.
func changeOperation(file string) error {
	src, err := os.ReadFile(file)
	if err != nil {
		return err
	}

	changed := strings.Replace(string(src), operationTag, operationTag+"0", 1)
	if changed == string(src) {
		return fmt.Errorf("%s has no operation with %s", file, operationTag)
	}
	return os.WriteFile(file, []byte(changed), 0o600)
}

// checkout is a temporary directory with the sources, their build cache and the log of times.
type checkout struct{ dir string }

func (c checkout) sources() string { return filepath.Join(c.dir, "chronik") }

func (c checkout) command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = c.sources()
	// An empty GOFLAGS would let the value of 'go env -w' count.
	cmd.Env = append(cmd.Environ(), "GOCACHE="+filepath.Join(c.dir, "cache"), "GOFLAGS= ", "GOGC=", "CI=")
	return cmd
}

func (c checkout) create(ctx context.Context, root, hash string) error {
	if err := os.Mkdir(c.sources(), 0o700); err != nil {
		return err
	}
	for _, cmd := range []*exec.Cmd{
		c.command(ctx, "git", "clone", "--quiet", "--shared", "--no-checkout", root, "."),
		c.command(ctx, "git", "checkout", "--quiet", hash),
		c.command(ctx, "go", "mod", "download"),
	} {
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w\n%s", cmd, err, out)
		}
	}
	return nil
}

// measure runs a go command and prints its times. The go command starts each tool and each test through this program.
func (c checkout) measure(ctx context.Context, when, verb string, args ...string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}

	// Each measurement begins with an empty log.
	log := filepath.Join(c.dir, "times.log")
	if err := os.WriteFile(log, nil, 0o600); err != nil {
		return err
	}

	timer := fmt.Sprintf("'%s' -log '%s'", self, log)
	flags := []string{verb, "-toolexec", timer}
	if verb == "test" {
		flags = append(flags, "-exec", timer)
	}
	cmd := c.command(ctx, "go", append(flags, args...)...)
	began := time.Now()
	out, failure := cmd.CombinedOutput()
	steps, err := os.ReadFile(log)
	if err := errors.Join(err, ctx.Err()); err != nil {
		return fmt.Errorf("go %s: %w\n%s", verb, errors.Join(failure, err), out)
	}
	total := processorSeconds(cmd.ProcessState)
	fmt.Printf("\ngo %s %s, %s: %.0f s of processor time, in %.0f s\n\n",
		verb, strings.Join(args, " "), when, total, time.Since(began).Seconds())
	if err := printTimes(os.Stdout, string(steps), total); err != nil {
		return err
	}
	if failure != nil {
		return fmt.Errorf("go %s, %s: %w\n%s", verb, when, failure, failures(out))
	}
	return nil
}

// failures returns the lines of a go command that name failed tests and packages, or all lines if there are none.
func failures(out []byte) []byte {
	var named []byte
	for line := range bytes.Lines(out) {
		if bytes.HasPrefix(bytes.TrimPrefix(line, []byte("--- ")), []byte("FAIL")) {
			named = append(named, line...)
		}
	}
	if named == nil {
		return out
	}
	return named
}
