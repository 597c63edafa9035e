package config

// producerBytes is the memory of a producer id in one replica, rounded up.
const producerBytes = 200

// MaxProducerIDs returns how many producer ids all replicas of the node may have together.
func (c *Config) MaxProducerIDs() int64 {
	if c.Node.MaxProducerIDs > 0 {
		return int64(c.Node.MaxProducerIDs)
	}
	return c.Budget().Total / 16 / producerBytes
}

func maxProducerIDsSetting() setting {
	const doc = "The [limit of producer ids](admission-control.md#producer-ids) on this node. An id counts once for " +
		"each replica that has it. 0 means as many as fit into a sixteenth of `node.memory`."
	return intSetting("node.max_producer_ids", "0", 0, 1<<31-1, doc,
		func(c *Config) intPtr { return ref(&c.Node.MaxProducerIDs) })
}
