package api

// SchemasTopic has the state of the schema registry.
const SchemasTopic = "_schemas"

// HoldsSchemas reports whether a partition is the one of the schema registry. It is a part of the cluster's own state.
func HoldsSchemas(topic string, partition int32) bool { return topic == SchemasTopic && partition == 0 }
