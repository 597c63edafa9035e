package raftlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"chronik/internal/base/codec"
	"chronik/internal/base/crc"
	"chronik/internal/base/ident"
)

// File layout. docs/internals/formats/raftlog.md has the tables.
const (
	fileMagic        = "CHRAFTLG"
	sealMagic        = "CHSEALED"
	formatVersion    = 4
	sharedVersion    = 3 // the last one without stripes
	wholeVersion     = 1 // the first one, without references
	fileHeaderBytes  = 76
	sealBytes        = 48
	sealOffset       = 4096 // a block of its own: sealing does not rewrite the header's
	headerCopyOffset = sealOffset + 512
	dataOffset       = 8192
	// maxFileBytes keeps offsets in 32 bits.
	maxFileBytes = 2 << 30
)

// Frame layout.
const (
	frameMagic       = 0x46524d31 // "FRM1"
	frameHeaderBytes = 80
	frameAlign       = 8
	entryHeaderBytes = 13
	// maxFrameBytes bounds a frame, header included.
	maxFrameBytes = 256 << 20
)

// Frame kinds.
const (
	kindAppend   uint8 = 1
	kindCreate   uint8 = 2
	kindRemove   uint8 = 3
	kindTrim     uint8 = 4
	kindRelocate uint8 = 5
	kindNode     uint8 = 6
)

// Flags: which sections the body has, in this order, before the entries.
const (
	hasHardState uint8 = 1 << iota
	hasInstall
	hasCreation
	hasBase
	hasBlob
	hasCorruption // the entries counted in the header are lost: the body has none
	hasReferences
	knownFlags = hasHardState | hasInstall | hasCreation | hasBase | hasBlob | hasCorruption | hasReferences
)

var errFormat = errors.New("malformed")

// fileHeader is the first block of a file.
type fileHeader struct {
	version uint32
	dirID   ident.DirectoryID
	number  uint64
	// epoch is random for each use of a file and repeated in each of its frames.
	epoch uint64
	// size is the file's largest size, footer included.
	size int64
	// firstLSN is the file's first frame, prevLast the last frame of the log
	// before it. prevLast < firstLSN; a recovery dropped the frames between them.
	firstLSN, prevLast uint64
	// flags are ignored by releases up to 0.9.
	flags uint32
}

// keepsProgress is the flag of a file whose writer keeps the file "progress".
const keepsProgress = 1

func (h *fileHeader) hasStripes() bool { return h.version > sharedVersion }

func (h *fileHeader) encode() []byte {
	b := make([]byte, 0, fileHeaderBytes)
	b = append(b, fileMagic...)
	b = binary.BigEndian.AppendUint32(b, h.version)
	b = binary.BigEndian.AppendUint32(b, h.flags)
	b = append(b, h.dirID[:]...)
	b = binary.BigEndian.AppendUint64(b, h.number)
	b = binary.BigEndian.AppendUint64(b, h.epoch)
	b = binary.BigEndian.AppendUint64(b, uint64(h.size))
	b = binary.BigEndian.AppendUint64(b, h.firstLSN)
	b = binary.BigEndian.AppendUint64(b, h.prevLast)
	return binary.BigEndian.AppendUint32(b, crc.Sum(b))
}

// secondBlock returns that of a file with stripes: the seal, which may be nil, and the copy of the header.
func (h *fileHeader) secondBlock(seal []byte) []byte {
	b := make([]byte, dataOffset-sealOffset)
	copy(b, seal)
	copy(b[headerCopyOffset-sealOffset:], h.encode())
	return b
}

func decodeFileHeader(b []byte) (fileHeader, error) {
	var h fileHeader
	if len(b) < fileHeaderBytes || string(b[:8]) != fileMagic {
		return h, fmt.Errorf("%w: not a raftlog file header", errFormat)
	}
	const sum = 72
	if crc.Sum(b[:sum]) != binary.BigEndian.Uint32(b[sum:]) {
		return h, fmt.Errorf("%w: file header checksum", errFormat)
	}
	h.version = binary.BigEndian.Uint32(b[8:])
	isOlder := h.version >= wholeVersion && h.version < formatVersion
	if err := codec.CheckVersion(int(h.version), formatVersion); err != nil && !isOlder {
		return h, fmt.Errorf("%w: file format %w", errFormat, err)
	}
	h.flags = binary.BigEndian.Uint32(b[12:])
	copy(h.dirID[:], b[16:32])
	h.number = binary.BigEndian.Uint64(b[32:])
	h.epoch = binary.BigEndian.Uint64(b[40:])
	h.size = int64(binary.BigEndian.Uint64(b[48:]))
	h.firstLSN = binary.BigEndian.Uint64(b[56:])
	h.prevLast = binary.BigEndian.Uint64(b[64:])
	if h.size < dataOffset || h.size > maxFileBytes || h.firstLSN <= h.prevLast {
		return h, fmt.Errorf("%w: file header fields", errFormat)
	}
	return h, nil
}

// seal is the second block of a sealed file.
type seal struct {
	epoch     uint64
	footerOff int64
	footerLen int64
	lastLSN   uint64 // durable before the seal was written
	footerCRC uint32
}

func (s *seal) encode() []byte {
	b := make([]byte, 0, sealBytes)
	b = append(b, sealMagic...)
	b = binary.BigEndian.AppendUint64(b, s.epoch)
	b = binary.BigEndian.AppendUint64(b, uint64(s.footerOff))
	b = binary.BigEndian.AppendUint64(b, uint64(s.footerLen))
	b = binary.BigEndian.AppendUint64(b, s.lastLSN)
	b = binary.BigEndian.AppendUint32(b, s.footerCRC)
	return binary.BigEndian.AppendUint32(b, crc.Sum(b))
}

// decodeSeal returns false for anything that is not a seal of a file with this
// header: zeros, remains of an earlier use, corruption.
func decodeSeal(b []byte, h *fileHeader) (seal, bool) {
	var s seal
	const sum = sealBytes - 4
	if len(b) < sealBytes || string(b[:8]) != sealMagic ||
		crc.Sum(b[:sum]) != binary.BigEndian.Uint32(b[sum:]) {
		return s, false
	}
	s.epoch = binary.BigEndian.Uint64(b[8:])
	s.footerOff = int64(binary.BigEndian.Uint64(b[16:]))
	s.footerLen = int64(binary.BigEndian.Uint64(b[24:]))
	s.lastLSN = binary.BigEndian.Uint64(b[32:])
	s.footerCRC = binary.BigEndian.Uint32(b[40:])
	fits := s.footerOff >= dataOffset && s.footerOff <= h.size && s.footerLen >= 0 && s.footerLen <= h.size-s.footerOff
	return s, fits && s.epoch == h.epoch && s.lastLSN+1 >= h.firstLSN
}

// span is a run of entries of one term within a frame. bytes is their whole size, with blocks outside the log.
type span struct {
	first ident.Index
	term  ident.Term
	n     uint32
	bytes uint32
}

// frame is the part of a frame that the index needs: all but the payloads. It comes from
// encoding, from scanning a file, or from a footer, and is applied the same way.
type frame struct {
	kind, flags uint8
	lsn         uint64
	durable     uint64 // durable_upto
	off         int64  // in its file
	size        int64  // with padding
	group       ident.RaftGroupID
	replica     ident.ReplicaID
	first       ident.Index // of the entries; 0 if none
	n           uint32      // number of entries
	lastTerm    ident.Term  // of the last entry; 0 if none

	hs         HardState
	install    *Install
	creation   *Creation
	base       ident.Index
	baseTerm   ident.Term
	blob       []byte
	corruption string
	spans      []span
	entries    []Entry // only where the caller asked for them
	// refs are those of the entries, ordered by index. stored: the Data of such an entry lacks its blocks.
	refs   []reference
	stored bool
	// votes: it is an append that changes the term or the vote. Only the writer knows that.
	votes bool
}

// refer sets the references of the frame.
func (f *frame) refer(refs []reference) {
	f.refs = refs
	f.flags &^= hasReferences
	if len(refs) > 0 {
		f.flags |= hasReferences
	}
}

// each yields the entries, each with its reference or nil.
func (f *frame) each(yield func(*Entry, *reference) bool) {
	refs := f.refs
	for i := range f.entries {
		var ref *reference
		if len(refs) > 0 && refs[0].Index == f.entries[i].Index {
			ref, refs = &refs[0], refs[1:]
		}
		if !yield(&f.entries[i], ref) {
			return
		}
	}
}

// storedParts returns the bytes of an entry that the frame has: those before its blocks, and those behind them.
func (f *frame) storedParts(e *Entry, ref *reference) (head, tail []byte) {
	if ref == nil || f.stored {
		return e.Data, nil
	}
	return e.Data[:ref.From], e.Data[ref.From+ref.Size:]
}

// wholeBytes is entryBytes of an entry with its blocks.
func (f *frame) wholeBytes(e *Entry, ref *reference) int64 {
	if ref != nil && f.stored {
		return entryBytes(e) + int64(ref.Size)
	}
	return entryBytes(e)
}

func (f *frame) end() int64 { return f.off + f.size }

// bodyBytes returns the encoded size of the body, in 64 bits: it does not overflow.
func (f *frame) bodyBytes() int64 {
	var n int64
	if f.flags&hasHardState != 0 {
		n += 24
	}
	if f.flags&hasInstall != 0 {
		n += 28 + int64(len(f.install.Info))
	}
	if f.flags&hasCreation != 0 {
		n += 28 + int64(len(f.creation.Info))
	}
	if f.flags&hasBase != 0 {
		n += 16
	}
	if f.flags&hasBlob != 0 {
		n += 4 + int64(len(f.blob))
	}
	if f.flags&hasCorruption != 0 {
		n += 4 + int64(len(f.corruption))
	}
	if f.flags&hasReferences != 0 {
		n += 4
	}
	for e, ref := range f.each {
		head, tail := f.storedParts(e, ref)
		n += entryHeaderBytes + int64(len(head)+len(tail))
		if ref != nil {
			n += referenceBytes + int64(len(ref.File))
		}
	}
	return n
}

// frameSize is the padded size of a frame with a body of n bytes.
func frameSize(n int64) int64 {
	return (frameHeaderBytes + n + frameAlign - 1) &^ (frameAlign - 1)
}

// appendFrame encodes f with its entries behind dst. f.size must be set by frameSize. Unless later is nil, it leaves
// the bytes that need no further checksum to that.
func appendFrame(dst []byte, f *frame, epoch uint64, later *gaps) []byte {
	start := len(dst)
	be := binary.BigEndian
	body := uint32(f.bodyBytes())
	dst = be.AppendUint32(dst, frameMagic)
	dst = be.AppendUint32(dst, body)
	dst = append(dst, f.kind, f.flags, 0, 0)
	dst = be.AppendUint32(dst, f.n)
	dst = be.AppendUint64(dst, f.lsn)
	dst = be.AppendUint64(dst, f.durable)
	dst = be.AppendUint64(dst, epoch)
	dst = be.AppendUint64(dst, uint64(f.group))
	dst = be.AppendUint64(dst, uint64(f.replica))
	dst = be.AppendUint64(dst, uint64(f.first))
	dst = be.AppendUint64(dst, uint64(f.lastTerm))
	dst = be.AppendUint32(dst, crc.Sum(dst[start:]))
	dst = be.AppendUint32(dst, 0) // the frame's checksum, below
	dst = appendSections(dst, f)
	sum := crc.Sum(dst[start : start+76])
	from := start + frameHeaderBytes // dst[from:] is not in sum
	for e, ref := range f.each {
		head, tail := f.storedParts(e, ref)
		dst = be.AppendUint32(dst, uint32(len(head)+len(tail)))
		dst = append(dst, e.Type)
		dst = be.AppendUint64(dst, uint64(e.Term))
		if e.Summed == 0 || ref != nil {
			dst = append(append(dst, head...), tail...)
			continue
		}

		unsummed := len(e.Data) - int(e.Summed)
		dst = append(dst, e.Data[:unsummed]...)
		sum = crc.Join(crc.Update(sum, dst[from:]), e.Sum, e.Summed)
		dst = later.append(dst, e.Data[unsummed:])
		from = len(dst)
	}
	sum = crc.Update(sum, dst[from:])
	be.PutUint32(dst[start+76:], sum)
	for int64(len(dst)-start) < f.size {
		dst = append(dst, 0)
	}
	return dst
}

func appendSections(dst []byte, f *frame) []byte {
	be := binary.BigEndian
	if f.flags&hasHardState != 0 {
		dst = be.AppendUint64(dst, uint64(f.hs.Term))
		dst = be.AppendUint64(dst, uint64(f.hs.Vote))
		dst = be.AppendUint64(dst, uint64(f.hs.Commit))
	}
	if f.flags&hasInstall != 0 {
		dst = be.AppendUint64(dst, uint64(f.install.Index))
		dst = be.AppendUint64(dst, uint64(f.install.Term))
		dst = be.AppendUint64(dst, f.install.Generation)
		dst = appendBytes(dst, f.install.Info)
	}
	if f.flags&hasCreation != 0 {
		dst = be.AppendUint64(dst, uint64(f.creation.CreatedAt))
		dst = be.AppendUint64(dst, uint64(f.creation.First))
		dst = be.AppendUint64(dst, uint64(f.creation.FirstTerm))
		dst = appendBytes(dst, f.creation.Info)
	}
	if f.flags&hasBase != 0 {
		dst = be.AppendUint64(dst, uint64(f.base))
		dst = be.AppendUint64(dst, uint64(f.baseTerm))
	}
	if f.flags&hasBlob != 0 {
		dst = appendBytes(dst, f.blob)
	}
	if f.flags&hasCorruption != 0 {
		dst = append(be.AppendUint32(dst, uint32(len(f.corruption))), f.corruption...)
	}
	if f.flags&hasReferences != 0 {
		dst = appendReferences(dst, f.refs)
	}
	return dst
}

func appendBytes(dst, b []byte) []byte {
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(b))), b...)
}

// decodeFrameHeader reads the fixed part. The header has its own checksum,
// so the length and owner of a frame with a corrupt body are known.
func decodeFrameHeader(b []byte, epoch uint64) (f frame, body int64, err error) {
	be := binary.BigEndian
	if len(b) < frameHeaderBytes || be.Uint32(b) != frameMagic || be.Uint64(b[32:]) != epoch {
		return f, 0, fmt.Errorf("%w: no frame of this file", errFormat)
	}
	if crc.Sum(b[:72]) != be.Uint32(b[72:]) {
		return f, 0, fmt.Errorf("%w: frame header checksum", errFormat)
	}
	body = int64(be.Uint32(b[4:]))
	f.kind, f.flags = b[8], b[9]
	f.n = be.Uint32(b[12:])
	f.lsn = be.Uint64(b[16:])
	f.durable = be.Uint64(b[24:])
	f.group = ident.RaftGroupID(be.Uint64(b[40:]))
	f.replica = ident.ReplicaID(be.Uint64(b[48:]))
	f.first = ident.Index(be.Uint64(b[56:]))
	f.lastTerm = ident.Term(be.Uint64(b[64:]))
	f.size = frameSize(body)
	if f.size > maxFrameBytes || f.lsn == 0 || f.durable >= f.lsn {
		return f, 0, fmt.Errorf("%w: frame header fields", errFormat)
	}
	return f, body, nil
}

// decodeFrame reads the whole frame at the start of b and checks everything.
// Metadata is copied out of b. With entries, their Data aliases b.
func decodeFrame(b []byte, epoch uint64, entries bool) (frame, error) {
	f, body, err := decodeFrameHeader(b, epoch)
	if err != nil {
		return f, err
	}
	if int64(len(b)) < frameHeaderBytes+body {
		return f, fmt.Errorf("%w: frame cut short", errFormat)
	}
	sum := crc.Sum(b[:76])
	sum = crc.Update(sum, b[frameHeaderBytes:frameHeaderBytes+body])
	if sum != binary.BigEndian.Uint32(b[76:]) {
		return f, fmt.Errorf("%w: frame checksum", errFormat)
	}
	r := codec.NewReader(b[frameHeaderBytes:frameHeaderBytes+body], errFormat)
	if err := f.decodeBody(&r, entries); err != nil {
		return f, err
	}
	return f, nil
}

func (f *frame) decodeBody(r *codec.Reader, entries bool) error {
	if f.kind < kindAppend || f.kind > kindNode || f.flags&^knownFlags != 0 {
		return fmt.Errorf("%w: frame kind %d flags %#x", errFormat, f.kind, f.flags)
	}
	if f.flags&hasHardState != 0 {
		f.hs = HardState{ident.Term(r.U64("term")), ident.ReplicaID(r.U64("vote")), ident.Index(r.U64("commit"))}
	}
	if f.flags&hasInstall != 0 {
		f.install = &Install{
			Index:      ident.Index(r.U64("install index")),
			Term:       ident.Term(r.U64("install term")),
			Generation: r.U64("generation"),
		}
		f.install.Info = bytes.Clone(r.Bytes32(maxFrameBytes, "install info"))
	}
	if f.flags&hasCreation != 0 {
		f.creation = &Creation{
			Replica:   f.replica,
			Group:     f.group,
			CreatedAt: ident.Index(r.U64("created at")),
			First:     ident.Index(r.U64("first index")),
			FirstTerm: ident.Term(r.U64("first term")),
		}
		f.creation.Info = bytes.Clone(r.Bytes32(maxFrameBytes, "info"))
	}
	if f.flags&hasBase != 0 {
		f.base, f.baseTerm = ident.Index(r.U64("base")), ident.Term(r.U64("base term"))
	}
	if f.flags&hasBlob != 0 {
		f.blob = bytes.Clone(r.Bytes32(maxFrameBytes, "blob"))
	}
	if f.flags&hasCorruption != 0 {
		f.corruption = string(r.Bytes32(maxFrameBytes, "corruption"))
	} else {
		f.decodeEntries(r, entries)
	}
	if err := r.End(); err != nil {
		return fmt.Errorf("frame body: %w", err)
	}
	return f.checkKind()
}

// decodeEntries fills refs and spans, and entries if asked.
func (f *frame) decodeEntries(r *codec.Reader, entries bool) {
	if f.flags&hasReferences != 0 {
		f.refs, f.stored = decodeReferences(r), true
	}
	refs := f.refs
	if int64(f.n)*entryHeaderBytes > int64(r.Len()) {
		r.Fail(r.Offset(), "%d entries in %d bytes", f.n, r.Len())
		return
	}
	if entries {
		f.entries = make([]Entry, 0, f.n)
	}
	for i := range f.n {
		size := r.U32("entry size")
		typ := r.U8("entry type")
		e := Entry{Index: f.first + ident.Index(i), Type: typ, Term: ident.Term(r.U64("entry term"))}
		e.Data = r.Bytes(uint64(size), "entry")
		if r.Failed() {
			return
		}
		whole := entryBytes(&e)
		if len(refs) > 0 && refs[0].Index == e.Index && refs[0].isValid(int64(size)+int64(refs[0].Size)) {
			whole, refs = whole+int64(refs[0].Size), refs[1:]
		}
		f.spans = addSpan(f.spans, 0, &e, whole)
		if entries {
			f.entries = append(f.entries, e)
		}
	}
	if len(refs) > 0 || blockBytes(f.refs) > maxFrameBytes {
		r.Fail(r.Offset(), "references that do not fit the entries")
	}
	if f.n > 0 && f.spans[len(f.spans)-1].term != f.lastTerm {
		r.Fail(r.Offset(), "last entry's term %d, the header has %d", f.spans[len(f.spans)-1].term, f.lastTerm)
	}
}

// addSpan adds e, which counts so many bytes, to the last of spans, or begins a new one. Those before start
// belong to other frames.
func addSpan(spans []span, start int, e *Entry, bytes int64) []span {
	size := uint32(bytes)
	if len(spans) > start {
		if s := &spans[len(spans)-1]; s.term == e.Term {
			s.n++
			s.bytes += size
			return spans
		}
	}
	return append(spans, span{first: e.Index, term: e.Term, n: 1, bytes: size})
}

// checkKind checks that the frame has the sections that its kind requires, and no others.
func (f *frame) checkKind() error {
	must, may := uint8(0), uint8(0)
	switch f.kind {
	case kindAppend:
		must, may = hasHardState, hasInstall|hasReferences
	case kindCreate:
		must = hasCreation
	case kindTrim:
		must = hasBase
	case kindRelocate:
		may = hasHardState | hasInstall | hasCreation | hasBase | hasCorruption | hasReferences
	case kindNode:
		must = hasBlob
	}
	ok := f.flags&must == must && f.flags&^(must|may) == 0
	ok = ok && (f.flags&hasReferences != 0) == (len(f.refs) > 0)
	ok = ok && (f.n == 0 || f.kind == kindAppend || f.kind == kindRelocate)
	ok = ok && (f.kind == kindNode) == (f.replica == 0)
	ok = ok && (f.n == 0) == (f.first == 0) && uint64(f.first)+uint64(f.n) >= uint64(f.first)
	if f.install != nil && f.kind == kindAppend && f.n > 0 {
		ok = ok && f.first == f.install.Index+1
	}
	if !ok {
		return fmt.Errorf("%w: frame kind %d with flags %#x, %d entries", errFormat, f.kind, f.flags, f.n)
	}
	return nil
}
