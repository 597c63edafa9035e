package health

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/replicastate"
)

// CaughtUp returns an error with the problem if a replica of the node is no copy.
func (v *View) CaughtUp(node int32) error {
	return cmp.Or(caughtUp(v.Problems, node), v.lacksRecords(node))
}

func caughtUp(problems []api.Problem, node int32) error {
	isNoCopy := finding.Any(finding.Corrupt, finding.TooFewReplicas, finding.Receiving, finding.Behind)
	for _, p := range problems {
		if isNoCopy(p) && slices.Contains(p.Nodes, node) {
			return errors.New(p.Text)
		}
	}
	return nil
}

// lacksRecords returns an error if a voter on the node is incomplete or corrupt. Whoever waits for this node might
// otherwise go on to replace the next disk. A partition does not count if it is known that no running node can end that
// wait: the node with the records may start only when this one is ready, and lost records must not make all unready.
func (v *View) lacksRecords(node int32) error {
	mayHelp := func(r api.PartitionReplica) bool {
		return isComplete(r) && !v.flawsOf(r).Any(replicastate.Offline|replicastate.Corrupt)
	}
	for _, p := range v.groups {
		for _, r := range p.Replicas {
			if r.Node != node {
				continue
			}
			f := v.flawsOf(r)
			lacks := isIncomplete(r) || (f.Votes() && f.Any(replicastate.Corrupt))
			if lacks && slices.ContainsFunc(p.Replicas, mayHelp) {
				return fmt.Errorf("%s: node %d %s", p.RaftGroup, node, flawText(f))
			}
		}
	}
	return nil
}
