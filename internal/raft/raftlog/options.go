package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
)

// Errors of this package. All may be wrapped with a place.
var (
	// ErrMissing: the directory holds no log although one is expected. The data directory is lost (correctness rule 9).
	ErrMissing = errors.New("raftlog: no log here")
	// ErrForeign: the log belongs to another data directory.
	ErrForeign = errors.New("raftlog: log of another data directory")
	// ErrCorrupt: bytes that were durable once have changed. See CorruptError.
	ErrCorrupt = errors.New("raftlog: corrupt")
	// ErrFailed: a write or sync failed. The log accepts no more records and the node must stop.
	ErrFailed = errors.New("raftlog: failed")
	// ErrNoSpace: an ErrFailed whose reason is a full disk or quota. With Options.StopWaiting, it is only the error
	// of a sync, of Open, or of a wait that was ended.
	ErrNoSpace = errors.New("raftlog: no space left")
	// ErrClosed: the log was closed.
	ErrClosed = errors.New("raftlog: closed")
	// ErrCompacted: the index lies before the first one kept.
	ErrCompacted = errors.New("raftlog: compacted")
	// ErrUnavailable: the index lies after the last one.
	ErrUnavailable = errors.New("raftlog: unavailable")
	// ErrUnknownReplica: no live creation record names the replica.
	ErrUnknownReplica = errors.New("raftlog: unknown replica")
	// ErrExists: the replica was created before.
	ErrExists = errors.New("raftlog: replica exists")
	// ErrQuarantined: records of the replica are corrupt; it can only be removed.
	ErrQuarantined = errors.New("raftlog: replica quarantined")
	// ErrTooLarge: the record does not fit in a frame, or its Info or blob is over its limit.
	ErrTooLarge = errors.New("raftlog: record too large")
)

// CorruptError is the place where durable bytes have changed. It is an ErrCorrupt.
type CorruptError struct {
	File   string
	Offset int64
	What   string
}

// Error implements error.
func (e *CorruptError) Error() string {
	return fmt.Sprintf("raftlog: corrupt: %s at byte %d: %s", e.File, e.Offset, e.What)
}

// Is makes errors.Is(err, ErrCorrupt) true.
func (e *CorruptError) Is(target error) bool { return target == ErrCorrupt }

// Limits of single records.
const (
	// MaxInfoBytes bounds Creation.Info and Install.Info.
	MaxInfoBytes = 64 << 10
	// MaxNodeBytes bounds the node blob.
	MaxNodeBytes = 1 << 20
)

// Defaults of Options. The size of a file does not grow with the machine, because even an idle node allocates such
// files, keeps room for two, and reads a whole one after a crash.
const (
	defaultMaxBytes   = 512 << 20
	defaultFileBytes  = 64 << 20
	defaultCacheBytes = 32 << 20
	minFileBytes      = 64 << 10
)

// Options configure a log.
type Options struct {
	FS  vfs.FS
	Dir string
	// Root is the data directory, below which the files of places are. "" means the parent of Dir.
	Root string
	// DirectoryID must be the one with which the log was created.
	DirectoryID ident.DirectoryID
	// Create makes a new log if Dir holds none; without it that is ErrMissing.
	Create bool
	// HasPeers: other nodes can supply what the log has lost. Open then goes on behind a hole, but it needs the file
	// "progress", because the terms of the others count. Without peers it is the other way round.
	HasPeers bool
	// MaxBytes is the limit for all files together, as far as Trim calls allow it.
	MaxBytes int64
	// FileBytes is the size of one file. The log lowers it to a quarter of MaxBytes (see the function
	// FileBytes). A frame that needs more gets a larger file.
	FileBytes int64
	// CacheBytes bounds the payloads of recent entries kept in memory, all replicas together.
	CacheBytes int64
	// UseReserve, if set, is called when the disk has no room for the next file. It renames a file that has FileBytes
	// allocated to path, or returns false if there is none. The log uses the file itself, because another program
	// could take any space that is freed. It is called on the sync loop.
	UseReserve func(path string) bool
	// StopWaiting, if set, makes the log wait for disk space until it is closed, or until Close. Without it, a full
	// disk is an error at once, which is what a command such as a restore needs.
	StopWaiting <-chan struct{}
	// WriteOnce lets the log use Append.Places. Without it, all new entries are stored whole.
	WriteOnce bool
	// LeastRun is the size of the smallest run whose places the log uses. A run is an entry, or several that wait
	// together and follow each other in their file.
	LeastRun int64
	// Crowded, if set, reports whether only the log's reserve is left on the disk. Then no entry gets its place.
	Crowded func() bool
	// OnCorruption, if set, is called once for each file with corruption. It must not block.
	OnCorruption func(error)
	// StepTime, if set, replaces the time for which heavy appends may occupy the disk at a time, also without light
	// ones (steps.go). It is for tests.
	StepTime time.Duration
	// LeastStep is the size of the smallest such step, in whole blocks; 0 means 256 KiB.
	LeastStep int64
	Logger    *slog.Logger

	// copiers is the number of goroutines that may fill a batch; 0 means defaultCopiers.
	copiers int
	// shortBytes is the size up to which a log does not count as sparse; 0 means half of defaultMaxBytes.
	shortBytes int64
}

// frameBytes bounds the entries of a frame that has more than one. Reading an entry reads its whole frame, so a
// follower that receives a large append in parts would cost the whole frame each time. A frame takes at most a quarter
// of a file, so that little of a file stays empty.
func (o *Options) frameBytes() int64 { return min(maxRead, o.FileBytes/4) }

func (o Options) withDefaults() Options {
	o.FS = cmp.Or(o.FS, vfs.Default)
	if o.MaxBytes <= 0 {
		o.MaxBytes = defaultMaxBytes
	}
	if o.FileBytes <= 0 {
		o.FileBytes = defaultFileBytes
	}
	o.FileBytes = FileBytes(o.MaxBytes, o.FileBytes)
	if o.CacheBytes <= 0 {
		o.CacheBytes = defaultCacheBytes
	}
	if o.Crowded == nil {
		o.Crowded = func() bool { return false }
	}
	if o.LeastStep < vfs.BlockBytes {
		o.LeastStep = defaultLeastStep
	}
	o.copiers = cmp.Or(o.copiers, defaultCopiers())
	o.shortBytes = cmp.Or(o.shortBytes, defaultMaxBytes/2)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	return o
}

// FileBytes returns the size of the files of a log with these Options: fileBytes, lowered to a quarter of maxBytes,
// because the log frees space by whole files. It is at least 64 KiB, and whole blocks.
func FileBytes(maxBytes, fileBytes int64) int64 {
	return max(min(fileBytes, maxBytes/4, maxFileBytes/2), minFileBytes) &^ (vfs.BlockBytes - 1)
}

// Recovery describes the log as Open found it.
type Recovery struct {
	// Created: the log is new.
	Created bool
	// Files is how many files the log had, Scanned how many of them had to be read frame by frame.
	Files, Scanned int
	// LastLSN is the last frame that is known to have been durable. The log has it, unless Loss is set.
	LastLSN uint64
	// Loss says which durable frames are missing, if their owners are unknown. All replicas then have a View.Doubt.
	Loss error
	// TornFile and TornAt: where the torn end began; "" if there was none.
	// TornFrames counts the intact frames behind it that were dropped too.
	TornFile   string
	TornAt     int64
	TornFrames int
	// Quarantined are the replicas with corrupt records, by id.
	Quarantined []Corruption
	Took        time.Duration
}

// Corruption names a replica that cannot be trusted any more: a record of it that was
// durable is unreadable. Group is 0 if unknown.
type Corruption struct {
	Replica ident.ReplicaID
	Group   ident.RaftGroupID
	Err     error
}

// fsyncBuckets counts the buckets of Stats.FsyncBuckets.
const fsyncBuckets = 18

// Stats are the log's counters since Open and its sizes now.
type Stats struct {
	// ActiveLeft is how many more bytes the active file has room for.
	ActiveLeft int64
	// LiveBytes is the size of live entries, TotalBytes the size of all files on disk, spare ones included.
	LiveBytes, TotalBytes int64
	// Files counts those of the log, Spare those waiting for reuse.
	Files, Spare int
	// Batches = successful fdatasyncs of appended frames.
	Batches, Frames, Entries, Bytes uint64
	// MaxBatchFrames is the largest batch so far.
	MaxBatchFrames uint64
	// FsyncBuckets counts fdatasyncs by duration: bucket i those of at most 32 µs << i, the last all others.
	FsyncBuckets [fsyncBuckets]uint64
	FsyncTotal   time.Duration
	// FastestWrite is the shortest write with its sync. SlowWrites is the total time of those that took much longer, in
	// the sync loop and the data loop together.
	FastestWrite, SlowWrites time.Duration
	// Rolls counts files begun, Recycled those of them that reused an old file.
	Rolls, Recycled uint64
	// RelocatedFrames counts the frames rewritten to free old files.
	RelocatedFrames uint64
	// PlacedBytes counts the blocks that were written to their places, and PlacedSyncs the syncs of their files.
	// MisplacedBytes counts those of them that MakeWhole has written again.
	PlacedBytes, PlacedSyncs, MisplacedBytes uint64
	CacheBytes                               int64
}

// FsyncBucketBound returns the upper bound of bucket i of Stats.FsyncBuckets; 0 for the last: none.
func FsyncBucketBound(i int) time.Duration {
	if i >= fsyncBuckets-1 {
		return 0
	}
	return 32 * time.Microsecond << i
}

func fsyncBucket(d time.Duration) int {
	for i := range fsyncBuckets - 1 {
		if d <= FsyncBucketBound(i) {
			return i
		}
	}
	return fsyncBuckets - 1
}
