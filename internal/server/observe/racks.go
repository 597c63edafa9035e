package observe

import (
	"fmt"
	"maps"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/server/health"
)

// kindLeaderRacks is the kind of the notes that rackNotes returns.
const kindLeaderRacks = "leader_racks"

// rackNotes reports the partitions for which leader.racks cannot be followed. All nodes would find the same, so only
// the leader of the metadata looks.
func (v *View) rackNotes() (all []api.GroupProblem) {
	if !v.opt.LeadsMetadata() {
		return nil
	}
	img, groups := v.opt.Metadata.Image(), map[string][]string{} // by value of the setting
	for t := range img.Topics() {
		value := img.LeaderRacks(t.Configs)
		if value == "" || t.Name == api.ProbeTopic {
			continue
		}
		racks, unknown := topicconfig.ParseRacks(value), img.CheckRacks(value) != nil
		named := func(n ident.NodeID) bool { return racks.Rank(img.RackOf(n)) < len(racks) }
		for _, p := range t.Partitions {
			if unknown || !slices.ContainsFunc(p.TargetNodes(), named) {
				groups[value] = append(groups[value], p.Name())
			}
		}
	}
	for _, value := range slices.Sorted(maps.Keys(groups)) {
		p := api.Problem{
			Kind: kindLeaderRacks, Level: api.LevelNote, RaftGroups: groups[value],
			Text:   fmt.Sprintf("%s is %s, but some partitions have no replica there", topicconfig.LeaderRacks, value),
			Advice: "other racks lead them; name more racks, or give the topics a replica in each rack",
		}
		if err := img.CheckRacks(value); err != nil {
			p.Text, p.Advice = err.Error(), "correct the setting of the topics or of the cluster, or node.rack"
		}
		p.Text += ": " + health.Ranges(p.RaftGroups)
		all = append(all, api.GroupProblem{Problem: p})
	}
	return all
}
