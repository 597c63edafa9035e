package records

import (
	"fmt"
	"hash/maphash"

	"chronik/internal/base/hint"
)

// maxOriginKeys limits the keys whose origins are known, which then take about 300 MB.
const maxOriginKeys = 10_000_000

// keyOrigins finds the keys that an export has in several partitions, as after partitions were added. An export has
// the partitions in any order. If such records are sent to one partition, an older value could come last.
type keyOrigins struct {
	seed maphash.Seed
	last map[uint64]keyOrigin
}

type keyOrigin struct {
	partition int32
	timeMs    int64
}

// check refuses a record that is older than the last one of its key, if that is from another partition.
func (o *keyOrigins) check(r lineRecord) error {
	if r.from == nil || r.Key == nil {
		return nil
	}
	if o.last == nil {
		o.seed, o.last = maphash.MakeSeed(), map[uint64]keyOrigin{}
	}

	hash, now := maphash.Bytes(o.seed, r.Key), keyOrigin{r.from.Partition, r.Timestamp.UnixMilli()}
	before, known := o.last[hash]
	if known && before.partition != now.partition && now.timeMs < before.timeMs {
		return hint.With(fmt.Errorf("its key has a newer record in partition %d of the export, which this one from "+
			"partition %d would replace", before.partition, now.partition),
			"add --keep-partitions, or sort the lines by their timestamps")
	}
	if known || len(o.last) < maxOriginKeys {
		o.last[hash] = now
	}
	return nil
}
