package raftlog

import (
	"chronik/internal/base/crc"
)

// A batch and its parity are one write (rule X1). A stripe with a single block of frames stays open, so that small
// batches do not take two blocks each: later frames are added to the block and to its copy. Neither changes a durable
// byte, so a torn write leaves the earlier frames their protection. A batch is the open stripe, a new one, or both.

// recapReach is how far a recap reaches back from the beginning of the stripe before it, because a hole may end in that
// stripe's header. In any case it has the two stripes that the batch before may have written.
const recapReach = 32 << 10

// striping is the sync loop's state of the stripes of the active file.
type striping struct {
	// fresh is the header of the stripe that the batch has begun, without its end. Its position is 0 if there is none.
	fresh stripeHeader
	// recent are the last stripes.
	recent []stripeStart
}

type stripeStart struct {
	at, footerAt int64
	lsn          uint64
}

// position returns where the frames of the batch end in the file.
func (w *writer) position() int64 { return w.active.end + w.batch.frames() }

// nextStripe returns the stripe that a frame of this size begins, or false if it joins the present one.
func (w *writer) nextStripe(size int64) (s stripeHeader, begins bool) {
	isOpen := w.batch.lead > 0
	if w.stripes.fresh.at != 0 || (isOpen && int64(len(w.batch.buf))+size <= blockSize) {
		return s, false
	}

	s.at, s.firstLSN = w.position(), w.lsn+1
	if isOpen {
		s.at = stripeEnd(s.at)
	}
	if recent := w.stripes.reached(); len(recent) > 0 {
		s.recapFrom = recent[0].footerAt
	}
	s.recapBytes = int64(len(w.foot.buf)) - s.recapFrom
	return s, true
}

// reached returns the stripes that the next recap describes.
func (s *striping) reached() []stripeStart {
	recent := s.recent
	for len(recent) > 2 && recent[1].at <= recent[len(recent)-1].at-recapReach {
		recent = recent[1:]
	}
	return recent
}

// stripeCost returns the bytes that the file needs in addition, if a frame of this size ends the batch.
func (w *writer) stripeCost(size int64) int64 {
	if w.active == nil || !w.active.hasStripes() {
		return 0
	}
	off := w.position()
	if s, begins := w.nextStripe(size); begins {
		off = s.firstFrame()
	}
	return stripeEnd(off+size) - w.position() - size
}

// enterStripe prepares the batch for a frame of this size.
func (w *writer) enterStripe(size int64) {
	s, begins := w.nextStripe(size)
	if !begins {
		return
	}
	if w.batch.frames() == 0 {
		w.leaveOpenStripe()
	}

	recap := w.foot.buf[s.recapFrom:]
	s.recapCRC = crc.Sum(recap)
	w.padTo(s.firstFrame())
	copy(w.bytesAt(s.at+stripeHeaderBytes), recap)

	w.stripes.fresh = s
	w.stripes.recent = append(w.stripes.reached(), stripeStart{s.at, int64(len(w.foot.buf)), s.firstLSN})
}

// leaveOpenStripe goes behind the open stripe, if there is one. The batch has no frames.
func (w *writer) leaveOpenStripe() {
	if w.active.hasStripes() && w.batch.lead > 0 {
		w.active.end = stripeEnd(w.active.end)
		w.batch.restart()
	}
}

// padTo adds zeros to the batch, up to a position of the file.
func (w *writer) padTo(off int64) {
	b, n := &w.batch, int(off-w.position())
	b.grow(n)
	b.buf = b.buf[:len(b.buf)+n]
	clear(b.buf[len(b.buf)-n:])
}

// bytesAt returns the batch from a position of the file on.
func (w *writer) bytesAt(off int64) []byte { return w.batch.buf[off-w.active.end+int64(w.batch.lead):] }

// addParity completes the stripes of the batch. It returns the length to which the batch is cut after its write, so
// that an open stripe becomes the lead of the next one.
func (w *writer) addParity() (keep int) {
	b, s := &w.batch, w.stripes.fresh
	w.stripes.fresh = stripeHeader{}
	keep = len(b.buf)
	w.padTo(stripeEnd(w.position()))
	if b.lead > 0 {
		copy(b.buf[blockSize:], b.buf[:blockSize])
	}

	if s.at != 0 {
		s.end = w.position()
		blocks := w.bytesAt(s.at)[:s.parityAt()-s.at]
		s.encode(blocks[:0], w.active.epoch)
		xorBlocks(w.bytesAt(s.parityAt()), blocks)
	}
	if s.end-s.at > 2*blockSize || keep%blockSize == 0 {
		return len(b.buf)
	}
	return keep
}
