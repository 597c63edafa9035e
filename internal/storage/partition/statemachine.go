package partition

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// Opener opens the state machines of a node's partitions.
type Opener struct {
	// Handles is the node's cache of open segment files; nil: each partition has its own.
	Handles *segment.Handles
	// Crowded, if set, reports whether only the raftlog's reserve is left on the disk. Apply then
	// refuses records like a full disk, and the engine calls it again. Entries that free space are
	// applied, when they come alone.
	Crowded func() bool
	// Wall returns the date at which the time of a new partition begins; nil: time.Now. Apply does
	// not use it (correctness rule 1).
	Wall func() time.Time
	// Own has the producer ids that this cluster gives out; zero: all. Apply decides nothing by it.
	Own IDRange
	// Older returns an id above those of all own producers that may be older than the replica; nil: 0. The leader asks
	// it, apply does not.
	Older func() int64
	// Compacts reports whether the topic is compacted; nil: no. Apply does not use it.
	Compacts func() bool
	// Log is the replica's raftlog. It is required to open the files to which that log may refer; nil: there is none.
	Log Log
	// Pinned reports whether a snapshot that is being sent needs the file with this path; nil: no.
	Pinned func(path string) bool
	// PlaceFrom is the LeastRun of the Log; 0: no entry gets a place.
	PlaceFrom int
	// Store returns the reader of the remote segments, which calls wake when a read should be repeated; nil: none.
	Store func(wake func()) segment.Store
	// Peers is Store for the missing segments.
	Peers func(wake func()) segment.Store
	// Awaits reports whether the topic is a clone whose partitions may not have begun; nil: no. Apply does not use it.
	Awaits func() bool
	// Erasures has those of the partition; nil: there are none. Apply does not use it.
	Erasures Erasures
	// Repairs, AwaitsRepair and LazyDir are those of segment.Options.
	Repairs, AwaitsRepair, LazyDir bool
	// Producers, if set, is the sum of the sizes of the producer tables of all open replicas.
	Producers *atomic.Int64
}

// Open is a raftgroup.OpenFunc.
func (o Opener) Open(
	fs vfs.FS, dir string, blob []byte, files []raftgroup.CaptureFile,
) (raftgroup.StateMachine, error) {
	s := &StateMachine{
		fs:       fs,
		handles:  o.Handles,
		crowded:  o.Crowded,
		wall:     o.Wall,
		older:    o.Older,
		compacts: o.Compacts,
		raftLog:  o.Log,
		pinned:   o.Pinned,
		awaits:   o.Awaits,
		erasures: o.Erasures,
		repairs:  o.Repairs,
		lazyDir:  o.LazyDir,

		awaitsRepair: o.AwaitsRepair,
	}
	if o.Store != nil {
		s.store = o.Store(s.watchers.notify)
	}
	if o.Peers != nil {
		s.peers = o.Peers(s.watchers.notify)
	}
	s.nodeProducers = o.Producers
	s.own = cmp.Or(o.Own, IDRange{To: math.MaxInt64})
	if o.Log != nil {
		s.planner.least = min(o.PlaceFrom, entryHeader+segment.SureBlock)
	}
	if s.handles == nil {
		s.handles = segment.NewHandles(0)
	}
	if s.wall == nil {
		s.wall = time.Now
	}
	if s.older == nil {
		s.older = func() int64 { return 0 }
	}
	if s.erasures == nil {
		s.erasures = noErasures{}
	}
	if s.compacts == nil {
		s.compacts = func() bool { return false }
	}
	st, err := loadState(blob)
	if err == nil {
		err = sameFiles(st.segments, files)
	}
	if err == nil {
		err = s.load(dir, st)
	}
	if err != nil {
		return nil, fmt.Errorf("partition in %s: %w", dir, err)
	}
	return s, nil
}

// loadState decodes a checkpoint's blob. Without a blob it returns the state of a new partition.
func loadState(blob []byte) (*state, error) {
	if blob == nil {
		return newState(), nil
	}
	return decodeState(blob)
}

// sameFiles checks that a blob and a list of files belong to the same checkpoint.
func sameFiles(infos []segment.Info, files []raftgroup.CaptureFile) error {
	infos = withFiles(infos)
	if len(infos) != len(files) {
		return fmt.Errorf("%w: %d files, the blob names %d", ErrCorrupt, len(files), len(infos))
	}
	for k, i := range infos {
		if f := files[k]; f.Name != i.Name() || f.Size != i.Size {
			return fmt.Errorf("%w: file %s of %d bytes, the blob names %s of %d", ErrCorrupt, f.Name, f.Size, i.Name(),
				i.Size)
		}
	}
	return nil
}

// withFiles returns the segments that are not remote.
func withFiles(infos []segment.Info) []segment.Info {
	return infos[sort.Search(len(infos), func(k int) bool { return !infos[k].IsRemote() }):]
}

// StateMachine is the replicated state of a topic partition: the batches, and the tables of
// producers and epochs. It implements raftgroup.StateMachine, RoleWatcher and Placer.
type StateMachine struct {
	fs       vfs.FS
	handles  *segment.Handles
	crowded  func() bool // nil: never
	wall     func() time.Time
	older    func() int64
	compacts func() bool
	raftLog  Log                    // nil: none
	pinned   func(path string) bool // nil: no file is
	store    segment.Store          // nil: none
	peers    segment.Store          // nil: none
	awaits   func() bool            // nil: never
	erasures Erasures

	repairs, awaitsRepair, lazyDir bool
	planner                        planner
	// nodeProducers is Opener.Producers, and counted the part of this replica.
	nodeProducers *atomic.Int64
	counted       atomic.Int64

	// Only the apply goroutine uses these fields. They depend only on the applied entries
	// (correctness rule 1).
	log     *segment.Log
	dir     string      // of the segments
	index   ident.Index // of the last entry that Apply got
	omitted bool        // dir may have a list of missing files
	cfg     Config
	maxTime int64 // the largest leader time of all entries, ms; the only clock of apply
	epochs  epochTable
	producers
	producersMu sync.RWMutex
	// transactional is true from the first transaction on, forever.
	transactional bool
	marks         cleanMarks
	origin        origin
	begun         bool        // with the state of another partition
	closed        ident.Index // see Closed
	back          rollbackCopy
	erased        Token

	arrivals arrivals
	txnRefs  txnRefs
	// view is the state for other goroutines. The apply goroutine replaces it after each commit.
	view     atomic.Pointer[view]
	role     atomic.Pointer[role]
	watchers watchers
	outputs  atomic.Int64 // of passes of compaction, and loads. Their names have this number and the term
}

// view is the partition at one moment. It is immutable, except that log grows
// after next.
type view struct {
	log   *segment.Log
	dir   string // of the segments
	start int64  // LogStartOffset
	next  int64  // HighWatermark: everything below is committed and applied
	// stable is the last stable offset: all transactions below it have ended. It is in the view, because a reader that
	// took it later than next would see records of an open transaction (rule T10).
	stable int64
	epochs epochTable
	cfg    Config
	// maxTime is the largest leader time applied.
	maxTime int64
	marks   cleanMarks
	// producers is the size of the producer table, and open the number of open transactions.
	producers, open int
	transactional   bool
	origin          origin
	begun           bool
	closed          ident.Index
	back            rollbackCopy
	erased          Token
	// end is that of the log after the entries up to index, and after later ones that Apply does not get.
	end   segment.End
	index ident.Index
}

// role is the last known leader.
type role struct {
	leader  ident.NodeID
	epoch   int32
	leading bool
	// since is when this replica learned of the leader, and base the leader's time then, ms.
	since time.Time
	base  int64
}

// stamp returns the leader's time, ms: the time of the earlier leaders plus the duration of this
// leadership. It does not use the date. Otherwise a leader whose clock is days ahead, or jumps,
// would expire all producers at once, and a repeated batch would be appended twice or refused. The date
// is only used when a partition is new. A limit for jumps of the date would not help: between two
// leaderships, a clock that is ahead looks like a cluster that was stopped for as long. The time stands
// still between leaderships, so producers are remembered for longer, never for less.
func (r *role) stamp(now time.Time) int64 { return r.base + now.Sub(r.since).Milliseconds() }

// load opens the segments of st and replaces the state by them. On error the state is unchanged.
func (s *StateMachine) load(dir string, st *state) error {
	omitted, err := omittedIn(s.fs, dir, st)
	if err != nil {
		return err
	}
	log, err := segment.Open(segment.Options{
		FS: s.fs, Dir: dir, Segments: st.segments, StartOffset: st.start, NextOffset: st.next,
		SegmentBytes: st.cfg.SegmentBytes, SegmentMs: st.cfg.SegmentMs, Sealed: st.sealed, Handles: s.handles,
		Referred: s.isReferred, Store: s.store, Repairs: s.repairs, Transactional: st.transactional, Missing: omitted,
		Parts: checkpoint.BackfillDir(s.fs.PathDir(dir)), Peers: s.peers, LazyDir: s.lazyDir, AwaitsRepair: s.awaitsRepair,
	})
	if err != nil {
		return err
	}
	s.dir = dir
	s.omitted = len(omitted) > 0
	s.log = log
	s.cfg = st.cfg
	s.maxTime = st.maxTime
	s.epochs = st.epochs
	s.transactional = st.transactional
	s.marks = st.marks
	s.origin = st.origin
	s.begun = st.begun
	s.closed = st.closed
	s.back = st.back
	s.erased = st.erased
	s.loadProducers(st)
	s.publish()
	return nil
}

// loadProducers replaces the producer table by that of a checkpoint, whose replica may have forgotten other producers
// than this one.
func (s *StateMachine) loadProducers(st *state) {
	s.producersMu.Lock()
	defer s.producersMu.Unlock()
	forgottenBelow := s.producers.forgottenBelow
	st.producers.Descend(s.own.To-1, func(id int64, _ *producer) bool {
		forgottenBelow = max(forgottenBelow, id+1)
		return false
	})
	s.producers = producers{
		mu:             &s.producersMu,
		table:          st.producers,
		open:           st.open,
		maxAge:         st.cfg.ProducerMaxAgeMs,
		own:            s.own,
		forgottenBelow: forgottenBelow,
		purged:         st.maxTime,
	}
}

// publish makes the state visible to other goroutines and notifies the watchers.
func (s *StateMachine) publish() {
	s.countProducers(s.table.Len())
	start := s.log.StartOffset()
	s.view.Store(&view{
		log:           s.log,
		dir:           s.dir,
		start:         start,
		next:          s.log.NextOffset(),
		stable:        max(s.lastStable(), start),
		epochs:        s.epochs,
		cfg:           s.cfg,
		maxTime:       s.maxTime,
		marks:         s.marks,
		producers:     s.table.Len(),
		open:          s.open.Len(),
		transactional: s.transactional,
		origin:        s.origin,
		begun:         s.begun,
		closed:        s.closed,
		back:          s.back,
		erased:        s.erased,
		end:           s.log.End(),
		index:         s.index,
	})
	s.watchers.notify()
}

// Install implements raftgroup.StateMachine.
func (s *StateMachine) Install(dir string, blob []byte) error {
	st, err := decodeState(blob)
	if err != nil {
		return fmt.Errorf("install in %s: %w", dir, err)
	}
	next := s.log.NextOffset()
	invariant.Check(st.next >= next, "partition in %s: a snapshot ends at offset %d, the state before at %d", dir,
		st.next, next)
	old := s.log
	if err := s.load(dir, st); err != nil {
		return fmt.Errorf("install in %s: %w", dir, err)
	}
	return old.Close()
}

// Close implements raftgroup.StateMachine.
func (s *StateMachine) Close() error {
	s.countProducers(0)
	s.role.Store(nil)
	s.watchers.notify()
	return s.log.Close()
}

// RoleChanged implements raftgroup.RoleWatcher. A new leader has applied all entries of earlier leaders.
func (s *StateMachine) RoleChanged(leader ident.NodeID, term ident.Term, leading bool) {
	r := &role{leader: leader, epoch: epochOf(term), leading: leading, since: time.Now(), base: s.view.Load().maxTime}
	if r.base == math.MinInt64 {
		r.base = s.wall().UnixMilli()
	}
	s.role.Store(r)
	s.watchers.notify()
}

// epochOf returns the leader epoch of a term.
func epochOf(term ident.Term) int32 {
	invariant.Check(term <= math.MaxInt32, "term %d is no leader epoch", term)
	return int32(term)
}

// Capture implements raftgroup.StateMachine: the list of segments, the epoch
// table and the tree of producers are shared, not copied.
func (s *StateMachine) Capture() (raftgroup.Capture, error) {
	pin := s.log.Capture()
	return &capture{pin: pin, fs: s.fs, dir: s.dir, dropsList: s.omitted && !pin.IsIncomplete(), state: state{
		start:         pin.StartOffset,
		next:          pin.NextOffset,
		maxTime:       s.maxTime,
		cfg:           s.cfg,
		epochs:        s.epochs,
		producers:     s.producers.copy(),
		transactional: s.transactional,
		sealed:        pin.Sealed,
		marks:         s.marks,
		origin:        s.origin,
		begun:         s.begun,
		closed:        s.closed,
		back:          s.back,
		erased:        s.erased,
	}}, nil
}

// capture implements raftgroup.Capture.
type capture struct {
	pin *segment.Pin
	fs  vfs.FS
	dir string // of the segments
	// dropsList: the list of missing files is not needed with this state.
	dropsList bool
	state     state
}

func (c *capture) Sync() error { return c.pin.Sync() }

func (c *capture) WriteTo(w io.Writer) (int64, error) {
	st := c.state
	st.segments = c.pin.Files()
	return st.writeTo(w)
}

func (c *capture) Files() []raftgroup.CaptureFile {
	infos := withFiles(c.pin.Files())
	files := make([]raftgroup.CaptureFile, len(infos))
	for k, i := range infos {
		files[k] = raftgroup.CaptureFile{Name: i.Name(), Size: i.Size}
	}
	return files
}

func (c *capture) Published() {
	if err := listMissing(c.fs, c.dir, c.pin.MissingFiles()); err != nil {
		return // all files stay until the next checkpoint
	}
	c.pin.Published()
	removePrepared(c.fs, c.fs.PathDir(c.dir), c.pin.Files(), c.pin.StartOffset)
	if c.dropsList { // from now on, an absent file is corruption again
		_ = vfs.RemoveIfExists(c.fs, c.fs.PathJoin(c.dir, checkpoint.MissingName)) // the next checkpoint tries again
	}
}

func (c *capture) Release() { c.pin.Release() }

// Offsets returns the first readable offset and the offset of the next record.
func (s *StateMachine) Offsets() (start, next int64) {
	v := s.view.Load()
	return v.start, v.next
}

// Verify implements raftgroup.Verifier: it reads every batch and checks its CRC, order and epoch.
func (s *StateMachine) Verify(ctx context.Context) error { return s.verify(ctx, nil) }

func (s *StateMachine) verify(ctx context.Context, limit segment.Limit) error {
	return s.read(func(v *view) error {
		return v.log.Verify(ctx, limit, func(b record.Batch) error {
			if b.NextOffset() > v.next {
				return nil // applied in the meantime
			}
			return v.epochs.checkBatch(b)
		})
	})
}

// VerifyStaged reads the batches of a received snapshot. The error for a corrupt batch wraps raftgroup.ErrCorrupt.
func VerifyStaged(ctx context.Context, fs vfs.FS, staged raftgroup.Staged) error {
	opened, err := Opener{LazyDir: true}.Open(fs, staged.Dir, staged.Blob, staged.Files)
	if err != nil {
		return fromSegment(err)
	}
	v := opened.(*StateMachine).view.Load()
	return errors.Join(fromSegment(v.log.VerifyExcept(ctx, staged.Matched, v.epochs.checkBatch)), opened.Close())
}
