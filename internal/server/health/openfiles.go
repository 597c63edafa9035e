package health

import (
	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// openFileProblems reports the nodes that have run out of file descriptors in the last seconds.
func openFileProblems(answers []Answer) (out []api.Problem) {
	for _, r := range reports(answers) {
		if r.OpenFiles != "" {
			out = append(out, finding.OpenFiles.On(r.Node).Textf("node %d: %s", r.Node, r.OpenFiles))
		}
	}
	return out
}
