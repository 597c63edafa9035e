package kafkaext

import (
	"cmp"
	"fmt"
	"slices"
)

// OffsetRange has the offsets from First to the one before End.
type OffsetRange struct{ First, End int64 }

func (r *OffsetRange) fields(c *coder) {
	c.i64(&r.First)
	c.i64(&r.End)
}

// OffsetSet is a set of offsets. Its ranges are sorted, and do not touch each other.
type OffsetSet []OffsetRange

// Has reports whether an offset is in the set.
func (s OffsetSet) Has(offset int64) bool {
	i := s.reaching(offset + 1)
	return i < len(s) && s[i].First <= offset
}

// reaching returns the index of the first range whose end is at least this one.
func (s OffsetSet) reaching(end int64) int {
	i, _ := slices.BinarySearchFunc(s, end, func(r OffsetRange, end int64) int { return cmp.Compare(r.End, end) })
	return i
}

// Add adds the offsets from first to the one before end.
func (s *OffsetSet) Add(first, end int64) {
	if first >= end {
		return
	}

	from := s.reaching(first)
	to := from
	for ; to < len(*s) && (*s)[to].First <= end; to++ {
		first = min(first, (*s)[to].First)
		end = max(end, (*s)[to].End)
	}
	*s = slices.Replace(*s, from, to, OffsetRange{first, end})
}

// Remove removes one offset.
func (s *OffsetSet) Remove(offset int64) {
	if !s.Has(offset) {
		return
	}

	i := s.reaching(offset + 1)
	r := (*s)[i]
	*s = slices.Delete(*s, i, i+1)
	s.Add(r.First, offset)
	s.Add(offset+1, r.End)
}

// FirstMissing returns the lowest offset that is not in the set.
func (s OffsetSet) FirstMissing() int64 {
	if len(s) == 0 || s[0].First > 0 {
		return 0
	}
	return s[0].End
}

// DeadLetterID is the position of a record in a dead-letter topic.
type DeadLetterID struct {
	Partition int32
	Offset    int64
}

// String returns the id as users write it, such as 0:17.
func (id DeadLetterID) String() string { return fmt.Sprintf("%d:%d", id.Partition, id.Offset) }

// DeadLetterSet has offsets of a dead-letter topic, by partition.
type DeadLetterSet map[int32]OffsetSet

// Has reports whether a record is in the set.
func (s DeadLetterSet) Has(id DeadLetterID) bool { return s[id.Partition].Has(id.Offset) }

// Add adds a record.
func (s DeadLetterSet) Add(id DeadLetterID) { s.AddRange(id.Partition, id.Offset, id.Offset+1) }

// AddRange adds the offsets from first to the one before end. It lists the partition even if the range is empty.
func (s DeadLetterSet) AddRange(partition int32, first, end int64) {
	offsets := s[partition]
	offsets.Add(first, end)
	s[partition] = offsets
}

// Clone returns a set that shares no memory with s.
func (s DeadLetterSet) Clone() DeadLetterSet {
	clone := DeadLetterSet{}
	for partition, offsets := range s {
		clone[partition] = slices.Clone(offsets)
	}
	return clone
}
