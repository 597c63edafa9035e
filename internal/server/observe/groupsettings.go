package observe

import (
	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
)

// The kind of the problems that outOfBounds returns, and their highest number.
const kindOutOfBounds, maxOutOfBounds = "out_of_bounds", 100

// outOfBounds returns the values of groups that are not used, because they are outside the bounds.
func outOfBounds(img *metadata.Image) (all []api.GroupProblem) {
	for id := range img.ConfiguredGroups() {
		for _, text := range img.ClusterSettings().Groups.OutOfBounds(img.GroupConfigs(id)) {
			all = append(all, api.GroupProblem{Group: id, Problem: api.Problem{
				Kind: kindOutOfBounds, Level: api.LevelNote, Text: "a bound applies in place of its value: " + text,
				Advice: "move the bound on all nodes, or correct the value with 'chronik group alter'",
			}})
		}
		if len(all) >= maxOutOfBounds {
			break
		}
	}
	return all
}
