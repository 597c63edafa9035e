package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"chronik/test/tools/sim/machine"
)

const (
	progressEvery = 15 * time.Second
	reduceAtMost  = 3 // at most so many violations of one sweep are reduced
)

// sums adds up the results of runs.
type sums struct {
	seeds, violations, twice int
	events                   int64
	virtual                  time.Duration
	faults                   map[string]int64
	counts                   map[string]int64
}

// add counts r. A planned fault counts only if the guest reports that it began, because the run may have ended before.
func (t *sums) add(r machine.Result) {
	if t.faults == nil {
		t.faults, t.counts = map[string]int64{}, map[string]int64{}
	}
	t.seeds++
	t.events += r.Events
	t.virtual += r.Virtual
	if r.Violation != nil {
		t.violations++
	}
	kinds := map[string]bool{}
	for _, name := range r.Faults {
		kind, _, _ := strings.Cut(name, " ")
		kinds[kind] = true
	}
	for kind := range kinds {
		if n := r.Counts["fault "+kind]; n > 0 {
			t.faults[kind] += n
		}
	}
	for name, n := range r.Counts {
		t.counts[name] += n
	}
}

// text returns the sums in one line, for runs that took d.
func (t *sums) text(d time.Duration) string {
	faults := make([]string, 0, len(t.faults))
	for _, name := range slices.Sorted(maps.Keys(t.faults)) {
		faults = append(faults, fmt.Sprintf("%s %d", name, t.faults[name]))
	}
	if len(faults) == 0 {
		faults = append(faults, "none")
	}
	return fmt.Sprintf("%d seeds, %d events, virtual time %v, faults: %s; %.1f seeds/min, %d run twice, %d violations",
		t.seeds, t.events, t.virtual.Round(time.Second), strings.Join(faults, ", "),
		float64(t.seeds)/max(d.Minutes(), 1e-9), t.twice, t.violations)
}

// A done is a finished run, or the error that ended the sweep.
type done struct {
	seed   uint64
	twice  bool
	result machine.Result
	err    error
}

// sweep runs seeds until all are done, the time limit or ctx ends, or one has a violation.
func (s *sim) sweep(ctx context.Context) error {
	from := s.from
	began := time.Now()
	begin, stop := context.WithCancel(ctx) // new seeds start until begin ends
	defer stop()
	if s.runFor > 0 {
		timer := time.AfterFunc(s.runFor, stop)
		defer timer.Stop()
	}
	c := &collector{sim: s, next: from, waiting: map[uint64]done{}, stop: stop}
	err := c.collect(s.results(ctx, begin, from), began)
	fmt.Fprintf(s.out, "sim: seeds %d to %d: %s\n", from, c.next-1, c.all.text(time.Since(began)))
	for _, name := range slices.Sorted(maps.Keys(c.all.counts)) {
		fmt.Fprintf(s.out, "sim:   %s %d\n", name, c.all.counts[name])
	}
	s.conclude(ctx, c.bad)
	switch {
	case err != nil:
		return err
	case len(c.bad) > 0:
		return errViolation
	case c.all.seeds < s.least:
		fmt.Fprintf(s.out, "sim: TOO FEW SEEDS: %d were run to their end, -least asks for %d\n", c.all.seeds, s.least)
		return errTooFew
	case s.least > 0 && len(c.all.zeros()) > 0:
		fmt.Fprintf(s.out, "sim: TOO FEW SEEDS: none had any %s\n", strings.Join(c.all.zeros(), ", "))
		return errTooFew
	}
	return nil
}

// zeros returns the counters that the guest reports, and that are 0 in all runs.
func (t *sums) zeros() []string {
	names := slices.Sorted(maps.Keys(t.counts))
	return slices.DeleteFunc(names, func(name string) bool { return t.counts[name] != 0 })
}

// conclude prints the violations. The lowest seed comes last and is reduced;
// after -keep-going more than one is.
func (s *sim) conclude(ctx context.Context, bad []machine.Result) {
	slices.SortFunc(bad, func(a, b machine.Result) int { return cmp.Compare(b.Seed, a.Seed) })
	smaller := 1
	if s.keepGoing {
		smaller = reduceAtMost
	}
	for i, r := range bad {
		if len(bad)-i <= smaller && s.minimise > 0 && ctx.Err() == nil {
			s.reduce(ctx, s.args(r.Seed), r)
		} else {
			s.tell(r)
			fmt.Fprintf(s.out, "  %s\n", command(s.args(r.Seed)))
		}
	}
}

// results runs the seeds from first on with all workers. Seeds start in order
// until begin ends. Seeds that have started finish unless ctx ends. Then the channel is closed.
func (s *sim) results(ctx, begin context.Context, first uint64) <-chan done {
	seeds := make(chan uint64)
	go func() {
		defer close(seeds)
		for i := range uint64(s.n) {
			if begin.Err() != nil {
				return
			}
			select {
			case seeds <- first + i:
			case <-begin.Done():
				return
			}
		}
	}()
	out := make(chan done)
	var workers sync.WaitGroup
	for range s.workers {
		workers.Go(func() {
			for seed := range seeds {
				d := done{seed: seed, twice: s.check > 0 && seed%uint64(s.check) == 0}
				d.result, d.err = s.run(ctx, s.args(seed), d.twice)
				if ctx.Err() != nil {
					return // the run was cut short
				}
				out <- d
			}
		})
	}
	go func() {
		workers.Wait()
		close(out)
	}()
	return out
}

// A collector receives finished runs and counts them in the order of their seeds.
type collector struct {
	*sim
	next    uint64          // all seeds before it are counted
	waiting map[uint64]done // finished before an earlier seed
	all     sums
	bad     []machine.Result
	stop    func()
}

func (c *collector) collect(results <-chan done, began time.Time) error {
	tick := time.NewTicker(progressEvery)
	defer tick.Stop()
	var failed error
	for {
		select {
		case d, ok := <-results:
			if !ok {
				return failed
			}
			if d.err != nil {
				failed = errors.Join(failed, fmt.Errorf("seed %d: %w", d.seed, d.err))
				c.stop()
				continue
			}
			c.take(d)
		case <-tick.C:
			fmt.Fprintf(os.Stderr, "sim: %v: %s\n", time.Since(began).Round(time.Second), c.all.text(time.Since(began)))
		}
	}
}

func (c *collector) take(d done) {
	if d.result.Violation != nil {
		c.bad = append(c.bad, d.result)
		fmt.Fprintf(os.Stderr, "sim: seed %d: %s\n", d.seed, d.result.Violation.Check)
		if !c.keepGoing {
			c.stop()
		}
	}
	c.waiting[d.seed] = d
	for {
		d, ok := c.waiting[c.next]
		if !ok {
			return
		}
		delete(c.waiting, c.next)
		c.next++
		c.all.add(d.result)
		if d.twice {
			c.all.twice++
		}
	}
}
