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
	// wanted are the places in runs that are large enough, in the order of the ops. bytes is the size of their entries.
	wanted []wanted
	bytes  int64
	// cached: the blocks go through the page cache.
	cached bool
	// step is how many bytes may be unsynced at a time, or 0 for any number. unsynced counts them.
	step, unsynced int64

	// last is the last place that the round uses. All are in one file, whose name in references is name.
	last Place
	name string
	// file is open while the blocks are written and synced. Without it, no op keeps its references.
	file    *vfs.BlockFile
	durable bool
	syncErr error
}

// wanted is a place with its entry and its op.
type wanted struct {
	Place
	entry *Entry
	op    *op
}

func (p *wanted) isFollowedBy(next *Place) bool { return p.Place.isFollowedBy(next, len(p.entry.Data)) }

// findRuns chooses the places that are worth a write.
func (w *fileWrite) findRuns() {
	if w.r == nil || w.r.placing.failed {
		return
	}
	var run []wanted
	var bytes int64
	end := func() {
		if bytes >= w.opts.LeastRun {
			w.wanted, w.bytes = append(w.wanted, run...), w.bytes+bytes
		}
		run, bytes = run[:0], 0
	}
	for i := range w.ops {
		o := &w.ops[i]
		if o.kind != opAppend {
			continue
		}
		w.cached = w.cached || o.app.Own
		for _, p := range o.app.Places {
			if len(run) > 0 && !run[len(run)-1].isFollowedBy(&p) {
				end()
			}
			e := o.app.entry(p.Index)
			run, bytes = append(run, wanted{p, e, o}), bytes+int64(len(e.Data))
		}
	}
	end()
}

// write writes the blocks of all places that may be used. After an error the log gets all entries whole, and the bytes
// in the file are remains to which nothing refers.
func (w *fileWrite) write() {
	if !w.accept() {
		return
	}
	var err error
	w.file, err = vfs.OpenBlockFile(w.opts.FS, w.last.File, w.cached) // rule O5
	if err == nil {
		err = w.writeBlocks()
	}
	if err != nil {
		w.opts.Logger.Debug("the raftlog gets large entries whole", "file", w.last.File, "err", err)
		w.close()
	}
}

// accept keeps the places that lie behind all bytes to which the log refers or will refer (rule O3), and gives their
// ops the references. It reports whether there are any.
func (w *fileWrite) accept() bool {
	if !w.begin(w.wanted[0].File) {
		return false
	}
	kept := w.wanted[:0]
	for _, p := range w.wanted {
		if p.File != w.last.File || p.At < w.last.end() {
			continue
		}
		if n := len(kept); n > 0 && kept[n-1].isFollowedBy(&p.Place) {
			kept[n-1].Ends.Tail, p.Ends.Head = true, true
		}
		kept, w.last = append(kept, p), p.Place
	}
	w.wanted = kept
	for _, p := range kept {
		ref := reference{Place: p.Place, summed: p.entry.Summed, sum: p.entry.Sum}
		ref.File = w.name
		ref.includeEnds(uint32(len(p.entry.Data)))
		if !ref.isValid(int64(len(p.entry.Data))) {
			invariant.Check(false, "raftlog: replica %d: place %+v of an entry of %d bytes", w.r.id, p.Place,
				len(p.entry.Data))
		}
		p.op.refs = append(p.op.refs, ref)
	}
	return len(kept) > 0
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
	return r.corruption == nil && w.last.File == file
}

// writeStep is the size from which a part of a run is written. So many bytes stay in the processor's cache.
const writeStep = 512 << 10

// writeBlocks checks each entry shortly before it writes its blocks. If a checksum is wrong, the sync loop finds that,
// too, and quarantines the replica.
func (w *fileWrite) writeBlocks() error {
	var parts [][]byte
	var at int64 // of parts
	for i := range w.wanted {
		p := &w.wanted[i]
		if !p.op.checked {
			if err := p.entry.checkSum(); err != nil {
				return err
			}
		}
		data, from, to := p.entry.Data, p.From, p.From+p.Size
		if !p.Ends.Head {
			at = p.At
		} else {
			before := &w.wanted[i-1]
			parts = append(parts, before.entry.Data[before.From+before.Size:], p.Ends.Stamp[:])
			from = p.Ends.Begin + uint32(len(p.Ends.Stamp))
		}
		parts = append(parts, data[from:to])
		if !p.Ends.Tail || p.end()-at >= writeStep {
			if err := w.writeInSteps(parts, at); err != nil {
				return err
			}
			parts, at = parts[:0], p.end()
		}
	}
	for i := range w.ops {
		o := &w.ops[i]
		o.checked = o.checked || (o.kind == opAppend && len(o.refs) == len(o.app.Entries))
	}
	return nil
}

// syncFile keeps an error for finish, because no later sync would report it again.
func (w *fileWrite) syncFile() error {
	w.unsynced = 0
	if err := w.file.SyncData(); err != nil {
		w.syncErr = fmt.Errorf("sync %s: %w", w.last.File, err)
	}
	return w.syncErr
}

// sync makes the blocks durable, and the file's name before its first blocks count (rule O6).
func (w *fileWrite) sync() {
	if w.file == nil {
		return
	}
	defer w.close()
	path, p := w.last.File, &w.r.placing
	if w.syncFile() != nil {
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
