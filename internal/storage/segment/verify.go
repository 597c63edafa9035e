package segment

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

// Verify reads every batch of the files, checks order and CRC, and calls each, if not nil, with
// every batch. If compaction replaces a segment in the meantime, each may get batches of the same offsets again. The
// error is ErrCorrupt with file and byte, or that of ctx.
//
// A limit is for regular checks: it limits the rate of the reads, and the bytes come from the device instead of the
// page cache.
func (l *Log) Verify(ctx context.Context, limit Limit, each func(record.Batch) error) error {
	return l.verify(ctx, limit, nil, each)
}

// VerifyExcept is Verify without a limit, and without the files that have these names.
func (l *Log) VerifyExcept(ctx context.Context, names map[string]bool, each func(record.Batch) error) error {
	return l.verify(ctx, nil, names, each)
}

func (l *Log) verify(ctx context.Context, limit Limit, except map[string]bool, each func(record.Batch) error) error {
	var from int64 // all segments before it are verified
	return l.withList(func(list []listed) error {
		for _, s := range list[find(list, from):] {
			if s.pub.Load().size == 0 || !s.hasFile() || except[s.name] {
				continue
			}
			if err := l.verifySegment(ctx, s.segment, limit, each); err != nil &&
				!(errors.Is(err, ErrOutOfRange) && s.dropped.Load()) {
				return err
			}
			from = s.pub.Load().next
		}
		return nil
	})
}

func (l *Log) verifySegment(ctx context.Context, s *segment, limit Limit, each func(record.Batch) error) error {
	// A cached handle may be that of a file that has lost its name.
	f, err := s.openFile(l.fs)
	if err != nil {
		return l.openError(s, err)
	}
	defer func() { _ = f.Close() }() // read only
	if l.closing.Load() {
		return ErrClosed
	}
	p := s.pub.Load()
	var r io.ReaderAt = f
	if limit != nil {
		r = limited{uncachedFile{f}, func(n int) error { return limit(ctx, n) }}
	}
	sc := newScanner(r, s.path, 0, p.size, s.base, 1<<20)
	sc.sums = l.savedSumCheck(r, s, p)
	for {
		if err := ctx.Err(); err != nil {
			return err
		}
		err := sc.next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil {
			err = checkFirst(s.path, sc.start, sc.h, p.firstTime)
		}
		var b []byte
		if err == nil {
			b, err = sc.checked()
		}
		if err != nil {
			return err
		}
		if each == nil {
			continue
		}
		h, err := record.Header(b)
		if err == nil {
			err = each(h)
		}
		if err != nil {
			return corrupt(s.path, sc.start, err)
		}
	}
	if sc.want != p.next {
		return corrupt(s.path, sc.start, fmt.Errorf("ends at offset %d, want %d", sc.want, p.next))
	}
	return nil
}

// limited waits before each read.
type limited struct {
	io.ReaderAt
	wait func(n int) error
}

func (r limited) ReadAt(b []byte, off int64) (int, error) {
	if err := r.wait(len(b)); err != nil {
		return 0, err
	}
	return r.ReaderAt.ReadAt(b, off)
}

// Dump prints a segment or index file in readable form, one batch or entry per line. It stops
// at the first wrong byte and returns ErrCorrupt. Behind the length in the checkpoint, wrong
// bytes are ordinary remains of a crash, and batches may not be committed.
func Dump(fs vfs.FS, path string, w io.Writer) error {
	name := fs.PathBase(path)
	i, ok := ParseName(name)
	switch {
	case !ok:
		return fmt.Errorf("%s: not a segment's name (%s)", path, FileName(0))
	case strings.HasSuffix(name, idxSuffix):
		return dumpIndex(fs, path, i.BaseOffset, w)
	}
	f, err := fs.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // read only
	st, err := f.Stat()
	if err != nil {
		return err
	}
	sc := newScanner(f, path, 0, st.Size(), i.BaseOffset, 1<<20)
	var batches, records int64
	for {
		err := sc.next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		b, err := sc.checked()
		if err != nil {
			return err
		}
		h, err := record.Header(b) // the scanner's header is not valid any more where checked has read more bytes
		if err != nil {
			return err
		}
		batches++
		records += int64(h.NumRecords())
		if err := dumpBatch(w, sc.start, h); err != nil {
			return err
		}
	}
	_, err = fmt.Fprintf(w, "%s: %d bytes, %d batches, %d records, offsets [%d,%d)\n", name, st.Size(), batches,
		records, i.BaseOffset, sc.want)
	return err
}

func dumpBatch(w io.Writer, pos int64, h record.Batch) error {
	kind := ""
	if h.IsTransactional() {
		kind += " transactional"
	}
	if h.IsControl() {
		kind += " control"
	}
	_, err := fmt.Fprintf(w, "byte %d: offsets [%d,%d) epoch %d size %d records %d codec %s timestamps [%d,%d] type "+
		"%d producer %d/%d sequence %d crc %08x%s\n",
		pos, h.BaseOffset(), h.NextOffset(), h.PartitionLeaderEpoch(), h.Size(), h.NumRecords(), h.Codec(),
		h.FirstTimestamp(), h.MaxTimestamp(), h.TimestampType(), h.ProducerID(), h.ProducerEpoch(), h.BaseSequence(),
		h.CRC(), kind)
	return err
}

func dumpIndex(fs vfs.FS, path string, base int64, w io.Writer) error {
	x, err := readIndexFile(fs, path, base)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	for _, e := range x.entries {
		if _, err := fmt.Fprintf(w, "offset %d byte %d max timestamp before %d\n", e.offset, e.pos,
			e.maxBefore); err != nil {
			return err
		}
	}
	for _, a := range x.aborted {
		if _, err := fmt.Fprintf(w, "producer %d aborted the transaction of offsets [%d,%d]\n", a.ProducerID, a.First,
			a.Marker); err != nil {
			return err
		}
	}
	_, err = fmt.Fprintf(w, "%s: %d entries for %d bytes, offsets [%d,%d)\n", fs.PathBase(path), len(x.entries), x.size,
		base, x.next)
	return err
}
