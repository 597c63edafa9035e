package topicconfig

import (
	"fmt"
	"slices"
	"strings"
)

// LeaderRacks is the setting with the racks in which the leaders of a topic shall be. It has the same name for the
// whole cluster. Releases before 0.7 refuse it in entries.
const LeaderRacks = "leader.racks"

// Racks is a value of LeaderRacks. Each element has racks that are equally good, and the best come first.
type Racks [][]string

// ParseRacks reads a value such as "a+b,c".
func ParseRacks(value string) (all Racks) {
	for _, member := range Members(value) {
		equal := strings.Split(member, "+")
		for i := range equal {
			equal[i] = strings.TrimSpace(equal[i])
		}
		all = append(all, equal)
	}
	return all
}

// Rank returns 0 for the best racks, and len(r) for those that are not named.
func (r Racks) Rank(rack string) int {
	for rank, equal := range r {
		if slices.Contains(equal, rack) {
			return rank
		}
	}
	return len(r)
}

func rackList(value string) error {
	seen := map[string]bool{}
	for _, rack := range slices.Concat(ParseRacks(value)...) {
		switch {
		case rack == "":
			return fmt.Errorf("%q lacks a rack beside a +", value)
		case seen[rack]:
			return fmt.Errorf("%q names the rack %q twice", value, rack)
		}
		seen[rack] = true
	}
	return nil
}
