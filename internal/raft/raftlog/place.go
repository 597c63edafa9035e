package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"sort"

	"chronik/internal/base/codec"
	"chronik/internal/base/crc"
	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
)

// Place is where whole blocks of an entry belong in a file of its replica: Data[From:From+Size] at byte At of File.
// In an Append, At and Size are multiples of vfs.BlockBytes. The places that the log returns may include the Ends. The
// bytes lie in the part of the entry that Entry.Sum covers.
type Place struct {
	Index ident.Index
	// File is the path of an existing file, below Options.Root.
	File       string
	At         int64
	From, Size uint32
	Ends       Ends
}

// Ends describes the bytes of an entry around its blocks. If two entries follow each other in the file, the log also
// writes the blocks that they share. Frames do not store this struct (rule O15).
type Ends struct {
	// Begin: all of Data[Begin:] belongs into the file, with Stamp in place of its first bytes. Without a Stamp, the
	// entry shares no write with its neighbours.
	Begin uint32
	Stamp Stamp
	// The log sets these. Head: the bytes before the blocks are durable in the file. Tail: so are those after them.
	Head, Tail bool
}

// Stamp is the start of a record batch, with its offset and its leader epoch.
type Stamp = [16]byte

func (p *Place) end() int64 { return p.At + int64(p.Size) }

// isFollowedBy reports whether the bytes of next begin in the file where those of p end. size is that of p's entry.
func (p *Place) isFollowedBy(next *Place, size int) bool {
	return p.Ends.Stamp != Stamp{} && next.Ends.Stamp != Stamp{} && p.File == next.File &&
		p.At+int64(size)-int64(p.From) == next.At-int64(next.From-next.Ends.Begin)
}

// reference is a place as a frame stores it, instead of the blocks. Its File is relative to Options.Root, so that
// the data directory and the log can be moved. summed and sum are those of the entry.
type reference struct {
	Place
	summed, sum uint32
}

// referenceBytes is the size of a stored reference without the name of its file.
const referenceBytes = 36

// maxNameBytes bounds the name of a file in a reference.
const maxNameBytes = 4096

// isValid reports whether the reference fits an entry of size bytes, its blocks included.
func (r *reference) isValid(size int64) bool {
	inFile := r.At >= 0 && r.Size > 0 && r.end() > r.At
	inEntry := int64(r.From)+int64(r.Size) <= size && size <= maxFrameBytes
	summed := int64(r.summed) <= size && size-int64(r.summed) <= int64(r.From)
	return inFile && inEntry && summed
}

// includeEnds extends the reference over the ends that its run writes. size is that of the entry. The frame keeps the
// stamp, and all other bytes that the checksum does not cover (rule O15).
func (r *reference) includeEnds(size uint32) {
	if r.Ends.Head {
		head := r.From - max(size-r.summed, r.Ends.Begin+uint32(len(r.Ends.Stamp)))
		r.At -= int64(head)
		r.From -= head
		r.Size += head
	}
	if r.Ends.Tail {
		r.Size = size - r.From
	}
}

// isName reports whether a reference may have this name of a file.
func isName(name string) bool { return len(name) <= maxNameBytes && filepath.IsLocal(name) }

func appendReferences(dst []byte, refs []reference) []byte {
	be := binary.BigEndian
	dst = be.AppendUint32(dst, uint32(len(refs)))
	for i := range refs {
		r := &refs[i]
		dst = be.AppendUint64(dst, uint64(r.Index))
		dst = be.AppendUint64(dst, uint64(r.At))
		dst = be.AppendUint32(dst, r.From)
		dst = be.AppendUint32(dst, r.Size)
		dst = be.AppendUint32(dst, r.summed)
		dst = be.AppendUint32(dst, r.sum)
		dst = append(be.AppendUint32(dst, uint32(len(r.File))), r.File...)
	}
	return dst
}

// decodeReferences reads the section. decodeEntries checks each reference against its entry.
func decodeReferences(r *codec.Reader) []reference {
	n := r.U32("references")
	if n == 0 || int64(n)*referenceBytes > int64(r.Len()) {
		r.Fail(r.Offset(), "%d references in %d bytes", n, r.Len())
		return nil
	}
	refs := make([]reference, n)
	for i := range refs {
		ref := &refs[i]
		ref.Index, ref.At = ident.Index(r.U64("index")), int64(r.U64("position"))
		ref.From, ref.Size = r.U32("start of the blocks"), r.U32("size of the blocks")
		ref.summed, ref.sum = r.U32("summed bytes"), r.U32("checksum")
		ref.File = string(r.Bytes32(maxNameBytes, "file"))
		if !isName(ref.File) {
			r.Fail(r.Offset(), "file %q", ref.File)
		}
	}
	return refs
}

// between returns the references of the entries lo <= index <= hi. refs are ordered by index.
func between(refs []reference, lo, hi ident.Index) []reference {
	from := sort.Search(len(refs), func(k int) bool { return refs[k].Index >= lo })
	to := from
	for to < len(refs) && refs[to].Index <= hi {
		to++
	}
	return refs[from:to]
}

// root is the directory to which the names in references are relative.
func (o *Options) root() string {
	if o.Root != "" {
		return o.Root
	}
	return filepath.Dir(filepath.Clean(o.Dir))
}

// fill makes a stored entry whole: it reads the blocks to which r refers, and checks them (rule O11). A file that is
// missing, too short or has other bytes is an ErrCorrupt.
func (r *reference) fill(l *Log, e *Entry) error {
	path := filepath.Join(l.opts.root(), r.File)
	bad := func(what string) error {
		return &CorruptError{File: path, Offset: r.At, What: fmt.Sprintf("blocks of entry %d: %s", e.Index, what)}
	}
	f, err := l.fs.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return bad("the file is missing")
	}
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // read only
	if _, isBad := l.badOutside.Load(path); !isBad {
		_ = f.Prefetch(r.end(), maxRead) // a hint: readers go on with the next entries
	}
	own := func(_ string, p []byte, off int64) error { return l.readOutside(f, path, p, off) }
	switch err := r.fillFrom(own, e); {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return bad("the file ends")
	case vfs.IsUnreadable(err) || errors.Is(err, errWrongBlocks):
		return bad(err.Error())
	case err != nil:
		return fmt.Errorf("raftlog: %s: %w", path, err)
	}
	return nil
}

// BlockSource fills p with the bytes from off on of a replica's file. name has no directory.
type BlockSource func(name string, p []byte, off int64) error

var errWrongBlocks = errors.New("wrong checksum")

func (r *reference) fillFrom(blocks BlockSource, e *Entry) error {
	data := make([]byte, len(e.Data)+int(r.Size))
	copy(data, e.Data[:r.From])
	copy(data[r.From+r.Size:], e.Data[r.From:])
	if err := blocks(filepath.Base(r.File), data[r.From:r.From+r.Size], r.At); err != nil {
		return err
	}
	if crc.Sum(data[len(data)-int(r.summed):]) != r.sum {
		return errWrongBlocks
	}
	e.Data = data
	return nil
}

// places are the entries of a replica whose blocks lie outside the log, ordered by index. They are part of the log's
// index, so they change only with durable frames.
type places []Place

// from returns the position of the first place with an index of at least i.
func (ps places) from(i ident.Index) int {
	return sort.Search(len(ps), func(k int) bool { return ps[k].Index >= i })
}

// replace makes refs the places of the entries lo <= index <= hi.
func (ps places) replace(lo, hi ident.Index, refs []reference, root string) places {
	fresh := make([]Place, len(refs))
	var name, path string
	for i := range refs {
		if refs[i].File != name {
			name, path = refs[i].File, filepath.Join(root, refs[i].File)
		}
		fresh[i] = refs[i].Place
		fresh[i].File = path
	}
	return slices.Replace(ps, ps.from(lo), ps.from(hi+1), fresh...)
}

// lastIn returns the last place in a file, which is also the one that reaches furthest (rule O3). Without one, its
// Index is 0.
func (ps places) lastIn(file string) Place {
	for _, p := range slices.Backward(ps) {
		if p.File == file {
			return p
		}
	}
	return Place{}
}

// Places returns the places of the durable entries lo <= index < hi, ordered by index. The log has all other entries
// whole.
func (v *View) Places(lo, hi ident.Index) []Place {
	v.r.mu.Lock()
	defer v.r.mu.Unlock()
	ps := v.r.places
	if len(ps) == 0 {
		return nil
	}
	return slices.Clone(ps[ps.from(lo):ps.from(hi)])
}

// LastIn returns the last entry with blocks in a file, 0 if there is none. The file must stay as long as there is one
// (rule O2). Entries count until the record of their Trim is durable.
func (v *View) LastIn(file string) ident.Index {
	v.r.mu.Lock()
	defer v.r.mu.Unlock()
	return v.r.places.lastIn(file).Index
}
