package partition

import (
	"crypto/rand"
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/dchest/siphash"
)

// keyHash is SipHash-2-4 with a result of 128 bits. Nobody without the key can find two inputs with the same hash.
type keyHash struct{ k0, k1 uint64 }

func (h keyHash) sum(b []byte) (lo, hi uint64) { return siphash.Hash128(h.k0, h.k1, b) }

// keyTable has the last offset of each key in a range of offsets, and marks the records of the range that a later one
// supersedes. It knows a key by 96 bits of its hash. Each table has its own key for the hash, so nobody can choose two
// keys that collide.
//
// The table consists of small ones of the same size, and a directory finds them by the first bits of the hash. A full
// one is split in two by the next bit (extendible hashing). So the table leaves no garbage behind when it grows. Go
// would collect it late, and until then it would take as much memory as the table.
//
// All parts become full at about the same time, so their number doubles in steps. Hashes are scaled to a share of the
// directory, so that the last step ends where the memory does.
type keyTable struct {
	hash  keyHash
	base  int64      // the first offset of the range
	parts []*keyPart // by the first depth bits of keySlot.hi. A part with fewer bits stands there several times
	depth int
	// lastDepth is that of the parts when all memory is used. Then keys lie in the first lastParts of the directory.
	lastDepth int
	lastParts uint64
	spare     *keySlots // empty, for the next split
	used      int       // number of keys
	// old has a bit for each offset since base, in pages. A page without a set bit is nil.
	old []*[oldPage / 64]uint64
	// free is the number of bytes that the table may still take.
	free int64
}

// keyPart has the keys that share the first depth bits of keySlot.hi.
type keyPart struct {
	slots *keySlots
	used  int
	depth int
}

type keySlots [partSlots]keySlot

// keySlot is empty if offset is 0.
type keySlot struct {
	hi, lo uint32 // of the hash, beside the 32 bits in mid
	mid    uint32
	offset uint32 // since the base of the table, plus 1
}

const (
	keySlotSize = 16
	partSlots   = 2048 // a power of two
	partBytes   = partSlots * keySlotSize
	// leastTable is enough for some thousand keys, so that each pass gets on.
	leastTable = 4 * partBytes
	// A part is split at splitAt keys. One that cannot be split takes up to mostKeys, and is then slow to search.
	splitAt  = partSlots / 8 * 7
	mostKeys = partSlots / 64 * 63
	// maxDepth is the number of bits in keySlot.hi.
	maxDepth = 32
	// oldPage is the number of offsets of a page, which has 4 KiB.
	oldPage = 1 << 15
	// maxKeySpan is the largest range of offsets of a table.
	maxKeySpan = math.MaxUint32 - 1
)

// newKeyTable returns a table for offsets from base on. It takes at most limit bytes, or
// leastTable if limit is less.
func newKeyTable(base, limit int64) *keyTable {
	var seed [16]byte
	_, _ = rand.Read(seed[:]) // never fails
	le := binary.LittleEndian
	limit = max(limit, leastTable)
	// A 32nd is left for the marks and the directory. Each level of the directory may have one part that gets no keys.
	parts := uint64(limit-limit/32)/partBytes - 1
	parts = max(parts-uint64(bits.Len64(parts)), 1)
	return &keyTable{
		hash: keyHash{le.Uint64(seed[:]), le.Uint64(seed[8:])}, base: base, free: limit - 2*partBytes,
		lastDepth: bits.Len64(parts - 1), lastParts: parts,
		parts: []*keyPart{{slots: new(keySlots)}}, spare: new(keySlots),
	}
}

// find returns the slot of a key, or the empty one for it. At least one slot is empty.
func (p *keySlots) find(k keySlot) *keySlot {
	for at := k.lo % partSlots; ; at = (at + 1) % partSlots {
		s := &p[at]
		if s.offset == 0 || (s.lo == k.lo && s.mid == k.mid && s.hi == k.hi) {
			return s
		}
	}
}

// hashOf returns the slot of a key, without an offset.
func (t *keyTable) hashOf(key []byte) keySlot {
	lo, hi := t.hash.sum(key)
	return keySlot{lo: uint32(lo), mid: uint32(lo >> 32), hi: uint32((hi >> 32) * t.lastParts >> t.lastDepth)}
}

// part returns the part of a key.
func (t *keyTable) part(k keySlot) *keyPart { return t.parts[k.hi>>(maxDepth-t.depth)] }

// put adds the record at an offset after all others. It returns false, and adds nothing, if the table is full, or if
// the offset is beyond its range.
func (t *keyTable) put(k keySlot, offset int64) bool {
	if offset-t.base >= maxKeySpan {
		return false
	}
	p := t.part(k)
	for p.used >= splitAt && p.depth < t.lastDepth && t.split(p, k.hi) {
		p = t.part(k)
	}
	s := p.slots.find(k)
	if s.offset == 0 {
		if p.used == mostKeys {
			return false
		}
		p.used++
		t.used++
	} else if !t.supersede(s.offset - 1) {
		return false
	}
	k.offset = uint32(offset-t.base) + 1
	*s = k
	return true
}

// supersede marks the record at an offset since the base. It returns false if there is no memory for the mark.
func (t *keyTable) supersede(at uint32) bool {
	k := int(at / oldPage)
	for len(t.old) <= k {
		t.old = append(t.old, nil)
	}
	if t.old[k] == nil {
		if !t.take(oldPage / 8) {
			return false
		}
		t.old[k] = new([oldPage / 64]uint64)
	}
	t.old[k][at%oldPage/64] |= 1 << (at % 64)
	return true
}

func (t *keyTable) take(bytes int64) bool {
	if bytes > t.free {
		return false
	}
	t.free -= bytes
	return true
}

// split moves about half of the keys of p to a new part. hi is that of a key in p.
func (t *keyTable) split(p *keyPart, hi uint32) bool {
	if (p.depth == t.depth && !t.double()) || !t.take(partBytes) {
		return false
	}
	halves := [2]*keyPart{{slots: t.spare, depth: p.depth + 1}, {slots: new(keySlots), depth: p.depth + 1}}
	for _, s := range p.slots {
		if s.offset != 0 {
			half := halves[s.hi>>(maxDepth-1-p.depth)&1]
			*half.slots.find(s) = s
			half.used++
		}
	}
	t.spare = p.slots
	clear(t.spare[:])
	same := 1 << (t.depth - p.depth) // entries of the directory with p
	first := int(hi>>(maxDepth-t.depth)) &^ (same - 1)
	for k := range same {
		t.parts[first+k] = halves[2*k/same]
	}
	return true
}

// double lets the directory use one more bit.
func (t *keyTable) double() bool {
	if !t.take(int64(len(t.parts)) * 8) {
		return false
	}
	parts := make([]*keyPart, 2*len(t.parts))
	for k := range parts {
		parts[k] = t.parts[k/2]
	}
	t.parts = parts
	t.depth++
	return true
}

// supersedes reports whether the range has a later record with the key of the record at offset. Only for records before
// the range, it needs the key.
func (t *keyTable) supersedes(key []byte, offset int64) bool {
	if at := offset - t.base; at >= 0 {
		page := at / oldPage
		return page < int64(len(t.old)) && t.old[page] != nil && t.old[page][at%oldPage/64]>>(at%64)&1 == 1
	}
	if t.used == 0 {
		return false
	}
	k := t.hashOf(key)
	return t.part(k).slots.find(k).offset != 0
}

// supersedesAny reports whether a later record supersedes one of those from offset from to offset to, which lie in the
// range. It skips the pages without a mark, because a gap may have billions of offsets.
func (t *keyTable) supersedesAny(from, to int64) bool {
	for at, end := from-t.base, min(to-t.base, int64(len(t.old))*oldPage); at < end; {
		switch {
		case t.old[at/oldPage] == nil:
			at += oldPage - at%oldPage
		case t.supersedes(nil, t.base+at):
			return true
		default:
			at++
		}
	}
	return false
}
