package segment

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"
	"sync"
	"sync/atomic"

	"chronik/internal/base/vfs"
)

// Errors. They come wrapped with the place.
var (
	// ErrCorrupt: a file's bytes have changed since they were written. The message names file
	// and byte. Nothing is removed.
	ErrCorrupt = errors.New("corrupt segment")
	// ErrUnreadable: the device cannot read a part of a file any more.
	ErrUnreadable = errors.New("unreadable segment")
	// ErrOutOfRange: the offset lies before the log's start or behind its end.
	ErrOutOfRange = errors.New("offset out of range")
	// ErrClosed: the log is closed.
	ErrClosed = errors.New("segment log closed")
)

// Limits of segments.
const (
	// MaxSegmentBytes is the largest size a segment is rolled at.
	MaxSegmentBytes = math.MaxInt32
	// MaxSegments is how many segments the limits of size and age make. A log that has them goes on in
	// the last, up to MaxSegmentBytes: a checkpoint names at most checkpoint.MaxFiles (65,536), and
	// without one the Raft log is never trimmed again. Part of the format, like the defaults below.
	MaxSegments = 60_000
	// MaxAborted is how many aborted transactions may end in a segment before the next one begins. It bounds the memory
	// for their index. Part of the format.
	MaxAborted = 1 << 16
	// DefaultSegmentBytes and DefaultSegmentMs are the limits before SetLimits.
	// They are part of the format: changed, replicas would roll apart.
	DefaultSegmentBytes = 1 << 30
	DefaultSegmentMs    = 7 * 24 * 3600 * 1000
)

// Options are the place of a log and its content as of a checkpoint.
type Options struct {
	FS  vfs.FS
	Dir string
	// LazyDir: an absent Dir is made with the first file. The caller makes its name durable before a checkpoint.
	LazyDir bool
	// Segments are the checkpoint's, in order of offset; none is an empty log.
	Segments []Info
	// StartOffset is the first readable offset; NextOffset the one the next batch
	// gets, which must agree with the last segment if there is one.
	StartOffset int64
	NextOffset  int64
	// SegmentBytes and SegmentMs are the limits as of the checkpoint; 0 = the defaults.
	SegmentBytes int64
	SegmentMs    int64
	// Sealed: the last segment takes no more batches. The next one begins a new segment.
	Sealed bool
	// Handles is the node's cache of open files; nil = an own one.
	Handles *Handles
	// Referred reports whether the Raft log refers to blocks in the file with this path, or a snapshot needs it; nil:
	// never. Such a file is not removed. It may be called from any goroutine, and does no I/O.
	Referred func(path string) bool
	// Store has the remote segments; nil: reading them fails.
	Store Store
	// Peers has the missing segments; nil: reading them fails.
	Peers Store
	// Repairs: the caller repairs the log if Log.CorruptionAtOpen is set. Open then accepts sealed segments that are
	// absent or short, and a last batch with a wrong CRC. Unless the log is Transactional, it also accepts an active
	// segment whose headers are corrupt or gone. They could hide an aborted transaction.
	Repairs, Transactional bool
	// AwaitsRepair: the caller calls Log.Reindex before it stages. Open then accepts all corrupt headers.
	AwaitsRepair bool
	// Missing has the names of sealed segments whose files may be absent, until Log.Backfill has fetched them.
	Missing []string
	// Parts is the directory that has what this disk has of them. It lies on the file system of Dir.
	Parts string
}

// Log is one partition's applied batches. Stage, StageStart, StageJump, Flush, Discard,
// SetLimits, DropBefore, Capture and Close belong to one goroutine, the
// applier. All other methods may be called from any goroutine at any time and hold no
// lock across I/O.
type Log struct {
	fs       vfs.FS
	dir      string
	parts    string
	handles  *Handles
	referred func(path string) bool
	store    Store
	peers    Store

	// list is never empty; its last segment is the active one, which may be empty
	// and then has no file. The applier replaces the list, never changes one.
	list  atomic.Pointer[[]listed]
	start atomic.Int64 // first readable offset

	maxSegments int     // MaxSegments, but for tests
	limits      limits  // the applier's
	stage       staging // the applier's

	// complete is the last list in which no segment was missing. That never changes for a list.
	complete atomic.Pointer[[]listed]
	ahead    atomic.Pointer[ahead]
	// hasNoParts: the directory of the parts is known to be absent.
	hasNoParts atomic.Bool

	corruptionAtOpen error
	unrepaired       []stretch // Repair's
	// repairEnded: a Repair has ended since Reindex has read the active segment.
	repairEnded atomic.Bool
	// staysCorrupt: the last Repair has left corruption.
	staysCorrupt atomic.Bool
	indexAtOpen  *indexer // Reindex continues it

	// lacksDir: the directory was absent, and no file has needed it yet. Only the applier uses it.
	lacksDir bool

	created   atomic.Uint64 // files created here so far
	writeBack atomic.Bool   // a write-back goroutine runs
	closing   atomic.Bool
	wg        sync.WaitGroup

	// flushMu is held by Flush. syncAndClose only tries it, and a repair holds it for at most one write.
	// It is locked after the syncMu of a segment.
	flushMu sync.Mutex

	// syncMu serializes Pin.Sync and syncOnce, and guards dirSynced. Its holder opens files, so it must not keep others
	// from being closed.
	syncMu    sync.Mutex
	dirSynced uint64                // created as of the last directory sync
	failed    atomic.Pointer[error] // the first failed sync; never retried

	mu        sync.Mutex // guards the fields below; never held across I/O
	seq       uint64     // counts captures and drops
	publishes uint64     // highest seq of a published capture
	pins      map[*Pin]struct{}
	drops     []*segment // dropped, and a checkpoint or a pin may still name them
	kept      []*segment // dropped, and the Raft log may still refer to them
}

// Open opens the log of a checkpoint. Bytes behind a segment's length, and segments that began later, are remains of a
// crash and are overwritten. Other files that the checkpoint does not name are removed, unless the Raft log refers to
// them. A missing or short file, or a bad batch at the end of the last one, is ErrCorrupt and changes nothing on disk.
// Options.Repairs has the exceptions.
func Open(o Options) (*Log, error) {
	if o.Handles == nil {
		o.Handles = NewHandles(0)
	}
	if o.Referred == nil {
		o.Referred = func(string) bool { return false }
	}
	l := &Log{
		referred:    o.Referred,
		store:       o.Store,
		peers:       o.Peers,
		fs:          o.FS,
		dir:         o.Dir,
		parts:       o.Parts,
		handles:     o.Handles,
		pins:        make(map[*Pin]struct{}),
		maxSegments: MaxSegments,
		limits:      limits{aborted: MaxAborted},
	}
	l.SetLimits(o.SegmentBytes, o.SegmentMs)
	if err := checkInfos(&o); err != nil {
		return nil, fmt.Errorf("segments in %s: %w", o.Dir, err)
	}
	if !o.LazyDir {
		if err := vfs.MkdirAllSync(o.FS, o.Dir); err != nil {
			return nil, fmt.Errorf("segments in %s: %w", o.Dir, err)
		}
	}
	list := make([]listed, 0, len(o.Segments)+1)
	for _, i := range o.Segments {
		list = append(list, listed{storedSegment(l.fs, l.dir, i), i.Clean})
	}
	if err := l.markMissing(list, &o); err != nil {
		return nil, fmt.Errorf("segments in %s: %w", o.Dir, err)
	}
	if err := l.checkFiles(list, &o); err != nil {
		return nil, err
	}
	if len(list) > 0 && list[len(list)-1].hasFile() {
		if err := l.openActive(list[len(list)-1].segment, &o); err != nil {
			return nil, err
		}
	}
	if len(list) == 0 || o.Sealed {
		list = append(list, l.emptySegment(o.NextOffset))
	}
	if err := l.removeUnknown(list, o.NextOffset); err != nil {
		return nil, fmt.Errorf("segments in %s: %w", o.Dir, err)
	}
	l.start.Store(o.StartOffset)
	l.list.Store(&list)
	return l, nil
}

// checkInfos verifies that the segments follow each other without a gap.
func checkInfos(o *Options) error {
	for k, i := range o.Segments {
		if i.BaseOffset < 0 || i.NextOffset <= i.BaseOffset || i.Size <= 0 {
			return fmt.Errorf("%w: checkpoint: segment %+v", ErrCorrupt, i)
		}
		if k > 0 && o.Segments[k-1].NextOffset != i.BaseOffset {
			return fmt.Errorf("%w: checkpoint: no segment for offset %d", ErrCorrupt, o.Segments[k-1].NextOffset)
		}
		active := k == len(o.Segments)-1 && !o.Sealed
		if i.LastStable < 0 || i.LastStable > i.NextOffset || (active && i.LastStable != 0) {
			return fmt.Errorf("%w: checkpoint: last stable offset of segment %+v", ErrCorrupt, i)
		}
		if i.IsRemote() && (active || (k > 0 && !o.Segments[k-1].IsRemote())) {
			return fmt.Errorf("%w: checkpoint: segment %+v cannot be remote", ErrCorrupt, i)
		}
	}
	if o.Sealed && len(o.Segments) == 0 {
		return fmt.Errorf("%w: checkpoint: the last segment is sealed, but there is none", ErrCorrupt)
	}
	base := o.NextOffset
	if n := len(o.Segments); n > 0 {
		base = o.Segments[0].BaseOffset
		if next := o.Segments[n-1].NextOffset; o.NextOffset != next {
			return fmt.Errorf("%w: checkpoint: next offset %d, the segments end at %d", ErrCorrupt, o.NextOffset, next)
		}
	}
	if o.StartOffset < base || o.StartOffset > o.NextOffset {
		return fmt.Errorf("%w: checkpoint: start offset %d of [%d,%d]", ErrCorrupt, o.StartOffset, base, o.NextOffset)
	}
	return nil
}

// checkFiles finds the files that are absent or too short.
func (l *Log) checkFiles(list []listed, o *Options) error {
	for _, s := range list {
		switch err := l.checkFile(s.segment); {
		case o.Repairs && IsCorruption(err):
			l.acceptCorruption(s.segment, err)
		case err != nil:
			return err
		}
	}
	return nil
}

// acceptCorruption notes corruption with which the log opens.
func (l *Log) acceptCorruption(s *segment, err error) {
	l.corruptionAtOpen = cmp.Or(l.corruptionAtOpen, err)
	s.suspect.Store(true)
}

// storedSegment returns a segment whose bytes are durable.
func storedSegment(fs vfs.FS, dir string, i Info) *segment {
	s := newSegment(fs, dir, i)
	s.pub.Store(&published{
		size:        i.Size,
		next:        i.NextOffset,
		firstTime:   i.FirstTimestamp,
		maxTime:     i.MaxTimestamp,
		stable:      i.LastStable,
		indexOnDisk: true,
	})
	s.synced.Store(i.Size)
	s.started = i.Size
	return s
}

// openActive loads the index of the segment that is appended to, and proves its end.
func (l *Log) openActive(s *segment, o *Options) error {
	f, err := s.openFile(l.fs)
	if o.Repairs && isNotExist(err) {
		return l.openCorrupt(s, o, corrupt(s.path, 0, err))
	}
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // read only
	p := s.pub.Load()
	x, indexed := loadIndex(l.fs, l.idxPath(s), s.base, p.size)
	last, err := extendIndex(f, s, x, p, false)
	if err != nil && indexed > 0 {
		// The index may be wrong, not the file: only the batches decide.
		x, indexed = newIndexer(s.base), 0
		last, err = extendIndex(f, s, x, p, false)
	}
	if o.Repairs && IsCorruption(err) {
		return l.openCorrupt(s, o, err)
	}
	if err != nil {
		return err
	}
	err = verifyBatch(f, s.path, last, p.size)
	if o.Repairs && IsCorruption(err) {
		l.acceptCorruption(s, err)
	} else if err != nil {
		return err
	}
	s.indexed.Store(indexed)
	s.pub.Store(&x.published)
	return nil
}

// loadIndex returns the part of an index file that covers its segment's first size bytes.
func loadIndex(fs vfs.FS, idxPath string, base, size int64) (x *indexer, indexed int64) {
	x = newIndexer(base)
	saved, err := readIndexFile(fs, idxPath, base)
	if err != nil {
		return x, 0
	}
	x.index, x.size, x.next = saved.index, saved.size, saved.next
	if x.size > size { // written for a checkpoint that was not published
		n := sort.Search(len(saved.entries), func(i int) bool { return saved.entries[i].pos >= size })
		x.size, x.next = saved.entries[n-1].pos, saved.entries[n-1].offset
		x.index = index{entries: saved.entries[:n:n], aborted: endedBefore(saved.aborted, x.next)}
		if saved.sums.to > 0 && saved.sums.from <= x.size {
			x.index.sums = sums{from: saved.sums.from, to: x.size, last: saved.entries[n-1].sumBefore}
		}
	}
	return x, x.size
}

// newIndexer returns the index of a segment without batches.
func newIndexer(base int64) *indexer {
	return &indexer{published: published{next: base, firstTime: math.MinInt64, maxTime: math.MinInt64}}
}

// extendIndex makes x the index of p, and returns the position of the last batch. With checkAll, it checks the CRC of
// each batch that x lacks.
func extendIndex(f vfs.File, s *segment, x *indexer, p *published, checkAll bool) (last int64, err error) {
	if last, err = x.walk(f, s.path, s.base, p.size, checkAll); err != nil {
		return 0, err
	}
	if x.next != p.next {
		return 0, corrupt(s.path, last, fmt.Errorf("ends at offset %d, the checkpoint says %d", x.next, p.next))
	}
	x.firstTime = p.firstTime
	x.maxTime = p.maxTime
	x.stable = p.stable
	return last, nil
}

// walk reads the batches from the last entry of x up to the byte size, adds those that x lacks, and returns the
// position of the last one.
func (x *indexer) walk(f vfs.File, path string, base, size int64, checkAll bool) (last int64, err error) {
	covered := x.size
	from := entry{offset: base, maxBefore: math.MinInt64}
	if n := len(x.index.entries); n > 0 {
		from = x.index.entries[n-1]
	}
	sc := newScanner(f, path, from.pos, size, from.offset, 64<<10)
	maxTime := from.maxBefore
	for sc.pos < size {
		if err := sc.next(); err != nil {
			return 0, err
		}
		last = sc.start
		if sc.start >= covered {
			if checkAll || sc.h.IsControl() {
				if err := sc.whole(); err != nil {
					return 0, err
				}
			}
			x.maxTime = maxTime
			x.add(sc.h, sc.h.BaseOffset())
		}
		maxTime = max(maxTime, sc.h.MaxTimestamp())
	}
	x.size, x.next, x.maxTime = size, sc.want, maxTime
	return last, nil
}

// verifyBatch checks the CRC of the batch from pos to end.
func verifyBatch(f vfs.File, path string, pos, end int64) error {
	b := make([]byte, end-pos)
	if n, err := f.ReadAt(b, pos); n < len(b) {
		return readError(path, pos, len(b), n, err)
	}
	return checkCRC(path, pos, b)
}

// removeUnknown removes the files that the checkpoint does not name. The removals need no
// directory sync: after a crash they are made again.
func (l *Log) removeUnknown(list []listed, next int64) error {
	names, err := vfs.List(l.fs, l.dir)
	if isNotExist(err) {
		l.lacksDir = true
		return nil
	}
	if err != nil {
		return err
	}
	known := make(map[string]bool, 2*len(list))
	for _, s := range list {
		if s.pub.Load().size > 0 && !s.isRemote() {
			known[s.name], known[idxName(s.name)] = true, true
		}
	}
	for _, name := range names {
		ours := strings.HasSuffix(name, segSuffix) || strings.HasSuffix(name, idxSuffix) ||
			strings.HasSuffix(name, idxSuffix+tmpSuffix)
		if ours && !known[name] && !l.keepUnknown(name, next) {
			if err := vfs.RemoveLarge(l.fs, l.fs.PathJoin(l.dir, name)); err != nil && !isNotExist(err) {
				return err
			}
		}
	}
	return nil
}

// makeDir makes the directory for the first file.
func (l *Log) makeDir() error {
	if !l.lacksDir {
		return nil
	}
	err := l.fs.MkdirAll(l.dir, vfs.DirMode)
	l.lacksDir = err != nil
	return err
}

func (l *Log) idxPath(s *segment) string { return l.fs.PathJoin(l.dir, idxName(s.name)) }

// SetLimits sets when segments roll: before a batch that would make one larger
// than segmentBytes, or whose max timestamp is more than segmentMs after that of the
// segment's first batch. 0 or less is the default. Replicas roll at the same
// offsets because both come from entries of the log.
func (l *Log) SetLimits(segmentBytes, segmentMs int64) {
	if segmentBytes <= 0 {
		segmentBytes = DefaultSegmentBytes
	}
	if segmentMs <= 0 {
		segmentMs = DefaultSegmentMs
	}
	l.limits.bytes, l.limits.ms = min(segmentBytes, MaxSegmentBytes), segmentMs
}

// emptySegment returns a new active segment, whose first batch will have the offset base.
func (l *Log) emptySegment(base int64) listed {
	return listed{segment: newSegment(l.fs, l.dir, Info{BaseOffset: base})}
}

func (l *Log) active() *segment {
	list := *l.list.Load()
	return list[len(list)-1].segment
}

// NextOffset is the offset the next batch gets.
func (l *Log) NextOffset() int64 { return l.active().pub.Load().next }

// StartOffset is the first readable offset.
func (l *Log) StartOffset() int64 { return l.start.Load() }

// Size is the number of bytes of the segments that are not remote. It includes the missing ones.
func (l *Log) Size() int64 {
	list := *l.list.Load()
	return sizeOf(list[firstLocal(list):])
}

func sizeOf(list []listed) (n int64) {
	for _, s := range list {
		n += s.pub.Load().size
	}
	return n
}

// Segments lists the segments that have batches, the remote ones first.
func (l *Log) Segments() []Info { return infos(*l.list.Load(), nil) }

// infos describes list; last stands for the last segment's view if not nil.
func infos(list []listed, last *published) []Info {
	out := make([]Info, 0, len(list))
	for k, s := range list {
		p := s.pub.Load()
		if k == len(list)-1 && last != nil {
			p = last
		}
		if p.size > 0 {
			out = append(out, s.info(p))
		}
	}
	return out
}

// find returns the segment that holds offset: the last one that starts at or before it.
func find(list []listed, offset int64) int {
	return max(sort.Search(len(list), func(i int) bool { return list[i].base > offset })-1, 0)
}

// Close closes the files. Reads that run end as they would have; pins stay valid
// to release. No other call may follow.
func (l *Log) Close() error {
	l.Discard()
	l.closing.Store(true)
	l.wg.Wait()
	l.mu.Lock()
	all := slices.Concat(l.drops, l.kept)
	for _, s := range *l.list.Load() {
		all = append(all, s.segment)
	}
	l.drops, l.kept = nil, nil
	l.mu.Unlock()
	for _, s := range all {
		l.handles.writers.close(s)
		l.handles.forget(s, nil)
	}
	return nil
}
