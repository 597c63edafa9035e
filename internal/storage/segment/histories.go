package segment

import (
	"sort"

	"chronik/internal/storage/record"
)

// This file tells two histories of a segment apart. After disks were put back, both can have intact batches with the
// same offsets and leader epochs. They share the batches up to a fork, and none behind it.

// Agreement is the result of a comparison of two copies of a segment.
type Agreement struct {
	// Same is the number of bytes at the start that belong to one history.
	Same int64
	// Forked: behind these, both copies have an intact batch, and the two differ. Corruption never looks like that.
	Forked bool
}

// CompareCopies compares a copy of a segment file with that of a replica, whose index is a result of Log.EncodeIndex.
// It reads only a few batches. A copy that fails counts as one that ends there.
func CompareCopies(name string, encodedIndex []byte, replica, other Copy) (Agreement, error) {
	i, _ := ParseName(name)
	x, err := decodeIndex(encodedIndex, i.BaseOffset)
	if err != nil {
		return Agreement{}, err
	}
	return comparison{name: name, end: MaxSegmentBytes, a: replica, b: other}.run(x.entries, x.size), nil
}

// comparison reads two copies of a file, whose batches do not reach beyond end.
type comparison struct {
	name string
	end  int64
	a, b Copy
}

// run compares the first size bytes. The entries are the index of a, and there is at least one.
func (c comparison) run(entries []entry, size int64) Agreement {
	// Most often the copies are equal, and the last entry shows that.
	differsAt := func(k int) bool {
		_, same := c.sameHeader(entries[k].boundary())
		return !same
	}
	last := len(entries) - 1
	if differsAt(last) {
		last = max(sort.Search(last, differsAt)-1, 0)
	}

	for at := entries[last].boundary(); at.pos < size; {
		h, same := c.sameHeader(at)
		if !same {
			return Agreement{Same: at.pos, Forked: c.forksAt(at)}
		}
		at = at.after(h)
	}
	return Agreement{Same: size}
}

// sameHeader reports whether both copies have the same batch at a boundary. The CRC in a header stands for its records.
func (c comparison) sameHeader(at boundary) (record.Batch, bool) {
	b, ok := c.header(c.b, at)
	if !ok {
		return b, false
	}
	a, ok := c.header(c.a, at)
	return a, ok && a.CRC() == b.CRC() && a.Size() == b.Size() && a.NextOffset() == b.NextOffset()
}

func (c comparison) forksAt(at boundary) bool {
	a, okA := c.intactBatch(c.a, at)
	b, okB := c.intactBatch(c.b, at)

	// A batch without records may stand in for corrupt ones of the same history.
	return okA && okB && a.NumRecords() > 0 && b.NumRecords() > 0
}

func (c comparison) header(from Copy, at boundary) (record.Batch, bool) {
	raw := make([]byte, record.HeaderSize)
	if from(c.name, raw, at.pos) != nil {
		return record.Batch{}, false
	}
	h, err := checkHeader(c.name, at.pos, raw, c.end, at.offset)
	return h, err == nil
}

func (c comparison) intactBatch(from Copy, at boundary) (record.Batch, bool) {
	h, ok := c.header(from, at)

	// The length of a corrupt header must not allocate more than the copy has.
	if !ok || from(c.name, make([]byte, 1), at.pos+int64(h.Size())-1) != nil {
		return h, false
	}
	raw := make([]byte, h.Size())
	if from(c.name, raw, at.pos) != nil {
		return h, false
	}
	b, _, err := record.ParseBatch(raw)
	return b, err == nil
}
