package health

import (
	"fmt"

	"chronik/internal/base/api"
)

// clientProblems reports clients that create too much. If several nodes have the same problem, the figures are those of
// the first.
func clientProblems(answers []Answer) (all []api.Problem) {
	places := map[[3]string]int{}
	for _, report := range reports(answers) {
		for _, p := range report.ClientProblems {
			key := [3]string{p.Kind, p.Level, p.Subject}
			i, known := places[key]
			if !known {
				i = len(all)
				places[key] = i
				all = append(all, p.Problem)
			}
			all[i].Nodes = append(all[i].Nodes, report.Node)
		}
	}
	for i, p := range all {
		where := nodesText(p.Nodes)
		if len(p.Nodes) > 1 {
			where = "each of " + where
		}
		all[i].Text = fmt.Sprintf("on %s, %s", where, p.Text)
	}
	return all
}
