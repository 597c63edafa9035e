package health

import (
	"fmt"
	"slices"

	"chronik/internal/base/api"
)

// Kinds of problems with the addresses for Kafka clients.
const (
	KafkaAddress   = "kafka_address"   // addresses that 'chronik health' does not reach
	ProbeComplains = "probe_complains" // addresses that 'chronik probe' does not reach
)

var addressAdvice = sicknessAdvice[api.ClientsCutOff]

// complaintProblems reports the complaints of probes. One probe alone cannot make the cluster unhealthy.
func complaintProblems(answers []Answer) (all []api.Problem) {
	for _, a := range answers {
		if a.State == nil {
			continue
		}
		node := a.State.Replicas.Node
		for _, u := range a.State.Replicas.Unreached {
			if u.Doubt == "" {
				continue // the node is sick, which is a problem of its own
			}
			all = append(all, api.Problem{
				Kind: ProbeComplains, Level: api.LevelNote, Nodes: []int32{node}, Advice: addressAdvice,
				Text: fmt.Sprintf("node %d: probes from %s have not reached it at %s for %s, but %s", node,
					names(u.Probes), u.Address, roughly(float64(u.Seconds)), u.Doubt),
			})
		}
	}
	return all
}

// Attempt is a command's attempt to reach a node at its address for Kafka clients.
type Attempt struct {
	Node    int32
	Address string
	Err     error
}

// AddAttempts adds the nodes that a command does not reach to the verdict. If it reaches none, it does not run where
// the clients are, and that is only a note.
func (v *View) AddAttempts(all []Attempt) {
	failed := slices.DeleteFunc(slices.Clone(all), func(a Attempt) bool { return a.Err == nil })
	if len(failed) == 0 {
		return
	}
	if len(failed) == len(all) {
		v.Problems = append(v.Problems, api.Problem{
			Kind: KafkaAddress, Level: api.LevelNote,
			Text: fmt.Sprintf("no address for Kafka clients is reached from here, such as %s: %v", failed[0].Address,
				failed[0].Err),
			Advice: "run 'chronik probe' where the clients are",
		})
		return
	}
	for _, a := range failed {
		v.Problems = append(v.Problems, api.Problem{
			Kind: KafkaAddress, Level: api.LevelError, Nodes: []int32{a.Node}, Advice: addressAdvice,
			Text: fmt.Sprintf("node %d runs, but Kafka clients here do not reach it at %s: %v", a.Node, a.Address,
				a.Err),
		})
	}
	conclude(&v.Health)
}
