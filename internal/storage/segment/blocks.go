package segment

import (
	"context"
	"fmt"
	"sort"

	"chronik/internal/base/bytepool"
	"chronik/internal/storage/record"
)

// blockSize is how many bytes a pass reads at once. A larger batch makes a larger block.
const blockSize = 1 << 20

// block has whole batches of a segment, with correct headers and CRCs, or the error that ended the reading.
type block struct {
	batches []byte
	err     error
}

// EachBatch calls fn with each batch that has an offset of [from, to), in order and with a correct CRC. committed is
// false for markers and for aborted records. All transactions that begin before to must have ended. The batch is valid
// during the call. An error of fn ends the walk and is returned unchanged. limit limits the rate of the reads; nil: no
// limit.
func (p *Pin) EachBatch(
	ctx context.Context, from, to int64, limit Limit, fn func(b record.Batch, committed bool) error,
) error {
	return p.each(ctx, from, to, limit, func(b record.Batch, committed bool) error {
		if b.NumRecords() == 0 {
			return nil
		}
		return fn(b, committed)
	})
}

// each is EachBatch with the empty batches. A second goroutine reads the next blocks while fn works.
func (p *Pin) each(
	ctx context.Context, from, to int64, limit Limit, fn func(b record.Batch, committed bool) error,
) error {
	ctx, cancel := context.WithCancel(ctx)
	blocks := make(chan block, 1)
	defer func() {
		cancel()
		for b := range blocks { // until the goroutine has ended
			bytepool.Put(b.batches)
		}
	}()
	go func() {
		defer close(blocks)
		if err := p.readBlocks(ctx, from, to, limit, blocks); err != nil {
			blocks <- block{err: err}
		}
	}()
	f := fates{p: p}
	for b := range blocks {
		err := b.err
		for rest := b.batches; len(rest) > 0 && err == nil; {
			var h record.Batch
			if h, err = record.Header(rest); err != nil {
				break
			}
			rest = rest[h.Size():]
			if h.NextOffset() > from && h.BaseOffset() < to {
				err = f.tell(h, fn)
			}
		}
		bytepool.Put(b.batches)
		if err != nil {
			return err
		}
	}
	return nil
}

// readBlocks sends the blocks with the offsets of [from, to), and some more offsets around them.
func (p *Pin) readBlocks(ctx context.Context, from, to int64, limit Limit, blocks chan<- block) error {
	for k := find(p.list, from); k < len(p.list) && p.list[k].base < to; k++ {
		view := p.view(k)
		if view.size == 0 || from >= view.next {
			return nil
		}
		s, at := p.list[k].segment, entry{offset: p.list[k].base}
		if from > at.offset {
			err := p.l.withIndex(s, true, func(file source, _ *published, x index) error {
				at, _ = findOffset(x.entries, from, view.size)
				// the index may be wrong
				return newScanner(file, s.path, at.pos, view.size, at.offset, record.HeaderSize).next()
			})
			if err != nil {
				return err
			}
		}
		r := blockReader{l: p.l, s: s, p: view, pos: at.pos, want: at.offset}
		if err := r.run(ctx, to, limit, blocks); err != nil {
			return err
		}
	}
	return nil
}

// view is the pinned view of segment k.
func (p *Pin) view(k int) *published {
	if k == len(p.list)-1 {
		return &p.last
	}
	return p.list[k].pub.Load()
}

// blockReader reads the blocks of a segment from pos on, where the offset want begins.
type blockReader struct {
	l    *Log
	s    *segment
	p    *published
	pos  int64
	want int64
	sums sumCheck
}

func (r *blockReader) run(ctx context.Context, to int64, limit Limit, blocks chan<- block) error {
	h, err := r.l.open(r.s)
	if err != nil {
		return err
	}
	defer r.l.handles.release(h)
	r.sums = r.l.savedSumCheck(h.file, r.s, r.p)
	// buf[:have] are the file's bytes from pos on. They are the part of a batch at the end of the last block.
	buf, have := r.buffer(0), 0
	defer func() { bytepool.Put(buf) }()
	for r.pos < r.p.size && r.want < to {
		if err := limit.wait(ctx, len(buf)-have); err != nil {
			return err
		}
		if n, err := h.file.ReadAt(buf[have:], r.pos+int64(have)); n < len(buf)-have {
			return readError(r.s.path, r.pos+int64(have), len(buf)-have, n, err)
		}
		end, need, err := r.check(buf)
		if err == nil {
			err = r.sums.check(r.pos, r.pos+int64(end), buf, r.pos)
		}
		if err != nil {
			return err
		}
		r.pos += int64(end)
		next := r.buffer(need)
		have = copy(next, buf[end:])
		full := buf
		buf = next
		if end == 0 {
			bytepool.Put(full)
			continue
		}
		select {
		case blocks <- block{batches: full[:end]}:
		case <-ctx.Done():
			bytepool.Put(full)
			return ctx.Err()
		}
	}
	if r.pos == r.p.size && r.want != r.p.next {
		return corrupt(r.s.path, r.pos, fmt.Errorf("ends at offset %d, want %d", r.want, r.p.next))
	}
	return nil
}

// buffer returns room for the next block, which begins with a batch of need bytes.
func (r *blockReader) buffer(need int) []byte {
	n := max(need, blockSize)
	return bytepool.Get(n)[:min(int64(n), r.p.size-r.pos)] // equal sizes, so that the pool has few buffers
}

// check checks the whole batches in buf, which has the bytes at pos. end is where they end, and need the size of the
// next batch, if that is known.
func (r *blockReader) check(buf []byte) (end, need int, err error) {
	for end < len(buf) {
		pos := r.pos + int64(end)
		if len(buf)-end < record.HeaderSize && pos+record.HeaderSize <= r.p.size {
			return end, 0, nil
		}
		b, err := checkHeader(r.s.path, pos, buf[end:], r.p.size, r.want)
		if err == nil {
			err = checkFirst(r.s.path, pos, b, r.p.firstTime)
		}
		if err != nil {
			return 0, 0, err
		}
		if b.Size() > len(buf)-end {
			return end, b.Size(), nil
		}
		if err := checkCRC(r.s.path, pos, b.Bytes()); err != nil {
			return 0, 0, err
		}
		end, r.want = end+b.Size(), b.NextOffset()
	}
	return end, 0, nil
}

// fates finds out which transactions were aborted. It knows those with records up to an offset.
type fates struct {
	p     *Pin
	until int64
	found map[int64][]Aborted // by producer, in order of offset
}

// tell calls fn with b and whether it has committed records.
func (f *fates) tell(b record.Batch, fn func(b record.Batch, committed bool) error) error {
	aborted, err := f.aborted(b)
	if err != nil {
		return err
	}
	return fn(b, !aborted && !b.IsControl())
}

// aborted reports whether b has the records of an aborted transaction.
func (f *fates) aborted(b record.Batch) (bool, error) {
	if !b.IsTransactional() || b.IsControl() {
		return false, nil
	}
	if offset := b.BaseOffset(); offset >= f.until {
		k := find(f.p.list, offset)
		f.until = f.p.view(k).next
		all, err := f.p.l.aborted(f.p.list, offset, f.until)
		if err != nil {
			return false, err
		}
		f.found = make(map[int64][]Aborted)
		for _, a := range all {
			f.found[a.ProducerID] = append(f.found[a.ProducerID], a)
		}
	}
	of := f.found[b.ProducerID()]
	k := sort.Search(len(of), func(i int) bool { return of[i].First > b.BaseOffset() })
	return k > 0 && b.BaseOffset() < of[k-1].Marker, nil
}
