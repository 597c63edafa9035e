//go:build integration

package pairs

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
)

// choice is one value of one factor, as indexes.
type choice struct{ factor, value int }

// pair has two values of different factors, the lower factor first.
type pair [2]choice

// row has the index of a value for each factor. The zero row has only defaults.
type row []int

// coveringArray has rows in which each pair occurs, except those that the broker refuses.
type coveringArray struct {
	factors []factor
	rows    []row
	refused []pair

	first   []int    // numbers the choices: that of a factor's first value
	covered [][]bool // by the numbers of two choices
}

var sharedArray = sync.OnceValues(func() (*coveringArray, error) {
	factors, err := allFactors()
	if err != nil {
		return nil, err
	}
	return newCoveringArray(factors), nil
})

// newCoveringArray is greedy: each row begins with a pair that is still missing, and gets as many others as possible.
func newCoveringArray(factors []factor) *coveringArray {
	a, choices := &coveringArray{factors: factors}, 0
	for _, f := range factors {
		a.first = append(a.first, choices)
		choices += len(f.values)
	}
	for range choices {
		a.covered = append(a.covered, make([]bool, choices))
	}

	// The factors with the most values need the most rows, so their pairs go first.
	random, pairs := rand.New(rand.NewPCG(1, 1)), a.pairs()
	size := func(p pair) int { return len(factors[p[0].factor].values) * len(factors[p[1].factor].values) }
	random.Shuffle(len(pairs), func(i, j int) { pairs[i], pairs[j] = pairs[j], pairs[i] })
	slices.SortStableFunc(pairs, func(p, q pair) int { return cmp.Compare(size(q), size(p)) })

	for _, p := range pairs {
		if *a.cell(p[0], p[1]) {
			continue
		}
		r := a.smallestRow(p)
		if r == nil {
			a.refused = append(a.refused, p)
			continue
		}
		for range 3 {
			for _, f := range random.Perm(len(factors)) {
				r = a.improve(r, f, p)
			}
		}
		a.add(r)
	}
	return a
}

func (a *coveringArray) pairs() (all []pair) {
	for i, f := range a.factors {
		for j := i + 1; j < len(a.factors); j++ {
			for v := range f.values {
				for w := range a.factors[j].values {
					all = append(all, pair{{i, v}, {j, w}})
				}
			}
		}
	}
	return all
}

func (a *coveringArray) cell(c, d choice) *bool {
	return &a.covered[a.first[c.factor]+c.value][a.first[d.factor]+d.value]
}

func (a *coveringArray) add(r row) {
	a.rows = append(a.rows, r)
	for i, v := range r {
		for j, w := range r {
			*a.cell(choice{i, v}, choice{j, w}) = true
		}
	}
}

// smallestRow returns a valid row with a pair and few other settings, or nil.
func (a *coveringArray) smallestRow(p pair) row {
	for _, order := range []pair{p, {p[1], p[0]}} {
		if r := a.with(make(row, len(a.factors)), order[0]); r != nil {
			if r = a.with(r, order[1], order[0]); r != nil {
				return r
			}
		}
	}
	return nil
}

// with returns a valid copy of a row that has a choice, or nil. A value may need that of another setting: the shortest
// session needs the shortest heartbeat. So one more factor may change, unless it is pinned.
func (a *coveringArray) with(r row, c choice, pinned ...choice) row {
	r = slices.Clone(r)
	r[c.factor] = c.value
	of := a.factors[c.factor].scope
	if a.isValid(r, of) {
		return r
	}

	for i, f := range a.factors {
		if f.scope != of || i == c.factor || slices.Contains(pinned, choice{i, r[i]}) || !isConstrained(f.name) {
			continue
		}
		before := r[i]
		for r[i] = range f.values {
			if a.isValid(r, of) {
				return r
			}
		}
		r[i] = before
	}
	return nil
}

// improve gives a factor the value that adds the most missing pairs to a row.
func (a *coveringArray) improve(r row, f int, pinned pair) row {
	if f == pinned[0].factor || f == pinned[1].factor {
		return r
	}
	for v := range a.factors[f].values {
		c := choice{f, v}
		if a.missing(r, c) <= a.missing(r, choice{f, r[f]}) {
			continue
		}
		changed := a.with(r, c, pinned[:]...)
		if changed == nil {
			continue
		}

		gain := 0
		for i := range r {
			if changed[i] != r[i] {
				gain += a.missing(changed, choice{i, changed[i]}) - a.missing(r, choice{i, r[i]})
			}
		}
		if gain > 0 {
			r = changed
		}
	}
	return r
}

// missing counts the pairs of a choice with the rest of a row that no earlier row has.
func (a *coveringArray) missing(r row, c choice) (n int) {
	for i, v := range r {
		if i != c.factor && !*a.cell(c, choice{i, v}) {
			n++
		}
	}
	return n
}

// isValid looks only at the settings of constraints. If the broker has another rule, it refuses a row, which fails.
func (a *coveringArray) isValid(r row, of scope) bool {
	values := map[string]string{}
	for i, f := range a.factors {
		if r[i] > 0 && f.scope == of && isConstrained(f.name) {
			values[f.name] = f.values[r[i]]
		}
	}
	return checkTogether(of, values) == nil
}

// constraints lists the settings of one resource whose values depend on each other.
var constraints = [][]string{
	{"max.compaction.lag.ms", "min.compaction.lag.ms"},
	{"remote.storage.enable", "cleanup.policy"},
	{"remote.storage.enable", "local.retention.bytes", "retention.bytes"},
	{"remote.storage.enable", "local.retention.ms", "retention.ms"},
	{"consumer.heartbeat.interval.ms", "consumer.session.timeout.ms"},
	{"share.heartbeat.interval.ms", "share.session.timeout.ms"},
	{"streams.heartbeat.interval.ms", "streams.session.timeout.ms"},
}

var constrained = slices.Concat(constraints...)

func isConstrained(name string) bool { return slices.Contains(constrained, name) }

func (a *coveringArray) settingsOf(r row) settings {
	s := settings{}
	for i, f := range a.factors {
		if r[i] > 0 {
			s.set(f.scope, f.name, f.values[r[i]])
		}
	}
	return s
}

func (a *coveringArray) describe(p pair) string {
	f, g := a.factors[p[0].factor], a.factors[p[1].factor]
	return fmt.Sprintf("%s: %s=%s with %s: %s=%s", f.scope, f.name, f.values[p[0].value],
		g.scope, g.name, g.values[p[1].value])
}
