package raftlog

import (
	"encoding/binary"
	"slices"
)

// stripeScan is scan for a file with stripes.
type stripeScan struct {
	scanResult
	stripeReader
	data []byte
}

// flawedStripe is a stripe whose parity is wrong, with its readable frames.
type flawedStripe struct {
	at          int64
	first, last uint64
}

func scanStripes(data []byte, h *fileHeader, next *logFile) scanResult {
	size := int64(len(data))
	sc := &stripeScan{data: data, scanResult: scanResult{lsn: h.firstLSN, off: dataOffset}}
	sc.stripeReader = stripeReader{h, func(off, n int64) []byte {
		if off+n <= size {
			return data[off : off+n]
		}
		b := make([]byte, n)
		copy(b, data[min(off, size):])
		return b
	}}
	sc.foot.reset()
	sc.lastStripe = stripeHeader{at: dataOffset, end: dataOffset}

	for at := int64(dataOffset); at < size; {
		s, ok := sc.header(at)
		for !ok && at < size {
			at += blockSize
			s, ok = sc.intactHeader(at)
		}
		if !ok || s.firstLSN < sc.lsn {
			break
		}
		sc.take(sc.load(s))
		at, sc.lastStripe = s.end, s
	}

	sc.noteStrays(size)
	if next != nil && sc.lsn <= next.prevLast {
		sc.fillHole(next.readClosing(), next.prevLast+1)
	}
	started := sc.highest >= sc.lsn || slices.ContainsFunc(sc.flawed, func(f flawedStripe) bool {
		return f.at == sc.lastStripe.at
	})
	sc.bad = append(sc.bad, badSpot{off: sc.off, lsn: sc.lsn, started: started, what: beyondParity})
	return sc.scanResult
}

const beyondParity = "more than one block of a stripe is bad"

func (sc *stripeScan) take(s *stripe) {
	if s.firstLSN > sc.lsn {
		sc.noteStrays(s.at)
		var c closing
		if recap, ok := s.recap(); ok {
			c = closing{end: s.at, from: s.recapFrom, recap: recap}
		}
		sc.fillHole(c, s.firstLSN)
	}

	var next stripeHeader
	if s.syndrome != nil {
		next, _ = sc.header(s.end)
	}
	for f := range s.frames {
		if f.lsn == next.firstLSN {
			break // a misdirected write has copied it from there
		}
		sc.add(f)
		sc.pass(f)
	}
	if s.syndrome != nil {
		sc.flawed = append(sc.flawed, flawedStripe{s.at, s.firstLSN, sc.lsn - 1})
	}
}

func (sc *stripeScan) pass(f *frame) {
	sc.foot.add(f)
	sc.lsn, sc.off = f.lsn+1, f.end()
}

// noteStrays looks at the intact frames between a bad one and end. They may prove that it was durable.
func (sc *stripeScan) noteStrays(end int64) {
	data, be := sc.data[:end], binary.BigEndian
	for at := resync(data, sc.off, sc.lsn, sc.epoch); at >= 0; at = resync(data, at, sc.lsn, sc.epoch) {
		sc.highest = max(sc.highest, be.Uint64(data[at+16:]))
		sc.durable = max(sc.durable, be.Uint64(data[at+24:]))
	}
}

// fillHole takes the frames that are missing before the LSN next from their recap (rule X2).
func (sc *stripeScan) fillHole(c closing, next uint64) {
	missing := sc.recapped(c, next)
	if missing == nil {
		sc.bad = append(sc.bad, badSpot{off: sc.off, lsn: sc.lsn, started: true, what: beyondParity})
		sc.lsn = next
		return
	}

	sc.flawed = append(sc.flawed, flawedStripe{missing[0].off, sc.lsn, next - 1})
	for i := range missing {
		m := &missing[i]
		if f, err := decodeFrame(sc.read(m.off, m.size), sc.epoch, false); err == nil && f.lsn == m.lsn {
			f.off = m.off
			sc.add(&f)
		} else {
			sc.bad = append(sc.bad, m.badSpot())
		}
		sc.pass(&m.frame)
	}
}

// recapped returns the footer's records of the missing frames, or nil if the recap does not have all of them.
func (sc *stripeScan) recapped(c closing, next uint64) (missing []footFrame) {
	if len(c.recap) == 0 || c.from > int64(len(sc.foot.buf)) {
		return nil
	}

	records := slices.Concat(sc.foot.buf[:c.from], c.recap)
	last, err := decodeFooter(records, sc.firstLSN, c.end, func(f *footFrame) error {
		if f.lsn >= sc.lsn {
			missing = append(missing, *f)
		}
		return nil
	})
	if err != nil || last+1 != next {
		return nil
	}
	return missing
}

// badSpot describes a frame of which only this record is left.
func (f *footFrame) badSpot() badSpot {
	spot := badSpot{
		off: f.off, lsn: f.lsn, headerOK: true, group: f.group, replica: f.replica, started: true, what: beyondParity,
		outline: f.outline(),
	}
	if f.size == frameHeaderBytes {
		spot.kind = kindRemove
	}
	return spot
}

// hidesLastWrite reports whether unreadable blocks may have frames that the scan has not found. They are no torn write.
func (s *scanResult) hidesLastWrite(unreadable []int64) bool {
	within := func(from, to int64) int {
		i, _ := slices.BinarySearch(unreadable, from)
		k, _ := slices.BinarySearch(unreadable, to)
		return k - i
	}
	if s.lastStripe.at == 0 { // the file has no parity
		i := max(0, slices.IndexFunc(s.bad, func(b badSpot) bool { return b.lsn > s.durable }))
		return within(s.bad[i].off&^(blockSize-1), s.bad[len(s.bad)-1].off+frameHeaderBytes) > 0
	}
	at, end := s.lastStripe.at, s.lastStripe.end
	return within(at, end) > 1 || (within(end, end+blockSize) > 0 && within(end, end+maxBatchBytes) > 1)
}
