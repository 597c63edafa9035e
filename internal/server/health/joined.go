package health

import (
	"errors"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/hint"
)

// reasonNotJoined is the reason why a node of a restored or recovered cluster has no address and no state.
const reasonNotJoined = "it has not joined this cluster yet"

// ErrNotJoined is the error of a question to such a node.
var ErrNotJoined = errors.New(reasonNotJoined)

// Awaited reports whether a restored or recovered cluster still waits for the node to join.
func Awaited(n api.NodeHealth) bool { return n.Reason == reasonNotJoined }

// notJoined reports the nodes that a restored or recovered cluster waits for.
func notJoined(nodes []api.NodeHealth) []api.Problem {
	var ids []int32
	for _, n := range nodes {
		if Awaited(n) {
			ids = append(ids, n.Node)
		}
	}
	verb, which := "have", "each of them"
	if len(ids) == 1 {
		verb, which = "has", "it"
	}
	advice := "start " + which + " with an empty data directory, and with the addresses of this cluster in " +
		"cluster.peers; " + hint.MoveAside("old files") + "; for a drill that only reads, one node is enough"
	return ifAny(finding.NotJoined.On(ids...).Advise(advice).
		Textf("%s %s not joined since this cluster was restored or recovered", nodesText(ids), verb))
}
