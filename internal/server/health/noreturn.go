package health

import (
	"fmt"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// Obstacle is a reason why a running node would not return to its cluster after a restart.
type Obstacle struct {
	Text string `json:"text"`
	// OfData: it concerns only the directories with the node's data.
	OfData bool `json:"of_data,omitempty"`
}

// Rehearsal is the answer of a node that was asked to try the steps of its next start.
type Rehearsal struct {
	Node      int32
	Obstacles []Obstacle
	// Err is the reason if it has given none. NotConnected is one such reason.
	Err          error
	NotConnected bool
}

// NoReturn is the problem of a node with obstacles.
func NoReturn(node int32, obstacles []Obstacle) api.Problem {
	var texts []string
	for _, o := range obstacles {
		texts = append(texts, o.Text)
	}
	return finding.WouldNotReturn.On(node).
		Textf("node %d would not return after a restart: %s", node, strings.Join(texts, "; "))
}

// judgeReturns adds the nodes that would not return, or of which that is unknown.
func (v *View) judgeReturns(s Stop, out *api.StopCheck) {
	risk := func(kind, text string) api.StopRisk {
		return api.StopRisk{Kind: kind, Text: text, RaftGroups: []string{}}
	}

	for _, r := range s.Rehearsals {
		obstacles := slices.DeleteFunc(slices.Clone(r.Obstacles), func(o Obstacle) bool { return o.OfData && s.Destroy })
		switch {
		case len(obstacles) > 0:
			out.Risks = append(out.Risks, risk(api.WouldNotReturn, NoReturn(r.Node, obstacles).Text))
		case r.Err == nil || !v.isWorking(r.Node): // the stop of a node that does not work loses nothing
		case r.NotConnected: // another node has relayed its report
			for _, p := range v.Problems {
				if finding.WouldNotReturn.Is(p) && slices.Contains(p.Nodes, r.Node) {
					out.Risks = append(out.Risks, risk(p.Kind, p.Text))
				}
			}
		default:
			out.Risks = append(out.Risks, risk(api.RiskUnknown,
				fmt.Sprintf("it is not known whether node %d would return after a restart: %v", r.Node, r.Err)))
		}
	}
}

func (v *View) isWorking(node int32) bool {
	return slices.ContainsFunc(v.Nodes, func(n api.NodeHealth) bool {
		return n.Node == node && n.State == api.NodeUp && !n.Degradation.Stalled()
	})
}
