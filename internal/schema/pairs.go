package schema

import (
	"fmt"
	"slices"
	"strings"
)

const (
	// stepsPerPair is the cost of a pair. A step is the work to look up one short name. So few pairs with many names
	// end a comparison, too.
	stepsPerPair = 32
	// maxPairReasons is the number of reasons after which a comparison ends.
	maxPairReasons = 50
)

// trail is a place in an Avro or JSON schema, as the parts of the way from its root.
type trail struct {
	parent *trail
	mark   string // stands before the name, for example "."
	name   string
}

func (t *trail) to(mark, name string) *trail { return &trail{t, mark, name} }

// String shortens long names, and leaves out the middle of a long way.
func (t *trail) String() string {
	const kept = 12
	var way []*trail
	for ; t != nil; t = t.parent {
		way = append(way, t)
	}
	if len(way) > 2*kept {
		way = slices.Replace(way, kept, len(way)-kept, &trail{mark: " ... "})
	}
	var b strings.Builder
	for _, part := range slices.Backward(way) {
		fmt.Fprintf(&b, "%s%.100s", part.mark, part.name)
	}
	return b.String()
}

// errorf returns an error that begins with the place.
func (t *trail) errorf(format string, args ...any) error {
	if t == nil {
		return fmt.Errorf(format, args...)
	}
	return fmt.Errorf("%s: %w", t, fmt.Errorf(format, args...))
}

// pairQueue holds the pairs of parts of two schemas that a comparison has to look at. It takes each pair once, so
// recursive schemas end, and long chains of references need no stack.
type pairQueue[P comparable] struct {
	waiting  []P
	places   map[P]*trail
	steps    int
	refusals int
	reasons  []string // each one once
}

func (q *pairQueue[P]) add(pair P, at *trail) {
	if _, seen := q.places[pair]; seen {
		return
	}
	if q.places == nil {
		q.places = map[P]*trail{}
	}
	q.steps += stepsPerPair
	q.places[pair] = at
	q.waiting = append(q.waiting, pair)
}

// spend counts work, and reports whether the comparison goes on.
func (q *pairQueue[P]) spend(steps int) bool {
	q.steps += steps
	return !q.exhausted() && q.refusals < maxPairReasons
}

func (q *pairQueue[P]) exhausted() bool { return q.steps > maxPairs*stepsPerPair } // rule G14

func (q *pairQueue[P]) refuse(at *trail, format string, args ...any) {
	if !q.spend(0) {
		return
	}
	q.refusals++
	if reason := at.errorf(format, args...).Error(); !slices.Contains(q.reasons, reason) {
		q.reasons = append(q.reasons, reason)
	}
}

// run compares all pairs, also those that compare adds, and returns the reasons.
func (q *pairQueue[P]) run(compare func(P, *trail)) []string {
	for i := 0; i < len(q.waiting) && q.spend(0); i++ {
		compare(q.waiting[i], q.places[q.waiting[i]])
	}
	if q.exhausted() {
		return append(q.reasons, fmt.Sprintf("the schemas are too large to compare: the limit is %d pairs of types",
			maxPairs))
	}
	return q.reasons
}

// eachSource calls visit once for each schema that src imports, directly or not, and then for src with an empty name.
// A schema comes after its imports.
func eachSource(src *Source, visit func(name string, src *Source) error) error {
	seen := map[*Source]bool{}
	var walk func(*Source, int) error
	walk = func(from *Source, depth int) error {
		if depth > MaxDepth {
			return fmt.Errorf("the references have more than %d levels", MaxDepth)
		}
		for _, imp := range from.Imports {
			if seen[imp.Source] { // rule G14
				continue
			}
			seen[imp.Source] = true
			if imp.Format != src.Format {
				return fmt.Errorf("the reference %.100q has the type %s, not %s", imp.Name, imp.Format, src.Format)
			}
			if err := walk(imp.Source, depth+1); err != nil {
				return err
			}
			if err := visit(imp.Name, imp.Source); err != nil {
				return fmt.Errorf("in the reference %.100q: %w", imp.Name, err)
			}
		}
		return nil
	}
	if err := walk(src, 0); err != nil {
		return err
	}
	return visit("", src)
}
