package raftlog

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
)

// The file "progress" is the evidence of how far the log reaches, and of the terms of its replicas (rules Y1 and Y2).
const (
	progressName = "progress"
	// progressEvery is the longest time for which the evidence stays in the page cache alone.
	progressEvery = 100 * time.Millisecond
	// maxProgressBytes has room for a million replicas.
	maxProgressBytes = 128 << 20
)

// storedProgress is the file as it was read.
type storedProgress struct {
	progressTable
	// isKnown: each sector has an intact copy. Otherwise the table is empty. flaw is an ErrCorrupt unless all are intact.
	isKnown bool
	flaw    error
}

func (o *Options) progressPath() string { return o.FS.PathJoin(o.Dir, progressName) }

// readProgress reads the file by its name, and past the page cache.
func readProgress(o *Options) (s storedProgress, err error) {
	path := o.progressPath()
	b, err := readAroundUncached(o.FS, path)
	if errors.Is(err, fs.ErrNotExist) {
		s.flaw = &CorruptError{File: path, What: "the file is missing"}
	} else if err != nil {
		return s, fmt.Errorf("raftlog: read %s: %w", path, err)
	}

	newest, count := map[uint32]sector{}, 0
	for at := 0; at < len(b); at += sectorBytes {
		sec, err := decodeSector(b[at:], o.DirectoryID)
		if errors.Is(err, codec.ErrNewer) {
			return s, fmt.Errorf("raftlog: %s: %w", path, err)
		}
		if err == nil && sec.serial > newest[sec.index].serial {
			newest[sec.index], count = sec, max(count, int(sec.count))
		}
		if err != nil || len(b) != 2*int(sec.count)*sectorBytes || at/sectorBytes%int(sec.count) != int(sec.index) {
			s.flaw = &CorruptError{File: path, Offset: int64(at), What: "a sector is wrong or missing"}
		}
	}

	var sectors []sector
	s.isKnown = count > 0 && len(newest) == count
	for i := 0; s.isKnown && i < count; i++ {
		sectors = append(sectors, newest[uint32(i)])
	}
	if !s.isKnown && s.flaw == nil {
		s.flaw = &CorruptError{File: path, What: "the file is empty"}
	}
	s.progressTable = newProgressTable(sectors)
	return s, nil
}

// readAroundUncached returns zeros for unreadable blocks.
func readAroundUncached(fsys vfs.FS, path string) (_ []byte, err error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	st, err := f.Stat()
	if err != nil {
		return nil, err
	}

	b := make([]byte, min(st.Size(), maxProgressBytes))
	vfs.Uncache(f, 0, int64(len(b)))
	if _, _, err := new(vfs.BadBlocks).ReadAround(f, b, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return b, nil
}

// progressFile writes the table. The sync loop calls its methods, and syncProgressLater runs beside it.
type progressFile struct {
	progressTable
	// image is one copy in the file. Whole blocks of it are written, because the kernel would read the rest of one.
	image []byte
	block [blockSize]byte
	// written wakes syncProgressLater.
	written chan struct{}

	// turn has a token during a sync, and while f changes. A mutex would stop the clock of tests with slow disks. Linux
	// reports an error to only one of two syncs, so err keeps it.
	turn chan struct{}
	f    vfs.File
	err  error
}

// openProgress stores the table durably, in a file that has so many intact sectors in each copy.
func (l *Log) openProgress(sectors int) {
	p := &l.w.progress
	if err := p.open(&l.opts); err != nil {
		l.fail("open "+l.opts.progressPath(), err)
		return
	}

	p.image = make([]byte, sectors*sectorBytes)
	for i := range sectors {
		p.changed = append(p.changed, i)
	}
	l.writeProgress(true)
}

// renewProgress makes the file again, with the present size of the table, and without the bad sectors of the old one.
func (l *Log) renewProgress() {
	p, path := &l.w.progress, l.opts.progressPath()
	p.image, p.changed = make([]byte, p.sectors()*sectorBytes), p.changed[:0]
	for i := range p.sectors() {
		p.encode(p.image, i, l.opts.DirectoryID)
	}

	tmp := path + ".tmp"
	err := l.awaitRoom(func() error {
		err := p.writeNew(l.fs, tmp)
		if vfs.IsNoSpace(err) && l.opts.UseReserve != nil && l.opts.UseReserve(tmp) {
			err = p.writeNew(l.fs, tmp) // it replaces the reserve
		}
		return repeatable(err) // each attempt has a file of its own, so this holds for its sync, too
	})
	if err == nil {
		err = l.rename(tmp, path)
	}
	if err == nil {
		err = vfs.SyncDir(l.fs, l.opts.Dir)
	}
	if err == nil {
		err = p.open(&l.opts)
	}
	if err != nil {
		l.fail("make "+path, err)
	}
}

func (p *progressFile) writeNew(fsys vfs.FS, path string) error {
	f, err := fsys.Create(path)
	if err != nil {
		return err
	}
	vfs.WriteInPlace(f) // if that fails, the log waits on a full disk
	_, err = f.Write(slices.Repeat(p.image, 2))
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

func (p *progressFile) open(o *Options) error {
	f, err := o.FS.OpenReadWrite(o.progressPath())
	if err != nil {
		return err
	}
	return p.use(f)
}

// use closes the file, and goes on with f.
func (p *progressFile) use(f vfs.File) (err error) {
	p.turn <- struct{}{}
	defer func() { <-p.turn }()
	if p.f != nil {
		err = p.f.Close()
	}
	p.f = f
	return err
}

// recordBatch writes the progress after the sync of a batch. It is durable at once if a term or a vote has changed.
func (l *Log) recordBatch() {
	w, votes := &l.w, false
	for i := range w.frames {
		switch f := &w.frames[i]; {
		case f.votes:
			w.progress.raise(f.replica, f.hs.Term)
			votes = true
		case f.kind == kindRemove:
			w.progress.remove(f.replica)
		}
	}
	w.progress.lsn = w.lsn
	l.writeProgress(votes)
}

// writeProgress writes the changes of the table, which then survive the end of the process. With durably they survive
// a power cut, too. Otherwise they do so after progressEvery.
func (l *Log) writeProgress(durably bool) {
	p := &l.w.progress
	if p.sectors()*sectorBytes != len(p.image) {
		l.renewProgress()
		return
	}

	p.changed = append(p.changed, 0) // for the reach
	slices.Sort(p.changed)
	blocks := slices.Compact(p.changed)
	for i, sector := range blocks {
		p.encode(p.image, sector, l.opts.DirectoryID)
		blocks[i] = sector / blockSectors
	}
	blocks, p.changed = slices.Compact(blocks), p.changed[:0]

	err := l.awaitRoom(func() error { return repeatable(p.writeBlocks(blocks)) })
	if err == nil && durably {
		invariant.Point("raftlog/progress-written")
		err = p.sync()
	}
	if err != nil {
		l.fail("write "+l.opts.progressPath(), err)
	} else if !durably {
		select {
		case p.written <- struct{}{}:
		default:
		}
	}
}

func (p *progressFile) writeBlocks(numbers []int) error {
	for _, copyAt := range [...]int{0, len(p.image)} {
		for _, n := range numbers {
			copy(p.block[:], p.image[n*blockSize:]) // a file may change the buffer it is given
			if _, err := p.f.WriteAt(p.block[:], int64(copyAt+n*blockSize)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *progressFile) sync() error {
	p.turn <- struct{}{}
	defer func() { <-p.turn }()
	if p.err == nil {
		p.err = p.f.SyncData()
	}
	return p.err
}

// syncProgressLater syncs the file some time after each write, so that no append waits for that. It returns when
// stop is closed.
func (l *Log) syncProgressLater(stop <-chan struct{}) {
	p := &l.w.progress
	for {
		select {
		case <-p.written:
		case <-stop:
			return
		}
		select {
		case <-time.After(progressEvery):
		case <-l.failed:
			return
		case <-stop:
			return
		}
		if p.sync() != nil {
			// The sync loop gets the same error, and fails the log.
			l.enqueue(op{kind: opCall, call: func() error { l.writeProgress(true); return nil }})
			return
		}
	}
}

// scrubProgress makes the file again if it is corrupt, missing, or no longer the one that the log writes.
func (l *Log) scrubProgress() error {
	return l.onSyncLoop(func() error {
		l.writeProgress(true)
		if l.w.err != nil {
			return l.w.err
		}
		s, err := readProgress(&l.opts)
		if err == nil && s.flaw == nil && (s.serial != l.w.progress.serial || !slices.Equal(s.slots, l.w.progress.slots)) {
			s.flaw = &CorruptError{File: l.opts.progressPath(), What: "the file is an old one"}
		}
		if err != nil || s.flaw == nil {
			return err
		}
		l.reportFlaw(s.flaw)
		l.renewProgress()
		return l.w.err
	})
}
