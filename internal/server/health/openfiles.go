package health

import (
	"fmt"

	"chronik/internal/base/api"
)

// OpenFiles is the kind of the problem of a node that has run out of file descriptors.
const OpenFiles = "open_files"

// openFileProblems reports the nodes that have run out of file descriptors in the last seconds.
func openFileProblems(answers []Answer) (out []api.Problem) {
	for _, a := range answers {
		if a.State == nil || a.State.Replicas.OpenFiles == "" {
			continue
		}
		r := &a.State.Replicas
		out = append(out, api.Problem{
			Kind: OpenFiles, Level: api.LevelWarning, Nodes: []int32{r.Node},
			Text: fmt.Sprintf("node %d: %s", r.Node, r.OpenFiles),
			Advice: "reads, writes and new connections may wait; raise the limit (ulimit -n, or LimitNOFILE of " +
				"systemd), or lower kafka.max_connections",
		})
	}
	return out
}
