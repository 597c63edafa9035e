package config

import (
	"fmt"

	"chronik/internal/base/hint"
)

const (
	// replicaBytes is the live heap that is planned for a replica. It includes the peak while a node returns.
	replicaBytes = 32 << 10
	// testedReplicas is the highest limit that follows from the memory. Larger nodes are not tested.
	testedReplicas = 100_000
)

// MaxReplicas returns how many replicas of topics the node takes.
func (c *Config) MaxReplicas() int {
	if c.Node.MaxReplicas > 0 {
		return c.Node.MaxReplicas
	}
	return int(min(c.Budget().Replicas/replicaBytes, testedReplicas))
}

// warnReplicas finds a limit at which even idle replicas would not fit into their share of the memory.
func (c *Config) warnReplicas() *hint.Error {
	fit := 2 * c.Budget().Replicas / replicaBytes
	if c.Node.Memory == 0 || int64(c.Node.MaxReplicas) <= fit {
		return nil
	}
	return &hint.Error{
		Msg: fmt.Sprintf("%s is %d, but %s of memory are enough for at most %d idle replicas",
			c.at("node.max_replicas"), c.Node.MaxReplicas, c.Node.Memory, fit),
		Hint: "give the node more memory, or lower node.max_replicas",
	}
}

func maxReplicasSetting() setting {
	doc := fmt.Sprintf("The [limit of replicas](../operate/sizing.md#partitions) on this node. Partitions beyond it are "+
		"refused. 0 means that it follows from `node.memory`, and is at most %d.", testedReplicas)
	return intSetting("node.max_replicas", "0", 0, 1<<31-1, doc,
		func(c *Config) intPtr { return ref(&c.Node.MaxReplicas) })
}
