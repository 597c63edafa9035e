package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/cluster/groupconfig"
)

// groupSettingNotes reports the defaults and bounds of groups that differ between the nodes. That is normal while the
// nodes restart with a new value, so it does not make the cluster unhealthy.
func groupSettingNotes(answers []Answer) (all []api.Problem) {
	defaults := groupconfig.DefaultNode.Values
	for _, name := range slices.Sorted(maps.Keys(defaults)) {
		nodes := map[string][]int32{}
		for _, a := range answers {
			if a.State == nil {
				continue
			}
			value, isSet := a.State.Replicas.GroupSettings[name]
			if !isSet {
				value = defaults[name]
			}
			nodes[value] = append(nodes[value], a.State.Replicas.Node)
		}
		if len(nodes) < 2 {
			continue
		}
		var values []string
		for _, value := range slices.Sorted(maps.Keys(nodes)) {
			values = append(values, fmt.Sprintf("%q on %s", value, nodesText(nodes[value])))
		}
		all = append(all, api.Problem{
			Kind: DifferentSettings, Level: api.LevelNote, Text: name + " is " + strings.Join(values, ", and "),
			Advice: "give all nodes the same value; otherwise a group gets another one when a leader changes",
		})
	}
	return all
}
