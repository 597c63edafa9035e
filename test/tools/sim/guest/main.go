//go:build integration

// Command guest is one simulated run: whole nodes, their disks, the network between them, clients, faults and
// checks, in one program. Package machine compiles it, and gives it its time and its randomness. The seed determines
// everything.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
	"strconv"
	"strings"

	"chronik/test/lib/operator"
)

func main() {
	var opt options
	flag.Uint64Var(&opt.seed, "seed", 1, "the run's seed")
	flag.IntVar(&opt.steps, "steps", defaultSteps, "steps of virtual time before everything is mended")
	flag.IntVar(&opt.nodes, "nodes", 0, "nodes; 0: as the seed says")
	flag.Func("replicas", "replication factor of the topics: 2 or 3; otherwise as the seed says", opt.setFactor)
	skip := flag.String("skip", "", "numbers of faults to leave out, with commas between")
	always := flag.String("always", "",
		"optional parts that every seed has, with commas between: racks, outage, consumers, classic, shares, tiers, "+
			"no-dead-letters, streams, clone, cleaning, growth, risk, store-risk, drill, old-peers, "+
			"budgets, crowded, memory, operator, overload, degraded, full-load, layout, backfill, compaction, transactions, "+
			"signals, corruption, restarts, copies, witness-leads, undone, other-sizes, stays-full, "+
			"full-witness, few-files, erasure")
	flag.IntVar(&opt.storedMiB, "stored", 24, "MiB of old records in the part restarts")
	flag.Func("plan", "rounds of the operator, such as retry+kill,restore+flip", func(text string) (err error) {
		opt.plan, err = operator.ParsePlan(text)
		return err
	})
	opt.overload.addFlags()
	opt.degraded.addFlags()
	opt.signals.addFlags()
	flag.Func("during", "faults during the backfill, such as lag-follower,wipe-leader; none: no fault", opt.setDuring)
	flag.Parse()
	opt.always = strings.Split(*always, ",")
	opt.skip = map[int]bool{}
	for _, s := range strings.Split(*skip, ",") {
		if n, err := strconv.Atoi(s); err == nil {
			opt.skip[n] = true
		}
	}
	// Rare garbage collection is faster, and a run is short.
	debug.SetGCPercent(400)
	// The log is always written, because without it the run would differ. The host drops it.
	opt.log = slog.New(slog.NewTextHandler(os.Stdout, nil))
	w := newWorld(opt)
	show("PLAN", w.faults())
	w.run()
	show("RESULT", w.result())
	if w.violation != nil {
		os.Exit(1)
	}
}

// show prints a line for the host.
func show(word string, v any) {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	fmt.Printf("%s %s\n", word, b)
}
