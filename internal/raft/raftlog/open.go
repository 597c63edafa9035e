package raftlog

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
)

// Open opens the log in opts.Dir, or makes it if opts.Create is set and there is none. ErrMissing: there is none.
// ErrForeign: it belongs to another data directory. ErrCorrupt: it lacks more than Options.HasPeers allows. With these
// errors the files are not changed, except that leftovers of the making of files are removed.
func Open(opts Options) (*Log, error) {
	start := time.Now()
	opts = opts.withDefaults()
	l := newLog(opts)
	numbers, err := l.list()
	switch {
	case err != nil:
		return nil, err
	case len(numbers) > 0:
		err = l.resume(numbers)
	case opts.Create:
		err = l.create()
	default:
		return nil, fmt.Errorf("%w: %s", ErrMissing, opts.Dir)
	}
	if err == nil {
		l.recovery.Took = time.Since(start)
		l.maintain()
		err = l.w.err
	}
	if err != nil {
		return nil, errors.Join(err, l.releaseFiles())
	}

	l.w.mayWait = opts.StopWaiting != nil
	go l.data.run()
	go l.syncLoop()
	return l, nil
}

// OpenReadOnly opens a log that nobody writes, and changes none of its files. It goes on behind holes, and refuses
// records with ErrClosed.
func OpenReadOnly(opts Options) (*Log, error) {
	l := newLog(opts.withDefaults())
	l.closing, l.readOnly = true, true

	numbers, _, err := listFiles(l.fs, opts.Dir)
	if err != nil {
		return nil, err
	}
	if len(numbers) == 0 {
		return nil, fmt.Errorf("%w: %s", ErrMissing, opts.Dir)
	}
	stored, err := readProgress(&l.opts)
	if err == nil {
		err = l.recover(numbers, stored)
	}
	if err != nil {
		return nil, errors.Join(err, l.releaseFiles())
	}
	return l, nil
}

// resume recovers the log, and prepares it for new frames. A doubt is durable before any frame can hide its cause.
func (l *Log) resume(numbers []uint64) error {
	stored, err := readProgress(&l.opts)
	if err != nil {
		return err
	}
	if err := l.recover(numbers, stored); err != nil {
		return err
	}
	// A crash in the first start after an older release can leave one of the two files.
	if stored.isKnown && stored.flaw != nil && l.w.files[len(l.w.files)-1].flags&keepsProgress != 0 {
		l.reportFlaw(stored.flaw)
	}
	if stored.flaw != nil {
		l.renewProgress()
	} else {
		l.openProgress(stored.sectors())
	}

	if l.w.holes.first != nil && l.w.err == nil {
		l.rewrite()
	}
	for _, path := range l.w.unused {
		if l.w.err == nil {
			err = errors.Join(err, l.fs.Remove(path))
		}
	}
	return errors.Join(l.w.err, err)
}

func newLog(opts Options) *Log {
	l := &Log{
		opts: opts, fs: opts.FS, log: opts.Logger,
		failed: make(chan struct{}), stopped: make(chan struct{}),
		replicas: make(map[ident.ReplicaID]*replica),
	}
	l.cond.L, l.data.cond.L = &l.mu, &l.mu
	l.data.l, l.data.held, l.data.queued = l, map[ident.ReplicaID]int{}, map[ident.ReplicaID]int64{}
	l.w.cache.limit = opts.CacheBytes
	l.w.foot.reset()
	l.w.progress.written, l.w.progress.turn = make(chan struct{}, 1), make(chan struct{}, 1)
	return l
}

// releaseFiles closes the files of a log whose loops do not run.
func (l *Log) releaseFiles() (err error) {
	for _, f := range l.w.files {
		err = errors.Join(err, f.endDirect(), f.release())
	}
	l.w.files = nil
	return errors.Join(err, l.w.progress.use(nil))
}

// listFiles returns the log's file numbers, ascending, and the names of the other files made by a log.
func listFiles(fsys vfs.FS, dir string) (numbers []uint64, others []string, err error) {
	if _, err := fsys.Stat(dir); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return nil, nil, nil
		}
		return nil, nil, fmt.Errorf("raftlog: %w", err)
	}
	names, err := vfs.List(fsys, dir)
	if err != nil {
		return nil, nil, fmt.Errorf("raftlog: list %s: %w", dir, err)
	}
	for _, name := range names {
		if n, ok := parseFileName(name, logSuffix); ok {
			numbers = append(numbers, n)
		} else if _, ok := parseFileName(name, freeSuffix); ok {
			others = append(others, name)
		} else if _, ok := parseFileName(name, newSuffix); ok {
			others = append(others, name)
		}
	}
	slices.Sort(numbers)
	return numbers, others, nil
}

// list finds the log's files, keeps emptied ones for reuse and removes half made ones.
func (l *Log) list() ([]uint64, error) {
	numbers, others, err := listFiles(l.fs, l.opts.Dir)
	if err != nil {
		return nil, err
	}
	for _, name := range others {
		path := l.fs.PathJoin(l.opts.Dir, name)
		n, free := parseFileName(name, freeSuffix)
		free = free && !slices.Contains(numbers, n)
		if free && int64(len(numbers)+len(l.w.spare)+1)*l.opts.FileBytes <= l.opts.MaxBytes {
			l.w.spare = append(l.w.spare, path)
		} else if err := l.fs.Remove(path); err != nil {
			return nil, fmt.Errorf("raftlog: %w", err)
		}
	}
	if len(l.w.spare) > 0 {
		// The previous process may have ended between the rename and its sync. A file that still
		// has its old name on the disk must not be overwritten.
		if err := vfs.SyncDir(l.fs, l.opts.Dir); err != nil {
			return nil, fmt.Errorf("raftlog: sync %s: %w", l.opts.Dir, err)
		}
	}
	return numbers, nil
}

// create makes a new, empty log: a directory with one file.
func (l *Log) create() error {
	if err := vfs.MkdirAllSync(l.fs, l.opts.Dir); err != nil {
		return fmt.Errorf("raftlog: create %s: %w", l.opts.Dir, err)
	}
	l.w.progress.progressTable = newProgressTable(nil)
	l.w.progress.oldest = 1
	l.renewProgress()
	l.roll(0)
	if l.w.err != nil {
		return l.w.err
	}
	l.recovery = Recovery{Created: true, Files: 1}
	return nil
}
