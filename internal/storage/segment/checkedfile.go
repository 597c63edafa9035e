package segment

import (
	"errors"
	"fmt"
	"io"
	"sort"

	"chronik/internal/storage/record"
)

// checkedReadBytes is the size of the reads of a CheckedFile.
const checkedReadBytes = 256 << 10

// CheckedFile reads any bytes of a segment file, or of a copy of it. It returns a byte only after its whole batch has
// passed the checks, and from the memory in which it was checked. It is for one goroutine.
type CheckedFile struct {
	r     io.ReaderAt
	info  Info
	check func(record.Batch) error
	log   *Log
	// sc is nil before the first read and after an error. Otherwise its current batch is checked.
	sc *scanner
}

// NewCheckedFile returns a CheckedFile of the segment i, whose bytes r has. check checks the fields of a batch that its
// CRC does not cover. If log is not nil, its index spares a read the batches before its position, and its sums are
// checked.
func NewCheckedFile(r io.ReaderAt, i Info, check func(record.Batch) error, log *Log) *CheckedFile {
	return &CheckedFile{r: r, info: i, check: check, log: log}
}

// Fill fills p with the bytes from off. The error wraps ErrCorrupt, or that of the reader.
func (f *CheckedFile) Fill(p []byte, off int64) error {
	if f.sc == nil || off < f.sc.start || off > f.sc.pos {
		from, sums := f.batchBefore(off)
		f.sc = newScanner(f.r, f.info.Name(), from.pos, f.info.Size, from.offset, checkedReadBytes)
		f.sc.sums = sums
	}
	for len(p) > 0 {
		if err := f.stepTo(off); err != nil {
			f.sc = nil
			return err
		}
		n := copy(p, f.sc.h.Bytes()[off-f.sc.start:])
		p = p[n:]
		off += int64(n)
	}
	return nil
}

// stepTo makes the batch with the byte at off the current one, and checks it.
func (f *CheckedFile) stepTo(off int64) error {
	sc := f.sc
	if off < sc.pos {
		return nil
	}
	for sc.pos <= off {
		err := sc.next()
		if errors.Is(err, io.EOF) {
			return fmt.Errorf("%s has no byte %d", sc.path, off)
		}
		if err != nil {
			return err
		}
	}
	if err := sc.whole(); err != nil {
		return err
	}
	if err := checkFirst(sc.path, sc.start, sc.h, f.info.FirstTimestamp); err != nil {
		return err
	}
	if err := f.check(sc.h); err != nil {
		return corrupt(sc.path, sc.start, err)
	}
	return nil
}

// batchBefore returns the beginning of a batch at or before pos, and the check of the sums.
func (f *CheckedFile) batchBefore(pos int64) (found boundary, sums sumCheck) {
	found = boundary{0, f.info.BaseOffset}
	if f.log == nil {
		return found, sums
	}
	list := *f.log.list.Load()
	k := sort.Search(len(list), func(k int) bool { return list[k].base >= f.info.BaseOffset })
	if k == len(list) || list[k].isRemote() || f.log.fs.PathBase(list[k].path) != f.info.Name() {
		return found, sums
	}
	if s := list[k].segment; pos == 0 {
		return found, f.log.savedSumCheck(f.r, s, s.pub.Load())
	}

	// Without the index, the read begins at the first batch. It then meets any corruption that has caused the error.
	_ = f.log.withIndex(list[k].segment, false, func(file source, p *published, x index) error {
		n := sort.Search(len(x.entries), func(n int) bool { return x.entries[n].pos > pos })
		if n == 0 {
			return nil
		}
		e := x.entries[n-1]
		sc := newScanner(file, list[k].path, e.pos, p.size, e.offset, record.HeaderSize)
		defer sc.close()
		if err := sc.next(); err != nil {
			return err
		}
		found, sums = e.boundary(), newSumCheck(f.r, list[k].segment, p, x)
		return nil
	})
	return found, sums
}
