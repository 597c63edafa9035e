package raftlog

import (
	"encoding/binary"
	"slices"

	"chronik/internal/base/crc"
)

// No stripe follows the last writes of a file, and its footer lies right behind them, if it has one. So one hole could
// take both. The first block of the next file therefore has their recap (rule X2).

const (
	closingOffset      = 512
	closingHeaderBytes = 8 + 4 + 4 + 4
	maxClosingRecap    = blockSize - closingOffset - closingHeaderBytes - 4
)

// closing is the recap of the last frames of a file, or of those before a stripe. Its zero value describes nothing.
type closing struct {
	// end is where their stripes end.
	end int64
	// recap has the bytes of the file's footer from the position from on.
	from  int64
	recap []byte
}

// closingWith returns the closing of a file with this footer, whose stripes end at end.
func (h *fileHeader) closingWith(footer []byte, end int64) closing {
	if !h.hasStripes() {
		return closing{}
	}
	from := max(0, len(footer)-maxClosingRecap)
	return closing{end: end, from: int64(from), recap: slices.Clone(footer[from:])}
}

// put writes c into the first block of the file with this epoch.
func (c closing) put(block []byte, epoch uint64) {
	be := binary.BigEndian
	b := be.AppendUint64(nil, epoch)
	for _, n := range [...]int64{c.end, c.from, int64(len(c.recap))} {
		b = be.AppendUint32(b, uint32(n))
	}
	b = append(b, c.recap...)
	copy(block[closingOffset:], be.AppendUint32(b, crc.Sum(b)))
}

// readClosing returns the closing of the file before f. It is zero if it is corrupt, or if f is of an older release.
func (f *logFile) readClosing() closing {
	be, b := binary.BigEndian, make([]byte, blockSize-closingOffset)
	if f.readAt(b, closingOffset) != nil || be.Uint64(b) != f.epoch || be.Uint32(b[16:]) > maxClosingRecap {
		return closing{}
	}
	end := closingHeaderBytes + be.Uint32(b[16:])
	if crc.Sum(b[:end]) != be.Uint32(b[end:]) {
		return closing{}
	}
	return closing{end: int64(be.Uint32(b[8:])), from: int64(be.Uint32(b[12:])), recap: b[closingHeaderBytes:end]}
}
