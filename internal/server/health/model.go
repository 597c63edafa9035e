package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/availability"
)

// This file translates the reports of the nodes for package availability, which does all counting of voters.

// buildModel describes the cluster by the present states of its nodes.
func (v *View) buildModel() {
	nodes := make([]availability.Node, len(v.Nodes))
	for i, n := range v.Nodes {
		condition, _ := conditionOf(n)
		nodes[i] = availability.Node{ID: ident.NodeID(n.Node), Zone: v.Cluster.Nodes[i].Rack, Condition: condition}
	}
	v.model = availability.New(nodes, v.links.unusable...)
}

// conditionOf returns the condition of a node, and the words that follow its name in a reason. A rejoin does not
// change it, because some replicas of such a node may be in sync.
func conditionOf(n api.NodeHealth) (availability.Condition, string) {
	s := n.Degradation
	switch {
	case n.State == api.NodeUnreachable:
		return availability.Down, "does not answer"
	case s.Stalled():
		return availability.Stalled, "has stalled"
	case n.Disk != nil && n.Disk.State == api.DiskFull:
		return availability.Full, "has a full disk"
	case n.State == api.NodeStarting:
		return availability.Behind, "does not serve clients"
	case n.State != api.NodeUp:
		return availability.Behind, "does not answer"
	case s != nil && s.Demoted && s.RecoverySeconds == 0 && s.Cause != api.ClientsCutOff:
		return availability.Slow, "is slow"
	}
	return availability.Healthy, ""
}

func votes(r api.PartitionReplica) bool { return !r.Joining && !r.Learner }

// voterOf returns a replica as a voter.
func (v *View) voterOf(r api.PartitionReplica) availability.Voter {
	voter := availability.Voter{Node: ident.NodeID(r.Node)}
	switch {
	case r.Joining: // it gets its vote after it has caught up
	case r.Lost:
		voter.Condition = availability.Down
	case v.replicaKind(r, v.rows[r.ReplicaID]) != (finding.Kind{}): // a halted replica still votes
		voter.Condition = availability.Behind
	}
	return voter
}

// appendVoters appends the voters of a Raft group.
func (v *View) appendVoters(dst []availability.Voter, p *api.Partition) []availability.Voter {
	for _, r := range p.Replicas {
		if votes(r) {
			dst = append(dst, v.voterOf(r))
		}
	}
	return dst
}

// survival returns the losses that the cluster would survive now.
func (v *View) survival() *api.Survival {
	var exposure, internal availability.Exposure
	var voters []availability.Voter
	for i, p := range v.groups {
		voters = v.appendVoters(voters[:0], p)
		v.model.Expose(&exposure, voters)
		if i < len(v.Cluster.Internal) {
			v.model.Expose(&internal, voters)
		}
	}
	for _, p := range v.incomplete {
		if last := replicaNodes(p, v.servesOldRecords); len(last) == 1 && exposure.Nodes != nil { // nil: all have stopped
			exposure.Nodes[ident.NodeID(last[0])]++
		}
	}

	s := &api.Survival{CriticalNodes: int32s(slices.Sorted(maps.Keys(exposure.Nodes)))}
	zones := v.model.Zones()
	for _, name := range slices.Sorted(maps.Keys(zones)) {
		s.Zones = append(s.Zones, api.Zone{
			Name: name, Nodes: int32s(zones[name]), WouldStop: exposure.Zones[name], WouldStopInternal: internal.Zones[name],
		})
	}
	s.AnyNode = len(v.groups) > 0 && exposure.Stopped == 0 && len(exposure.Nodes) == 0
	caveat := v.caveatAboutZones(s.Zones)
	s.AnyZone = s.AnyNode && len(zones) > 0 && len(exposure.Zones) == 0 && caveat == ""

	switch {
	case len(v.groups) == 0:
		s.Text = "it is not known which loss the cluster survives"
	case exposure.Stopped > 0:
		s.Text = fmt.Sprintf("the cluster survives no further loss: %s without a majority that is in sync",
			partitionsText(exposure.Stopped-internal.Stopped, internal.Stopped))
	case !s.AnyNode:
		s.Text = "the cluster does not survive the loss of node " + alternatives(s.CriticalNodes)
	case s.AnyZone:
		s.Text = "the cluster survives the loss of any one zone"
	case len(exposure.Zones) == 0:
		s.Text = "the cluster survives the loss of any one node"
	default:
		s.Text = "the cluster survives the loss of any one node, but not of zone " +
			alternatives(slices.Sorted(maps.Keys(exposure.Zones)))
	}
	s.Text += caveat
	return s
}

// caveatAboutZones returns a clause if the settings suggest that the real zones differ from the known ones.
func (v *View) caveatAboutZones(zones []api.Zone) string {
	var without []int32
	for _, n := range v.Cluster.Nodes {
		if n.Rack == "" {
			without = append(without, n.ID)
		}
	}
	if len(zones) > 0 && len(without) > 0 {
		return fmt.Sprintf("; the zone of %s is not known, because node.rack is empty", nodesText(without))
	}

	for i, z := range zones {
		for _, other := range zones[:i] {
			if strings.EqualFold(z.Name, other.Name) {
				return fmt.Sprintf("; the zones %q and %q may be the same: check node.rack", other.Name, z.Name)
			}
		}
	}
	return ""
}

func int32s(nodes []ident.NodeID) (ids []int32) {
	for _, n := range nodes {
		ids = append(ids, int32(n))
	}
	return ids
}

// alternatives returns "1, 2 or 3".
func alternatives[T any](all []T) string {
	var text []string
	for _, x := range all {
		text = append(text, fmt.Sprint(x))
	}
	last := len(text) - 1
	if last == 0 {
		return text[0]
	}
	return strings.Join(text[:last], ", ") + " or " + text[last]
}
