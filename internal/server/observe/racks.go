package observe

import (
	"maps"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/controller"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/server/health"
)

// rackNotes reports where replicas or leaders are not in the racks in which they should be. All nodes would find the
// same, so only the leader of the metadata looks.
func (v *View) rackNotes() []api.GroupProblem {
	if !v.opt.LeadsMetadata() {
		return nil
	}
	return append(spreadNotes(v.opt.Controller.RackSpread()), v.leaderRackNotes()...)
}

// spreadNotes reports the groups that are not spread over the racks, and who repairs that.
func spreadNotes(spread controller.RackSpread) []api.GroupProblem {
	if len(spread.Crowded) == 0 {
		return nil
	}
	p := finding.RackSpread.Text("some partitions are not spread evenly over the zones: ")
	for _, g := range spread.Crowded {
		p.RaftGroups = append(p.RaftGroups, g.Name())
	}
	p.Text += health.Ranges(p.RaftGroups)

	switch {
	case !spread.Automatic:
		p.Advice = "'chronik cluster rebalance' spreads them; cluster.balance_racks is off"
	case spread.Obstacle != "":
		p.Advice = "the repair waits, because " + spread.Obstacle +
			"; 'chronik cluster rebalance' makes the moves that are possible now"
	default:
		p.Advice = "the repair is under way"
	}
	return []api.GroupProblem{{Problem: p}}
}

// leaderRackNotes reports the partitions for which leader.racks cannot be followed.
func (v *View) leaderRackNotes() (all []api.GroupProblem) {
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
		p := finding.LeaderRacks.In(groups[value]...).
			Textf("%s is %s, but some partitions have no replica there", topicconfig.LeaderRacks, value)
		if err := img.CheckRacks(value); err != nil {
			p.Text, p.Advice = err.Error(), "correct the setting of the topics or of the cluster, or node.rack"
		}
		p.Text += ": " + health.Ranges(p.RaftGroups)
		all = append(all, api.GroupProblem{Problem: p})
	}
	return all
}
