package record

import (
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
)

// The header of a zstd frame that states its window (RFC 8878).
const (
	zstdMagic         = "\x28\xb5\x2f\xfd"
	zstdFlagsAt       = 4
	zstdSingleSegment = 0x20 // a flag: the frame states the size of its content, and no window
	zstdWindowAt      = 5
	zstdWindowLimit   = (25 - 10) << 3 // maxZstdWindow, in the form of the header
	zstdWindowLevel22 = (27 - 10) << 3 // 128 MiB: the largest one that clients write and read
)

// overstatesWindow reports whether the first frame in src has the window of level 21 or 22. A client that compresses a
// stream, as Java's does, states it for the smallest batch, too. Such a frame is read with maxZstdWindow. That fails
// only if it refers to bytes that lie further back.
func overstatesWindow(src []byte) bool {
	if len(src) <= zstdWindowAt || string(src[:len(zstdMagic)]) != zstdMagic {
		return false
	}
	window := src[zstdWindowAt]
	return src[zstdFlagsAt]&zstdSingleSegment == 0 && window > zstdWindowLimit && window <= zstdWindowLevel22
}

// zstdSource returns a reader of the frames in src, in which an overstated window is lowered. It does not change src.
func (f *inflater) zstdSource(src []byte) io.Reader {
	if !overstatesWindow(src) {
		return &f.src
	}
	copy(f.patch[:], src[:zstdWindowAt])
	f.patch[zstdWindowAt] = zstdWindowLimit
	f.head.Reset(f.patch[:zstdWindowAt+1])
	f.src.Reset(src[zstdWindowAt+1:])
	return io.MultiReader(&f.head, &f.src)
}

// lowerWindow writes the window with which a valid batch was read into its frame. Releases up to 0.6.0 cannot
// decompress a batch with a larger one.
func (b Batch) lowerWindow() {
	if frames := b.b[HeaderSize:]; b.Codec() == Zstd && overstatesWindow(frames) {
		frames[zstdWindowAt] = zstdWindowLimit
		putCRC(b.b)
	}
}

// maxZstdWindows limits the total size of the windows in a batch that are larger than all
// earlier ones: the decoder allocates new memory for each of them. A client writes one frame.
const maxZstdWindows = maxZstdWindow + maxZstdWindow/4

// checkWindows walks the frames in src by their headers and those of their blocks (RFC 8878). It returns ErrTooLarge if
// their windows grow too often. An invalid frame ends the walk, and the decoder reports the error.
func checkWindows(src []byte) error {
	largest, sum := uint64(0), uint64(0)
	for len(src) > 0 {
		var h zstd.Header
		if h.Decode(src) != nil || h.HeaderSize > len(src) {
			return nil
		}
		src = src[h.HeaderSize:]
		if h.Skippable {
			if uint64(h.SkippableSize) > uint64(len(src)) {
				return nil
			}
			src = src[h.SkippableSize:]
			continue
		}
		window := h.WindowSize
		if h.SingleSegment {
			window = h.FrameContentSize
		}
		window = min(window, maxZstdWindow) // a larger one is lowered or refused
		if window > largest {
			largest = window
			sum += window
			if sum > maxZstdWindows {
				return fmt.Errorf("%w: zstd frames with windows of %d bytes in all", ErrTooLarge, sum)
			}
		}
		var ok bool
		if src, ok = skipBlocks(src); !ok {
			return nil
		}
		if h.HasCheckSum {
			src = src[min(4, len(src)):]
		}
	}
	return nil
}

// skipBlocks returns the bytes after a frame's blocks. A block's header has three
// bytes, little endian: last, two bits of type, the size.
func skipBlocks(b []byte) ([]byte, bool) {
	for len(b) >= 3 {
		head := int(b[0]) | int(b[1])<<8 | int(b[2])<<16
		size := head >> 3
		if head>>1&3 == 1 {
			size = 1 // one byte, repeated
		}
		if size > len(b)-3 {
			return nil, false
		}
		b = b[3+size:]
		if head&1 == 1 {
			return b, true
		}
	}
	return nil, false
}
