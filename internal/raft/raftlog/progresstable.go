package raftlog

import (
	"encoding/binary"
	"errors"
	"slices"

	"chronik/internal/base/codec"
	"chronik/internal/base/crc"
	"chronik/internal/base/ident"
)

// The file "progress" has a table. A disk writes a sector whole or not at all, so each has a checksum.
const (
	progressMagic   = "CHRPROGR"
	progressVersion = 1

	sectorBytes       = 512
	sectorHeaderBytes = 60
	slotBytes         = 24
	sectorSlots       = 18
	blockSectors      = blockSize / sectorBytes
	// leastSectors have room for a thousand replicas.
	leastSectors = 8 * blockSectors
)

// slot has the highest term of a replica. doubt is what that was when the log last lost frames, or 0.
type slot struct {
	replica     ident.ReplicaID // 0: the slot is free
	term, doubt ident.Term
}

// reach says that a frame was durable, and that no file before oldest is needed. Neither number ever falls.
type reach struct{ lsn, oldest uint64 }

// sector is a part of the table, with the reach at the time when it was written.
type sector struct {
	index, count uint32
	// serial is higher in a later version of the sector.
	serial uint64
	reach
	slots [sectorSlots]slot
}

func (s *sector) encode(dst []byte, dirID ident.DirectoryID) {
	be := binary.BigEndian
	b := be.AppendUint32(append(dst[:0], progressMagic...), progressVersion)
	b = be.AppendUint32(be.AppendUint32(append(b, dirID[:]...), s.index), s.count)
	b = be.AppendUint64(be.AppendUint64(be.AppendUint64(b, s.serial), s.lsn), s.oldest)
	for _, e := range s.slots {
		b = be.AppendUint64(be.AppendUint64(be.AppendUint64(b, uint64(e.replica)), uint64(e.term)), uint64(e.doubt))
	}
	be.PutUint32(dst[sectorBytes-4:], crc.Sum(dst[:sectorBytes-4]))
}

func decodeSector(b []byte, dirID ident.DirectoryID) (s sector, err error) {
	be := binary.BigEndian
	if len(b) < sectorBytes || string(b[:8]) != progressMagic ||
		crc.Sum(b[:sectorBytes-4]) != be.Uint32(b[sectorBytes-4:]) {
		return s, errors.New("wrong checksum")
	}
	if err := codec.CheckVersion(int(be.Uint32(b[8:])), progressVersion); err != nil {
		return s, err
	}

	s.index, s.count, s.serial = be.Uint32(b[28:]), be.Uint32(b[32:]), be.Uint64(b[36:])
	s.reach = reach{lsn: be.Uint64(b[44:]), oldest: be.Uint64(b[52:])}
	if ident.DirectoryID(b[12:28]) != dirID || s.index >= s.count || s.count%blockSectors != 0 {
		return s, errors.New("sector of another file")
	}
	for i := range s.slots {
		e := b[sectorHeaderBytes+i*slotBytes:]
		s.slots[i] = slot{ident.ReplicaID(be.Uint64(e)), ident.Term(be.Uint64(e[8:])), ident.Term(be.Uint64(e[16:]))}
	}
	return s, nil
}

// progressTable is the content of the file.
type progressTable struct {
	reach
	serial uint64
	// slots has those of all sectors. at has the position of each replica in it, and free the other ones.
	slots []slot
	at    map[ident.ReplicaID]int
	free  []int
	// changed are the sectors that the file lacks.
	changed []int
}

// newProgressTable takes all sectors of a table, or none.
func newProgressTable(sectors []sector) progressTable {
	t := progressTable{at: map[ident.ReplicaID]int{}}
	for i := range sectors {
		s := &sectors[i]
		t.lsn, t.oldest, t.serial = max(t.lsn, s.lsn), max(t.oldest, s.oldest), max(t.serial, s.serial)
		t.slots = append(t.slots, s.slots[:]...)
	}
	for i, e := range slices.Backward(t.slots) {
		if e.replica == 0 {
			t.free = append(t.free, i)
		} else {
			t.at[e.replica] = i
		}
	}
	if len(sectors) == 0 {
		t.grow()
	}
	return t
}

func (t *progressTable) sectors() int { return len(t.slots) / sectorSlots }

// grow doubles the table. It has no free slot.
func (t *progressTable) grow() {
	had := len(t.slots)
	t.slots = append(t.slots, make([]slot, max(had, leastSectors*sectorSlots))...)
	for i := len(t.slots) - 1; i >= had; i-- {
		t.free = append(t.free, i)
	}
}

func (t *progressTable) get(id ident.ReplicaID) slot {
	if i, ok := t.at[id]; ok {
		return t.slots[i]
	}
	return slot{}
}

// raise notes that a replica has reached a term.
func (t *progressTable) raise(id ident.ReplicaID, term ident.Term) {
	i, ok := t.at[id]
	if !ok {
		if len(t.free) == 0 {
			t.grow()
		}
		i, t.free = t.free[len(t.free)-1], t.free[:len(t.free)-1]
		t.at[id] = i
	}
	t.set(i, slot{id, max(term, t.slots[i].term), t.slots[i].doubt})
}

func (t *progressTable) remove(id ident.ReplicaID) {
	if i, ok := t.at[id]; ok {
		delete(t.at, id)
		t.free = append(t.free, i)
		t.set(i, slot{})
	}
}

func (t *progressTable) set(i int, e slot) {
	if t.slots[i] != e {
		t.slots[i] = e
		t.changed = append(t.changed, i/sectorSlots)
	}
}

// encode writes one sector into a copy of the table.
func (t *progressTable) encode(image []byte, index int, dirID ident.DirectoryID) {
	t.serial++
	s := sector{index: uint32(index), count: uint32(t.sectors()), serial: t.serial, reach: t.reach}
	copy(s.slots[:], t.slots[index*sectorSlots:])
	s.encode(image[index*sectorBytes:], dirID)
}
