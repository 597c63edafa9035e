package raftlog

import (
	"crypto/subtle"
	"encoding/binary"
	"slices"

	"chronik/internal/base/crc"
	"chronik/internal/base/vfs"
)

// In a file of version 4, frames lie in stripes. A stripe is whole blocks, and the last one is the XOR of the others:
//
//	| header, recap, frame frame | frame ... zeros | parity |
//
// The recap repeats the footer's records of the stripes before it. This file reads stripes, and stripewrite.go writes
// them.
const (
	stripeMagic       = 0x53545231 // "STR1"
	stripeHeaderBytes = 48
	blockSize         = vfs.BlockBytes
	maxStripeBytes    = maxFrameBytes + maxBatchBytes
)

// stripeHeader has its own position, because the parity of a single block is a copy of it.
type stripeHeader struct {
	at, end  int64 // end includes the parity
	firstLSN uint64
	// The recap has recapBytes of the footer, from recapFrom on.
	recapFrom, recapBytes int64
	recapCRC              uint32
}

func (s *stripeHeader) encode(dst []byte, epoch uint64) []byte {
	be, start := binary.BigEndian, len(dst)
	dst = be.AppendUint32(dst, stripeMagic)
	dst = be.AppendUint32(dst, 0)
	dst = be.AppendUint64(dst, epoch)
	dst = be.AppendUint64(dst, s.firstLSN)
	for _, n := range [...]int64{s.at, s.end, s.recapFrom, s.recapBytes} {
		dst = be.AppendUint32(dst, uint32(n))
	}
	dst = be.AppendUint32(dst, s.recapCRC)
	return be.AppendUint32(dst, crc.Sum(dst[start:]))
}

// decodeStripeHeader returns false unless b begins with the header of a stripe at this position of this file.
func decodeStripeHeader(b []byte, at int64, h *fileHeader) (stripeHeader, bool) {
	be := binary.BigEndian
	if be.Uint32(b) != stripeMagic || be.Uint64(b[8:]) != h.epoch || crc.Sum(b[:44]) != be.Uint32(b[44:]) {
		return stripeHeader{}, false
	}

	field := func(off int) int64 { return int64(be.Uint32(b[off:])) }
	s := stripeHeader{
		firstLSN: be.Uint64(b[16:]), at: field(24), end: field(28), recapFrom: field(32), recapBytes: field(36),
		recapCRC: be.Uint32(b[40:]),
	}
	fits := s.end%blockSize == 0 && s.end <= min(h.size, at+maxStripeBytes) && s.firstFrame() < s.parityAt()
	return s, s.at == at && fits
}

func (s *stripeHeader) firstFrame() int64 { return s.at + stripeLead(s.recapBytes) }
func (s *stripeHeader) parityAt() int64   { return s.end - blockSize }

// stripeLead returns the bytes before the first frame of a stripe.
func stripeLead(recapBytes int64) int64 {
	return (stripeHeaderBytes + recapBytes + frameAlign - 1) &^ (frameAlign - 1)
}

// stripeEnd returns the end of a stripe whose frames end at off.
func stripeEnd(off int64) int64 { return (off+blockSize-1)&^(blockSize-1) + blockSize }

// xorBlocks sets sum to the XOR of whole blocks.
func xorBlocks(sum, blocks []byte) {
	copy(sum, blocks[:blockSize])
	for b := range slices.Chunk(blocks[blockSize:], blockSize) {
		subtle.XORBytes(sum, sum, b)
	}
}

// stripeReader reads the stripes of a file.
type stripeReader struct {
	*fileHeader
	// read returns n bytes at off, with zeros for those that are missing or unreadable.
	read func(off, n int64) []byte
}

func (r stripeReader) intactHeader(at int64) (stripeHeader, bool) {
	return decodeStripeHeader(r.read(at, stripeHeaderBytes), at, r.fileHeader)
}

// header returns that of the stripe at a position. If its first block is bad, the size of the stripe is unknown. So it
// adds up the following blocks until they give a header.
func (r stripeReader) header(at int64) (stripeHeader, bool) {
	if s, ok := r.intactHeader(at); ok {
		return s, true
	}

	sum := make([]byte, stripeHeaderBytes)
	for off := at + blockSize; off < min(r.size, at+maxStripeBytes); off += blockSize {
		b := r.read(off, stripeHeaderBytes)
		if _, isNext := decodeStripeHeader(b, off, r.fileHeader); isNext {
			break
		}
		subtle.XORBytes(sum, sum, b)
		if s, ok := decodeStripeHeader(sum, at, r.fileHeader); ok {
			return s, true
		}
	}
	return stripeHeader{}, false
}

// around returns the header of the stripe that has a position.
func (r stripeReader) around(off int64) (s stripeHeader, ok bool) {
	for at := off &^ (blockSize - 1); at >= dataOffset && !ok; at -= blockSize {
		s, ok = r.intactHeader(at)
	}
	if !ok {
		s, ok = r.header(dataOffset)
	}
	for ok && s.end <= off {
		s, ok = r.header(s.end)
	}
	return s, ok
}

// stripe is a stripe as it was read.
type stripe struct {
	stripeHeader
	epoch uint64
	data  []byte
	// syndrome is the XOR of all its blocks, or nil if that is zero. If one block is bad, these are its wrong bits.
	syndrome []byte
}

func (r stripeReader) load(h stripeHeader) *stripe {
	s := &stripe{stripeHeader: h, epoch: r.epoch, data: r.read(h.at, h.end-h.at)}
	var sum [blockSize]byte
	xorBlocks(sum[:], s.data)
	if sum != [blockSize]byte{} {
		s.syndrome = slices.Clone(sum[:])
	}
	return s
}

// find gives valid the n bytes at off, and then their corrections for each block that may be the bad one, until it
// accepts them. valid must verify a checksum.
func (s *stripe) find(off, n int64, valid func([]byte) bool) bool {
	if off < s.at || off+n > s.parityAt() {
		return false
	}
	b := s.data[off-s.at:][:n]
	if ok := valid(b); ok || s.syndrome == nil {
		return ok
	}

	b = slices.Clone(b)
	for from := int64(0); from < n; {
		wrong := s.syndrome[(off+from)%blockSize:]
		subtle.XORBytes(b[from:], b[from:], wrong)
		if valid(b) {
			return true
		}
		from += int64(subtle.XORBytes(b[from:], b[from:], wrong))
	}
	return false
}

// frameAt returns the frame at a position, if it is intact or the parity restores it.
func (s *stripe) frameAt(off int64, want expected) (f frame, ok bool) {
	ok = s.find(off, frameHeaderBytes, func(b []byte) bool {
		header, _, err := decodeFrameHeader(b, s.epoch)
		return err == nil && s.find(off, header.size, func(b []byte) bool {
			f, err = want.decode(b, off, s.epoch)
			return err == nil
		})
	})
	return f, ok
}

// frames yields the frames up to the first one that cannot be read.
func (s *stripe) frames(yield func(*frame) bool) {
	for off, lsn := s.firstFrame(), s.firstLSN; ; lsn++ {
		f, ok := s.frameAt(off, expected{lsn: lsn})
		if !ok || !yield(&f) {
			return
		}
		off = f.end()
	}
}

func (s *stripe) recap() (recap []byte, ok bool) {
	ok = s.find(s.at+stripeHeaderBytes, s.recapBytes, func(b []byte) bool {
		recap = b
		return crc.Sum(b) == s.recapCRC
	})
	return recap, ok
}

// restoreFrame reads a corrupt frame again, with the parity of its stripe.
func (f *logFile) restoreFrame(off int64, want expected) (fr frame, ok bool) {
	failures := 0
	r := stripeReader{&f.fileHeader, func(off, n int64) []byte {
		b := make([]byte, n)
		if failures <= vfs.MaxBadBlocks {
			bad, _ := f.readAround(b, off) // the checksum decides
			failures += len(bad)
		}
		return b
	}}

	h, ok := r.around(off)
	if !ok {
		return fr, false
	}
	return r.load(h).frameAt(off, want)
}
