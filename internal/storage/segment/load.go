package segment

import (
	"context"
	"fmt"
	"io"
	"slices"

	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

// This file gives a remote segment a file again.

// Download describes the new file of a remote segment.
type Download struct {
	FS vfs.FS
	// Dir is the directory of the file. It exists.
	Dir string
	// Info is the segment, with the Term and the Count of its new name.
	Info Info
	// Limit limits the rate of writes; nil: no limit.
	Limit Limit
}

// Write writes the batches of r to the file, and its index beside it. It checks the CRC and the order of each batch,
// and calls check with it. The file has its name as soon as it is complete and durable.
func (d Download) Write(ctx context.Context, r io.Reader, check func(record.Batch) error) (Output, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	m := memories.Get().(*memory)
	defer memories.Put(m)
	w, err := newOutput(ctx, cancel, d.FS, d.Dir, d.Info, m.chunks, d.Limit)
	if err != nil {
		return Output{}, err
	}
	return w.close(copyBatches(w, r, d.Info, check))
}

func copyBatches(w *output, r io.Reader, i Info, check func(record.Batch) error) (err error) {
	x := newIndexer(i.BaseOffset)
	for buf := []byte(nil); x.size < i.Size; {
		if buf, err = appendBatch(buf[:0], r, i, x); err != nil {
			return err
		}
		b, err := record.Header(buf)
		if err == nil {
			err = check(b)
		}
		if err == nil {
			err = w.add(b)
		}
		if err != nil {
			return err
		}
	}
	return checkEnd(x, i)
}

// Load gives the remote segment with the name of from the name of file, which lies complete in the directory prepared.
// If no later segment is remote, the segment then uses that file (rule S32). Load returns false, and changes nothing,
// if the log has no such segment. If the file is missing, the error is fs.ErrNotExist. The applier calls it after
// Flush, with nothing staged.
func (t Tiers) Load(from, file Info, prepared string) (bool, error) {
	invariant.Check(len(t.l.stage.pieces) == 0, "segment %s: a segment is loaded before a flush", t.l.dir)
	old := *t.l.list.Load()
	k := find(old, from.BaseOffset)
	i := old[k].info(old[k].pub.Load())
	if !i.IsRemote() || i.Name() != from.Name() || i.Size != file.Size {
		return false, nil
	}
	i.Term, i.Count = file.Term, file.Count
	if k == firstLocal(old)-1 {
		i.Folder, i.Written = Folder{}, 0
	}
	list := slices.Clone(old)
	list[k].segment = storedSegment(t.l.fs, t.l.dir, i)
	if !i.IsRemote() {
		if err := t.l.link(list[k].segment, prepared, i.Size); err != nil {
			return false, fmt.Errorf("load the segment at offset %d: %w", i.BaseOffset, err)
		}
	}
	old[k].replaced.Store(true) // rule S13
	t.l.exchange(list, old[k:k+1])
	return true, nil
}
