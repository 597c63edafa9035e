package segment

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"

	"chronik/internal/base/crc"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

// The index file: a header, entries, aborted transactions, and a CRC-32C of all that precedes it. Without aborted
// transactions it has version 1, which releases before transactions can read.
const (
	idxMagic       = "CHRKIDX1"
	idxMagic2      = "CHRKIDX2"
	idxHeaderSize  = 8 + 8 + 8 + 8 + 4
	idxEntrySize   = 8 + 8 + 8
	idxAbortedSize = 8 + 8 + 8
	idxCRCSize     = 4
	// maxIdxBytes bounds the size of an index that is read: that of a full segment with the
	// most entries, and some room.
	maxIdxBytes = idxHeaderSize + (MaxSegmentBytes/indexInterval+2)*idxEntrySize +
		MaxSegmentBytes/record.HeaderSize*idxAbortedSize + idxCRCSize
)

// indexInterval is how many bytes of batches lie between two index entries, at
// least. A read starts at an entry, so it reads at most this much (and one batch) in vain.
const indexInterval = 4 << 10

// errIndex: an index file is not usable; it is rebuilt.
var errIndex = errors.New("unusable index")

// index finds batches and aborted transactions of a segment.
type index struct {
	entries []entry
	aborted []Aborted // by their markers, which lie in the segment
}

// savedIndex is the content of an index file: the index of a segment's first size bytes, up to the offset next.
type savedIndex struct {
	index
	size, next int64
}

// entry points at a batch. Entries ascend strictly in offset and pos, and never
// descend in maxBefore.
type entry struct {
	offset int64 // base offset of the batch at pos
	pos    int64
	// maxBefore is the max timestamp of all batches in front of pos; the least
	// int64 for the first entry.
	maxBefore int64
}

// findOffset returns the last entry at or before offset and the position the next
// entry points at (size if it is the last).
func findOffset(entries []entry, offset, size int64) (e entry, nextPos int64) {
	i := sort.Search(len(entries), func(i int) bool { return entries[i].offset > offset })
	if i == 0 {
		return entry{}, size
	}
	nextPos = size
	if i < len(entries) {
		nextPos = entries[i].pos
	}
	return entries[i-1], nextPos
}

// firstAfter returns the number of the first entry behind a position.
func (x index) firstAfter(pos int64) int {
	return sort.Search(len(x.entries), func(i int) bool { return x.entries[i].pos > pos })
}

// knows reports whether the index has the timestamp of the batch at pos, and its transaction if it aborts one.
func (x index) knows(pos int64, b record.Batch) bool {
	if k := x.firstAfter(pos); k < len(x.entries) && x.entries[k].maxBefore < b.MaxTimestamp() {
		return false
	}
	m, ok := b.Marker()
	return !ok || m.Commit || slices.ContainsFunc(x.aborted, func(a Aborted) bool { return a.Marker == b.BaseOffset() })
}

// findTimestamp returns the last entry in front of which every batch is older than ts.
func findTimestamp(entries []entry, ts int64) entry {
	i := sort.Search(len(entries), func(i int) bool { return entries[i].maxBefore >= ts })
	return entries[max(i-1, 0)]
}

// encodeIndex writes the index of a segment's first size bytes.
func encodeIndex(base int64, p *published) []byte {
	x := p.index
	b := make([]byte, 0, idxHeaderSize+len(x.entries)*idxEntrySize+len(x.aborted)*idxAbortedSize+idxCRCSize)
	if len(x.aborted) == 0 {
		b = append(b, idxMagic...)
	} else {
		b = append(b, idxMagic2...)
	}
	b = binary.BigEndian.AppendUint64(b, uint64(base))
	b = binary.BigEndian.AppendUint64(b, uint64(p.size))
	b = binary.BigEndian.AppendUint64(b, uint64(p.next))
	b = binary.BigEndian.AppendUint32(b, uint32(len(x.entries)))
	for _, e := range x.entries {
		b = binary.BigEndian.AppendUint64(b, uint64(e.offset))
		b = binary.BigEndian.AppendUint64(b, uint64(e.pos))
		b = binary.BigEndian.AppendUint64(b, uint64(e.maxBefore))
	}
	for _, a := range x.aborted {
		b = binary.BigEndian.AppendUint64(b, uint64(a.ProducerID))
		b = binary.BigEndian.AppendUint64(b, uint64(a.First))
		b = binary.BigEndian.AppendUint64(b, uint64(a.Marker))
	}
	return binary.BigEndian.AppendUint32(b, crc.Sum(b))
}

// decodeIndex is the inverse of encodeIndex.
func decodeIndex(b []byte, base int64) (x savedIndex, err error) {
	if len(b) < idxHeaderSize+idxCRCSize || (string(b[:8]) != idxMagic && string(b[:8]) != idxMagic2) {
		return x, fmt.Errorf("%w: no header", errIndex)
	}
	body := b[:len(b)-idxCRCSize]
	if crc.Sum(body) != binary.BigEndian.Uint32(b[len(body):]) {
		return x, fmt.Errorf("%w: CRC", errIndex)
	}
	u64 := func(at int) int64 { return int64(binary.BigEndian.Uint64(body[at:])) }
	size, next := u64(16), u64(24)
	n := int64(binary.BigEndian.Uint32(body[32:]))
	rest := int64(len(body)-idxHeaderSize) - n*idxEntrySize
	if rest < 0 || rest%idxAbortedSize != 0 || (rest > 0) != (string(b[:8]) == idxMagic2) {
		return x, fmt.Errorf("%w: %d entries in %d bytes", errIndex, n, len(body))
	}
	if u64(8) != base || size <= 0 || next <= base || n == 0 {
		return x, fmt.Errorf("%w: base %d, size %d, next offset %d", errIndex, u64(8), size, next)
	}
	x.entries = make([]entry, n)
	last := entry{offset: base - 1, pos: -1, maxBefore: math.MinInt64}
	for i := range x.entries {
		at := idxHeaderSize + i*idxEntrySize
		e := entry{offset: u64(at), pos: u64(at + 8), maxBefore: u64(at + 16)}
		ascends := e.offset > last.offset && e.pos > last.pos && e.maxBefore >= last.maxBefore
		if !ascends || e.pos >= size || e.offset >= next {
			return x, fmt.Errorf("%w: entry %d out of order", errIndex, i)
		}
		x.entries[i], last = e, e
	}
	if x.entries[0] != (entry{offset: base, maxBefore: math.MinInt64}) {
		return x, fmt.Errorf("%w: first entry", errIndex)
	}
	x.aborted = make([]Aborted, rest/idxAbortedSize)
	marker := base - 1
	for i := range x.aborted {
		at := len(body) - int(rest) + i*idxAbortedSize
		a := Aborted{ProducerID: u64(at), First: u64(at + 8), Marker: u64(at + 16)}
		if a.Marker <= marker || a.Marker >= next {
			return x, fmt.Errorf("%w: aborted transaction %d out of order", errIndex, i)
		}
		x.aborted[i], marker = a, a.Marker
	}
	x.size, x.next = size, next
	return x, nil
}

// readIndexFile loads a segment's index file. It may cover fewer bytes than the segment has.
func readIndexFile(fs vfs.FS, path string, base int64) (savedIndex, error) {
	b, err := vfs.ReadFile(fs, path, maxIdxBytes)
	if err != nil {
		return savedIndex{}, fmt.Errorf("%w: %w", errIndex, err)
	}
	return decodeIndex(b, base)
}

// writeIndexFile replaces a segment's index file. It is not synced: after a crash,
// its CRC shows whether it can be used.
func writeIndexFile(fs vfs.FS, path string, base int64, p *published) error {
	f, err := fs.Create(path + tmpSuffix)
	if err != nil {
		return err
	}
	_, err = f.Write(encodeIndex(base, p))
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, fs.Remove(path+tmpSuffix))
	}
	return fs.Rename(path+tmpSuffix, path)
}

// indexer adds batches to a growing view of a segment.
type indexer struct {
	published
	interval int64 // 0: indexInterval
}

// add takes in a batch at the end of the view. base is its offset. A control batch has all its bytes, others may have
// only a header.
func (x *indexer) add(b record.Batch, base int64) {
	if n := len(x.index.entries); n == 0 || x.size-x.index.entries[n-1].pos >= max(x.interval, indexInterval) {
		x.index.entries = append(x.index.entries, entry{offset: base, pos: x.size, maxBefore: x.maxTime})
	}
	if m, ok := b.Marker(); ok && !m.Commit {
		x.index.aborted = append(x.index.aborted, Aborted{ProducerID: m.ProducerID, First: m.First, Marker: base})
	}
	if x.size == 0 {
		x.firstTime = b.MaxTimestamp()
	}
	x.size += int64(b.Size())
	x.next = base + int64(b.LastOffsetDelta()) + 1
	x.maxTime = max(x.maxTime, b.MaxTimestamp())
}
