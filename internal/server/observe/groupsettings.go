package observe

import (
	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/cluster/metadata"
)

// maxOutOfBounds is the highest number of problems that outOfBounds returns.
const maxOutOfBounds = 100

// outOfBounds returns the values of groups that are not used, because they are outside the bounds.
func outOfBounds(img *metadata.Image) (all []api.GroupProblem) {
	for id := range img.ConfiguredGroups() {
		for _, text := range img.ClusterSettings().Groups.OutOfBounds(img.GroupConfigs(id)) {
			p := finding.OutOfBounds.Text("a bound applies in place of its value: " + text)
			all = append(all, api.GroupProblem{Group: id, Problem: p})
		}
		if len(all) >= maxOutOfBounds {
			break
		}
	}
	return all
}
