package raftlog

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"chronik/internal/base/ident"
)

// badSpot is a place where a frame should be and no valid one is.
type badSpot struct {
	off int64
	lsn uint64 // the LSN expected there
	// headerOK: the frame's header or a recap is intact, and has the owner and the place of the next frame.
	headerOK bool
	kind     uint8
	group    ident.RaftGroupID
	replica  ident.ReplicaID
	// outline is the frame without its payloads and references, if a recap has that.
	outline *frame
	// started: the bytes begin like a frame of this file's present use. Otherwise
	// the log may simply end here.
	started bool
	what    string
}

// scanResult lists the frames of a file, found without an index. Frames and bad spots are
// in LSN order; behind the last bad spot there may be valid frames.
type scanResult struct {
	frames []frame
	bad    []badSpot // the last one is the end of the frames, unless a valid frame follows
	// durable is the highest durable_upto of any valid frame, and highest the highest LSN.
	durable, highest uint64

	// These are only for a file with stripes.
	flawed     []flawedStripe
	lastStripe stripeHeader
	// foot has the records of all frames before lsn, which is the next one. off is the end of the last one.
	foot footer
	lsn  uint64
	off  int64
}

func (s *scanResult) add(f *frame) {
	s.frames = append(s.frames, *f)
	s.durable, s.highest = max(s.durable, f.durable), max(s.highest, f.lsn)
}

// scan reads a file's bytes frame by frame. After a bad frame it continues at the
// next one if the header is intact, and otherwise at the next valid frame with a later LSN.
// next is the following file, or nil.
func scan(data []byte, h *fileHeader, next *logFile) scanResult {
	if h.hasStripes() {
		return scanStripes(data, h, next)
	}

	var res scanResult
	off, lsn := int64(dataOffset), h.firstLSN
	for {
		var b []byte
		if off < int64(len(data)) {
			b = data[off:]
		}
		f, err := decodeFrame(b, h.epoch, false)
		if err == nil && f.lsn == lsn {
			f.off = off
			res.add(&f)
			off, lsn = f.end(), lsn+1
			continue
		}
		spot := badSpot{off: off, lsn: lsn, started: startsFrame(b, h.epoch)}
		if err == nil {
			err = fmt.Errorf("%w: frame %d where %d belongs", errFormat, f.lsn, lsn)
		} else if head, _, herr := decodeFrameHeader(b, h.epoch); herr == nil && head.lsn == lsn {
			spot.headerOK = true
			spot.kind = head.kind
			spot.group = head.group
			spot.replica = head.replica
			off, lsn = off+head.size, lsn+1
		}
		spot.what = err.Error()
		res.bad = append(res.bad, spot)
		if spot.headerOK {
			continue
		}
		next := resync(data, off, lsn, h.epoch)
		if next < 0 {
			return res
		}
		off = next
		lsn = binary.BigEndian.Uint64(data[off+16:])
	}
}

// startsFrame reports whether b begins like a frame with this epoch.
func startsFrame(b []byte, epoch uint64) bool {
	return len(b) >= frameHeaderBytes &&
		(binary.BigEndian.Uint32(b) == frameMagic && binary.BigEndian.Uint64(b[32:]) == epoch)
}

// resync returns the offset of the first valid frame behind off with an LSN of at
// least lsn, or -1. It searches for the epoch, which is random and inside the checksum, so a
// false match is practically impossible.
func resync(data []byte, off int64, lsn uint64, epoch uint64) int64 {
	const epochAt = 32
	pattern := binary.BigEndian.AppendUint64(nil, epoch)
	for from := off + frameAlign + epochAt; from < int64(len(data)); {
		i := bytes.Index(data[from:], pattern)
		if i < 0 {
			return -1
		}
		at := from + int64(i) - epochAt
		if at%frameAlign == 0 {
			f, err := decodeFrame(data[at:], epoch, false)
			if err == nil && f.lsn >= lsn {
				return at
			}
		}
		from += int64(i) + 1
	}
	return -1
}
