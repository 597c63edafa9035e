package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// settingNotes reports the cluster settings for which the files of nodes differ from the value in force. That is normal
// while the nodes restart with a new value, so it does not make the cluster unhealthy.
func settingNotes(answers []Answer) (all []api.Problem) {
	byName := map[string][]api.SettingDifference{}
	for _, report := range reports(answers) {
		for _, d := range report.SettingDifferences {
			byName[d.Name] = append(byName[d.Name], d)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(byName)) {
		differences := byName[name]
		advice := finding.DifferentSettings.Advice[0]
		if lagging := othersThan(answers, differences); len(lagging) > 0 && !differences[0].Missing {
			advice = "the new value is missing on " + nodesText(lagging) + "; " + advice
		}
		if i := slices.IndexFunc(differences, func(d api.SettingDifference) bool { return d.Conflict != "" }); i >= 0 {
			advice = fmt.Sprintf("the value of %s in force does not allow the new one; change both in all files",
				differences[i].Conflict)
		}
		all = append(all, finding.DifferentSettings.Advise(advice).
			Textf("%s is %q in the cluster, but the files have %s", name, differences[0].InForce, FilesText(differences)))
	}
	return all
}

// othersThan returns the nodes that have answered, and whose files do not differ from the value in force.
func othersThan(answers []Answer, differences []api.SettingDifference) (nodes []int32) {
	for _, r := range reports(answers) {
		if !slices.ContainsFunc(differences, func(d api.SettingDifference) bool { return d.Node == r.Node }) {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

// FilesText says what the files of which nodes have for one setting.
func FilesText(differences []api.SettingDifference) string {
	nodes := map[string][]int32{}
	for _, d := range differences {
		value := fmt.Sprintf("%q", d.File)
		if d.Missing {
			value = "no line"
		}
		nodes[value] = append(nodes[value], d.Node)
	}

	var parts []string
	for _, value := range slices.Sorted(maps.Keys(nodes)) {
		parts = append(parts, value+" on "+nodesText(nodes[value]))
	}
	return strings.Join(parts, ", and ")
}
