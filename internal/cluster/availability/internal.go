package availability

// InternalFactor returns the replication factor of the cluster's own state: the coordinator shards and the schemas. All
// topics depend on that state, so the default for topics can raise this factor, but cannot lower it.
func InternalFactor[N int | int16](topicDefault N) N { return max(3, topicDefault) }

// InternalReplicas returns how many replicas the cluster's own state grows to on so many nodes. The last node of an even
// number adds none, because the group would survive no more failures with it.
func InternalReplicas(topicDefault, nodes int) int {
	return min(InternalFactor(topicDefault), max(1, nodes-1+nodes%2))
}
