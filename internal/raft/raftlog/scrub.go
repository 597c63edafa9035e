package raftlog

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"

	"chronik/internal/base/vfs"
)

// Scrub reads all files from the disk, and has corrupt ones retired (rule X7). limit is called before each read.
func (l *Log) Scrub(ctx context.Context, limit func(ctx context.Context, bytes int) error) error {
	if err := errors.Join(l.CheckNames(), l.scrubProgress()); err != nil {
		return err
	}
	for number, newest := uint64(0), uint64(0); number <= newest; number++ {
		s := scrubber{limit: func(n int64) error { return limit(ctx, int(n)) }}
		err := l.onSyncLoop(func() error {
			newest = cmp.Or(newest, l.w.files[len(l.w.files)-1].number)
			s.f, s.last = l.acquireForScrub(number)
			return nil
		})
		if s.f == nil {
			return err
		}

		number = s.f.number
		if err == nil {
			err = s.check()
		}
		if errors.Is(err, ErrCorrupt) {
			s.f.noteFlaw(err)
			l.wakeUp()
			err = nil
		}
		if err = errors.Join(err, s.f.release()); err != nil {
			return err
		}
	}
	return nil
}

// CheckNames has the files retired that somebody has removed or replaced. The log still reads them through its handles,
// but a start would not find them (rule X8). Close completes their retirement.
func (l *Log) CheckNames() error {
	return l.onSyncLoop(func() error {
		// If the parent is missing too, its disk may be, and a new log would hide that.
		if _, err := l.fs.Stat(l.fs.PathDir(path.Clean(l.opts.Dir))); err != nil {
			return err
		}
		if err := vfs.MkdirAllSync(l.fs, l.opts.Dir); err != nil {
			return err
		}

		for _, f := range l.w.files {
			if err := l.checkName(f); err != nil {
				return err
			}
		}
		return l.checkProgressNames()
	})
}

const unnamed = "the file was removed or replaced"

func (l *Log) checkName(f *logFile) error {
	has, err := vfs.HasName(l.fs, f.f, f.path)
	if err == nil && !has {
		f.isRemoved = true
		f.noteFlaw(f.corrupt(0, unnamed))
	}
	return err
}

// acquireForScrub returns the first file from a number on, and its last frame in blocks that no longer change.
func (l *Log) acquireForScrub(number uint64) (f *logFile, last uint64) {
	w := &l.w
	i := slices.IndexFunc(w.files, func(f *logFile) bool { return f.number >= number })
	f = w.files[i]
	f.acquire()

	switch {
	case i+1 < len(w.files):
		return f, w.files[i+1].prevLast
	case w.batch.lead > 0 && f.hasStripes():
		return f, w.stripes.recent[len(w.stripes.recent)-1].lsn - 1
	}
	return f, l.durable.Load()
}

// scrubber checks one file up to the frame last. It leaves out seal and footer, because a start can do without them.
type scrubber struct {
	f     *logFile
	last  uint64
	limit func(n int64) error
	buf   []byte
	err   error
}

// read returns bytes that are valid until the next call. They are zeros after an error.
func (s *scrubber) read(off, n int64) []byte {
	s.buf = slices.Grow(s.buf[:0], int(n))[:n]
	if s.err == nil {
		s.err = s.limit(n)
	}
	if s.err == nil {
		s.err = s.f.readAt(s.buf, off)
	}
	if s.err != nil {
		clear(s.buf)
	}
	return s.buf
}

func (s *scrubber) check() error {
	f := s.f
	vfs.Uncache(f.f, 0, f.size)
	defer vfs.Uncache(f.f, 0, f.size)

	headers, next := []int64{0}, s.nextFrame
	if f.hasStripes() {
		headers, next = []int64{0, headerCopyOffset}, s.nextStripe
	}
	for _, at := range headers {
		if !slices.Equal(s.read(at, fileHeaderBytes), f.encode()) {
			return cmp.Or(s.err, f.corrupt(at, "the file header has changed"))
		}
	}

	for off, lsn := int64(dataOffset), f.firstLSN; lsn <= s.last; {
		end, frames := next(off, lsn)
		if frames == 0 {
			return cmp.Or(s.err, f.corrupt(off, "wrong checksum or parity"))
		}
		off, lsn = end, lsn+frames
	}
	return nil
}

// nextStripe returns the end of a stripe and the number of its frames. That is 0 if it is corrupt.
func (s *scrubber) nextStripe(off int64, lsn uint64) (end int64, frames uint64) {
	r := stripeReader{&s.f.fileHeader, s.read}
	h, ok := r.intactHeader(off)
	if !ok || h.firstLSN != lsn {
		return 0, 0
	}
	if st := r.load(h); st.syndrome == nil {
		for range st.frames {
			frames++
		}
	}
	return h.end, frames
}

// nextFrame is nextStripe for older files.
func (s *scrubber) nextFrame(off int64, lsn uint64) (end int64, frames uint64) {
	f, _, err := decodeFrameHeader(s.read(off, frameHeaderBytes), s.f.epoch)
	if err == nil {
		f, err = decodeFrame(s.read(off, f.size), s.f.epoch, false)
	}
	if err != nil || f.lsn != lsn {
		return 0, 0
	}
	return off + f.size, 1
}
