package fetch

import (
	"context"
	"errors"
	"io"
)

// WindowBytes is how many bytes a Window reads at once.
const WindowBytes = 256 << 10

// Window serves many small reads, such as those of single batches, with few requests.
type Window struct {
	Read ReadFunc
	// Err is the failure of a request that got no answer. No further one is sent then.
	Err error

	// piece has the bytes that were read last, from at on. Without bytes, err is the answer for all of at.
	at    Range
	buf   []byte
	piece []byte
	err   error
}

// Fill fills p with the bytes of a file from off on. It returns io.EOF if the copy lacks some of them.
func (w *Window) Fill(ctx context.Context, file string, p []byte, off int64) error {
	for len(p) > 0 {
		if !w.covers(file, off) {
			if w.Err != nil {
				return w.Err
			}
			w.load(ctx, Range{file, off, WindowBytes})
		}
		if len(w.piece) == 0 {
			return w.err
		}
		n := copy(p, w.piece[off-w.at.Off:])
		p, off = p[n:], off+int64(n)
	}
	return nil
}

// covers reports whether the last request has answered for a byte. So a copy that lacks a file, or fails, is asked once
// for each piece, and not for each batch.
func (w *Window) covers(file string, off int64) bool {
	return file == w.at.File && off >= w.at.Off && off < w.at.Off+int64(w.at.Len)
}

func (w *Window) load(ctx context.Context, r Range) {
	if w.buf == nil {
		w.buf = make([]byte, WindowBytes+slack)
	}
	w.at = r
	if w.piece, w.err = w.Read(ctx, r, w.buf); len(w.piece) > 0 {
		w.at.Len = len(w.piece)
	}

	if w.err == nil || errors.Is(w.err, ErrAbsent) {
		w.err = io.EOF
	} else if isSilence(w.err) {
		w.Err = w.err
	}
}
