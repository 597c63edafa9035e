// Command mutation breaks Chronik on purpose, one patch at a time, and asks each layer of tests whether it notices.
// Each patch is a realistic bug, and is applied to a copy of the tree. AREA.patches has those of one area. A patch
// begins with the line "Mutation: NN-name". Its description and the output of 'git diff' follow.
//
//	patch ──▶ copy of the tree ──▶ package tests ──▶ simulation ──▶ power cuts ──▶ real processes
//	                               each layer reports: caught or not, by which test, after how long
//
// A layer counts only if it passes on the unchanged tree in the same run. A
// bug counts as caught only if the failed test fails again. If a patch does not apply or does not
// compile, it tests nothing, and the run ends. The exit code is 1 if no layer catches a mutation.
//
// The patches are written by hand: bugs that a good engineer could write and a reviewer could miss. They show
// which layer notices which kind of bug, and whether a test was weakened later. A tool that changes every
// operator makes mostly trivial mutants, and none that comes from a misunderstanding. A change of code that a
// patch touches must update the patch.
//
//	go run ./test/mutation                    all of them, all layers
//	go run ./test/mutation -only 07,12 -layers packages,crash
//	go run ./test/mutation -only raft,cluster -layers packages -jobs 4
//
// Results are kept in tmp/mutation.tsv as they come, so that a run can be continued layer by layer. At the end the
// command prints them as a Markdown table.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// layerNames are all layers in order of cost.
var layerNames = []string{"packages", "sim", "crash", "chaos"}

type options struct {
	only, layers []string
	seeds, jobs  int
	sim          string
	results, dir string
	limit        time.Duration
}

func main() {
	o := options{dir: "test/mutation"}
	only := flag.String("only", "", "numbers of mutations or names of areas, with commas; empty: all")
	layers := flag.String("layers", strings.Join(layerNames, ","), "layers to ask, with commas")
	flag.IntVar(&o.seeds, "seeds", 50, "seeds for the simulation")
	flag.IntVar(&o.jobs, "jobs", 1, "mutations that are tried at a time; real processes need a quiet machine")
	flag.StringVar(&o.sim, "sim", "go run ./test/sim -n {seeds} -minimise 0 -check 0", "the simulation's command")
	flag.DurationVar(&o.limit, "limit", 5*time.Minute,
		"time limit of a package's tests, twice that for crash and chaos")
	flag.StringVar(&o.results, "results", "tmp/mutation.tsv", "the file that keeps the results of earlier runs")
	flag.Parse()
	o.only, o.layers = list(*only), list(*layers)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "mutation:", err)
		stop()
		os.Exit(1) //nolint:gocritic // stop was called above
	}
}

func list(s string) []string {
	return slices.DeleteFunc(strings.Split(s, ","), func(p string) bool { return p == "" })
}

func run(ctx context.Context, o options) (err error) {
	if _, err := os.Stat("go.mod"); err != nil {
		return errors.New("run it in the module's root directory")
	}
	all, err := readMutations(o.dir, nil)
	if err != nil {
		return err
	}
	ms, err := readMutations(o.dir, o.only)
	if err != nil {
		return err
	}
	rs, err := readResults(o.results)
	if err != nil {
		return err
	}
	rs = current(all, rs)
	dir, err := os.MkdirTemp("", "chronik-mutation-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	unchanged := filepath.Join(dir, "unchanged")
	if err := copyTree(".", unchanged); err != nil {
		return err
	}
	var keeping sync.Mutex
	t := &tester{
		dir: unchanged, commit: commit(), say: func(format string, args ...any) { fmt.Printf(format+"\n", args...) },
		keep: func(r result) error {
			keeping.Lock()
			defer keeping.Unlock()
			if r.verdict != invalid {
				rs = merge(rs, r)
			}
			return writeResults(o.results, rs)
		},
	}
	if t.layers, err = o.make(ms); err != nil {
		return err
	}
	if err := t.baseline(ctx); err != nil {
		return err
	}
	news, err := t.tryAll(ctx, ms, max(o.jobs, 1), dir)
	if err != nil {
		return err
	}
	fmt.Println(table(all, rs))
	return judge(ms, news, rs)
}

// judge checks that every mutation is caught, in this run or in an earlier one of another layer.
func judge(ms []mutation, news, rs []result) error {
	if left := uncaught(ms, append(slices.Clone(rs), news...)); len(left) > 0 {
		return fmt.Errorf("%d of %d mutations are not caught:\n  %s", len(left), len(ms), strings.Join(left, "\n  "))
	}
	fmt.Printf("%d of %d mutations are caught\n", len(ms), len(ms))
	return nil
}

// make returns the selected layers.
func (o *options) make(ms []mutation) ([]layer, error) {
	var all []string
	for i := range ms {
		all = append(all, ms[i].packages()...)
	}
	slices.Sort(all)
	all = slices.Compact(all)
	one := func(pkg string) func(*mutation) []string { return func(*mutation) []string { return []string{pkg} } }
	long := []string{"CHRONIK_TEST_LONG=1"}
	var ls []layer
	for _, name := range o.layers {
		switch name {
		case "packages":
			ls = append(ls, &goTests{
				title: name, of: (*mutation).packages, all: all, env: long, limit: o.limit,
				quick: true,
			})
		case "sim":
			if _, err := os.Stat("test/sim"); err != nil {
				return nil, fmt.Errorf("layer sim: %w", err)
			}
			args := strings.Fields(strings.ReplaceAll(o.sim, "{seeds}", fmt.Sprint(o.seeds)))
			ls = append(ls, &simulation{args: args, limit: max(10*time.Minute, time.Duration(o.seeds)*10*time.Second)})
		case "crash":
			ls = append(ls, &goTests{
				title: name,
				of:    one("./test/crash"),
				all:   []string{"./test/crash"},
				env:   long,
				limit: 2 * o.limit,
				quick: true,
			})
		case "chaos":
			ls = append(ls, &goTests{
				title: name, of: one("./test/chaos"), all: []string{"./test/chaos"}, pattern: "^TestNemeses$",
				env: []string{"CHRONIK_ROUNDS=8", "CHRONIK_SEED=1"}, limit: 2 * o.limit,
			})
		default:
			return nil, fmt.Errorf("no layer %q; there are %s", name, strings.Join(layerNames, ", "))
		}
	}
	return ls, nil
}

// commit names the tree: the last commit, with a + if files differ from it.
func commit() string {
	out, err := exec.Command("git", "rev-parse", "--short=10", "HEAD").Output()
	if err != nil {
		return "unknown"
	}
	c := strings.TrimSpace(string(out))
	dirty, err := exec.Command("git", "status", "--porcelain", "--", "internal", "cmd", "test").Output()
	if err != nil || len(dirty) > 0 {
		c += "+"
	}
	return c
}
