package operate

import (
	"context"
	"slices"
	"strconv"

	"chronik/internal/cluster/availability"
	"chronik/internal/cluster/feature"
)

// NoWitness is the warning about a partition with two voters.
const NoWitness = "with 2 replicas and no witness, a partition stops when one of its nodes does"

// Witnessing has the facts that decide whether new partitions get a witness. Its zero value knows none of them.
type Witnessing struct {
	// Nodes is the number of nodes, 0 if it is unknown.
	Nodes int
	// Version is the cluster version, nil if it is unknown.
	Version *feature.Version
}

// Witnessing asks for these facts, but only if one of the replication factors needs a witness.
func (c *Cluster) Witnessing(ctx context.Context, factors ...int) (w Witnessing) {
	if !slices.ContainsFunc(factors, availability.NeedsWitness) {
		return w
	}
	if nodes, err := c.CountNodes(ctx); err == nil {
		w.Nodes = nodes
	}
	if settings := c.visibleSettings(ctx); settings != nil {
		version, _ := strconv.Atoi(settings["cluster.version"]) // an old hold can keep it low
		w.Version = new(feature.Version(version))
	}
	return w
}

func (w Witnessing) isTooOld() bool {
	return w.Version != nil && !w.Version.Supports(feature.Witnesses)
}

// Voters returns the most replicas that a new partition can take of the nodes' limits.
func (w Witnessing) Voters(factor int) int {
	if availability.NeedsWitness(factor) && !w.isTooOld() && (w.Nodes == 0 || w.Nodes > factor) {
		return factor + 1
	}
	return factor
}

// Warnings returns those about the replication factor of a new topic.
func (w Witnessing) Warnings(factor int) []string {
	switch {
	case factor != 2:
		return nil
	case w.Nodes == 1 || w.Nodes == 2:
		return []string{NoWitness + ": a witness needs a third node"}
	case w.isTooOld():
		return []string{NoWitness + ": finish the upgrade to release 0.10, or use 3"}
	case w.Nodes == 0:
		return []string{NoWitness + ": a witness needs a third node, and the nodes could not be counted"}
	case w.Version == nil:
		return []string{NoWitness + ": a witness needs a finished upgrade to release 0.10, and the cluster's version " +
			"could not be read, which needs DescribeConfigs on the cluster"}
	}
	return nil
}
