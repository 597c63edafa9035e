package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"slices"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
)

// The file "progress" and its copy are the evidence of how far the log reaches, and of the terms of its replicas (rules
// Y1 and Y2). Both get each write and each sync, so one of them is enough.
var progressNames = [...]string{"progress", "progress.copy"}

const (
	// progressEvery is the longest time for which the evidence stays in the page cache alone.
	progressEvery = 100 * time.Millisecond
	// maxProgressBytes has room for a million replicas.
	maxProgressBytes = 64 << 20
)

// storedProgress is the newest version of each sector in the files.
type storedProgress struct {
	progressTable
	// isKnown: each sector has an intact copy. Otherwise the table is empty.
	isKnown bool
	// flaw is an ErrCorrupt unless both files are intact. least is the lower of their highest serials.
	flaw  error
	least uint64
}

func (o *Options) progressPaths() (paths [len(progressNames)]string) {
	for i, name := range progressNames {
		paths[i] = o.FS.PathJoin(o.Dir, name)
	}
	return paths
}

// readProgress reads the files by their names. After a crash, one may still have the smaller table.
func readProgress(o *Options) (s storedProgress, err error) {
	newest, count := map[uint32]sector{}, 0
	s.least = math.MaxUint64
	for _, path := range o.progressPaths() {
		sectors, flaw, err := readSectors(o, path)
		if err != nil {
			return s, fmt.Errorf("raftlog: read %s: %w", path, err)
		}

		serial := uint64(0)
		for _, sec := range sectors {
			serial, count = max(serial, sec.serial), max(count, int(sec.count))
			if sec.serial > newest[sec.index].serial {
				newest[sec.index] = sec
			}
		}
		s.flaw, s.least = cmp.Or(s.flaw, flaw), min(s.least, serial)
	}

	var sectors []sector
	s.isKnown = count > 0 && len(newest) == count
	for i := 0; s.isKnown && i < count; i++ {
		sectors = append(sectors, newest[uint32(i)])
	}
	s.progressTable = newProgressTable(sectors)
	return s, nil
}

// readSectors returns the intact sectors of a file. flaw is an ErrCorrupt unless they are a whole table.
func readSectors(o *Options, path string) (sectors []sector, flaw, err error) {
	b, _, err := readAround(o.FS, path, false)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, &CorruptError{File: path, What: "the file is missing"}, nil
	case err != nil:
		return nil, nil, err
	case len(b) == 0:
		return nil, &CorruptError{File: path, What: "the file is empty"}, nil
	}

	for at := 0; at < len(b); at += sectorBytes {
		sec, err := decodeSector(b[at:], o.DirectoryID)
		if errors.Is(err, codec.ErrNewer) {
			return nil, nil, err
		}
		if err == nil {
			sectors = append(sectors, sec)
		}
		if err != nil || len(b) != int(sec.count)*sectorBytes || at != int(sec.index)*sectorBytes {
			flaw = &CorruptError{File: path, Offset: int64(at), What: "a sector is wrong or missing"}
		}
	}
	return sectors, flaw, nil
}

// readAround returns zeros for unreadable blocks, and their positions. With fromDisk, it first empties the page cache.
func readAround(fsys vfs.FS, path string, fromDisk bool) (b []byte, unreadable []int64, err error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	st, err := f.Stat()
	if err != nil {
		return nil, nil, err
	}

	b = make([]byte, min(st.Size(), maxProgressBytes))
	if fromDisk {
		vfs.Uncache(f, 0, int64(len(b)))
	}
	_, unreadable, err = new(vfs.BadBlocks).ReadAround(f, b, 0)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return b, unreadable, err
}

// progressFile writes the table. The sync loop calls its methods, and syncProgressLater runs beside it.
type progressFile struct {
	progressTable
	// image is the content of the files. Whole blocks of it are written, because the kernel would read the rest of one.
	image []byte
	block [blockSize]byte
	// written wakes syncProgressLater.
	written chan struct{}

	// turn has a token during a sync, and while files changes. A mutex would stop the clock of tests with slow disks.
	// Linux reports an error to only one of two syncs, so err keeps it.
	turn  chan struct{}
	files []vfs.File
	err   error
}

// openProgress stores the table durably, in files that have so many intact sectors.
func (l *Log) openProgress(sectors int) {
	p := &l.w.progress
	if err := p.open(&l.opts); err != nil {
		l.fail("open the progress", err)
		return
	}

	p.image = make([]byte, sectors*sectorBytes)
	for i := range sectors {
		p.changed = append(p.changed, i)
	}
	l.writeProgress(true)
}

// renewProgress makes the files again, with the present size of the table, and without the bad sectors of the old ones.
func (l *Log) renewProgress() {
	p := &l.w.progress
	p.image, p.changed = make([]byte, p.sectors()*sectorBytes), p.changed[:0]
	for i := range p.sectors() {
		p.encode(p.image, i, l.opts.DirectoryID)
	}

	var err error
	for _, path := range l.opts.progressPaths() {
		if err == nil {
			err = l.replaceProgress(path)
		}
	}
	if err == nil {
		err = vfs.SyncDir(l.fs, l.opts.Dir)
	}
	if err == nil {
		err = p.open(&l.opts)
	}
	if err != nil {
		l.fail("make the progress in "+l.opts.Dir, err)
	}
}

func (l *Log) replaceProgress(path string) error {
	p, tmp := &l.w.progress, path+".tmp"
	err := l.awaitRoom(func() error {
		err := p.writeNew(l.fs, tmp)
		if vfs.IsNoSpace(err) && l.opts.UseReserve != nil && l.opts.UseReserve(tmp) {
			err = p.writeNew(l.fs, tmp) // it replaces the reserve
		}
		return repeatable(err) // each attempt has a file of its own, so this holds for its sync, too
	})
	if err != nil {
		return err
	}
	return l.rename(tmp, path)
}

func (p *progressFile) writeNew(fsys vfs.FS, path string) error {
	f, err := fsys.Create(path)
	if err != nil {
		return err
	}
	vfs.WriteInPlace(f) // if that fails, the log waits on a full disk
	_, err = f.Write(slices.Clone(p.image))
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

func (p *progressFile) open(o *Options) error {
	var files []vfs.File
	for _, path := range o.progressPaths() {
		f, err := o.FS.OpenReadWrite(path)
		if err != nil {
			return errors.Join(err, closeAll(files))
		}
		files = append(files, f)
	}
	return p.use(files)
}

// use closes the files, and goes on with others.
func (p *progressFile) use(files []vfs.File) error {
	p.turn <- struct{}{}
	defer func() { <-p.turn }()
	old := p.files
	p.files = files
	return closeAll(old)
}

func closeAll(files []vfs.File) (err error) {
	for _, f := range files {
		err = errors.Join(err, f.Close())
	}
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
		l.fail("write the progress in "+l.opts.Dir, err)
	} else if !durably {
		select {
		case p.written <- struct{}{}:
		default:
		}
	}
}

func (p *progressFile) writeBlocks(numbers []int) error {
	for _, f := range p.files {
		for _, n := range numbers {
			copy(p.block[:], p.image[n*blockSize:]) // a file may change the buffer it is given
			if _, err := f.WriteAt(p.block[:], int64(n*blockSize)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *progressFile) sync() error {
	p.turn <- struct{}{}
	defer func() { <-p.turn }()
	for _, f := range p.files {
		if p.err == nil {
			p.err = f.SyncData()
		}
	}
	return p.err
}

// syncProgressLater syncs the files some time after each write, so that no append waits for that. It returns when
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

// checkProgressNames makes the files again if somebody has removed or replaced one.
func (l *Log) checkProgressNames() error {
	for i, path := range l.opts.progressPaths() {
		has, err := vfs.HasName(l.fs, l.w.progress.files[i], path)
		if err != nil {
			return err
		}
		if !has {
			return l.repairProgress(&CorruptError{File: path, What: unnamed})
		}
	}
	return nil
}

func (l *Log) repairProgress(flaw error) error {
	l.reportFlaw(flaw)
	l.renewProgress()
	return l.w.err
}

// scrubProgress makes the files again if one is corrupt or old. A read that fails can take seconds, so the sync loop
// only reads what has just come from the disk.
func (l *Log) scrubProgress() error {
	for _, path := range l.opts.progressPaths() {
		_, unreadable, err := readAround(l.fs, path, true)
		if len(unreadable) > 0 {
			flaw := &CorruptError{File: path, Offset: unreadable[0], What: "a sector is unreadable"}
			return l.onSyncLoop(func() error { return l.repairProgress(flaw) })
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}

	return l.onSyncLoop(func() error {
		s, err := readProgress(&l.opts)
		if p := &l.w.progress; err == nil && s.flaw == nil && (s.least != p.serial || !slices.Equal(s.slots, p.slots)) {
			s.flaw = &CorruptError{File: l.opts.Dir, What: "a file with the progress is an old one"}
		}
		if err != nil || s.flaw == nil {
			return err
		}
		return l.repairProgress(s.flaw)
	})
}
