// Package diskguard keeps a node alive whose disk is full. disk.go decides which writes are refused, volume.go and
// speculative.go find out how much room there is, space.go frees space, and remote.go removes the files of segments
// that are in the object store.
package diskguard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/base/metric"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
)

// Disk watches the free space below the data directory (correctness rule 31). The raftlog should always find room,
// because all groups wait for it. Its active file has its room already. For the next file there is a ballast
// file, which the log has removed when the disk is full. Other uses of the disk wait meanwhile:
//
//	free ≥ reserve + in flight  records are accepted
//	free < 2 × reserve          short: the node frees space that it does not need (freeSpace)
//	free < reserve + in flight  clients' records are refused; reads, commits and elections go on. If this lasts, the
//	                            node's leaderships go to nodes that have room
//	free < reserve / 2          tight: entries from leaders are not accepted either, and committed records are not
//	                            applied. To the leader this node is a slow follower; it catches up when there is space.
//	                            Small entries pass: new leaders begin with one, and a new log start frees room.
//	                            So do the last records of a leader that has no majority without this node
//	and the log's file nearly full, without ballast for the next
//	                            no entries are accepted in any Raft group; votes, which are small, go on
//
// In flight is twice the size of the requests that were accepted and not answered: they will be written to the log
// and to a segment. A timer reads the free space, and Full and Tight do, at most every fullEvery.
//
// Free is volume.room, which also covers the inodes, and limits that only a failed write shows.
//
// If the raftlog has a disk of its own, its ballast lies there, and the disk with less free space counts.
type Disk struct {
	fs vfs.FS
	// data and raftlog are the same if the log is in the data directory.
	data, raftlog *volume

	reserve uint64
	log     *slog.Logger
	full    atomic.Bool
	fullAt  atomic.Int64 // when full was set, nanoseconds
	tight   atomic.Bool
	looked  atomic.Int64 // time of the last read by Full or Tight, nanoseconds
	// hadRoom is set once a look has found the disk not full. Until then, it may have been full before the start.
	hadRoom atomic.Bool
	// memory counts the bytes of requests that were accepted and not answered.
	memory interface{ Used() int64 }
	// OnSpace is called when there is space again. It is set before others use the Disk.
	OnSpace func()
	// WriteFailed reports whether a write has found no space since the last call. It is set before others use the Disk.
	WriteFailed func() bool

	mu sync.Mutex
	// ballast is for the raftlog's next file. For checkpoints there is a smaller one: the files of removed records are
	// deleted only after a checkpoint, which needs some room itself.
	ballast, forCheckpoints ballast
}

// ballast is a file that keeps disk space free until it is needed. disk.mu guards has.
type ballast struct {
	on    *volume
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
// logDir is raftlog.dir, or dir again.
func New(fs vfs.FS, dir, logDir string, memory interface{ Used() int64 }, logFileBytes int64, log *slog.Logger) *Disk {
	d := &Disk{fs: fs, memory: memory, OnSpace: func() {}, reserve: 2 * uint64(logFileBytes), log: log}
	d.WriteFailed = func() bool { return false }
	d.data = &volume{dir: dir, reserve: d.reserve}
	d.raftlog = d.data
	if logDir != dir {
		d.raftlog = &volume{dir: logDir, reserve: d.reserve}
		_ = fs.Remove(path.Join(dir, ballastName)) // one from before the log was moved only takes space
	}
	d.ballast = ballast{on: d.raftlog, name: ballastName, bytes: uint64(logFileBytes + logFileBytes/16)}
	d.forCheckpoints = ballast{on: d.data, name: checkpointsBallastName, bytes: uint64(logFileBytes / 8)}
	for _, b := range d.ballasts() {
		if _, err := fs.Stat(path.Join(b.on.dir, b.name)); err == nil {
			// An existing ballast needs no new room, so this works on a full disk. The job reports an error.
			_ = d.make(b)
		}
	}
	return d
}

func (d *Disk) ballasts() []*ballast { return []*ballast{&d.ballast, &d.forCheckpoints} }

// fullest returns the volume with the least free space.
func (d *Disk) fullest() *volume {
	if d.raftlog.room() < d.data.room() {
		return d.raftlog
	}
	return d.data
}

// Reserve returns the bytes that are kept free for the raftlog.
func (d *Disk) Reserve() int64 { return int64(d.reserve) }

// Full reports whether clients' records are refused.
func (d *Disk) Full() bool {
	d.refresh()
	return d.full.Load()
}

// Short reports whether the node should free space that it does not need.
func (d *Disk) Short() bool { return d.fullest().room() < 2*d.reserve }

// StaysFull reports whether clients' records will be refused until someone frees space. Requests in flight may fill the
// disk for a moment only.
func (d *Disk) StaysFull() bool {
	return d.full.Load() && (d.fullest().room() < d.reserve ||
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
		_ = d.update() // Look reports the error
	}
}

// update reads the free space, and sets full and tight. Each is cleared only at a somewhat higher value than it is set.
func (d *Disk) update() error {
	err := d.data.read(d.fs)
	if err == nil && d.raftlog != d.data {
		err = d.raftlog.read(d.fs)
	}
	if err != nil {
		return err
	}
	v := d.fullest()
	free, slack := v.room(), d.reserve/8
	switch {
	case free < d.reserve/2 && d.tight.CompareAndSwap(false, true):
		d.log.Error("disk tight: nothing is taken from leaders and nothing applied", "cause", string(v.cause()),
			"bytes", v.free.Load(), "reserve", d.reserve, "dir", v.dir)
	case free >= d.reserve+slack && d.tight.CompareAndSwap(true, false):
		d.log.Info("disk has space again: leaders are followed", "bytes", free)
		d.OnSpace()
	}
	need := d.reserve + 2*uint64(max(0, d.memory.Used()))
	switch {
	case free < need && !d.full.Load():
		d.fullAt.Store(time.Now().UnixNano()) // before StaysFull reads it
		if d.full.CompareAndSwap(false, true) {
			d.log.Error("disk full: records are refused", "cause", string(v.cause()), "bytes", v.free.Load(),
				"reserve", need, "dir", v.dir)
		}
	case free >= need+slack && d.full.CompareAndSwap(true, false):
		d.log.Info("disk has space again: records are accepted", "bytes", free)
		d.OnSpace()
	}
	if !d.full.Load() {
		d.hadRoom.Store(true)
	}
	return nil
}

// Size returns the size of the file system and its free bytes, -1 if unknown.
func (d *Disk) Size() (total, free int64) {
	u, err := d.fs.GetDiskUsage(d.data.dir)
	if err != nil {
		return -1, -1
	}
	return int64(u.TotalBytes), int64(u.AvailBytes)
}

// Report describes the disk for operators. The sizes are those of the data directory.
func (d *Disk) Report() *api.Disk {
	full := d.Full()
	r := &api.Disk{
		SizeBytes: int64(d.data.total.Load()), FreeBytes: int64(d.data.free.Load()),
		UsedBytes: int64(d.data.used.Load()), State: api.DiskOK,
	}

	v := d.fullest()
	if !full && d.data.isNearlyFull() {
		v = d.data
	} else if !full {
		v = d.raftlog
	}
	disk := "the disk"
	if v != d.data {
		disk = "the disk of the raftlog"
	}

	left, limit := v.describe()
	switch {
	case full:
		r.State, r.FullSince = api.DiskFull, api.OnsetAt(time.Unix(0, d.fullAt.Load()))
		r.FullSince.OrEarlier = !d.hadRoom.Load()
		r.Problem = disk + " is full, and records are refused: " + left + "; " + d.remedy(v)
	case v.isNearlyFull():
		r.State = api.DiskNearlyFull
		r.Problem = fmt.Sprintf("%s is nearly full: %s; records are refused below %s", disk, left, limit)
	}
	return r
}

// remedy says what helps a full volume.
func (d *Disk) remedy(v *volume) string {
	switch cause := v.cause(); {
	case cause == causeQuota:
		return "raise the quota of bytes or inodes, or remove other files that count against it"
	case cause == causeRefusal:
		return "check the file system, for example the space for metadata on btrfs, or enlarge it"
	case cause == causeInodes || v != d.data:
		return "remove other files from it, or enlarge it"
	}
	return "free space, lower the topics' retention.ms, or delete a topic"
}

// Job returns the job that looks at the disk.
func (d *Disk) Job() jobs.Job {
	return jobs.Job{
		Name: "watch-disk", Every: diskInterval, Severity: jobs.Minor,
		Failure: "the node is not prepared for a full disk",
		Advice:  "check the file systems of node.data_dir and raftlog.dir",
		Do:      func(context.Context) error { return d.Look() },
	}
}

// Look reads the free space and makes missing ballasts, if there is room.
func (d *Disk) Look() (failed error) {
	if err := d.update(); err != nil {
		return fmt.Errorf("disk usage unknown: %w", err)
	}
	failed = d.probe()

	d.mu.Lock()
	defer d.mu.Unlock()
	for _, b := range d.ballasts() {
		if !b.has && b.on.room() >= d.reserve+2*b.bytes {
			failed = errors.Join(failed, d.make(b))
		}
	}
	return failed
}

// probe tests the volumes after a failed write, and for as long as they refuse. One failure alone proves little: it may
// be that of a large snapshot.
func (d *Disk) probe() (err error) {
	suspected := d.WriteFailed()
	for _, v := range slices.Compact([]*volume{d.data, d.raftlog}) {
		if suspected {
			v.reclaim(d.fs)
		}
		if suspected || v.refusal.Load() != nil {
			err = errors.Join(err, v.probe(d.fs), d.update())
		}
	}
	return err
}

// make allocates a ballast's blocks; existing ones stay. The file's size would not show missing blocks, so an
// incomplete file is removed. The caller holds d.mu.
func (d *Disk) make(b *ballast) error {
	name := path.Join(b.on.dir, b.name)
	f, err := d.fs.OpenReadWrite(name)
	if err == nil {
		vfs.WriteInPlace(f) // it may become a file of the raftlog
		err = errors.Join(allocate(f, int64(b.bytes)), f.Close())
		if err != nil {
			err = errors.Join(err, d.fs.Remove(name))
		}
	}
	if err != nil {
		return fmt.Errorf("ballast not made: %w", err)
	}
	b.has = true
	return nil
}

// allocate takes room for the first n bytes of a file. If the file system cannot reserve room, it writes zeros.
func allocate(f vfs.File, n int64) error {
	if err := f.Preallocate(0, n); !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	st, err := f.Stat()
	if err != nil {
		return err
	}
	return writeZeros(f, st.Size(), n)
}

func writeZeros(f vfs.File, from, to int64) (err error) {
	zeros := make([]byte, 1<<20)
	for at := from; at < to && err == nil; at += int64(len(zeros)) {
		_, err = f.WriteAt(zeros[:min(to-at, int64(len(zeros)))], at)
	}
	return err
}

// MoveBallast makes the ballast the raftlog's next file, at this path. It returns false if there is none.
func (d *Disk) MoveBallast(to string) bool {
	return d.giveUp(&d.ballast, func(file string) error { return d.fs.Rename(file, to) })
}

// makeRoomForCheckpoint removes the other ballast if a checkpoint finds no room without it.
func (d *Disk) makeRoomForCheckpoint() {
	if d.data.read(d.fs) == nil && d.data.room() < d.forCheckpoints.bytes {
		d.giveUp(&d.forCheckpoints, d.fs.Remove)
	}
}

// MakeRoomForStart removes the smaller ballast of a data directory. It returns false if there is none.
func MakeRoomForStart(fs vfs.FS, dir string) bool {
	return fs.Remove(path.Join(dir, checkpointsBallastName)) == nil
}

// giveUp calls release with the path of a ballast, if there is one.
func (d *Disk) giveUp(b *ballast, release func(file string) error) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !b.has {
		return false
	}
	if err := release(path.Join(b.on.dir, b.name)); err != nil {
		d.log.Warn("ballast not freed", "file", b.name, "err", err)
		return false
	}
	b.has = false
	d.log.Warn("freed the ballast", "file", b.name, "bytes", b.bytes)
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
func (d *Disk) Refuse(log *raftlog.Log) func(raftgroup.Spec, raftgroup.Urgency) bool {
	return func(spec raftgroup.Spec, urgency raftgroup.Urgency) bool {
		if !d.Tight() {
			return false
		}

		kept := int64(d.reserve / 8) // for votes
		switch {
		case spec.Kind != ident.KindPartition || urgency == raftgroup.Proposed:
		case urgency == raftgroup.Needed:
			kept *= 2 // also for the metadata, which can delete the topic
		default:
			return true
		}
		st := log.Stats()
		return st.Spare == 0 && st.ActiveLeft < kept && !d.hasBallast()
	}
}

// Collect writes the metrics of the disk.
func (d *Disk) Collect(ch chan<- prometheus.Metric) {
	metric.Gauge(ch, "chronik_broker_disk_free_bytes", "Free space below the data directory.", d.data.free.Load())
	metric.Gauge(ch, "chronik_broker_disk_size_bytes", "Size of the file system that has the data directory.",
		d.data.total.Load())
	metric.Gauge(ch, "chronik_raftlog_disk_free_bytes", "Free space on the file system that has the Raft log.",
		d.raftlog.free.Load())
	metric.Gauge(ch, "chronik_raftlog_disk_size_bytes", "Size of the file system that has the Raft log.",
		d.raftlog.total.Load())
	metric.Gauge(ch, "chronik_broker_disk_full", "1 while records are refused because the disk is full.",
		metric.Bool(d.Full()))
}
