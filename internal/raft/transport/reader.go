package transport

import (
	"encoding/binary"
	"fmt"
	"io"
)

const (
	// readBuffer bounds one read, except for the rest of a frame that is longer.
	readBuffer = 64 << 10
	// chunkBytes bounds the buffer that small received frames share. So it also bounds the memory that stays in use
	// because of one kept frame.
	chunkBytes = 64 << 10
	// trustedBytes bounds the memory that is allocated for a received length alone. More is allocated when the bytes
	// come.
	trustedBytes = 1 << 20
	// maxReceived is the longest frame that is accepted: a request of MaxFrame bytes, and the method's name.
	maxReceived = MaxFrame + 1<<10
)

// frameReader splits a byte stream into frames.
type frameReader struct {
	src io.Reader
	// buf[at:end] was read and is not yet part of a frame.
	buf     []byte
	at, end int
	// chunk is the unused rest of the memory that small frames share.
	chunk []byte
}

func newFrameReader(src io.Reader) *frameReader {
	return &frameReader{src: src, buf: make([]byte, readBuffer)}
}

// next returns the next frame, which the caller owns.
func (r *frameReader) next() ([]byte, error) {
	n, err := r.length()
	if err != nil {
		return nil, err
	}
	return r.take(n)
}

// length returns the length of the next frame. Its bytes must be read before the next call.
func (r *frameReader) length() (int, error) {
	for {
		if err := r.fill(frameHeader); err != nil {
			return 0, err
		}
		n := binary.BigEndian.Uint32(r.buf[r.at:])
		r.at += frameHeader
		if n == signOfLife {
			continue
		}
		if n > maxReceived {
			return 0, fmt.Errorf("%w: frame of %d bytes, limit %d", errMessage, n, maxReceived)
		}
		return int(n), nil
	}
}

// take returns the next n bytes, which the caller owns.
func (r *frameReader) take(n int) ([]byte, error) {
	if n > len(r.buf)/2 {
		return r.large(n)
	}
	if err := r.fill(n); err != nil {
		return nil, err
	}
	b := r.room(n)
	r.at += copy(b, r.buf[r.at:])
	return b, nil
}

// some returns between 1 and n of the next bytes. They are valid until the next call.
func (r *frameReader) some(n int) ([]byte, error) {
	if err := r.fill(1); err != nil {
		return nil, err
	}
	b := r.buf[r.at:min(r.end, r.at+n)]
	r.at += len(b)
	return b, nil
}

// skip drops the next n bytes.
func (r *frameReader) skip(n int) error {
	for n > 0 {
		b, err := r.some(n)
		if err != nil {
			return err
		}
		n -= len(b)
	}
	return nil
}

// fill reads until buf[at:end] has n bytes. buf has room for them.
func (r *frameReader) fill(n int) error {
	if r.at == r.end {
		r.at, r.end = 0, 0
	}
	if len(r.buf)-r.at < n {
		r.end = copy(r.buf, r.buf[r.at:r.end])
		r.at = 0
	}
	for r.end-r.at < n {
		m, err := r.src.Read(r.buf[r.end:])
		r.end += m
		if err != nil && r.end-r.at < n {
			return err
		}
	}
	return nil
}

// room returns n bytes of unused memory.
func (r *frameReader) room(n int) []byte {
	if n > len(r.chunk) {
		r.chunk = make([]byte, max(n, min(chunkBytes, r.end-r.at)))
	}
	b := r.chunk[:n:n]
	r.chunk = r.chunk[n:]
	return b
}

// large returns the next n bytes in memory of their own. buf has the first of them.
func (r *frameReader) large(n int) ([]byte, error) {
	have := r.buf[r.at:min(r.end, r.at+n)]
	r.at += len(have)
	return readLarge(r.src, n, have)
}

// readLarge returns n bytes: those that it gets, and the following ones from src.
func readLarge(src io.Reader, n int, have []byte) ([]byte, error) {
	b := make([]byte, min(n, trustedBytes))
	at := copy(b, have)
	for {
		m, err := io.ReadFull(src, b[at:])
		at += m
		if at == n || err != nil {
			return b, err
		}
		more := make([]byte, min(n, 2*len(b)))
		copy(more, b)
		b = more
	}
}
