package layout

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/snapshot"
)

// The manifest, all numbers big-endian:
//
//	 0  8  magic "chronarc"
//	 8  1  version: 2 with pages, otherwise 1
//	 9  1  kind of the group's state machine
//	10  2  zero
//	12  4  node that uploaded it
//	16  8  group id
//	24  8  index S
//	32  8  term of S
//	40  8  term of the leader that uploaded it
//	48  8  created at, Unix milliseconds; 0 unknown
//	56  8  log start offset; -1 unknown
//	64  8  next offset; -1 unknown
//	72  4  partition
//	76  …  cluster id, name, topic, topic id, key: 1 length, then the bytes, each
//	    4  number of objects; each: 32 SHA-256, 4 size
//	    4  number of files, the first is the checkpoint; each:
//	        1  name length, name
//	        8  size
//	        …  SHA-256 of each 1 MiB chunk
//	        4  number of extents; each: 4 object, 4 offset, 4 length
//	    4  in version 2: number of pages; each: twice 32 SHA-256 and 4 size, 4 position of its first file
//	L-32   32  SHA-256 of everything before it
const (
	manMagic = "chronarc"
	manPlain = 1
	manPaged = 2
	manFixed = 76
)

// Limits of the format.
const (
	// MaxManifestBytes limits an encoded manifest. Without pages, that is about 1.5 TiB of state.
	MaxManifestBytes = bucket.MaxObjectBytes
	maxTextBytes     = 255
	maxPartition     = 1<<31 - 1
)

// ErrCorrupt reports that bytes from the object store do not match their hash or format. The text names the
// object and the byte.
var ErrCorrupt = checkpoint.ErrCorrupt

// Info describes a backup.
type Info struct {
	Cluster   string
	RaftGroup ident.RaftGroupID
	// Name is for display: "orders-0". Key is the group's part of directory names.
	Name, Topic, TopicID, Key string
	Partition                 int32
	// Kind is the kind of the group.
	Kind ident.RaftGroupKind
	// Index and Term are the position of the checkpoint in the log.
	Index ident.Index
	Term  ident.Term
	// LeaderTerm is the term in which Node uploaded it as the leader.
	LeaderTerm ident.Term
	Node       ident.NodeID
	CreatedAt  time.Time
	// LogStartOffset is the first readable offset, NextOffset the one after the last record. -1: unknown, or
	// the group has no offsets.
	LogStartOffset, NextOffset int64
}

// Sum is an object's SHA-256, which is its name.
type Sum [sha256.Size]byte

// String returns 64 hexadecimal digits.
func (s Sum) String() string { return hex.EncodeToString(s[:]) }

// Object is an object of a backup.
type Object struct {
	Sum  Sum
	Size uint32
}

// Extent is Len bytes from Off of Objects[Object].
type Extent struct{ Object, Off, Len uint32 }

// File is a file of the backup. Its extents, one after the other, are its bytes.
type File struct {
	snapshot.ManifestFile
	Extents []Extent
}

// Manifest lists the files of a backup and the places of their bytes. Files[0] is the checkpoint file.
type Manifest struct {
	Info
	Objects []Object
	Files   []File
	// Pages has the further files of a manifest as it is stored. A Cluster returns it with these files, without Pages,
	// and with the pages among its Objects.
	Pages []Page

	// pages has the pages by the name of their first file.
	pages map[string]storedPage
}

func (m *Manifest) version() byte {
	if len(m.Pages) > 0 {
		return manPaged
	}
	return manPlain
}

// Bytes returns the size of all files together.
func (m *Manifest) Bytes() int64 {
	var n int64
	for i := range m.Files {
		n += m.Files[i].Size
	}
	return n
}

// Append encodes m.
func (m *Manifest) Append(dst []byte) []byte {
	be := binary.BigEndian
	start := len(dst)
	dst = append(dst, manMagic...)
	dst = append(dst, m.version(), byte(m.Kind), 0, 0)
	dst = be.AppendUint32(dst, uint32(m.Node))
	var created int64
	if !m.CreatedAt.IsZero() {
		created = m.CreatedAt.UnixMilli()
	}
	for _, v := range []uint64{
		uint64(m.RaftGroup), uint64(m.Index), uint64(m.Term), uint64(m.LeaderTerm), uint64(created),
		uint64(m.LogStartOffset), uint64(m.NextOffset),
	} {
		dst = be.AppendUint64(dst, v)
	}
	dst = be.AppendUint32(dst, uint32(m.Partition))
	for _, s := range []string{m.Cluster, m.Name, m.Topic, m.TopicID, m.Key} {
		dst = append(append(dst, byte(len(s))), s...)
	}
	dst = be.AppendUint32(dst, uint32(len(m.Objects)))
	for _, o := range m.Objects {
		dst = be.AppendUint32(append(dst, o.Sum[:]...), o.Size)
	}
	dst = be.AppendUint32(dst, uint32(len(m.Files)))
	for i := range m.Files {
		f := &m.Files[i]
		dst = append(append(dst, byte(len(f.Name))), f.Name...)
		dst = be.AppendUint64(dst, uint64(f.Size))
		dst = append(dst, f.Hashes...)
		dst = be.AppendUint32(dst, uint32(len(f.Extents)))
		for _, e := range f.Extents {
			dst = be.AppendUint32(be.AppendUint32(be.AppendUint32(dst, e.Object), e.Off), e.Len)
		}
	}
	if len(m.Pages) > 0 {
		dst = be.AppendUint32(dst, uint32(len(m.Pages)))
	}
	for _, p := range m.Pages {
		for _, o := range p.Copies {
			dst = be.AppendUint32(append(dst, o.Sum[:]...), o.Size)
		}
		dst = be.AppendUint32(dst, p.At)
	}
	sum := sha256.Sum256(dst[start:])
	return append(dst, sum[:]...)
}

// check returns an error if m exceeds the limits of the format.
func (m *Manifest) check() error {
	for _, s := range []string{m.Cluster, m.Name, m.Topic, m.TopicID, m.Key} {
		if len(s) > maxTextBytes {
			return fmt.Errorf("manifest: text of %d bytes", len(s))
		}
	}
	return nil
}

// DecodeManifest reads an encoded manifest and checks that its files and extents fit together. The result
// refers to the bytes of b.
func DecodeManifest(b []byte) (*Manifest, error) {
	m, err := decodeManifest(b, false)
	if err != nil {
		return nil, fmt.Errorf("manifest: %w", err)
	}
	return m, nil
}

// decodeManifest also reads a page, which has no checkpoint.
func decodeManifest(b []byte, isPage bool) (*Manifest, error) {
	if len(b) > MaxManifestBytes {
		return nil, fmt.Errorf("%w: %d bytes, at most %d", ErrCorrupt, len(b), MaxManifestBytes)
	}
	r := codec.NewReader(b, ErrCorrupt)
	r.Magic(manMagic)
	version := r.U8("version")
	if !r.Failed() && version != manPlain && version != manPaged {
		r.Fail(len(manMagic), "%w", codec.CheckVersion(int(version), manPaged))
	}
	if r.Failed() {
		return nil, r.Err()
	}
	body := len(b) - sha256.Size
	if len(b) < manFixed+sha256.Size {
		r.Fail(len(b), "it ends in the header")
	} else if sum := sha256.Sum256(b[:body]); !bytes.Equal(sum[:], b[body:]) {
		r.Fail(body, "SHA-256 %x, computed %x", b[body:body+8], sum[:8])
	}
	if r.Failed() {
		return nil, r.Err()
	}
	d := decoder{codec.NewReader(b[:body:body], ErrCorrupt)}
	d.Bytes(uint64(r.Offset()), "magic and version")
	m := &Manifest{}
	d.info(&m.Info)
	d.objects(m)
	d.files(m, isPage)
	if version == manPaged && !isPage {
		d.pages(m)
	}
	return m, d.End()
}

// decoder reads the parts of a manifest.
type decoder struct{ codec.Reader }

func (d *decoder) text(field string) string { return string(d.Bytes8(field)) }

func (d *decoder) info(i *Info) {
	i.Kind = ident.RaftGroupKind(d.U8("kind"))
	if d.U16("padding") != 0 {
		d.Fail(10, "padding is not zero")
	}
	i.Node = ident.NodeID(d.U32("node"))
	i.RaftGroup = ident.RaftGroupID(d.U64("group"))
	i.Index = ident.Index(d.U64("index"))
	i.Term = ident.Term(d.U64("term"))
	i.LeaderTerm = ident.Term(d.U64("leader term"))
	if ms := int64(d.U64("creation time")); ms != 0 {
		i.CreatedAt = time.UnixMilli(ms).UTC()
	}
	i.LogStartOffset = int64(d.U64("log start offset"))
	i.NextOffset = int64(d.U64("next offset"))
	at := d.Offset()
	p := d.U32("partition")
	if p > maxPartition {
		d.Fail(at, "partition %d", p)
	}
	i.Partition = int32(p)
	i.Cluster, i.Name, i.Topic = d.text("cluster id"), d.text("name"), d.text("topic")
	i.TopicID, i.Key = d.text("topic id"), d.text("key")
}

func (d *decoder) objects(m *Manifest) {
	n := d.Count32(sha256.Size+4, "objects")
	m.Objects = make([]Object, 0, n)
	for range n {
		o := d.object()
		if d.Failed() {
			return
		}
		m.Objects = append(m.Objects, o)
	}
}

func (d *decoder) object() (o Object) {
	copy(o.Sum[:], d.Bytes(sha256.Size, "object"))
	at := d.Offset()
	o.Size = d.U32("object size")
	if o.Size == 0 || o.Size > bucket.MaxObjectBytes {
		d.Fail(at, "object of %d bytes", o.Size)
	}
	return o
}

func (d *decoder) pages(m *Manifest) {
	at := d.Offset()
	n := d.Count32(2*(sha256.Size+4)+4, "pages")
	if n == 0 || n > checkpoint.MaxFiles {
		d.Fail(at, "%d pages", n)
		return
	}
	for range n {
		m.Pages = append(m.Pages, Page{[2]Object{d.object(), d.object()}, d.U32("position of the page")})
	}
}

func (d *decoder) files(m *Manifest, isPage bool) {
	at := d.Offset()
	n := d.Count32(1+1+8+4, "files")
	if n == 0 || n > checkpoint.MaxFiles+1 {
		d.Fail(at, "%d files", n)
		return
	}
	seen := make(map[string]bool, n)
	m.Files = make([]File, 0, n)
	for i := range n {
		at := d.Offset()
		f := d.file(m)
		if d.Failed() {
			return
		}
		if (f.Name == checkpoint.FileName) != (i == 0 && !isPage) || seen[f.Name] {
			d.Fail(at, "file %d is called %q", i, f.Name)
			return
		}
		seen[f.Name] = true
		m.Files = append(m.Files, f)
	}
}

func (d *decoder) file(m *Manifest) File {
	var f File
	at := d.Offset()
	f.Name = d.text("file name")
	if err := checkpoint.CheckName(f.Name); err != nil {
		d.Fail(at, "%w", err)
	}
	at = d.Offset()
	size := d.U64("file size")
	// A hash for every chunk must follow: that bounds the size.
	if size > uint64(d.Len())/sha256.Size*snapshot.ChunkBytes {
		d.Fail(at, "file %s: no space for the hashes of %d bytes", f.Name, size)
	}
	if d.Failed() {
		return f
	}
	f.Size = int64(size)
	f.Hashes = d.Bytes(uint64(f.Chunks())*sha256.Size, "chunk hashes")
	at = d.Offset()
	n := d.Count32(12, "extents")
	f.Extents = make([]Extent, 0, n)
	var sum int64
	for range n {
		at := d.Offset()
		e := Extent{Object: d.U32("object"), Off: d.U32("offset"), Len: d.U32("length")}
		if e.Len == 0 || int64(e.Object) >= int64(len(m.Objects)) ||
			uint64(e.Off)+uint64(e.Len) > uint64(m.Objects[e.Object].Size) {
			d.Fail(at, "file %s: extent of %d bytes at %d of object %d", f.Name, e.Len, e.Off, e.Object)
		}
		sum += int64(e.Len)
		f.Extents = append(f.Extents, e)
	}
	if sum != f.Size {
		d.Fail(at, "file %s: extents of %d bytes, its size is %d", f.Name, sum, f.Size)
	}
	return f
}

// cursor goes through the extents of a file. Its positions only grow.
type cursor struct {
	extents []Extent
	next    int
	at      int64 // position of extents[next] in the file
}

// take appends the extents of n bytes from off. The file is at least that long.
func (c *cursor) take(dst []Extent, off int64, n int) []Extent {
	for c.at+int64(c.extents[c.next].Len) <= off {
		c.at += int64(c.extents[c.next].Len)
		c.next++
	}
	for i, at := c.next, c.at; n > 0; i++ {
		e := c.extents[i]
		skip := uint32(off - at)
		k := min(e.Len-skip, uint32(n))
		dst = append(dst, Extent{e.Object, e.Off + skip, k})
		at += int64(e.Len)
		off += int64(k)
		n -= int(k)
	}
	return dst
}

// chunkExtents returns the extents of chunk i of f.
func (f *File) chunkExtents(i int) []Extent {
	off, n := f.Range(i)
	c := cursor{extents: f.Extents}
	return c.take(nil, off, n)
}

// addExtent appends e to the extents of a file. It joins e with the last one if they touch.
func addExtent(to []Extent, e Extent) []Extent {
	if n := len(to); n > 0 {
		last := &to[n-1]
		if last.Object == e.Object && last.Off+last.Len == e.Off {
			last.Len += e.Len
			return to
		}
	}
	return append(to, e)
}

// file returns the file called name, nil if there is none.
func (m *Manifest) file(name string) *File {
	for i := range m.Files {
		if m.Files[i].Name == name {
			return &m.Files[i]
		}
	}
	return nil
}
