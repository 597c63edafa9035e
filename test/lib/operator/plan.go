package operator

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
)

// Round is a procedure, and the faults that happen meanwhile.
type Round struct {
	Procedure string
	Faults    []string
}

// String returns the form that ParsePlan reads.
func (r Round) String() string { return strings.Join(append([]string{r.Procedure}, r.Faults...), "+") }

// RandomPlan returns each procedure once, in random order, and with one or two faults.
func RandomPlan(rng *rand.Rand) (plan []Round) {
	for _, name := range shuffled(rng, procedures) {
		possible := slices.DeleteFunc(shuffled(rng, faults), func(fault string) bool {
			return slices.Contains(procedures[name].without, fault)
		})
		plan = append(plan, Round{name, possible[:1+rng.IntN(2)]})
	}
	return plan
}

func shuffled[T any](rng *rand.Rand, m map[string]T) []string {
	names := slices.Sorted(maps.Keys(m))
	rng.Shuffle(len(names), reflect.Swapper(names))
	return names
}

// ParsePlan reads rounds such as "retry+kill-coordinator,restore+kill+flip".
func ParsePlan(text string) (plan []Round, _ error) {
	for round := range strings.SplitSeq(text, ",") {
		names := strings.Split(round, "+")
		if _, ok := procedures[names[0]]; !ok {
			return nil, fmt.Errorf("%q is none of the procedures %s", names[0], slices.Sorted(maps.Keys(procedures)))
		}
		for _, name := range names[1:] {
			if _, ok := faults[name]; !ok {
				return nil, fmt.Errorf("%q is none of the faults %s", name, slices.Sorted(maps.Keys(faults)))
			}
		}
		plan = append(plan, Round{names[0], names[1:]})
	}
	return plan, nil
}
