package raftlog

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/crc"
	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
)

// The file "progress" is the evidence of how far the log reaches (rules Y1 and Y2). It has two copies of one record.
const (
	progressName    = "progress"
	progressMagic   = "CHRPROGR"
	progressVersion = 1
	progressBytes   = 80
	// progressCopyAt is so far away that no hole which the log survives takes both copies.
	progressCopyAt = recapReach + blockSize
	// progressEvery is the longest time for which the record stays in the page cache alone.
	progressEvery = 100 * time.Millisecond
)

// bound covers the replicas up to an id, and their terms up to one. Replica ids only rise in a cluster.
type bound struct {
	replica ident.ReplicaID
	term    ident.Term
}

func (b bound) join(o bound) bound { return bound{max(b.replica, o.replica), max(b.term, o.term)} }

// progress is the record. None of its fields ever falls.
type progress struct {
	// lsn is a durable frame, and oldest the number of the first file that is needed.
	lsn, oldest uint64
	// used covers all that the log has ever had. doubt is what it covered when the log last lost frames.
	used, doubt bound
}

func (p progress) join(o progress) progress {
	return progress{max(p.lsn, o.lsn), max(p.oldest, o.oldest), p.used.join(o.used), p.doubt.join(o.doubt)}
}

// encode overwrites the beginning of a block.
func (p progress) encode(block []byte, dirID ident.DirectoryID) {
	be := binary.BigEndian
	b := be.AppendUint32(append(block[:0], progressMagic...), progressVersion)
	b = append(b, dirID[:]...)
	for _, n := range [...]uint64{
		p.lsn, p.oldest, uint64(p.used.replica), uint64(p.used.term), uint64(p.doubt.replica), uint64(p.doubt.term),
	} {
		b = be.AppendUint64(b, n)
	}
	be.PutUint32(block[len(b):], crc.Sum(b))
}

func decodeProgress(b []byte, dirID ident.DirectoryID) (progress, error) {
	be := binary.BigEndian
	if string(b[:8]) != progressMagic || crc.Sum(b[:progressBytes-4]) != be.Uint32(b[progressBytes-4:]) {
		return progress{}, errors.New("wrong checksum")
	}
	if err := codec.CheckVersion(int(be.Uint32(b[8:])), progressVersion); err != nil {
		return progress{}, err
	}
	if ident.DirectoryID(b[12:28]) != dirID {
		return progress{}, errors.New("record of another data directory")
	}

	field := func(i int) uint64 { return be.Uint64(b[28+8*i:]) }
	boundAt := func(i int) bound { return bound{ident.ReplicaID(field(i)), ident.Term(field(i + 1))} }
	return progress{lsn: field(0), oldest: field(1), used: boundAt(2), doubt: boundAt(4)}, nil
}

// storedProgress is the file as it was read.
type storedProgress struct {
	progress
	// isKnown: a copy is intact. flaw is an ErrCorrupt unless both are.
	isKnown bool
	flaw    error
}

func (o *Options) progressPath() string { return o.FS.PathJoin(o.Dir, progressName) }

// readProgress reads the file by its name, and past the page cache.
func readProgress(o *Options) (s storedProgress, err error) {
	path := o.progressPath()
	f, err := o.FS.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return storedProgress{flaw: &CorruptError{File: path, What: "the file is missing"}}, nil
	}
	if err != nil {
		return s, fmt.Errorf("raftlog: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()

	vfs.Uncache(f, 0, progressCopyAt+blockSize)
	var blocks vfs.BadBlocks
	for _, at := range [...]int64{0, progressCopyAt} {
		b := make([]byte, progressBytes)
		_, err := blocks.ReadAt(f, b, at)
		if err != nil && !errors.Is(err, io.EOF) && !vfs.IsUnreadable(err) {
			return s, fmt.Errorf("raftlog: read %s: %w", path, err)
		}
		p, bad := decodeProgress(b, o.DirectoryID)
		switch {
		case errors.Is(bad, codec.ErrNewer):
			return s, fmt.Errorf("raftlog: %s: %w", path, bad)
		case bad != nil:
			s.flaw = &CorruptError{File: path, Offset: at, What: cmp.Or(err, bad).Error()}
		default:
			s.progress, s.isKnown = s.join(p), true
		}
	}
	return s, nil
}

// progressFile writes the record. The sync loop calls its methods, and syncProgressLater runs beside it.
type progressFile struct {
	progress
	block [blockSize]byte // whole blocks are written, because the kernel would read the rest of one
	// written wakes syncProgressLater.
	written chan struct{}

	// mu is held during a sync, and while f changes. Linux reports an error to only one of two syncs, so err keeps it.
	mu  sync.Mutex
	f   vfs.File
	err error
}

// openProgress stores the record durably. With renew it makes the file again, which leaves its bad sectors behind.
func (l *Log) openProgress(renew bool) error {
	p, path := &l.w.progress, l.opts.progressPath()
	if renew {
		b := make([]byte, progressCopyAt+blockSize)
		p.encode(b, l.opts.DirectoryID)
		p.encode(b[progressCopyAt:], l.opts.DirectoryID)
		err := vfs.WriteFileSync(l.fs, path, b)
		if vfs.IsNoSpace(err) && l.opts.UseReserve != nil && l.opts.UseReserve(path+".tmp") {
			err = vfs.WriteFileSync(l.fs, path, b) // it replaces the reserve
		}
		if err != nil {
			return fmt.Errorf("raftlog: make %s: %w", path, err)
		}
	}

	f, err := l.fs.OpenReadWrite(path)
	if err != nil {
		return fmt.Errorf("raftlog: %w", err)
	}
	if err := p.use(f); err != nil || renew {
		return err
	}
	l.writeProgress(true)
	return l.w.err
}

// use closes the file, and goes on with f.
func (p *progressFile) use(f vfs.File) (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.f != nil {
		err = p.f.Close()
	}
	p.f = f
	return err
}

// writeProgress writes the record, which then survives the end of the process. With durably it survives a power cut,
// too. Otherwise it does so after progressEvery.
func (l *Log) writeProgress(durably bool) {
	p := &l.w.progress
	p.encode(p.block[:], l.opts.DirectoryID)
	err := l.awaitRoom(func() error {
		_, err := p.f.WriteAt(p.block[:], 0)
		if err == nil {
			_, err = p.f.WriteAt(p.block[:], progressCopyAt)
		}
		return repeatable(err)
	})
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

func (p *progressFile) sync() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err == nil {
		p.err = p.f.SyncData()
	}
	return p.err
}

// syncProgressLater syncs the record some time after each write, so that no append waits for that. It returns when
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
		if err == nil && s.flaw == nil && s.progress != l.w.progress.progress {
			s.flaw = &CorruptError{File: l.opts.progressPath(), What: "the record is an old one"}
		}
		if err != nil || s.flaw == nil {
			return err
		}
		l.reportFlaw(s.flaw)
		if err := l.openProgress(true); err != nil {
			l.fail("write "+l.opts.progressPath(), err) // the name may no longer be that of the open file
		}
		return l.w.err
	})
}
