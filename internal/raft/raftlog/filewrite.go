package raftlog

import (
	"fmt"
	"path/filepath"

	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
)

// placing is what the data loop remembers of a replica.
type placing struct {
	// file is the last one that got blocks. Its name is durable.
	file string
	// failed: a sync has failed, so no file of the replica is synced again.
	failed bool
}

// flight describes the references that the data loop has made and the index does not have yet.
type flight struct {
	ops  int
	last Place
}

// fileWrite is the share of one replica in a round of the data loop.
type fileWrite struct {
	opts *Options
	r    *replica // nil: the log does not know it
	ops  []op
	// bytes is the size of the entries that have places.
	bytes int64
	// cached: the blocks go through the page cache.
	cached bool

	// last is the last place that the round uses. All are in one file, whose name in references is name.
	last Place
	name string
	// file is open while the blocks are written and synced. Without it, no op keeps its references.
	file    *vfs.BlockFile
	durable bool
	syncErr error
}

func (w *fileWrite) add(o op) {
	w.ops = append(w.ops, o)
	if o.kind != opAppend || w.r == nil || w.r.placing.failed {
		return
	}
	for i := range o.app.Places {
		w.bytes += int64(len(o.app.entry(o.app.Places[i].Index).Data))
	}
	w.cached = w.cached || o.app.Own
}

// write writes the blocks of all places that may be used. After an error the log gets all entries whole, and the bytes
// in the file are remains to which nothing refers.
func (w *fileWrite) write() {
	if !w.accept() {
		return
	}
	var err error
	w.file, err = vfs.OpenBlockFile(w.opts.FS, w.last.File, w.cached) // rule O5
	for i := 0; i < len(w.ops) && err == nil; i++ {
		err = w.writeBlocks(&w.ops[i])
	}
	if err != nil {
		w.opts.Logger.Debug("the raftlog gets large entries whole", "file", w.last.File, "err", err)
		w.close()
	}
}

// accept gives the ops a reference for each place that lies behind all bytes to which the log refers or will refer
// (rule O3). It reports whether there are any.
func (w *fileWrite) accept() (some bool) {
	for i := range w.ops {
		o := &w.ops[i]
		if o.kind != opAppend {
			continue
		}
		for _, p := range o.app.Places {
			if w.name == "" && !w.begin(p.File) {
				return false
			}
			if p.File != w.last.File || p.At < w.last.end() {
				continue
			}
			e := o.app.entry(p.Index)
			ref := reference{Place: p, summed: e.Summed, sum: e.Sum}
			ref.File = w.name
			invariant.Check(ref.isValid(int64(len(e.Data))), "raftlog: replica %d: place %+v of an entry of %d bytes",
				w.r.id, p, len(e.Data))
			o.refs, w.last, some = append(o.refs, ref), p, true
		}
	}
	return some
}

// begin chooses the file of this round, and finds the last place in it. It returns false if the file gets no blocks.
func (w *fileWrite) begin(file string) bool {
	name, err := filepath.Rel(w.opts.root(), file)
	if err != nil || !isName(name) {
		return false
	}
	r := w.r
	r.mu.Lock()
	defer r.mu.Unlock()
	w.name, w.last = name, r.places.lastIn(file)
	if r.flight.ops > 0 {
		w.last = r.flight.last
	}
	if w.last.Index == 0 {
		w.last.File = file
	}
	return r.damage == nil && w.last.File == file
}

// writeBlocks checks each entry of an op right before it writes its blocks, so the bytes are in the processor's cache.
// If a checksum is wrong, the sync loop finds that, too, and quarantines the replica.
func (w *fileWrite) writeBlocks(o *op) error {
	if len(o.refs) == 0 {
		return nil
	}
	for e, ref := range (&frame{entries: o.app.Entries, refs: o.refs}).each {
		err := e.checkSum()
		if err == nil && ref != nil {
			err = w.file.WriteBlocks(e.Data[ref.From:ref.From+ref.Size], ref.At)
		}
		if err != nil {
			return err
		}
	}
	o.checked = true
	return nil
}

// sync makes the blocks durable, and the file's name before its first blocks count (rule O6).
func (w *fileWrite) sync() {
	if w.file == nil {
		return
	}
	defer w.close()
	path, p := w.last.File, &w.r.placing
	if err := w.file.SyncData(); err != nil {
		w.syncErr = fmt.Errorf("sync %s: %w", path, err)
		return
	}
	for dir := w.name; p.file != path && dir != "."; {
		dir = filepath.Dir(dir)
		if err := vfs.SyncDir(w.opts.FS, filepath.Join(w.opts.root(), dir)); err != nil {
			w.syncErr = fmt.Errorf("sync the directories of %s: %w", path, err)
			return
		}
	}
	p.file, w.durable = path, true
}

func (w *fileWrite) close() {
	if w.file != nil {
		_ = w.file.Close() // the sync has reported the errors of all bytes that count
		w.file = nil
	}
}

// finish leaves the ops their references if the blocks are durable, and returns the size of these blocks.
func (w *fileWrite) finish() (bytes int64) {
	flying := 0
	for i := range w.ops {
		o := &w.ops[i]
		if w.syncErr != nil && len(o.refs) > 0 && !w.r.placing.failed {
			w.r.placing.failed = true
			o.app.SyncFailed(w.syncErr)
		}
		if !w.durable || len(o.refs) == 0 {
			o.refs = nil
			continue
		}
		o.placer = w.r
		flying++
		bytes += blockBytes(o.refs)
	}
	if flying > 0 {
		w.r.mu.Lock()
		w.r.flight = flight{ops: w.r.flight.ops + flying, last: w.last}
		w.r.mu.Unlock()
	}
	return bytes
}

// landed is called when the index has the references of an op, or never will.
func (r *replica) landed() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.flight.ops--
}

// blockBytes returns the size of the blocks to which refs refer.
func blockBytes(refs []reference) (n int64) {
	for i := range refs {
		n += int64(refs[i].Size)
	}
	return n
}
