package crash

import (
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/vfs"
)

// power is held by every change of a disk and by every cut, so that the
// clones of a cut show one instant. It also keeps CrashClone apart from MemFS.Link, which
// takes MemFS's own lock twice.
type power struct{ mu sync.RWMutex }

// cut returns the contents of each disk after a power loss now: everything that was synced,
// and percent of the blocks, new names and removed names that were not synced.
func (p *power) cut(disks []*disk, percent int) []*vfs.MemFS {
	p.mu.Lock()
	defer p.mu.Unlock()
	rng := rand.New(rand.NewPCG(rand.Uint64(), 0))
	left := make([]*vfs.MemFS, len(disks))
	for i, d := range disks {
		left[i] = d.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng})
		d.unlinked.strike(left[i], percent, rng)
	}
	return left
}

// op is a change of a disk.
type op string

const (
	opSync   op = "sync" // of a file, or a directory's entries
	opWrite  op = "write"
	opCreate op = "create"
	opLink   op = "link"
	opRename op = "rename"
	opRemove op = "remove"
	opMkdir  op = "mkdir"
)

// when is a moment before, in the middle of or after a change.
type when string

const (
	before when = "before"
	torn   when = "in the midst of" // a part of a write is done
	after  when = "after"
)

// step is a moment at which a test may cut the power.
type step struct {
	op   op
	name string
	when when
}

func (s step) String() string { return fmt.Sprintf("%s %s %s", s.when, s.op, s.name) }

// verdict decides about a sync.
type verdict int

const (
	syncNow  verdict = iota
	syncNot          // reported as done, but never done
	syncLate         // reported as done, but done later
)

// lateness is the delay of a late sync.
const lateness = 30 * time.Millisecond

// disk is a memory disk whose syncs take time, and which may report a sync that it did not do.
type disk struct {
	vfs.FS
	mem   *vfs.MemFS
	power *power
	// judge decides about a sync of a file or directory by its path; nil: all are done.
	judge func(d *disk, name string, dir bool) verdict
	// omit decides about a sync by its places in the code; nil: all are done.
	omit func(places []string) bool
	// fail returns the error of a sync, by its path and its places in the code; it may be nil.
	fail atomic.Pointer[func(name string, places []string) error]
	// watch is called before and after every change, and in the middle of writes; it may be nil.
	watch atomic.Pointer[func(step)]
	// lag is the longest time of a raftlog sync. Without it an acknowledgement
	// that does not wait for the sync would still come after it.
	lag     time.Duration
	dropped atomic.Int64
	late    sync.WaitGroup
	// unlinked are the removed names that a power loss may bring back.
	unlinked unlinked
	places   seenSites
	writes   atomic.Int64
	// refuse returns the error of a write, by the path of its file; it may be nil.
	refuse atomic.Pointer[func(name string) error]

	mu      sync.Mutex
	named   map[string]bool // directories in which a checkpoint was renamed since their last sync
	held    chan struct{}   // raftlog syncs wait until it is closed; nil: they do not wait
	waiting chan struct{}   // receives a token when a sync waits
}

func newDisk(mem *vfs.MemFS, p *power) *disk {
	return &disk{FS: mem, mem: mem, power: p, named: map[string]bool{}, waiting: make(chan struct{}, 1)}
}

// isLog reports whether a path is in the raftlog's directory.
func isLog(name string) bool { return strings.HasPrefix(name, dataDir+"/raftlog/") }

func (d *disk) saw(o op, name string, w when) {
	if watch := d.watch.Load(); watch != nil {
		(*watch)(step{o, name, w})
	}
}

// step makes a change of the disk while the power is on.
func (d *disk) step(o op, name string, fn func() error) error {
	name = path.Clean(name)
	d.saw(o, name, before)
	err := func() error {
		d.power.mu.RLock()
		defer d.power.mu.RUnlock()
		err := fn()
		if err == nil && o != opRemove {
			d.unlinked.back(name)
		}
		return err
	}()
	d.saw(o, name, after)
	return err
}

// hold makes the raftlog's syncs wait until the returned function is called.
func (d *disk) hold() (release func()) {
	held := make(chan struct{})
	d.mu.Lock()
	d.held = held
	d.mu.Unlock()
	return sync.OnceFunc(func() {
		d.mu.Lock()
		d.held = nil
		d.mu.Unlock()
		close(held)
	})
}

// wait takes the time of a raftlog sync.
func (d *disk) wait(name string) {
	if !isLog(name) {
		return
	}
	d.mu.Lock()
	held := d.held
	d.mu.Unlock()
	if held != nil {
		select {
		case d.waiting <- struct{}{}:
		default:
		}
		<-held
	}
	if d.lag > 0 {
		time.Sleep(rand.N(d.lag))
	}
}

func (d *disk) Create(name string) (f vfs.File, err error) {
	err = d.step(opCreate, name, func() error { f, err = d.mem.Create(name); return err })
	return d.file(f, name, false), err
}

func (d *disk) OpenReadWrite(name string) (f vfs.File, err error) {
	err = d.step(opCreate, name, func() error { f, err = d.mem.OpenReadWrite(name); return err })
	return d.file(f, name, false), err
}

func (d *disk) Open(name string) (vfs.File, error) {
	f, err := d.mem.Open(name)
	return d.file(f, name, false), err
}

func (d *disk) OpenDir(name string) (vfs.File, error) {
	f, err := d.mem.OpenDir(name)
	return d.file(f, name, true), err
}

func (d *disk) Link(old, name string) error {
	return d.step(opLink, name, func() error { return d.mem.Link(old, name) })
}

func (d *disk) Remove(name string) error {
	return d.step(opRemove, name, func() error { return d.unlinked.gone(name, "", d.mem.Remove(name)) })
}

func (d *disk) RemoveAll(name string) error {
	return d.step(opRemove, name, func() error { return d.unlinked.gone(name, "", d.mem.RemoveAll(name)) })
}

func (d *disk) MkdirAll(name string, perm os.FileMode) error {
	return d.step(opMkdir, name, func() error { return d.mem.MkdirAll(name, perm) })
}

func (d *disk) Rename(old, name string) error {
	return d.step(opRename, name, func() error {
		if isCheckpoint(name) {
			d.mu.Lock()
			d.named[path.Dir(path.Clean(name))] = true
			d.mu.Unlock()
		}
		return d.unlinked.gone(old, name, d.mem.Rename(old, name))
	})
}

func (d *disk) Lock(name string) (c io.Closer, err error) {
	err = d.step(opCreate, name, func() error { c, err = d.mem.Lock(name); return err })
	return c, err
}

// GetDiskUsage reports a disk with enough room.
func (d *disk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: 1 << 40, TotalBytes: 1 << 41, UsedBytes: 1 << 40}, nil
}

func (d *disk) file(f vfs.File, name string, dir bool) vfs.File {
	if f == nil {
		return nil
	}
	return &file{File: f, d: d, name: path.Clean(name), dir: dir}
}

// namedCheckpoint reports, at a sync of dir, whether a checkpoint got its name there since the last sync.
func (d *disk) namedCheckpoint(dir string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	named := d.named[dir]
	delete(d.named, dir)
	return named
}

// file is an open file of a disk. It keeps the name under which it was opened.
type file struct {
	vfs.File
	d    *disk
	name string
	dir  bool
}

func (f *file) Write(p []byte) (int, error) {
	return f.write(p, true, func(p []byte, _ int) (int, error) { return f.File.Write(p) })
}

func (f *file) WriteAt(p []byte, off int64) (int, error) {
	return f.write(p, f.d.writes.Add(1)%2 == 0, func(p []byte, at int) (int, error) {
		return f.File.WriteAt(p, off+int64(at))
	})
}

// sector is the number of bytes that a disk writes in one step.
const sector = 512

// write makes a write. If a test watches, it makes two halves, either of which may come first.
func (f *file) write(p []byte, inOrder bool, do func(p []byte, at int) (int, error)) (int, error) {
	if refuse := f.d.refuse.Load(); refuse != nil {
		if err := (*refuse)(f.name); err != nil {
			return 0, err
		}
	}
	do = f.powered(do)
	if f.d.watch.Load() == nil || len(p) < 2 {
		return do(p, 0)
	}
	f.d.saw(opWrite, f.name, before)
	half := len(p) / 2
	if half > sector {
		half -= half % sector
	}
	parts := [2][2]int{{0, half}, {half, len(p)}}
	if !inOrder {
		parts[0], parts[1] = parts[1], parts[0]
	}
	n := 0
	for i, part := range parts {
		k, err := do(p[part[0]:part[1]], part[0])
		n += k
		if err != nil {
			return n, err
		}
		f.d.saw(opWrite, f.name, []when{torn, after}[i])
	}
	return n, nil
}

func (f *file) powered(do func([]byte, int) (int, error)) func([]byte, int) (int, error) {
	return func(p []byte, at int) (int, error) {
		f.d.power.mu.RLock()
		defer f.d.power.mu.RUnlock()
		return do(p, at)
	}
}

func (f *file) Sync() error     { return f.sync() }
func (f *file) SyncData() error { return f.sync() }

func (f *file) sync() error {
	d := f.d
	d.saw(opSync, f.name, before)
	v := syncNow
	if d.judge != nil {
		v = d.judge(d, f.name, f.dir)
	}
	here := d.places.here()
	if d.omit != nil && d.omit(here) {
		v = syncNot
	}
	if fail := d.fail.Load(); fail != nil {
		if err := (*fail)(f.name, here); err != nil {
			return err
		}
	}
	if v != syncNow {
		d.dropped.Add(1)
		if v == syncLate {
			d.late.Go(f.syncLater())
		}
		return nil
	}
	d.wait(f.name)
	err := func() error {
		d.power.mu.RLock()
		defer d.power.mu.RUnlock()
		if f.dir {
			d.unlinked.settle(f.name)
		}
		return f.File.Sync()
	}()
	d.saw(opSync, f.name, after)
	return err
}

// syncLater returns a sync of the same file that works after f was closed.
func (f *file) syncLater() func() {
	g, err := f.d.mem.Open(f.name)
	return func() {
		time.Sleep(lateness)
		if err != nil {
			return // the file was renamed meanwhile: it is never synced
		}
		f.d.power.mu.RLock()
		defer f.d.power.mu.RUnlock()
		_ = g.Sync()  // memory cannot fail
		_ = g.Close() // memory cannot fail
	}
}

// unlinked are the names that were removed from a directory since its last sync. MemFS's
// clone restores all of them, so a test would never see a removal that comes too early.
type unlinked struct {
	mu    sync.Mutex
	names map[string]string // each removed name, with its new name after a rename; "": removed
}

// gone records that a change removed name, unless the change failed with err, which it returns.
func (u *unlinked) gone(name, renamedTo string, err error) error {
	if err != nil {
		return err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.names == nil {
		u.names = map[string]string{}
	}
	if renamedTo != "" {
		renamedTo = path.Clean(renamedTo)
	}
	u.names[path.Clean(name)] = renamedTo
	return nil
}

// back records that a name exists again.
func (u *unlinked) back(name string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.names, path.Clean(name))
}

// settle records a sync of dir.
func (u *unlinked) settle(dir string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for name := range u.names {
		if path.Dir(name) == path.Clean(dir) {
			delete(u.names, name)
		}
	}
}

// strike removes percent of the names from a clone. A rename is one change: the old
// name is removed only if the new one exists.
func (u *unlinked) strike(mem *vfs.MemFS, percent int, rng *rand.Rand) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for name, to := range u.names {
		if rng.IntN(100) >= percent {
			continue
		}
		if _, err := mem.Stat(name); err != nil {
			continue
		}
		if to != "" {
			if _, err := mem.Stat(to); err != nil {
				continue
			}
		}
		if err := mem.RemoveAll(name); err != nil {
			panic(err)
		}
		if err := vfs.SyncDir(mem, path.Dir(name)); err != nil {
			panic(err)
		}
	}
}

// seenSites remembers the places in the code from which a disk was synced.
type seenSites struct {
	mu   sync.Mutex
	seen map[string]bool
}

// here returns the lines in internal/ that lead to the current sync, the innermost first.
func (p *seenSites) here() (lines []string) {
	var pcs [64]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(2, pcs[:])])
	for {
		f, more := frames.Next()
		if strings.HasPrefix(f.Function, "chronik/internal/") {
			_, file, _ := cutLast(f.File, "internal/")
			lines = append(lines, file+":"+strconv.Itoa(f.Line))
		}
		if !more {
			break
		}
	}
	p.add(lines)
	return lines
}

func (p *seenSites) add(lines []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.seen == nil {
		p.seen = map[string]bool{}
	}
	for _, l := range lines {
		p.seen[l] = true
	}
}

func (p *seenSites) all() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(maps.Keys(p.seen))
}

// cutLast is strings.Cut around the last sep.
func cutLast(s, sep string) (head, tail string, found bool) {
	if i := strings.LastIndex(s, sep); i >= 0 {
		return s[:i], s[i+len(sep):], true
	}
	return "", s, false
}

// isCheckpoint reports whether a path is a replica's checkpoint file.
func isCheckpoint(name string) bool { return path.Base(name) == "checkpoint" }
