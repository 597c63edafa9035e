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

// The index file: a header, entries, aborted transactions, sums, and a CRC-32C of all that precedes it. An index
// without sums has version 2, or 1 if it also has no aborted transactions.
const (
	idxMagic       = "CHRKIDX1"
	idxMagic2      = "CHRKIDX2"
	idxMagic3      = "CHRKIDX3"
	idxHeaderSize  = 8 + 8 + 8 + 8 + 4
	idxEntrySize   = 8 + 8 + 8
	idxAbortedSize = 8 + 8 + 8
	idxSumSize     = 4
	idxSumsSize    = 8 + idxSumSize // besides the sum of each entry
	idxCRCSize     = 4
	// maxIdxBytes bounds the size of an index that is read: that of a full segment with the
	// most entries, and some room.
	maxIdxBytes = idxHeaderSize + (MaxSegmentBytes/indexInterval+2)*(idxEntrySize+idxSumSize) +
		MaxSegmentBytes/record.HeaderSize*idxAbortedSize + idxSumsSize + idxCRCSize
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
	sums    sums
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
	// sumBefore is the running sum of the CRCs of these batches (sums.go).
	sumBefore uint32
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
	b := make([]byte, 0, x.fileSize())
	hasSums := x.sums.to == p.size
	switch {
	case hasSums:
		b = append(b, idxMagic3...)
	case len(x.aborted) > 0:
		b = append(b, idxMagic2...)
	default:
		b = append(b, idxMagic...)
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
	if hasSums {
		b = binary.BigEndian.AppendUint64(b, uint64(x.sums.from))
		for _, e := range x.entries {
			b = binary.BigEndian.AppendUint32(b, e.sumBefore)
		}
		b = binary.BigEndian.AppendUint32(b, x.sums.last)
	}
	return binary.BigEndian.AppendUint32(b, crc.Sum(b))
}

// fileSize is the most bytes that encodeIndex needs.
func (x index) fileSize() int {
	return idxHeaderSize + len(x.entries)*(idxEntrySize+idxSumSize) + len(x.aborted)*idxAbortedSize + idxSumsSize +
		idxCRCSize
}

// decodeIndex is the inverse of encodeIndex.
func decodeIndex(b []byte, base int64) (x savedIndex, err error) {
	magic := string(b[:min(len(b), len(idxMagic))])
	if len(b) < idxHeaderSize+idxCRCSize || (magic != idxMagic && magic != idxMagic2 && magic != idxMagic3) {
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
	if magic == idxMagic3 {
		rest -= idxSumsSize + n*idxSumSize
	}
	if rest < 0 || rest%idxAbortedSize != 0 || (magic != idxMagic3 && (rest > 0) != (magic == idxMagic2)) {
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
		at := idxHeaderSize + int(n)*idxEntrySize + i*idxAbortedSize
		a := Aborted{ProducerID: u64(at), First: u64(at + 8), Marker: u64(at + 16)}
		if a.Marker <= marker || a.Marker >= next {
			return x, fmt.Errorf("%w: aborted transaction %d out of order", errIndex, i)
		}
		x.aborted[i], marker = a, a.Marker
	}
	x.size, x.next = size, next
	if magic == idxMagic3 {
		x.decodeSums(body[idxHeaderSize+n*idxEntrySize+rest:])
	}
	return x, nil
}

func (x *savedIndex) decodeSums(b []byte) {
	x.sums = sums{from: int64(binary.BigEndian.Uint64(b)), to: x.size}
	b = b[8:]
	for i := range x.entries {
		x.entries[i].sumBefore = binary.BigEndian.Uint32(b[i*idxSumSize:])
	}
	x.sums.last = binary.BigEndian.Uint32(b[len(x.entries)*idxSumSize:])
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
	interval  int64 // 0: indexInterval. An index with another one has no sums
	corruptTo int64 // that of the segment
}

// needsEntry reports whether the next batch gets an entry.
func (x *indexer) needsEntry() bool {
	if len(x.index.entries) == 0 {
		return true
	}
	last := x.index.entries[len(x.index.entries)-1].pos
	return last < x.corruptTo || x.size-last >= max(x.interval, indexInterval)
}

// add takes in a batch at the end of the view. base is its offset. A control batch has all its bytes, others may have
// only a header.
func (x *indexer) add(b record.Batch, base int64) {
	sum := x.index.sums
	if sum.to != x.size { // the batches before this one have no sums
		sum = sums{from: x.size}
	}
	if x.needsEntry() {
		x.index.entries = append(x.index.entries, entry{offset: base, pos: x.size, maxBefore: x.maxTime, sumBefore: sum.last})
	}
	if x.interval == 0 {
		x.index.sums = sums{from: sum.from, to: x.size + int64(b.Size()), last: addCRC(sum.last, b.CRC())}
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
