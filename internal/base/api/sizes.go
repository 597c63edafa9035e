package api

import "fmt"

// PartitionSize describes the records of a partition, as its leader reports them.
type PartitionSize struct {
	Start, End  int64 // the first offset, and the one after the last record
	Stable      int64 // the last stable offset
	Bytes       int64 // on the disk
	RemoteBytes int64 // only in the object store
}

// PartitionSizes has the partitions whose leader answers, by their PartitionName.
type PartitionSizes map[string]PartitionSize

// Of returns the size of a partition.
func (s PartitionSizes) Of(topic string, partition int32) (PartitionSize, bool) {
	size, ok := s[PartitionName(topic, partition)]
	return size, ok
}

// PartitionName returns a name such as "orders-0". It is also the name of the partition's Raft group.
func PartitionName(topic string, partition int32) string {
	return fmt.Sprintf("%s-%d", topic, partition)
}
