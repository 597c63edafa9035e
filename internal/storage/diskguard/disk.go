// Package diskguard keeps a node alive whose disk is full. disk.go decides which writes are refused, space.go frees
// space, and remote.go removes the files of segments that are in the object store.
package diskguard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/metric"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
)

// Disk watches the free space below the data directory (correctness rule 31). The raftlog must always find room,
// because a failed write ends the node. Its active file has its room already. For the next file there is a ballast
// file, which the log has removed when the disk is full. Other uses of the disk wait meanwhile:
//
//	free ≥ reserve + in flight  records are accepted
//	free < 2 × reserve          short: the node frees space that it does not need (freeSpace)
//	free < reserve + in flight  clients' records are refused; reads, commits and elections go on. If this lasts, the
//	                            node's leaderships go to nodes that have room
//	free < reserve / 2          tight: entries from leaders are not accepted either, and committed records are not
//	                            applied. To the leader this node is a slow follower; it catches up when there is space.
//	                            Small entries pass: new leaders begin with one, and a new log start frees room
//	and the log's file nearly full, without ballast for the next
//	                            no entries are accepted in any Raft group; votes, which are small, go on
//
// In flight is twice the size of the requests that were accepted and not answered: they will be written to the log
// and to a segment. A timer reads the free space, and Full and Tight do, at most every fullEvery.
type Disk struct {
	fs      vfs.FS
	dir     string
	reserve uint64
	log     *slog.Logger
	full    atomic.Bool
	fullAt  atomic.Int64 // when full was set, nanoseconds
	tight   atomic.Bool
	looked  atomic.Int64 // time of the last read by Full or Tight, nanoseconds
	// memory counts the bytes of requests that were accepted and not answered.
	memory interface{ Used() int64 }
	free   atomic.Uint64
	total  atomic.Uint64
	used   atomic.Uint64
	// OnSpace is called when there is space again. It is set before others use the Disk.
	OnSpace func()
	mu      sync.Mutex
	// ballast is for the raftlog's next file. For checkpoints there is a smaller one: the files of removed records are
	// deleted only after a checkpoint, which needs some room itself.
	ballast, forCheckpoints ballast
}

// ballast is a file that keeps disk space free until it is needed. disk.mu guards has.
type ballast struct {
	name  string
	bytes uint64
	has   bool
}

const (
	ballastName            = "ballast"
	checkpointsBallastName = "ballast.checkpoints"

	diskInterval = 500 * time.Millisecond
	fullEvery    = 5 * time.Millisecond
	// staysFullAfter is the time after which a disk counts as full although requests in flight take the room.
	staysFullAfter = 2 * time.Second
)

// New derives the reserve from the most that the raftlog may need before old files are freed: two of its files.
// The ballast is one file and a little for the blocks of directories.
func New(fs vfs.FS, dir string, memory interface{ Used() int64 }, logFileBytes int64, log *slog.Logger) *Disk {
	d := &Disk{
		fs: fs, dir: dir, memory: memory, OnSpace: func() {}, reserve: 2 * uint64(logFileBytes), log: log,
		ballast:        ballast{name: ballastName, bytes: uint64(logFileBytes + logFileBytes/16)},
		forCheckpoints: ballast{name: checkpointsBallastName, bytes: uint64(logFileBytes / 8)},
	}
	for _, b := range d.ballasts() {
		if _, err := fs.Stat(path.Join(dir, b.name)); err == nil {
			d.make(b) // an existing ballast needs no new room, so this works on a full disk
		}
	}
	return d
}

func (d *Disk) ballasts() []*ballast { return []*ballast{&d.ballast, &d.forCheckpoints} }

// Reserve returns the bytes that are kept free for the raftlog.
func (d *Disk) Reserve() int64 { return int64(d.reserve) }

// Full reports whether clients' records are refused.
func (d *Disk) Full() bool {
	d.refresh()
	return d.full.Load()
}

// Short reports whether the node should free space that it does not need.
func (d *Disk) Short() bool { return d.free.Load() < 2*d.reserve }

// StaysFull reports whether clients' records will be refused until someone frees space. Requests in flight may fill the
// disk for a moment only.
func (d *Disk) StaysFull() bool {
	return d.full.Load() && (d.free.Load() < d.reserve ||
		time.Now().UnixNano()-d.fullAt.Load() >= int64(staysFullAfter))
}

// Tight reports whether the remaining space is reserved for the raftlog.
func (d *Disk) Tight() bool {
	d.refresh()
	return d.tight.Load()
}

func (d *Disk) refresh() {
	if at, now := d.looked.Load(), time.Now().UnixNano(); now-at >= int64(fullEvery) &&
		d.looked.CompareAndSwap(at, now) {
		if u, err := d.fs.GetDiskUsage(d.dir); err == nil {
			d.update(u)
		}
	}
}

// update sets full and tight by the free space. Each is cleared only at a somewhat higher value than it is set.
func (d *Disk) update(u vfs.DiskUsage) {
	free := u.AvailBytes
	d.free.Store(free)
	d.total.Store(u.TotalBytes)
	d.used.Store(u.UsedBytes)
	slack := d.reserve / 8
	switch {
	case free < d.reserve/2 && d.tight.CompareAndSwap(false, true):
		d.log.Error("disk tight: nothing is taken from leaders and nothing applied", "bytes", free, "reserve",
			d.reserve)
	case free >= d.reserve+slack && d.tight.CompareAndSwap(true, false):
		d.log.Info("disk has space again: leaders are followed", "bytes", free)
		d.OnSpace()
	}
	need := d.reserve + 2*uint64(max(0, d.memory.Used()))
	switch {
	case free < need && !d.full.Load():
		d.fullAt.Store(time.Now().UnixNano()) // before StaysFull reads it
		if d.full.CompareAndSwap(false, true) {
			d.log.Error("disk full: records are refused", "bytes", free, "reserve", need)
		}
	case free >= need+slack && d.full.CompareAndSwap(true, false):
		d.log.Info("disk has space again: records are accepted", "bytes", free)
		d.OnSpace()
	}
}

// Size returns the size of the file system and its free bytes, -1 if unknown.
func (d *Disk) Size() (total, free int64) {
	u, err := d.fs.GetDiskUsage(d.dir)
	if err != nil {
		return -1, -1
	}
	return int64(u.TotalBytes), int64(u.AvailBytes)
}

// nearlyFull is the part of the disk below which the free space is reported: a twentieth.
const nearlyFull = 20

// Report describes the disk for operators.
func (d *Disk) Report() *api.Disk {
	full := d.Full()
	free, total := d.free.Load(), d.total.Load()
	r := &api.Disk{
		SizeBytes: int64(total), FreeBytes: int64(free), UsedBytes: int64(d.used.Load()), State: api.DiskOK,
	}
	room := fmt.Sprintf("%d of %d MiB are free below %s", free>>20, total>>20, d.dir)
	switch {
	case full:
		r.State = api.DiskFull
		r.Problem = "the disk is full, and records are refused: " + room +
			"; free space, lower the topics' retention.ms, or delete a topic"
	case free < max(2*d.reserve, total/nearlyFull):
		r.State = api.DiskNearlyFull
		r.Problem = fmt.Sprintf("the disk is nearly full: %s; records are refused below %d MiB", room, d.reserve>>20)
	}
	return r
}

// Watch looks at the disk until ctx ends.
func (d *Disk) Watch(ctx context.Context) {
	d.Look()
	for range task.Every(ctx, diskInterval) {
		d.Look()
	}
}

// Look reads the free space and makes missing ballasts, if there is room.
func (d *Disk) Look() {
	u, err := d.fs.GetDiskUsage(d.dir)
	if err != nil {
		d.log.Warn("disk usage unknown", "err", err)
		return
	}
	d.update(u)
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, b := range d.ballasts() {
		if !b.has && u.AvailBytes >= d.reserve+2*b.bytes {
			d.make(b)
		}
	}
}

// make allocates a ballast's blocks; existing ones stay. The file's size would not show missing blocks, so an
// incomplete file is removed. The caller holds d.mu.
func (d *Disk) make(b *ballast) {
	name := path.Join(d.dir, b.name)
	f, err := d.fs.OpenReadWrite(name)
	if err == nil {
		err = errors.Join(f.Preallocate(0, int64(b.bytes)), f.Close())
		if err != nil {
			err = errors.Join(err, d.fs.Remove(name))
		}
	}
	if err != nil {
		d.log.Warn("ballast not made", "err", err)
		return
	}
	b.has = true
}

// MoveBallast makes the ballast the raftlog's next file, at this path. It returns false if there is none.
func (d *Disk) MoveBallast(to string) bool {
	return d.giveUp(&d.ballast, func(file string) error { return d.fs.Rename(file, to) })
}

// makeRoomForCheckpoint removes the other ballast if a checkpoint finds no room without it.
func (d *Disk) makeRoomForCheckpoint() {
	if u, err := d.fs.GetDiskUsage(d.dir); err == nil && u.AvailBytes < d.forCheckpoints.bytes {
		d.giveUp(&d.forCheckpoints, d.fs.Remove)
	}
}

// giveUp calls release with the path of a ballast, if there is one.
func (d *Disk) giveUp(b *ballast, release func(file string) error) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !b.has {
		return false
	}
	if err := release(path.Join(d.dir, b.name)); err != nil {
		d.log.Warn("ballast not given up", "file", b.name, "err", err)
		return false
	}
	b.has = false
	d.log.Warn("gave up the ballast", "file", b.name, "bytes", b.bytes)
	return true
}

// hasBallast reports whether the raftlog will find room for one more file.
func (d *Disk) hasBallast() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.ballast.has
}

// Refuse returns raftgroup's Options.DiskFull. A leader's own entries pass, except at the last stage: clients' records
// were refused before, and its other entries are small and may free room.
func (d *Disk) Refuse(log *raftlog.Log) func(spec raftgroup.Spec, own bool) bool {
	return func(spec raftgroup.Spec, own bool) bool {
		if !d.Tight() {
			return false
		}
		if spec.Kind == ident.KindPartition && !own {
			return true
		}
		st := log.Stats()
		return st.Spare == 0 && st.ActiveLeft < int64(d.reserve/8) && !d.hasBallast()
	}
}

// Collect writes the metrics of the disk.
func (d *Disk) Collect(ch chan<- prometheus.Metric) {
	metric.Gauge(ch, "chronik_broker_disk_free_bytes", "Free space below the data directory.", d.free.Load())
	metric.Gauge(ch, "chronik_broker_disk_size_bytes", "Size of the file system that has the data directory.",
		d.total.Load())
	metric.Gauge(ch, "chronik_broker_disk_full", "1 while records are refused because the disk is full.",
		metric.Bool(d.Full()))
}
