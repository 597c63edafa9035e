package segment

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chronik/internal/base/invariant"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

// This file builds the files of a snapshot from those that the log has, and fetches only the rest. The package comment
// has the order of the steps.

// filesAtOnce is the number of files that a Continuation fetches at a time. One goes on while the other is synced.
const filesAtOnce = 2

// Continuation builds a later state of a pinned log in another directory. One goroutine uses it.
type Continuation struct {
	l     *Log
	dir   string
	files []*laterFile
}

// laterFile is a segment of the later state that is not remote.
type laterFile struct {
	Info
	sealed, omitted bool
	// replaces: the log has files with its offsets under other names.
	replaces bool
	// own is the log's segment of this name, if it has a file.
	own *segment
	// applied are the bytes of own in the pinned state.
	applied *published
	// staged is the name of an earlier Continuation's file, or "".
	staged string
	// have is the number of bytes of own or staged that are checked and durable. x is their index, if it is in memory.
	have int64
	x    *indexer
}

// ahead has the bytes that a Continuation has appended to the active segment's file, behind its length.
type ahead struct {
	seg *segment
	x   published
}

// ForgetAhead must be called before the Raft log gets places. They may overwrite what a Continuation has appended.
func (l *Log) ForgetAhead() {
	if l.ahead.Load() != nil {
		l.ahead.Store(nil)
	}
}

// Continue compares the pinned log with a later state of it, which will be built in later.Dir. The pin must be synced,
// and stay until Build has returned. The result is nil if a file of the log is not the beginning of the one with its
// name. It omits the segments that are missing already.
func (p *Pin) Continue(later Options) (*Continuation, error) {
	if err := checkInfos(&later); err != nil {
		return nil, err
	}
	if p.last.indexOnDisk {
		return nil, nil // it waits for a repair
	}

	c := &Continuation{l: p.l, dir: later.Dir}
	for k, i := range later.Segments {
		if i.IsRemote() {
			continue
		}
		f := &laterFile{Info: i, sealed: later.Sealed || k < len(later.Segments)-1}
		if !p.findOwn(f) {
			return nil, nil
		}
		if f.own == nil && !f.omitted {
			c.findStaged(f)
		}
		c.files = append(c.files, f)
	}
	return c, nil
}

// findOwn notes what the log has of a file. It returns false if that contradicts the file.
func (p *Pin) findOwn(f *laterFile) bool {
	k := find(p.list, f.BaseOffset)
	s, isActive := p.list[k].segment, k == len(p.list)-1
	v := s.pub.Load()
	if isActive {
		v = &p.last
	}
	if s.name != f.Name() || s.isRemote() || v.size == 0 {
		f.replaces = slices.ContainsFunc(p.list[k:find(p.list, f.NextOffset-1)+1], func(o listed) bool {
			return o.hasFile() && o.base < f.NextOffset && o.pub.Load().next > f.BaseOffset
		})
		return true
	}

	same := v.size == f.Size && v.next == f.NextOffset
	grown := isActive && v.size < f.Size && v.next < f.NextOffset
	if !same && !grown {
		return false
	}
	if s.isMissing() {
		f.omitted = true
		return f.sealed
	}
	applied := v
	if a := p.l.ahead.Load(); a != nil && a.seg == s && a.x.size > v.size && a.x.size <= f.Size {
		v = &a.x
	}
	if st, err := p.l.fs.Stat(s.path); err != nil || st.Size() < v.size {
		return true // the file is lost, so it is fetched
	}

	f.own, f.applied = s, applied
	f.continueAt(v)
	return true
}

// continueAt has the file continue behind these bytes of the log's own one.
func (f *laterFile) continueAt(v *published) {
	f.have = v.size
	if !v.indexOnDisk {
		f.x = &indexer{published: *v}
		f.x.index.entries, f.x.index.aborted = slices.Clip(v.index.entries), slices.Clip(v.index.aborted) // apply has them
	}
}

// findStaged notes what an earlier Continuation has fetched of a file. It has written the index after the sync, so that
// says how many bytes count.
func (c *Continuation) findStaged(f *laterFile) {
	fs := c.l.fs
	for _, name := range []string{f.Name() + partSuffix, f.Name()} {
		st, err := fs.Stat(fs.PathJoin(c.dir, name))
		if err != nil {
			continue
		}
		saved, err := readIndexFile(fs, c.idxPath(f), f.BaseOffset)
		if err == nil && saved.size <= min(st.Size(), f.Size) {
			f.staged, f.have = name, saved.size
		} else if name != f.Name() {
			f.staged = name // its intact batches count
		}
		return
	}
}

func (c *Continuation) path(name string) string     { return c.l.fs.PathJoin(c.dir, name) }
func (c *Continuation) idxPath(f *laterFile) string { return c.path(idxName(f.Name())) }

// Needs is what a Continuation has to do.
type Needs struct {
	// Sealed and Active are the bytes that it fetches, by their segments. Reused are those that it has.
	Sealed, Active, Reused int64
	// Omits: some segments will be missing. Appends: it writes behind the length of the log's active segment.
	Omits, Appends bool
}

// Needs returns what Build will do.
func (c *Continuation) Needs() (n Needs) {
	for _, f := range c.files {
		lacks := f.Size - f.have
		switch {
		case f.omitted:
			n.Omits = true
		case f.sealed:
			n.Sealed += lacks
		default:
			n.Active += lacks
		}
		n.Reused += f.have
		n.Appends = n.Appends || (f.own != nil && lacks > 0 && !f.omitted)
	}
	return n
}

// OmitSealed leaves the sealed segments that this disk lacks to a backfill. One that replaces files of the log, such as
// an output of compaction, is omitted only with alsoReplacing, because these files go with the install (rule V5).
func (c *Continuation) OmitSealed(alsoReplacing bool) {
	for _, f := range c.files {
		f.omitted = f.omitted || (f.sealed && f.have < f.Size && (alsoReplacing || !f.replaces))
	}
}

// Build makes the files durable, and returns the omitted segments. The caller syncs the directory, which has no other
// files afterwards. sources returns those for the next file, and check is that of a Query. After an error, the next
// Continuation keeps the fetched bytes.
func (c *Continuation) Build(
	ctx context.Context, sources func() []Source, check func(record.Batch) error,
) (omitted []Info, err error) {
	if err := c.keepOmitted(); err != nil {
		return nil, err
	}
	if err := c.removeOthers(); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make([]error, len(c.files))
	_ = task.Each(len(c.files), filesAtOnce, func(k int) error {
		if f := c.files[k]; !f.omitted && ctx.Err() == nil {
			if errs[k] = c.buildFile(ctx, f, sources, check); errs[k] != nil {
				cancel()
			}
		}
		return nil
	})
	causes := slices.DeleteFunc(errs, func(err error) bool {
		return errors.Is(err, context.Canceled) && !errors.Is(err, ErrMustCopy)
	})
	if err := errors.Join(causes...); err != nil {
		return nil, err
	}

	for _, f := range c.files {
		if f.omitted {
			omitted = append(omitted, f.Info)
		}
	}
	return omitted, ctx.Err()
}

// keepOmitted gives the backfill the bytes that this disk has of omitted segments.
func (c *Continuation) keepOmitted() error {
	fs, kept := c.l.fs, false
	for _, f := range c.files {
		if !f.omitted || (f.own == nil && f.staged == "") {
			continue
		}
		err := c.l.makePartsDir()
		switch {
		case err != nil:
		case f.own != nil:
			err = linkHead(fs, f.own, f.x, c.l.parts)
		default:
			err = fs.Rename(c.path(f.staged), fs.PathJoin(c.l.parts, f.Name()+partSuffix))
		}
		if err != nil {
			return fmt.Errorf("keep the beginning of %s: %w", f.Name(), err)
		}
		kept = true
	}

	if !kept {
		return nil
	}
	invariant.Point("segment.continuation.head")
	return vfs.SyncDir(fs, c.l.parts)
}

// removeOthers durably removes all but the files that findStaged has found. So no index is ever taken for that of an
// older file with the same name.
func (c *Continuation) removeOthers() error {
	stay := map[string]bool{}
	for _, f := range c.files {
		if f.staged != "" && !f.omitted {
			stay[f.staged], stay[idxName(f.Name())] = true, f.have > 0
		}
	}

	names, err := vfs.List(c.l.fs, c.dir)
	names = slices.DeleteFunc(names, func(name string) bool { return stay[name] })
	if err != nil || len(names) == 0 {
		return err
	}
	for _, name := range names {
		if err := vfs.RemoveLarge(c.l.fs, c.path(name)); err != nil {
			return err
		}
	}
	return vfs.SyncDir(c.l.fs, c.dir)
}

// buildFile gives a segment its file and its index.
func (c *Continuation) buildFile(
	ctx context.Context, f *laterFile, sources func() []Source, check func(record.Batch) error,
) error {
	return fetchAgainAfterFork(sources(), func(sources []Source) error {
		err := c.fetchFile(ctx, f, sources, check)
		if _, forked := errors.AsType[*forkError](err); forked {
			if stays := c.dropFetched(f); stays != nil {
				return stays
			}
		}
		return err
	})
}

// dropFetched durably removes all that staging has of a file. So its index is never taken for that of the next part.
func (c *Continuation) dropFetched(f *laterFile) error {
	f.staged, f.have, f.x = "", 0, nil
	if f.own != nil {
		f.continueAt(f.applied)
	}

	for _, name := range []string{c.idxPath(f), c.path(f.Name())} {
		if err := vfs.RemoveIfExists(c.l.fs, name); err != nil {
			return err
		}
	}
	return vfs.SyncDir(c.l.fs, c.dir)
}

// fetchFile is one attempt of buildFile.
func (c *Continuation) fetchFile(
	ctx context.Context, f *laterFile, sources []Source, check func(record.Batch) error,
) error {
	fs, final := c.l.fs, c.path(f.Name())
	p := &part{fs: fs, info: f.Info, path: final + partSuffix, check: check, progress: &progress{x: f.x}}
	switch {
	case f.own != nil:
		invariant.Point("segment.continuation.link")
		if err := linkOwn(fs, f.own, final); err != nil {
			return err
		}
		if f.have == f.Size {
			c.keepIndex(f)
			return nil
		}
		p.path, p.shared = final, true
	case f.staged == f.Name() && f.have == f.Size:
		return nil
	case f.have > 0:
		p.path = c.path(f.staged)
		x, err := indexOfStart(fs, p.path, c.idxPath(f), f.BaseOffset, f.have)
		if err != nil {
			return errors.Join(fmt.Errorf("continue %s: %s", p.path, err.Error()), fs.Remove(p.path)) // not the sender's
		}
		p.x = x
	}

	if p.shared {
		p.applied = f.applied.size
	}
	if err := p.open(ctx); err != nil {
		return err
	}
	err := p.close(p.fill(ctx, sources))
	c.noteProgress(f, p)
	if err != nil || p.path == final {
		return err
	}
	invariant.Point("segment.continuation.rename")
	return fs.Rename(p.path, final)
}

// linkOwn gives the file of a segment a further name.
func linkOwn(fs vfs.FS, s *segment, name string) error {
	err := fs.Link(s.path, name)
	if err != nil && !vfs.IsNoSpace(err) && !isNotExist(err) {
		return fmt.Errorf("%w: %w", ErrMustCopy, err)
	}
	return err
}

// keepIndex gives a linked segment its index file. Without one, it is built again.
func (c *Continuation) keepIndex(f *laterFile) {
	if f.x != nil && f.own.indexed.Load() != f.Size {
		_ = writeIndexFile(c.l.fs, c.idxPath(f), f.BaseOffset, &f.x.published)
		return
	}
	_ = c.l.fs.Link(c.l.idxPath(f.own), c.idxPath(f))
}

// noteProgress records the durable bytes of a closed part. A failure only costs time.
func (c *Continuation) noteProgress(f *laterFile, p *part) {
	switch {
	case p.x == nil && p.shared:
		c.l.ForgetAhead()
	case p.x == nil:
	case p.x.size == 0:
		_ = c.l.fs.Remove(c.idxPath(f))
	default:
		if p.shared {
			c.l.ahead.Store(&ahead{seg: f.own, x: p.x.published})
		}
		_ = writeIndexFile(c.l.fs, c.idxPath(f), f.BaseOffset, &p.x.published)
	}
}
