//go:build integration

package main

import (
	"errors"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"chronik/internal/base/vfs"
	"chronik/test/lib/check/offline"
)

// errPowerOff is the error that a killed node gets from its disk.
var errPowerOff = errors.New("the power is off")

// disk is a node's memory disk. Its contents outlive the node's runs.
type disk struct {
	w    *world
	node int

	mu   sync.Mutex
	mem  *vfs.MemFS
	runs *mount // the running node's mount; nil: none
	// serial changes when an empty disk replaces this one. An older copy keeps it, because it may lack nothing.
	serial int
	slow   int           // factor for the time of each operation; 0 and 1: normal
	hung   chan struct{} // every operation waits until it is closed; nil: the disk does not hang
	room   int64         // maximum size of all files; 0: enough
	fail   int           // the last of this many syncs fails; 0: none
	// mostFree is set during a fault that outlasts the others. Another program takes all further room that is freed.
	mostFree int64
	// byteTime is the time to read one byte. Reads take turns, and the last one ends at readsEnd.
	byteTime time.Duration
	readsEnd time.Time
	// spares reports whether an operation is free of slow and hung; nil: none is.
	spares func(op int, name string) bool
	// rotten: a sync has failed. The kernel treats the pages as written; only a restart shows the real contents.
	rotten bool
	// flipped: a bit of the disk was flipped, and the disk has not been replaced since.
	flipped bool
	// harmed: the disk has a flipped bit, has failed a sync or is an older copy, and has not been replaced since.
	harmed bool
	// aged: the disk is an older copy, and has not been replaced since.
	aged bool
	// agedFiles are the files of replicas that the last such copy had.
	agedFiles []string
	// former has the disks that an empty one has replaced.
	former []*replacedDisk

	// spoiled has the names of the files that have got bad sectors. Reads of the unreadable ones fail.
	spoiled    sync.Map
	unreadable []badBlock
}

// replacedDisk is a disk at the moment of its loss.
type replacedDisk struct {
	mem *vfs.MemFS
	// wasHarmed: an earlier fault may have taken bytes from it.
	wasHarmed bool
	// holdings are those that the count of copies has read, by topic.
	holdings map[string]offline.Holding
}

// mount is the disk as seen by one run of the node.
type mount struct {
	*vfs.MemFS
	d    *disk
	dead bool // under d.mu
	// open counts the open files, and lowered is their limit during a fault, or 0. Both are under d.mu.
	open, lowered int
	// removes is called before a file is removed.
	removes func(name string)
	// spend charges an operation to the node's processor.
	spend func(cost time.Duration, ofPartition bool)
}

// op numbers the operations of a disk for the trace.
const (
	opWrite = iota + 1
	opSync
	opName // create, link, rename, remove
	opRead
)

// times are the longest times of the operations.
var times = map[int]time.Duration{
	opWrite: 20 * time.Microsecond, opSync: 2 * time.Millisecond, opName: 50 * time.Microsecond,
}

// usualByteTime lets a disk read 1 GB/s. There is no page cache.
const usualByteTime = time.Nanosecond

// bytesRead counts the bytes that all nodes have read from their disks.
const bytesRead = "bytes read from disks"

func (d *disk) mount() *mount {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.runs = &mount{MemFS: d.mem, d: d}
	return d.runs
}

// cut ends the running node's use of the disk at once. percent of the unsynced data stays.
func (d *disk) cut(percent int) {
	rng := d.w.rand("crash")
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.runs != nil {
		d.runs.dead = true
		d.runs = nil
	}
	if d.rotten {
		percent, d.rotten = 0, false
	}
	d.mem = d.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng})
}

// unmount ends a stopped node's use of the disk; the page cache stays.
func (d *disk) unmount() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.runs != nil {
		d.runs.dead = true
		d.runs = nil
	}
	if d.rotten {
		d.mem, d.rotten = d.mem.CrashClone(vfs.CrashCloneCfg{}), false
	}
}

// durable returns the contents of the disk after a power loss now.
func (d *disk) durable() *vfs.MemFS {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mem.CrashClone(vfs.CrashCloneCfg{})
}

// durable returns the contents after a power loss now, or nil if the disk belongs to another run by now.
func (m *mount) durable() *vfs.MemFS {
	m.d.mu.Lock()
	defer m.d.mu.Unlock()
	if m.dead {
		return nil
	}
	return m.MemFS.CrashClone(vfs.CrashCloneCfg{})
}

// put replaces the disk's bytes.
func (d *disk) put(mem *vfs.MemFS) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mem, d.unreadable = mem, nil
}

// wipe leaves an empty disk.
func (d *disk) wipe() {
	old := d.files()
	d.put(newMem())
	d.mu.Lock()
	defer d.mu.Unlock()
	if old != nil {
		d.former = append(d.former, &replacedDisk{old, d.flipped || d.harmed, map[string]offline.Holding{}})
	}
	d.serial++
	d.flipped, d.harmed, d.aged = false, false, false
}

func (d *disk) replaced() []*replacedDisk {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.former
}

func (d *disk) flip() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.flipped, d.harmed = true, true
}

// forget is flip for corruption that must cost no replica.
func (d *disk) forget() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.flipped = true
}

func (d *disk) harm() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.harmed = true
}

func (d *disk) age() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.aged, d.harmed, d.agedFiles = true, true, nil
	walk(d.mem, "data/replicas", func(name string) { d.agedFiles = append(d.agedFiles, name) })
}

// isNewFor reports whether the disk began without bytes of a group: it was empty, or a copy from before the group's
// first durable file.
func (d *disk) isNewFor(groupKey string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	isOfGroup := func(name string) bool { return strings.HasPrefix(name, "data/replicas/"+groupKey+".") }
	return d.serial > 1 || (d.aged && !slices.ContainsFunc(d.agedFiles, isOfGroup))
}

// mayForget reports whether a fault has taken durable bytes from the disk.
func (d *disk) mayForget() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.flipped || d.aged
}

func (d *disk) isFlipped() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.flipped
}

func (d *disk) setHung(on bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case on && d.hung == nil:
		d.hung = make(chan struct{})
	case !on && d.hung != nil:
		close(d.hung)
		d.hung = nil
	}
}

func (d *disk) setSlow(times int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.slow = times
}

func (d *disk) setByteTime(t time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.byteTime = t
}

// queueRead returns the time until a read of n bytes has ended.
func (d *disk) queueRead(n, slow int) time.Duration {
	d.w.count(bytesRead, int64(n))
	d.mu.Lock()
	defer d.mu.Unlock()
	wait := max(0, time.Until(d.readsEnd)) + time.Duration(n*slow)*d.byteTime
	d.readsEnd = time.Now().Add(wait)
	return wait
}

func (d *disk) setSpares(spares func(op int, name string) bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.spares = spares
}

// setRoom leaves that many bytes free; 0 leaves enough.
func (d *disk) setRoom(free int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mostFree == 0 {
		d.leave(free)
	}
}

// fill is setRoom with mostFree. Only another call of fill ends it.
func (d *disk) fill(free int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mostFree = free
	d.leave(free)
}

// leave and free need d.mu.
func (d *disk) leave(free int64) {
	d.room = 0
	if free > 0 {
		d.room = used(d.mem, "data") + free
	}
}

// free returns the free bytes of a disk that has not enough room.
func (d *disk) free() int64 {
	u := used(d.mem, "data")
	if d.mostFree > 0 {
		d.room = min(d.room, u+d.mostFree)
	}
	return d.room - u
}

// hasLessThan reports whether fewer bytes are free.
func (d *disk) hasLessThan(free int64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.room > 0 && d.free() < free
}

// enter begins every operation: it takes the operation's time, and waits while the disk hangs.
func (m *mount) enter(op int, name string, n int) error {
	m.spend(fileCosts[op], isOfPartition(name))
	d := m.d
	d.mu.Lock()
	dead, hung, slow := m.dead, d.hung, max(1, d.slow)
	if d.spares != nil && d.spares(op, name) {
		hung, slow = nil, 1
	}
	d.mu.Unlock()
	if dead {
		return errPowerOff
	}
	if limit := times[op]; limit > 0 {
		time.Sleep(time.Duration(slow) * time.Duration(1+d.w.rand("disk").Int64N(int64(limit))))
	}
	if op == opRead && n > 0 {
		time.Sleep(d.queueRead(n, slow))
	}
	if hung != nil {
		<-hung
	}
	d.mu.Lock()
	dead = m.dead
	d.mu.Unlock()
	if dead {
		return errPowerOff
	}
	d.w.trace.disk(d.node, op, n)
	return nil
}

// used returns the size of all files below dir.
func used(fs *vfs.MemFS, dir string) (n int64) {
	names, err := fs.List(dir)
	if err != nil {
		return 0
	}
	for _, name := range names {
		p := path.Join(dir, name)
		st, err := fs.Stat(p)
		switch {
		case err != nil:
		case st.IsDir():
			n += used(fs, p)
		default:
			n += st.Size()
		}
	}
	return n
}

func (m *mount) name(name string, fn func() error) error {
	if err := m.enter(opName, name, 0); err != nil {
		return err
	}
	return fn()
}

func (m *mount) Create(name string) (vfs.File, error) {
	return m.openWith(m.MemFS.Create, opName, name)
}

func (m *mount) OpenReadWrite(name string) (vfs.File, error) {
	return m.openWith(m.MemFS.OpenReadWrite, opName, name)
}

func (m *mount) Open(name string) (vfs.File, error) { return m.openWith(m.MemFS.Open, opRead, name) }

func (m *mount) OpenDir(name string) (vfs.File, error) {
	return m.openWith(m.MemFS.OpenDir, opRead, name)
}

func (m *mount) openWith(open func(string) (vfs.File, error), op int, name string) (vfs.File, error) {
	if err := m.enter(op, name, 0); err != nil {
		return nil, err
	}
	if err := m.takeDescriptor(name); err != nil {
		return nil, err
	}
	f, err := open(name)
	if err != nil {
		m.closeDescriptor()
		return nil, err
	}
	return &file{File: f, m: m, name: name}, nil
}

func (m *mount) Link(old, name string) error {
	return m.name(name, func() error { return m.MemFS.Link(old, name) })
}

func (m *mount) Remove(name string) error {
	return m.name(name, func() error {
		m.removes(name)
		return m.MemFS.Remove(name)
	})
}

func (m *mount) RemoveAll(name string) error {
	return m.name(name, func() error { return m.MemFS.RemoveAll(name) })
}

func (m *mount) MkdirAll(name string, perm os.FileMode) error {
	return m.name(name, func() error { return m.MemFS.MkdirAll(name, perm) })
}

func (m *mount) Rename(old, name string) error {
	return m.name(name, func() error { return m.MemFS.Rename(old, name) })
}

// Lock belongs to the run: a killed process holds no lock.
func (m *mount) Lock(string) (io.Closer, error) { return io.NopCloser(strings.NewReader("")), nil }

func (m *mount) GetDiskUsage(string) (vfs.DiskUsage, error) {
	m.d.mu.Lock()
	defer m.d.mu.Unlock()
	if m.d.room == 0 {
		return vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 40}, nil
	}
	free := m.d.free()
	return vfs.DiskUsage{TotalBytes: uint64(m.d.room), UsedBytes: uint64(m.d.room - free), AvailBytes: uint64(max(0, free))}, nil
}

type file struct {
	vfs.File
	m    *mount
	name string
	pos  int64 // of Read
	// failed: a sync has failed. The state of its data stays unknown, and no later sync reports it.
	failed atomic.Bool
	closed atomic.Bool
}

func (f *file) Write(p []byte) (int, error) {
	if err := f.room(int64(len(p))); err != nil {
		return 0, err
	}
	return f.File.Write(p)
}

func (f *file) WriteAt(p []byte, off int64) (int, error) {
	st, err := f.Stat()
	if err != nil {
		return 0, err
	}
	if err := f.room(max(0, off+int64(len(p))-st.Size())); err != nil {
		return 0, err
	}
	if !f.m.d.remap(st.Sys(), int(off), len(p)) {
		f.m.d.w.count("writes failed at an unreadable block", 1)
		return 0, &os.PathError{Op: "write", Path: f.name, Err: syscall.EIO}
	}
	return f.File.WriteAt(p, off)
}

func (f *file) room(grow int64) error {
	if err := f.m.enter(opWrite, f.name, int(grow)); err != nil {
		return err
	}
	if grow > 0 && f.m.d.hasLessThan(grow) {
		return &os.PathError{Op: "write", Path: f.name, Err: syscall.ENOSPC}
	}
	return nil
}

// Preallocate uses up the room, as on a real disk.
func (f *file) Preallocate(off, length int64) error {
	if !strings.HasPrefix(path.Base(f.name), "ballast") {
		return f.File.Preallocate(off, length)
	}
	_, err := f.WriteAt(make([]byte, length), off)
	return err
}

// read takes the time for the bytes that the file has. It fails at the first unit with an unreadable block.
func (f *file) read(p []byte, off int64, unit int) (int, error) {
	st, err := f.Stat()
	if err != nil {
		return 0, err
	}
	size := int(min(int64(len(p)), max(0, st.Size()-off)))
	if err := f.m.enter(opRead, f.name, size); err != nil {
		return 0, err
	}

	if n := f.m.d.readable(st.Sys(), int(off), size, unit); n < size {
		f.m.d.w.count("reads failed at an unreadable block", 1)
		n, _ = f.File.ReadAt(p[:n], off)
		return n, &os.PathError{Op: "read", Path: f.name, Err: syscall.EIO}
	}
	return f.File.ReadAt(p, off)
}

func (f *file) ReadAt(p []byte, off int64) (int, error) { return f.read(p, off, folioBytes) }

// ReadDirect implements vfs.DirectReader.
func (f *file) ReadDirect(p []byte, off int64) (int, error) { return f.read(p, off, vfs.BlockBytes) }

func (f *file) Read(p []byte) (int, error) {
	n, err := f.ReadAt(p, f.pos)
	f.pos += int64(n)
	if n > 0 {
		err = nil // the next call has it
	}
	return n, err
}

// measuringFile is the file with which a node times its disk. It has no data, so a failed sync there would test nothing.
const measuringFile = "probe.tmp"

func (f *file) sync() error {
	if err := f.m.enter(opSync, f.name, 0); err != nil {
		return err
	}
	if f.failed.Load() {
		f.m.d.w.fail("no fsync is tried again", "node %d: %s is synced once more after a sync of it has failed",
			f.m.d.node, f.name)
	}
	if path.Base(f.name) != measuringFile && f.m.d.fails() {
		f.failed.Store(true)
		f.m.d.harm()
		f.m.d.w.count("syncs failed", 1)
		return &os.PathError{Op: "sync", Path: f.name, Err: syscall.EIO}
	}
	return f.File.Sync()
}

// fails reports whether this sync is the one that fails.
func (d *disk) fails() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fail == 0 {
		return false
	}
	d.fail--
	d.rotten = d.rotten || d.fail == 0
	return d.fail == 0
}

// setFail makes the nth sync from now fail; 0: none.
func (d *disk) setFail(n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fail = n
}

func (f *file) Sync() error     { return f.sync() }
func (f *file) SyncData() error { return f.sync() }

func newMem() *vfs.MemFS { return vfs.NewCrashableMem() }

func (d *disk) number() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.serial
}

func (d *disk) files() *vfs.MemFS {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mem
}
