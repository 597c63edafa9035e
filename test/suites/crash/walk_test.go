//go:build integration

package crash

import (
	"errors"
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"regexp"
	"runtime"
	"sync"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket"
	"chronik/test/lib/check/offline"
)

// walk watches the changes of disks. Before and after each change, in the middle of each
// write and at each named point it cuts the power, so that none, half or all of the unsynced
// data survives, and checks the result.
//
//	change ──▶ cut ──▶ check: every disk can be read, every promise is kept
//	               ╰─▶ kept: a few of each kind, from which nodes start later
type walk struct {
	t     testing.TB
	power *power
	disks func() []*disk // all disks that lose their power together
	// promised returns the promises made so far. The walk calls it before the cut, and after it for records that may be
	// missing.
	promised func() promise
	// check returns the errors in disks that it may change.
	check func(shot) error
	// most is how many cuts of a kind are kept; 0: none.
	most int
	// thin: after this many cuts of a kind, only each rare-th one is made. 0: all are made.
	thin, rare int

	shots chan shot
	wg    sync.WaitGroup
	gate  sync.RWMutex // held while a shot is passed to the workers
	ended bool
	found chan struct{} // closed at the first error

	places seenSites // the places in the code that synced

	mu       sync.Mutex
	checkers map[string]bool // numbers of the goroutines that read the disks of a cut
	kinds    map[string]int  // number of cuts, by kind of moment
	points   map[string]int
	cuts     int
	seen     map[uint64]bool
	kept     []shot
	keptKind map[string]int
	errs     []error
}

// promise holds everything that was acknowledged to clients and other nodes.
type promise struct {
	version int // changes whenever the promise changes
	member  bool
	// joining: one of the nodes has an empty disk, or is joining the cluster.
	joining bool
	acks    []acked
	// begins: records below may have been deleted.
	begins [partitions]int64
	// the object store has snapshots of the cluster, each up to an index.
	cluster  string
	uploaded map[ident.RaftGroupID]ident.Index // replaced, never changed
	// transactions are those whose end was answered: true for a commit.
	transactions map[string]bool // replaced, never changed
	// keys has the last acknowledged number of each key of a compacted topic.
	keys map[string]int // replaced, never changed
	// begun is the last number that the writer of this topic has sent. The disks of a cut may have it.
	begun int
	// cloned has the records that the clone of the topic must have; nil: its creation was not answered.
	cloned []acked // replaced, never changed
}

// shot holds the contents of the disks after a cut.
type shot struct {
	what    string
	percent int
	left    []*vfs.MemFS
	promise
}

func (s shot) String() string { return fmt.Sprintf("%s, %d %% left", s.what, s.percent) }

// begins starts a complete walk, or one that ends at the first error.
func (w *walk) begins(whole bool) {
	w.thin, w.rare = 8, 24
	if whole { // it takes most of the time of these tests
		w.most, w.thin, w.rare = 1, 2, 64
	}
	if long {
		w.thin = 0
	}
	w.begin(whole)
}

// begin starts watching. Only one walk at a time may watch points.
func (w *walk) begin(points bool) {
	w.shots, w.found = make(chan shot, 4), make(chan struct{})
	w.kinds = map[string]int{}
	w.points = map[string]int{}
	w.seen = map[uint64]bool{}
	w.keptKind = map[string]int{}
	w.checkers = map[string]bool{}
	for range 2 {
		w.wg.Go(func() {
			self, _ := goroutine()
			w.mu.Lock()
			w.checkers[self] = true
			w.mu.Unlock()
			for s := range w.shots {
				w.look(s)
			}
		})
	}
	if points {
		invariant.SetPointHook(func(name string) {
			self, parent := goroutine()
			w.mu.Lock()
			check := w.checkers[self] || w.checkers[parent]
			if !check {
				w.points[name]++
			}
			w.mu.Unlock()
			if check {
				return // the code that reads the disks of a cut passes points too
			}
			w.take("point "+name, name)
		})
	}
	w.watch(w.disks()...)
}

var ids = regexp.MustCompile(`(?s)^goroutine (\d+) (?:.* in goroutine (\d+)\n)?`)

// goroutine returns the numbers of this goroutine and of the one that started it.
func goroutine() (self, parent string) {
	b := make([]byte, 16<<10)
	m := ids.FindSubmatch(b[:runtime.Stack(b, false)])
	return string(m[1]), string(m[2])
}

func (w *walk) watch(disks ...*disk) {
	fn := func(s step) { w.take(kindOf(s), s.String()) }
	for _, d := range disks {
		d.watch.Store(&fn)
	}
}

// finish waits until every cut is checked.
func (w *walk) finish() {
	invariant.SetPointHook(nil)
	for _, d := range w.disks() {
		d.watch.Store(nil)
	}
	w.gate.Lock()
	defer w.gate.Unlock()
	if w.ended {
		return
	}
	w.ended = true
	for _, d := range w.disks() {
		w.places.add(d.places.all())
	}
	close(w.shots)
	w.wg.Wait()
}

var (
	hexes  = regexp.MustCompile(`[0-9a-f]{12,}`)
	digits = regexp.MustCompile(`[0-9]+`)
)

// kindOf names the kind of a step, from its change and its file.
func kindOf(s step) string {
	s.name = digits.ReplaceAllString(hexes.ReplaceAllString(s.name, "x"), "n")
	return s.String()
}

// take cuts the power at a moment.
func (w *walk) take(kind, what string) {
	w.gate.RLock()
	defer w.gate.RUnlock()
	w.mu.Lock()
	w.kinds[kind]++
	n := w.kinds[kind]
	w.mu.Unlock()
	if w.ended || (w.thin > 0 && n > w.thin && n%w.rare != 0) {
		return
	}
	first := rand.IntN(len(percents)) // which percentage keep sees first
	for i := range percents {
		percent := percents[(first+i)%len(percents)]
		p := w.promised()
		s := shot{what: what, percent: percent, left: w.power.cut(w.disks(), percent), promise: p}
		// Since then, the deletion of a record may have begun, and other records may have been written.
		now := w.promised()
		s.begins, s.joining, s.begun = now.begins, s.joining || now.joining, now.begun
		if w.isNew(s) {
			w.keep(kind, s)
			w.shots <- s
		}
	}
}

// resetCounts lets the walk cut at the next moments of each kind, and keep them, as if they were the first.
func (w *walk) resetCounts() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for kind := range w.kinds {
		w.kinds[kind] = 0
	}
	clear(w.keptKind)
}

// isNew reports whether these disks were not seen with this promise before.
func (w *walk) isNew(s shot) bool {
	h := sum(s.left) + uint64(s.version)*0x9e3779b97f4a7c15
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cuts++
	was := w.seen[h]
	w.seen[h] = true
	return !was
}

// keep keeps a copy of a shot if more of its kind are needed. In the long form, each percentage is a kind of its own.
func (w *walk) keep(kind string, s shot) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if long {
		kind = fmt.Sprint(kind, s.percent)
	}
	if w.keptKind[kind] >= w.most {
		return
	}
	w.keptKind[kind]++
	s.left = copies(s.left)
	w.kept = append(w.kept, s)
}

// copies copies disks that are completely synced.
func copies(disks []*vfs.MemFS) []*vfs.MemFS {
	out := make([]*vfs.MemFS, len(disks))
	for i, d := range disks {
		out[i] = d.CrashClone(vfs.CrashCloneCfg{})
	}
	return out
}

func (w *walk) look(s shot) {
	err := w.check(s)
	if err == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.errs) == 0 {
		close(w.found)
	}
	w.errs = append(w.errs, fmt.Errorf("%v: %w", s, err))
}

// report fails the test with the errors found.
func (w *walk) report() {
	w.t.Helper()
	for _, err := range w.errs[:min(5, len(w.errs))] {
		w.t.Error(err)
	}
	w.t.Logf("%d cuts at moments of %d kinds and %d points: %d different disks, %d wrong", w.cuts, len(w.kinds),
		len(w.points), len(w.seen), len(w.errs))
}

var seed = maphash.MakeSeed()

// sum is a hash of the contents of all disks.
func sum(disks []*vfs.MemFS) uint64 {
	var h maphash.Hash
	h.SetSeed(seed)
	for _, fs := range disks {
		fs.HashTo(&h)
	}
	return h.Sum64()
}

// readable is the usual check of a walk: it reads the disks without a node.
func readable(s shot) error { return readableWith(nil, s) }

// readableWith is readable with a store that has the remote segments.
func readableWith(store bucket.Bucket, s shot) error {
	acks := make([]acked, 0, len(s.acks))
	for _, a := range s.acks {
		if a.offset >= s.begins[a.partition] {
			acks = append(acks, a)
		}
	}
	err := verdictWith(store, s.left, acks)
	var l *loss
	if !errors.As(err, &l) || (s.member && !s.joining) || l.records > 0 {
		return err
	}
	for _, err := range l.replicas { // a node that is joining may not be a member of a cluster yet
		if !errors.Is(err, offline.ErrNotMember) {
			return l
		}
	}
	return nil
}
