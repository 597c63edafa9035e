// Command mutation breaks Chronik on purpose, one patch at a time, and asks each layer of tests whether it notices.
// Each patch is a realistic bug, and is applied to a copy of the tree. AREA.patches has those of one area. A patch
// begins with the line "Mutation: NN-name". Its description and the output of 'git diff' follow.
//
//	patch ──▶ copy of the tree ──▶ package tests ──▶ simulation ──▶ power cuts ──▶ real processes
//	                               the first layer that catches the bug names the test
//
// A bug counts as caught only if the failed test fails again, and then passes on the unchanged tree. A patch that does
// not apply ends the run. The exit code is 1 if no layer catches a mutation, or if one does not compile.
//
// The patches are written by hand: bugs that a good engineer could write and a reviewer could miss. They show
// which layer notices which kind of bug, and whether a test was weakened later. A tool that changes every
// operator makes mostly trivial mutants, and none that comes from a misunderstanding.
//
// A change of code that a patch touches must update the patch. So there are patches only for bugs that lose, corrupt or
// duplicate acknowledged data, break a transaction, or let someone act without the right. For any other rule, break
// the code once and watch its test fail.
//
//	go run ./test/tools/mutation                    all of them
//	go run ./test/tools/mutation -only 07,10 -layers crash
//	go run ./test/tools/mutation -only raft,cluster -layers packages
//	go run ./test/tools/mutation -sample 2 -seed TEXT
package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

// layerNames are all layers in order of cost.
var layerNames = []string{"packages", "sim", "crash", "chaos"}

type options struct {
	only, layers []string
	seeds        int
	parts        string
	sample       int
	seed         string
	limit        time.Duration
}

func main() {
	var o options
	only := flag.String("only", "", "numbers of mutations or names of areas, with commas; empty: all")
	layers := flag.String("layers", strings.Join(layerNames, ","), "layers to ask in turn, with commas")
	flag.IntVar(&o.seeds, "seeds", 50, "seeds for the simulation")
	flag.StringVar(&o.parts, "always", "", "parts of the simulation that each seed has, with commas")
	flag.IntVar(&o.sample, "sample", 0, "try only this many of the mutations; 0: all")
	flag.StringVar(&o.seed, "seed", "", "any text, which chooses the sample")
	flag.DurationVar(&o.limit, "limit", 5*time.Minute,
		"time limit of a package's tests, twice that for crash and chaos")
	flag.Parse()
	o.only = list(*only)
	o.layers = list(*layers)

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
	ms, err := readMutations("test/tools/mutation", o.only)
	if err != nil {
		return err
	}
	if o.sample > 0 {
		ms = sample(ms, o.sample, o.seed)
	}
	layers, err := o.make()
	if err != nil {
		return err
	}

	dir, err := os.MkdirTemp("", "chronik-mutation-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := copyTree(".", dir); err != nil {
		return err
	}

	t := &tester{dir: dir, layers: layers, say: func(format string, args ...any) { fmt.Printf(format+"\n", args...) }}
	return t.tryAll(ctx, ms)
}

// sample returns at most n of the mutations. The same seed chooses the same ones.
func sample(ms []mutation, n int, seed string) []mutation {
	ms = slices.Clone(ms)
	random := rand.New(rand.NewChaCha8(sha256.Sum256([]byte(seed))))
	random.Shuffle(len(ms), func(i, k int) { ms[i], ms[k] = ms[k], ms[i] })
	return ms[:min(n, len(ms))]
}

// make returns the selected layers.
func (o *options) make() ([]layer, error) {
	one := func(pkg string) func(*mutation) []string { return func(*mutation) []string { return []string{pkg} } }
	long := []string{"CHRONIK_TEST_LONG=1"}
	var ls []layer
	for _, name := range o.layers {
		switch name {
		case "packages":
			ls = append(ls, &goTests{title: name, of: (*mutation).packages, env: long, limit: o.limit, quick: true})
		case "sim":
			if _, err := os.Stat("test/tools/sim"); err != nil {
				return nil, fmt.Errorf("layer sim: %w", err)
			}
			args := []string{"go", "run", "./test/tools/sim", "-n", fmt.Sprint(o.seeds), "-minimise", "0", "-check", "0"}
			if o.parts != "" {
				args = append(args, "--", "-always", o.parts)
			}
			ls = append(ls, &simulation{args: args, limit: max(10*time.Minute, time.Duration(o.seeds)*10*time.Second)})
		case "crash":
			ls = append(ls, &goTests{
				title: name,
				of:    one("./test/suites/crash"),
				env:   long,
				limit: 2 * o.limit,
				quick: true,
			})
		case "chaos":
			ls = append(ls, &goTests{
				title: name, of: one("./test/suites/chaos"), pattern: "^TestNemeses$",
				env: []string{"CHRONIK_ROUNDS=8", "CHRONIK_SEED=1"}, limit: 2 * o.limit,
			})
		default:
			return nil, fmt.Errorf("no layer %q; there are %s", name, strings.Join(layerNames, ", "))
		}
	}
	return ls, nil
}
