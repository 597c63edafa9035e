package layout

import (
	"maps"

	"chronik/internal/raft/checkpoint"
)

// This file finds the bytes that the store has already, and makes a manifest of them.

// filling is the number of the object that is being filled, until it has a name.
const filling = ^uint32(0)

// earlier is a base or a draft. Its zero value has no files.
type earlier struct {
	m     *Manifest
	files map[string]*File
	lost  map[Sum]bool
}

func newEarlier(m *Manifest, lost map[Sum]bool) earlier {
	if m == nil {
		return earlier{}
	}
	e := earlier{m: m, files: make(map[string]*File, len(m.Files)), lost: lost}
	for i := range m.Files {
		e.files[m.Files[i].Name] = &m.Files[i]
	}
	return e
}

// avoidingRemoved returns e without the objects that have bytes of a file which is not among files any more. So no new
// backup keeps removed records. Releases before 0.11 have packed several files into an object.
func (e earlier) avoidingRemoved(files []checkpoint.DataFile) earlier {
	removed := maps.Clone(e.files)
	for _, f := range files {
		delete(removed, f.Name)
	}
	if len(removed) == 0 {
		return e
	}

	lost := map[Sum]bool{}
	maps.Copy(lost, e.lost)
	for _, f := range removed {
		for _, extent := range f.Extents {
			lost[e.m.Objects[extent.Object].Sum] = true
		}
	}
	e.lost = lost
	return e
}

// open returns a file, which is empty if e has none of that name.
func (e earlier) open(name string) *stored {
	f := e.files[name]
	if f == nil {
		f = &File{}
	}
	return &stored{m: e.m, f: f, cur: cursor{extents: f.Extents}, lost: e.lost}
}

// stored is a file of a manifest. Its chunks must be taken in order.
type stored struct {
	m    *Manifest
	f    *File
	cur  cursor
	lost map[Sum]bool
}

// piece is the first n bytes of a chunk in the store, with their hash.
type piece struct {
	of      *Manifest
	extents []Extent
	hash    []byte
	n       int
}

// piece returns chunk i. It is empty if the store does not have all its bytes.
func (s *stored) piece(i int) piece {
	if i >= s.f.Chunks() {
		return piece{}
	}
	off, n := s.f.Range(i)
	extents := s.cur.take(nil, off, n)
	for _, e := range extents {
		if e.Object == filling || s.lost[s.m.Objects[e.Object].Sum] {
			return piece{}
		}
	}
	return piece{of: s.m, extents: extents, hash: s.f.Hash(i), n: n}
}

// longestPiece returns the longest chunk i of the files that has at most n bytes. The first file wins a tie.
func longestPiece(files []*stored, i, n int) piece {
	var best piece
	for _, s := range files {
		if p := s.piece(i); p.n <= n && p.n > best.n {
			best = p
		}
	}
	return best
}

// builder makes a manifest. Its files grow chunk by chunk.
type builder struct {
	man *Manifest
	// numbers has the position of an object in man.Objects.
	numbers map[Sum]uint32
}

func newBuilder(info Info) builder {
	return builder{man: &Manifest{Info: info}, numbers: map[Sum]uint32{}}
}

// object returns the number of an object in the manifest.
func (b *builder) object(o Object) uint32 {
	if i, ok := b.numbers[o.Sum]; ok {
		return i
	}
	i := uint32(len(b.man.Objects))
	b.man.Objects = append(b.man.Objects, o)
	b.numbers[o.Sum] = i
	return i
}

// reuse adds the extents of p to a file.
func (b *builder) reuse(file int, p piece) {
	f := &b.man.Files[file]
	for _, e := range p.extents {
		f.Extents = addExtent(f.Extents, Extent{b.object(p.of.Objects[e.Object]), e.Off, e.Len})
	}
}

// endChunk adds the hash and the size of a chunk whose extents the file has got.
func (b *builder) endChunk(file int, hash []byte, n int) {
	f := &b.man.Files[file]
	f.Hashes = append(f.Hashes, hash...)
	f.Size += int64(n)
}
