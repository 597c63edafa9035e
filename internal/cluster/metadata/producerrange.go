package metadata

import (
	"crypto/sha256"
	"encoding/binary"
)

const (
	// producerRangeSize is the number of producer ids of a cluster.
	producerRangeSize = 1 << 36
	// producerRanges keeps all ids below 2^53, because JavaScript has no larger exact numbers.
	producerRanges = 1 << 53 / producerRangeSize
)

// ProducerRange returns the first producer id of a cluster, and the one after its last. The numbers of a
// ProducerIDBlock count from the first.
//
// Each cluster has a range of its own, so a mirror can keep the producers of its source (rule M13 in package
// partition). The first range is that of Apache Kafka and of releases up to 0.5. The function must not change.
func ProducerRange(clusterID string) (from, to int64) {
	hash := sha256.Sum256([]byte(clusterID))
	from = int64(1+binary.BigEndian.Uint64(hash[:])%(producerRanges-1)) * producerRangeSize
	return from, from + producerRangeSize
}
