package health

import (
	"maps"
	"net"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// sharedAddresses reports running nodes that advertise one address. Clients then send requests to the wrong node, even
// if a load balancer is there.
func (v *View) sharedAddresses() (all []api.Problem) {
	users := map[string][]int32{}
	for _, n := range v.Cluster.Nodes {
		if v.isDown(n.ID) {
			continue
		}
		// Each node may have a further listener for the tools on its own machine.
		addrs := append(slices.DeleteFunc(slices.Collect(maps.Values(n.Listeners)), isLoopback), n.Kafka)
		for _, addr := range distinct(addrs) {
			if _, _, err := net.SplitHostPort(addr); err == nil { // a node that has not registered has no address
				users[addr] = append(users[addr], n.ID)
			}
		}
	}
	for _, addr := range slices.Sorted(maps.Keys(users)) {
		if nodes := users[addr]; len(nodes) > 1 {
			all = append(all, finding.SharedAddress.On(nodes...).Textf(
				"%s advertise the same address, %s: clients cannot reach the leaders of partitions",
				nodesText(nodes), addr))
		}
	}
	return all
}

// complaintProblems reports the complaints of probes. One probe alone cannot make the cluster unhealthy.
func complaintProblems(answers []Answer) (all []api.Problem) {
	for _, r := range reports(answers) {
		for _, u := range r.Unreached {
			if u.Caveat == "" {
				continue // the node is degraded, which is a problem of its own
			}
			all = append(all, finding.ProbeComplains.On(r.Node).Textf(
				"node %d: probes from %s have not reached it at %s for %s, but %s",
				r.Node, names(u.Probes), u.Address, Roughly(float64(u.Seconds)), u.Caveat))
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
	shared := slices.ContainsFunc(v.Problems, finding.SharedAddress.Is)
	if len(failed) == 0 || shared { // then it is chance which node answers
		return
	}
	if len(failed) == len(all) {
		v.Problems = append(v.Problems, finding.KafkaAddress.Advise("run 'chronik probe' where the clients are").
			Textf("no address for Kafka clients is reached from here, such as %s: %v", failed[0].Address, failed[0].Err))
		return
	}
	for _, a := range failed {
		v.Problems = append(v.Problems, finding.KafkaAddress.On(a.Node).RaiseIf(true).
			Textf("node %d runs, but Kafka clients here do not reach it at %s: %v", a.Node, a.Address, a.Err))
	}
	conclude(&v.Health)
}

// UnreachedRisks returns a risk for each unreachable node that AddAttempts or the nodes have found, if a stopping node
// is reachable. So a rolling restart ends at the first node with a wrong address, and that node may still stop for its
// repair.
func (v *View) UnreachedRisks(stopping []int32) (risks []api.StopRisk) {
	var unreached []int32
	for _, p := range v.Problems {
		if finding.KafkaAddress.Is(p) && p.Level == api.LevelError {
			unreached = append(unreached, p.Nodes...)
			risks = append(risks, api.StopRisk{Kind: api.KafkaAddress, Text: p.Text, RaftGroups: []string{}})
		}
	}
	servesAndStops := func(n api.NodeHealth) bool {
		return n.State == api.NodeUp && slices.Contains(stopping, n.Node) && !slices.Contains(unreached, n.Node)
	}
	if !slices.ContainsFunc(v.Nodes, servesAndStops) {
		return nil
	}
	return risks
}
