package segment

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"

	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

const (
	// chunkSize is how many bytes of an output have a hash of their own.
	chunkSize = 1 << 20
	// outputChunks is the number of chunks in memory: one is filled, one waits, and one is written.
	outputChunks = 3
)

// output writes a new segment file. A second goroutine hashes and writes the chunks.
//
// The chunks bypass the page cache. So the processor does not copy them, the cache keeps what clients read, and the
// device has one short write of the pass at a time. Otherwise the kernel collects them and writes them in bursts, for
// which the raftlog's fdatasync has to wait.
type output struct {
	ctx  context.Context //nolint:containedctx // of the one pass that the output belongs to
	fs   vfs.FS
	dir  string
	name string
	info Info
	want [][32]byte // Rewrite.Chunks

	x     indexer
	chunk []byte
	free  chan []byte
	full  chan []byte
	done  chan struct{} // closed when the goroutine has ended

	// The goroutine's, until done.
	f      vfs.File
	direct *vfs.Direct // nil: f is written
	hashes [][32]byte
	err    error
}

// newOutput creates the file of i under a temporary name. The output uses chunks until it is closed. cancel ends the
// pass if a write fails.
func newOutput(
	ctx context.Context, cancel context.CancelFunc, fs vfs.FS, dir string, i Info, chunks [outputChunks][]byte,
	limit Limit,
) (*output, error) {
	w := &output{
		ctx: ctx, fs: fs, dir: dir, name: i.Name(), info: i, x: *newIndexer(i.BaseOffset),
		free: make(chan []byte, outputChunks), full: make(chan []byte, 1), done: make(chan struct{}),
	}
	var err error
	if w.f, err = fs.Create(w.path() + tmpSuffix); err != nil {
		return nil, err
	}
	w.direct = vfs.OpenDirect(fs, w.path()+tmpSuffix)
	for _, c := range chunks {
		w.free <- c[:0]
	}
	w.chunk = <-w.free
	go func() {
		defer close(w.done)
		for c := range w.full {
			if w.err == nil {
				if w.err = w.write(c, limit); w.err != nil {
					cancel()
				}
			}
			w.free <- c[:0]
		}
	}()
	return w, nil
}

func (w *output) path() string { return w.fs.PathJoin(w.dir, w.name) }

// add appends a batch.
func (w *output) add(b record.Batch) error {
	w.x.add(b, b.BaseOffset())
	for rest := b.Bytes(); len(rest) > 0; {
		n := min(len(rest), chunkSize-len(w.chunk))
		w.chunk, rest = append(w.chunk, rest[:n]...), rest[n:]
		if len(w.chunk) < chunkSize {
			return nil
		}
		w.full <- w.chunk
		w.chunk = <-w.free
	}
	return w.ctx.Err()
}

func (w *output) write(chunk []byte, limit Limit) error {
	if err := limit.wait(w.ctx, len(chunk)); err != nil {
		return err
	}
	at := int64(len(w.hashes)) * chunkSize
	hash := make(chan [32]byte, 1)
	go func() { hash <- sha256.Sum256(chunk) }() // while the device writes
	defer func() { w.hashes = append(w.hashes, <-hash) }()
	if w.direct != nil && len(chunk) == chunkSize {
		if _, err := w.direct.WriteAt(chunk, at); !errors.Is(err, vfs.ErrNotDirect) {
			return err
		}
		_ = w.direct.Close() // it has written nothing
		w.direct = nil
	}
	if _, err := w.f.WriteAt(chunk, at); err != nil {
		return err
	}
	vfs.StartWriteBack(w.f, at, int64(len(chunk)))
	return nil
}

// close makes the file durable under its name, or removes it if there was an error.
func (w *output) close(err error) (Output, error) {
	if len(w.chunk) > 0 {
		w.full <- w.chunk
	}
	close(w.full)
	<-w.done
	if w.err != nil {
		err = w.err // not the cancellation that followed
	}
	if err == nil && w.want != nil && !slices.Equal(w.hashes, w.want) {
		err = ErrOtherBytes
	}
	if err == nil {
		err = w.f.Sync()
	}
	if w.direct != nil {
		err = errors.Join(err, w.direct.Close())
	}
	err = errors.Join(err, w.f.Close())
	if err == nil {
		err = w.publish()
	}
	if err != nil {
		return Output{}, errors.Join(err, vfs.RemoveIfExists(w.fs, w.path()+tmpSuffix))
	}
	p := &w.x.published
	w.info.NextOffset = p.next
	w.info.Size = p.size
	w.info.FirstTimestamp = p.firstTime
	w.info.MaxTimestamp = p.maxTime
	return Output{Info: w.info, Chunks: w.hashes}, nil
}

// publish gives the synced file its name. The index is only a shortcut: it needs no sync, and may be missing.
func (w *output) publish() error {
	_ = writeIndexFile(w.fs, w.fs.PathJoin(w.dir, idxName(w.name)), w.info.BaseOffset, &w.x.published)
	if err := w.fs.Rename(w.path()+tmpSuffix, w.path()); err != nil {
		return err
	}
	return vfs.SyncDir(w.fs, w.dir)
}
