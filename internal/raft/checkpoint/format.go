package checkpoint

import (
	"encoding/binary"
	"fmt"
	"strings"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/crc"
	"chronik/internal/base/ident"
)

// FileName is the file that makes a directory a replica's durable state.
const FileName = "checkpoint"

// The checkpoint file, all numbers big-endian:
//
//	header   0  8  magic "chronckp"
//	         8  1  version, 1
//	         9  1  codec of the blob: 0 none, 1 gzip, 2 zstd
//	        10  2  zero
//	        12  4  header length H, from the magic to the CRC, both included
//	        16  8  group id
//	        24  8  index S
//	        32  8  term of S
//	        40  8  configuration generation
//	        48  8  created at, Unix milliseconds; informational
//	        56  4  ConfState length, then the bytes
//	            4  members length, then the bytes
//	            4  number of files; each: 1 name length, name, 8 size
//	       H-4  4  CRC32-C of the header's bytes before it
//	blob     H  …  the state machine's blob, compressed as one stream
//	footer      8  magic "ckpt-end"
//	            8  stored length: of the blob in the file
//	            8  raw length: of the blob as the state machine wrote it
//	            4  CRC32-C of the raw blob
//	            4  CRC32-C of the header's CRC and the footer's bytes before it
const (
	headMagic     = "chronckp"
	footMagic     = "ckpt-end"
	ckptVersion   = 1
	headFixed     = 56
	footBytes     = 32
	headMinBytes  = headFixed + 4 + 4 + 4 + 4
	ckptTmpSuffix = ".tmp"
)

// Limits of the format. They also limit the memory that a decoder allocates.
const (
	MaxFiles          = 1 << 16
	MaxNameBytes      = 64
	MaxConfStateBytes = 1 << 16
	MaxMembersBytes   = 1 << 20
	MaxBlobBytes      = 2 << 30
	MaxFileBytes      = 1 << 50
	maxHeadBytes      = headMinBytes + MaxConfStateBytes + MaxMembersBytes + MaxFiles*(1+MaxNameBytes+8)
)

// Point is a position in a group's log with the membership there. ConfState and Members have the owner's
// encoding and are opaque here.
type Point struct {
	Index     ident.Index
	Term      ident.Term
	ConfState []byte
	Members   []byte
	// ConfGeneration is the highest generation of the membership changes up to Index.
	ConfGeneration uint64
}

// DataFile is one file of the state, with the length that belongs to the state. Bytes after Size are remains
// of a crash.
type DataFile struct {
	Name string
	Size int64
}

// Checkpoint is the durable state of a replica at Point, without the blob.
type Checkpoint struct {
	Group ident.RaftGroupID
	Point Point
	Files []DataFile
	// CreatedAt is from the clock of the creator, in milliseconds. It is only for display.
	CreatedAt time.Time
}

// Compression is the compression of a blob.
type Compression uint8

// Compressions. The zero value is None. Gzip is still a valid setting (snapshot.compression), and files of
// older nodes may have it.
const (
	None Compression = iota
	Gzip
	Zstd
)

// String returns the word in the configuration: none, gzip or zstd.
func (c Compression) String() string {
	switch c {
	case None:
		return "none"
	case Gzip:
		return "gzip"
	case Zstd:
		return "zstd"
	default:
		return fmt.Sprintf("codec(%d)", uint8(c))
	}
}

// ParseCompression reads the form that String returns.
func ParseCompression(s string) (Compression, error) {
	for _, c := range []Compression{None, Gzip, Zstd} {
		if s == c.String() {
			return c, nil
		}
	}
	return None, fmt.Errorf("compression %q: want zstd, gzip or none", s)
}

// CheckName returns an error if name is not allowed as the name of a data file. Names come from other nodes
// and become part of a path.
func CheckName(name string) error {
	if name == "" || len(name) > MaxNameBytes {
		return fmt.Errorf("file name %.80q: want 1 to %d bytes", name, MaxNameBytes)
	}
	for i := range len(name) {
		c := name[i]
		isAlphanumeric := (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9')
		if !isAlphanumeric && (i == 0 || (c != '.' && c != '-')) {
			return fmt.Errorf("file name %q: byte %d is not one of 0-9 a-z . - (first: 0-9 a-z)", name, i)
		}
	}
	for _, s := range []string{ckptTmpSuffix, PartSuffix, UnsyncedSuffix} {
		if strings.HasSuffix(name, s) {
			return fmt.Errorf("file name %q: the suffix is reserved", name)
		}
	}
	return nil
}

// check returns an error if c exceeds the limits of the format.
func (c *Checkpoint) check() error {
	switch {
	case len(c.Point.ConfState) > MaxConfStateBytes:
		return fmt.Errorf("%w: ConfState of %d bytes", ErrTooLarge, len(c.Point.ConfState))
	case len(c.Point.Members) > MaxMembersBytes:
		return fmt.Errorf("%w: members of %d bytes", ErrTooLarge, len(c.Point.Members))
	case len(c.Files) > MaxFiles:
		return fmt.Errorf("%w: %d files", ErrTooLarge, len(c.Files))
	}
	return CheckFiles(c.Files)
}

// CheckFiles returns an error for names that are not allowed for data files, for repeated names, and for
// sizes out of range.
func CheckFiles(files []DataFile) error {
	seen := make(map[string]bool, len(files))
	for _, f := range files {
		if err := CheckName(f.Name); err != nil {
			return err
		}
		if f.Name == FileName || f.Name == CopyName || seen[f.Name] {
			return fmt.Errorf("file name %q: taken", f.Name)
		}
		if f.Size < 0 || f.Size > MaxFileBytes {
			return fmt.Errorf("%w: file %s of %d bytes", ErrTooLarge, f.Name, f.Size)
		}
		seen[f.Name] = true
	}
	return nil
}

// appendHeader encodes the header. c has passed check.
func appendHeader(dst []byte, c *Checkpoint, comp Compression) []byte {
	be := binary.BigEndian
	start := len(dst)
	dst = append(dst, headMagic...)
	dst = append(dst, ckptVersion, byte(comp), 0, 0)
	dst = be.AppendUint32(dst, 0) // H, set below
	dst = be.AppendUint64(dst, uint64(c.Group))
	dst = be.AppendUint64(dst, uint64(c.Point.Index))
	dst = be.AppendUint64(dst, uint64(c.Point.Term))
	dst = be.AppendUint64(dst, c.Point.ConfGeneration)
	dst = be.AppendUint64(dst, uint64(unixMilli(c.CreatedAt)))
	dst = be.AppendUint32(dst, uint32(len(c.Point.ConfState)))
	dst = append(dst, c.Point.ConfState...)
	dst = be.AppendUint32(dst, uint32(len(c.Point.Members)))
	dst = append(dst, c.Point.Members...)
	dst = be.AppendUint32(dst, uint32(len(c.Files)))
	for _, f := range c.Files {
		dst = AppendFile(dst, f.Name, f.Size)
	}
	be.PutUint32(dst[start+12:], uint32(len(dst)-start+4))
	return be.AppendUint32(dst, crc.Sum(dst[start:]))
}

// headerLength checks the fixed start of a header and returns H.
func headerLength(b []byte) (int, error) {
	r := codec.NewReader(b, ErrCorrupt)
	r.Magic(headMagic)
	r.U8("version") // decodeHeader checks it after the CRC, so that a corrupt version is not taken for a newer one
	r.U8("codec")
	r.U16("padding")
	n := r.U32("header length")
	if n < headMinBytes || n > maxHeadBytes {
		r.Fail(12, "header length %d out of range", n)
	}
	return int(n), r.Err()
}

// decodeHeader reads exactly one header. The result aliases nothing.
func decodeHeader(b []byte) (Checkpoint, Compression, error) {
	var c Checkpoint
	n, err := headerLength(b)
	if err != nil {
		return c, 0, err
	}
	if n != len(b) {
		return c, 0, fmt.Errorf("%w at byte 12: header length %d is not %d", ErrCorrupt, n, len(b))
	}
	sum := binary.BigEndian.Uint32(b[n-4:])
	if got := crc.Sum(b[:n-4]); got != sum {
		return c, 0, fmt.Errorf("%w at byte %d: header CRC %08x, computed %08x", ErrCorrupt, n-4, sum, got)
	}
	r := codec.NewReader(b[:n-4], ErrCorrupt)
	r.Bytes(8, "magic")
	r.Version(ckptVersion)
	comp := Compression(r.U8("codec"))
	if comp > Zstd {
		r.Fail(9, "unknown %s", comp)
	}
	r.Bytes(6, "padding and header length")
	c.Group = ident.RaftGroupID(r.U64("group"))
	c.Point.Index = ident.Index(r.U64("index"))
	c.Point.Term = ident.Term(r.U64("term"))
	c.Point.ConfGeneration = r.U64("configuration generation")
	c.CreatedAt = fromUnixMilli(int64(r.U64("creation time")))
	c.Point.ConfState = append([]byte(nil), r.Bytes32(MaxConfStateBytes, "ConfState")...)
	c.Point.Members = append([]byte(nil), r.Bytes32(MaxMembersBytes, "members")...)
	c.Files = ReadFiles(&r, MaxFiles)
	if err := r.End(); err != nil {
		return Checkpoint{}, 0, err
	}
	if err := CheckFiles(c.Files); err != nil {
		return Checkpoint{}, 0, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return c, comp, nil
}

// footer is the checkpoint file's last 32 bytes.
type footer struct {
	stored, raw int64
	crc         uint32
}

func appendFooter(dst []byte, f footer, headCRC uint32) []byte {
	be := binary.BigEndian
	start := len(dst)
	dst = append(dst, footMagic...)
	dst = be.AppendUint64(dst, uint64(f.stored))
	dst = be.AppendUint64(dst, uint64(f.raw))
	dst = be.AppendUint32(dst, f.crc)
	return be.AppendUint32(dst, footerCRC(dst[start:], headCRC))
}

func footerCRC(b []byte, headCRC uint32) uint32 {
	var h [4]byte
	binary.BigEndian.PutUint32(h[:], headCRC)
	return crc.Update(crc.Sum(h[:]), b)
}

// decodeFooter reads the 32 bytes; room is how many bytes the file has for the blob.
func decodeFooter(b []byte, headCRC uint32, room int64) (footer, error) {
	r := codec.NewReader(b, ErrCorrupt)
	r.Magic(footMagic)
	stored, raw := r.U64("stored length"), r.U64("raw length")
	f := footer{stored: int64(stored), raw: int64(raw), crc: r.U32("blob CRC")}
	sum := r.U32("footer CRC")
	if err := r.End(); err != nil {
		return footer{}, err
	}
	if got := footerCRC(b[:footBytes-4], headCRC); got != sum {
		r.Fail(footBytes-4, "footer CRC %08x, computed %08x", sum, got)
	}
	if f.stored != room {
		r.Fail(8, "stored length %d, the file has %d", stored, room)
	}
	if raw > MaxBlobBytes {
		r.Fail(16, "raw length %d above %d", raw, int64(MaxBlobBytes))
	}
	if r.Failed() {
		return footer{}, r.Err()
	}
	return f, nil
}

func unixMilli(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

func fromUnixMilli(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}
