package partition

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"slices"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/ordered"
	"chronik/internal/storage/segment"
	"chronik/internal/storage/txnmarker"
)

// The first byte of a captured state is its version. docs/internals/formats/partition.md has the offset tables. A state
// has the lowest version that can hold it, because release 0.10 takes any other one for corruption.
const (
	blobPlain         = 1
	blobTransactional = 2
	blobCompacted     = 3
	blobMirror        = 4
	blobTiered        = 5
	blobClosed        = 6
	blobRollbackCopy  = 7
	blobShortLived    = 8
	blobErased        = 9
)

// blobShortLivedBit is set in the number of batches of a short-lived producer.
const blobShortLivedBit = 0x80

// The flags of version 3 and later.
const (
	flagTransactional = 1 << iota
	flagSealed
	flagMirroring    // from version 4 on. There, the mirror has ended without it
	flagFormerMirror // from version 5 on
	flagBegun        // from version 5 on
	flagClosed       // from version 6 on
	flagRollbackCopy // from version 8 on. Version 7 has a rollback copy without it
	flagErased       // from version 9 on
)

const (
	blobSegmentSize  = 5 * 8
	blobMarkSize     = 2 * 8
	blobEpochSize    = 4 + 8
	blobProducerSize = 8 + 2 + 8 + 1
	blobBatchSize    = 4 + 4 + 8 + 8
	blobEndedSize    = 1 + 8 + 8 // added to a producer by version 2, at least
)

// The kinds of a producer's transactions in version 2.
const (
	blobNever = iota // it had none here
	blobEnded        // none is open
	blobOpen
)

// state is a partition's replicated state without the batches. A checkpoint contains
// it together with the segment files.
type state struct {
	segments  []segment.Info
	start     int64 // first readable offset
	next      int64 // offset of the next batch
	maxTime   int64 // the largest leader time seen, ms
	cfg       Config
	epochs    epochTable
	producers *ordered.Map[int64, *producer]
	// open is the index of the producers by their open transactions. writeTo does not use it.
	open          *ordered.Map[int64, int64]
	transactional bool
	// sealed: the last segment takes no more batches.
	sealed bool
	marks  cleanMarks
	origin origin
	begun  bool
	closed ident.Index
	back   rollbackCopy
	erased Token
}

// version returns the lowest version of a blob that can hold the state.
func (s *state) version() byte {
	passed := func(i segment.Info) bool { return i.Term != 0 || i.Count != 0 || i.Clean != 0 }
	switch {
	case s.erased != 0:
		return blobErased
	case s.hasShortLived():
		return blobShortLived
	case s.back.Version != 0:
		return blobRollbackCopy
	case s.closed != 0:
		return blobClosed
	case s.begun || slices.ContainsFunc(s.segments, segment.Info.IsRemote):
		return blobTiered
	case s.origin != ownRecords:
		return blobMirror
	case s.sealed || len(s.marks) > 0 || slices.ContainsFunc(s.segments, passed):
		return blobCompacted
	case s.transactional:
		return blobTransactional
	}
	return blobPlain
}

func (s *state) hasShortLived() (found bool) {
	s.producers.Scan(func(_ int64, p *producer) bool {
		found = p.shortLived
		return !found
	})
	return found
}

func newState() *state {
	return &state{
		cfg:       DefaultConfig(),
		producers: &ordered.Map[int64, *producer]{},
		open:      &ordered.Map[int64, int64]{},
		maxTime:   math.MinInt64,
	}
}

// writeTo encodes the state in pieces, so that a table of many producers needs no large buffer.
func (s *state) writeTo(w io.Writer) (int64, error) {
	const piece = 64 << 10
	var written int64
	b := make([]byte, 0, 1024) // mostly a few hundred bytes
	flush := func(above int) error {
		if len(b) <= above {
			return nil
		}
		n, err := w.Write(b)
		written += int64(n)
		b = b[:0]
		return err
	}
	be := binary.BigEndian
	u64 := func(v int64) { b = be.AppendUint64(b, uint64(v)) }
	u32 := func(v int) { b = be.AppendUint32(b, uint32(v)) }
	version := s.version()
	b = append(b, version)
	for _, v := range []int64{s.start, s.next, s.maxTime, s.cfg.SegmentBytes, s.cfg.SegmentMs, s.cfg.ProducerMaxAgeMs} {
		u64(v)
	}
	if version >= blobCompacted {
		b = s.appendMarks(b, version)
	}
	u32(len(s.segments))
	for _, i := range s.segments {
		for _, v := range segmentFields(i, version) {
			u64(v)
		}
		if err := flush(piece); err != nil {
			return written, err
		}
	}
	u32(len(s.epochs))
	for _, e := range s.epochs {
		u32(int(e.epoch))
		u64(e.offset)
		if err := flush(piece); err != nil {
			return written, err
		}
	}
	u32(s.producers.Len())
	var err error
	s.producers.Scan(func(id int64, p *producer) bool {
		u64(id)
		b = be.AppendUint16(b, uint16(p.epoch))
		u64(p.lastTime)
		b = append(b, p.n)
		if p.shortLived {
			b[len(b)-1] |= blobShortLivedBit
		}
		for _, r := range p.batches[:p.n] {
			u32(int(r.baseSeq))
			u32(int(r.lastSeq))
			u64(r.baseOffset)
			u64(r.time)
		}
		if s.transactional {
			b = p.appendTransactions(b)
		}
		err = flush(piece)
		return err == nil
	})
	if s.back.Version != 0 {
		b = appendFixed(b, s.back.RollbackCopy)
		u32(len(s.back.anchors))
		b = appendFixed(b, s.back.anchors)
	}
	if err == nil {
		err = flush(0)
	}
	return written, err
}

// segmentFields returns the fields of a segment in a blob of this version.
func segmentFields(i segment.Info, version byte) []int64 {
	all := []int64{
		i.BaseOffset, i.NextOffset, i.Size, i.FirstTimestamp, i.MaxTimestamp, i.LastStable, i.Term, i.Count, i.Clean,
		i.Folder.Term, i.Folder.Count, i.Written,
	}
	switch version {
	case blobPlain:
		return all[:5]
	case blobTransactional:
		return all[:6]
	case blobCompacted, blobMirror:
		return all[:9]
	}
	return all
}

// appendMarks appends the fields that version 3 has added, beside those of each segment.
func (s *state) appendMarks(b []byte, version byte) []byte {
	var flags byte
	if s.transactional {
		flags |= flagTransactional
	}
	if s.sealed {
		flags |= flagSealed
	}
	if s.origin == mirroring {
		flags |= flagMirroring
	}
	if s.origin == formerMirror && version >= blobTiered {
		flags |= flagFormerMirror
	}
	if s.begun {
		flags |= flagBegun
	}
	if s.back.Version != 0 && version >= blobShortLived {
		flags |= flagRollbackCopy
	}
	if s.closed != 0 {
		flags |= flagClosed
	}
	if s.erased != 0 {
		flags |= flagErased
	}
	b = append(b, flags)
	for _, optional := range []uint64{uint64(s.closed), uint64(s.erased)} {
		if optional != 0 {
			b = binary.BigEndian.AppendUint64(b, optional)
		}
	}
	b = binary.BigEndian.AppendUint32(b, uint32(len(s.marks)))
	for _, m := range s.marks {
		b = binary.BigEndian.AppendUint64(b, uint64(m.offset))
		b = binary.BigEndian.AppendUint64(b, uint64(m.time))
	}
	return b
}

// decodeMarks is the inverse of appendMarks.
func (s *state) decodeMarks(r *blobReader, version int) error {
	at, flags := r.at, r.u8()
	known := flagTransactional | flagSealed
	if version >= blobMirror {
		known |= flagMirroring
	}
	if version >= blobTiered {
		known |= flagFormerMirror | flagBegun
	}
	if version >= blobClosed {
		known |= flagClosed
	}
	if version >= blobShortLived {
		known |= flagRollbackCopy
	}
	if version >= blobErased {
		known |= flagErased
	}
	r.hasRollbackCopy = version == blobRollbackCopy || flags&flagRollbackCopy != 0
	if version == blobMirror || flags&flagFormerMirror != 0 {
		s.origin = formerMirror
	}
	if flags&flagMirroring != 0 {
		s.origin = mirroring
	}
	if both := flagMirroring | flagFormerMirror; flags > known || flags&both == both {
		return fmt.Errorf("%w: blob: byte %d: flags %x: %w", ErrCorrupt, at, flags, codec.ErrNewer)
	}
	s.transactional, s.sealed = flags&flagTransactional != 0, flags&flagSealed != 0
	s.begun = flags&flagBegun != 0
	if flags&flagClosed != 0 {
		s.closed = ident.Index(r.i64())
	}
	if flags&flagErased != 0 {
		s.erased = Token(r.i64())
	}
	last := cleanMark{0, math.MinInt64}
	for range r.count(blobMarkSize) {
		m := cleanMark{r.i64(), r.i64()}
		if m.offset <= last.offset || m.offset > s.next || m.time < last.time {
			return fmt.Errorf("%w: blob: byte %d: time mark %+v after %+v", ErrCorrupt, r.at, m, last)
		}
		s.marks, last = append(s.marks, m), m
	}
	return nil
}

// blobReader reads the fields of a blob. After the end of the blob it returns zeros.
type blobReader struct {
	b   []byte
	at  int
	bad bool
	// hasRollbackCopy: the blob ends with a rollback copy.
	hasRollbackCopy bool
}

func (r *blobReader) take(n int) []byte {
	if r.bad || n > len(r.b)-r.at {
		r.bad = true
		return make([]byte, 8)[:n:n]
	}
	r.at += n
	return r.b[r.at-n : r.at]
}

func (r *blobReader) i64() int64 { return int64(binary.BigEndian.Uint64(r.take(8))) }
func (r *blobReader) i32() int32 { return int32(binary.BigEndian.Uint32(r.take(4))) }
func (r *blobReader) i16() int16 { return int16(binary.BigEndian.Uint16(r.take(2))) }
func (r *blobReader) u8() int    { return int(r.take(1)[0]) }

func (r *blobReader) number() txnmarker.Number {
	return txnmarker.Number{Term: ident.Term(r.i64()), Index: ident.Index(r.i64())}
}

// count reads the number of items that follow. An item has at least size bytes, which limits the
// number and the memory for them.
func (r *blobReader) count(size int) int {
	n := int64(uint32(r.i32()))
	if n*int64(size) > int64(len(r.b)-r.at) {
		r.bad = true
		return 0
	}
	return int(n)
}

// decodeState is the inverse of writeTo. Its errors name the byte.
func decodeState(b []byte) (*state, error) {
	r := &blobReader{b: b}
	version := r.u8()
	if version < blobPlain || version > blobErased {
		if err := codec.CheckVersion(version, blobErased); err != nil {
			return nil, fmt.Errorf("%w: blob, byte 0: %w", ErrCorrupt, err)
		}
	}
	s := newState()
	s.transactional = version == blobTransactional
	s.start, s.next, s.maxTime = r.i64(), r.i64(), r.i64()
	s.cfg = Config{SegmentBytes: r.i64(), SegmentMs: r.i64(), ProducerMaxAgeMs: r.i64()}
	if s.start < 0 || s.next < s.start || s.cfg != s.cfg.complete() {
		return nil, fmt.Errorf("%w: blob: offsets [%d,%d), %+v", ErrCorrupt, s.start, s.next, s.cfg)
	}
	if version >= blobCompacted {
		if err := s.decodeMarks(r, version); err != nil {
			return nil, err
		}
	}
	if err := s.decodeSegments(r, version); err != nil {
		return nil, err
	}
	last := epochStart{-1, -1}
	for range r.count(blobEpochSize) {
		e := epochStart{r.i32(), r.i64()}
		if e.epoch <= last.epoch || e.offset <= last.offset || e.offset > s.next {
			return nil, fmt.Errorf("%w: blob: byte %d: epoch %+v after %+v", ErrCorrupt, r.at, e, last)
		}
		s.epochs, last = append(s.epochs, e), e
	}
	if err := s.decodeProducers(r); err != nil {
		return nil, err
	}
	if r.hasRollbackCopy && !r.bad {
		if err := s.decodeRollbackCopy(r); err != nil {
			return nil, err
		}
	}
	if r.bad {
		return nil, fmt.Errorf("%w: blob ends at byte %d", ErrCorrupt, r.at)
	}
	if r.at != len(b) {
		return nil, fmt.Errorf("%w: blob: %d bytes behind byte %d", ErrCorrupt, len(b)-r.at, r.at)
	}
	if int(s.version()) != version {
		return nil, fmt.Errorf("%w: blob: version %d, the state needs %d", ErrCorrupt, version, s.version())
	}
	return s, nil
}

func (s *state) decodeSegments(r *blobReader, version int) error {
	segments := r.count(blobSegmentSize)
	for k := range segments {
		i := segment.Info{
			BaseOffset: r.i64(), NextOffset: r.i64(), Size: r.i64(), FirstTimestamp: r.i64(), MaxTimestamp: r.i64(),
		}
		switch {
		case version > blobPlain:
			i.LastStable = r.i64()
		case k < segments-1:
			i.LastStable = i.NextOffset
		}
		if version >= blobCompacted {
			i.Term, i.Count, i.Clean = r.i64(), r.i64(), r.i64()
			if i.Term < 0 || i.Count < 0 || i.Clean < 0 || i.Clean > s.next {
				return fmt.Errorf("%w: blob: byte %d: segment %+v", ErrCorrupt, r.at, i)
			}
		}
		if version >= blobTiered {
			i.Folder, i.Written = segment.Folder{Term: r.i64(), Count: r.i64()}, r.i64()
			if min(i.Folder.Term, i.Folder.Count) < 0 || (!i.IsRemote() && (i.Folder.Count != 0 || i.Written != 0)) {
				return fmt.Errorf("%w: blob: byte %d: folder of segment %+v", ErrCorrupt, r.at, i)
			}
		}
		s.segments = append(s.segments, i)
	}
	return nil
}

// Offsets returns the first readable offset and the offset after the last record of
// a captured state.
func Offsets(blob []byte) (start, next int64, err error) {
	s, err := decodeState(blob)
	if err != nil {
		return 0, 0, err
	}
	return s.start, s.next, nil
}

// Dense reports whether each offset of a captured state has a record that every consumer gets. A partition that had
// transactions also has markers, and may have aborted records. Compaction and the source of a mirror leave gaps.
func Dense(blob []byte) bool { return len(blob) > 0 && blob[0] == blobPlain }

func (s *state) decodeProducers(r *blobReader) error {
	lastID := int64(-1)
	least := blobProducerSize + blobBatchSize
	if s.transactional {
		least = blobProducerSize + min(blobBatchSize+1, blobEndedSize+4)
	}
	for range r.count(least) {
		at := r.at
		id, p := r.i64(), &producer{epoch: r.i16(), lastTime: r.i64()}
		n := r.u8()
		if r.bad {
			break
		}
		p.shortLived = n&blobShortLivedBit != 0
		n &^= blobShortLivedBit
		possible := n <= cachedBatches && (n >= 1 || s.transactional)
		if id <= lastID || !possible || p.epoch < 0 {
			return fmt.Errorf("%w: blob: byte %d: producer %d with %d batches after %d", ErrCorrupt, at, id, n, lastID)
		}
		p.n = uint8(n)
		for k := range n {
			p.batches[k] = batchRef{baseSeq: r.i32(), lastSeq: r.i32(), baseOffset: r.i64(), time: r.i64()}
			p.next = nextSequence(p.batches[k].lastSeq)
		}
		if s.transactional && !s.decodeTransactions(r, id, p) && !r.bad {
			return fmt.Errorf("%w: blob: byte %d: producer %d with %d batches and transactions %+v", ErrCorrupt, at, id,
				n, *p.transactions())
		}
		s.producers.Set(id, p)
		lastID = id
	}
	return nil
}

// appendTransactions appends the fields of a producer that only version 2 has.
func (p *producer) appendTransactions(b []byte) []byte {
	be, t := binary.BigEndian, p.transactions()
	switch {
	case p.txn == nil:
		return append(b, blobNever)
	case t.isOpen():
		b = append(b, blobOpen)
		b = t.open.Append(b)
		b = be.AppendUint64(b, uint64(t.first))
		b = be.AppendUint64(b, uint64(t.since))
	default:
		b = append(b, blobEnded)
	}
	if p.n == 0 {
		b = be.AppendUint32(b, uint32(p.next))
	}
	b = be.AppendUint64(b, uint64(t.ended.Term))
	return be.AppendUint64(b, uint64(t.ended.Index))
}

// decodeTransactions is the inverse of appendTransactions. It returns false if the state is impossible.
func (s *state) decodeTransactions(r *blobReader, id int64, p *producer) bool {
	kind := r.u8()
	if kind == blobNever {
		return p.n > 0
	}
	t := &transactions{}
	p.txn = t
	if kind == blobOpen {
		t.open = txnmarker.TxnRef{Shard: r.i32(), Number: r.number()}
		t.first, t.since = r.i64(), r.i64()
		_, twice := s.open.Set(t.first, id)
		inLog := t.first >= 0 && t.first < s.next
		if twice || !inLog || t.open.Shard < 0 || p.n == 0 {
			return false
		}
	}
	if p.n == 0 {
		p.next = r.i32()
	}
	t.ended = r.number()
	if kind == blobOpen {
		return t.open.After(t.ended)
	}
	return kind == blobEnded && !t.ended.IsZero() && p.next >= anySequence
}
