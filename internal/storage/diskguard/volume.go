package diskguard

import (
	"errors"
	"fmt"
	"path"
	"sync/atomic"
	"syscall"

	"chronik/internal/base/vfs"
)

// inodeReserve is the number of free inodes below which records are refused. Checkpoints and the raftlog need them.
const inodeReserve = 64

// volume is the last known state of the file system of a directory.
type volume struct {
	dir     string
	reserve uint64

	free, total, used atomic.Uint64
	// inodes is 0 if the file system has no such limit.
	freeInodes, inodes atomic.Uint64
	// refusal is the error of the last probe, if that has found no space. statfs does not show a user's quota, or that
	// btrfs has no room for its metadata.
	refusal atomic.Pointer[error]
	// speculates is set if free includes blocks that the file system must reclaim first (see Speculative).
	speculates atomic.Bool
}

func (v *volume) read(fs vfs.FS) error {
	u, err := fs.GetDiskUsage(v.dir)
	if err == nil {
		v.free.Store(u.AvailBytes)
		v.total.Store(u.TotalBytes)
		v.used.Store(u.UsedBytes)
		v.freeInodes.Store(u.FreeInodes)
		v.inodes.Store(u.TotalInodes)
		v.speculates.Store(u.Speculates)
	}
	return err
}

// room returns the bytes that count as free. All stages of a full disk compare this one number with the reserve.
func (v *volume) room() uint64 {
	if v.refusal.Load() != nil {
		return 0
	}
	return v.reportedRoom()
}

// reportedRoom is the room according to statfs. The last inodes count as the same part of the reserve of bytes as they
// are of inodeReserve.
func (v *volume) reportedRoom() uint64 {
	if n := v.freeInodes.Load(); v.inodes.Load() > 0 && n < 2*inodeReserve {
		return min(v.free.Load(), v.reserve*n/inodeReserve)
	}
	return v.free.Load()
}

// nearlyFull is the part of the bytes or the inodes below which the free ones are reported: a twentieth.
const nearlyFull = 20

func (v *volume) isNearlyFull() bool { return v.hasFewBytes() || v.hasFewInodes() }

func (v *volume) hasFewBytes() bool {
	return v.free.Load() < max(2*v.reserve, v.total.Load()/nearlyFull)
}

func (v *volume) hasFewInodes() bool {
	return v.inodes.Load() > 0 && v.freeInodes.Load() < max(2*inodeReserve, v.inodes.Load()/nearlyFull)
}

// cause is what a volume lacks most.
type cause string

const (
	causeBytes   cause = "bytes"
	causeInodes  cause = "inodes"
	causeQuota   cause = "quota"
	causeRefusal cause = "refused writes"
)

func (v *volume) cause() cause {
	switch err := v.refusal.Load(); {
	case err != nil && errors.Is(*err, syscall.EDQUOT):
		return causeQuota
	case err != nil:
		return causeRefusal
	case v.free.Load() < v.reserve:
		return causeBytes // XFS makes its inodes from free blocks, so it lacks both
	case v.reportedRoom() < v.free.Load(), v.hasFewInodes() && !v.hasFewBytes():
		return causeInodes
	}
	return causeBytes
}

// describe returns what is left on the volume, and the amount below which records are refused.
func (v *volume) describe() (left, limit string) {
	left = fmt.Sprintf("%d of %d MiB are free below %s", v.free.Load()>>20, v.total.Load()>>20, v.dir)
	switch v.cause() {
	case causeInodes:
		return fmt.Sprintf("%d of %d inodes are free below %s", v.freeInodes.Load(), v.inodes.Load(), v.dir),
			fmt.Sprint(inodeReserve, " inodes")
	case causeQuota:
		left = "the disk quota is exceeded, although " + left
	case causeRefusal:
		left = "writes fail with 'no space left on device', although " + left
	case causeBytes:
	}
	return left, fmt.Sprint(v.reserve>>20, " MiB")
}

const (
	probeName = "space.tmp"
	// probeFiles is more than the inodes that the node frees by itself, so that its ballasts do not end a shortage.
	probeFiles = 4
)

// reclaim makes XFS give back its speculative blocks if few others are free. While the segments have dirty pages, only
// a buffered write that would fail has that effect. An allocation or a rename of the raftlog just fails, and then
// nothing else writes.
func (v *volume) reclaim(fs vfs.FS) {
	if !v.speculates.Load() || v.reportedRoom() < v.reserve/2 { // the raftlog needs the last bytes
		return
	}

	// The probe follows, and reports the errors that last.
	name := path.Join(v.dir, probeName)
	f, err := fs.Create(name)
	if err != nil {
		return
	}
	defer func() { _ = f.Close() }()
	if fs.Remove(name) == nil {
		_ = writeZeros(f, 0, int64(min(v.reserve, v.reportedRoom()/2)))
	}
}

// probe tries whether the volume takes a few new files and an eighth of the reserve. It sets or clears the refusal.
func (v *volume) probe(fs vfs.FS) error {
	if v.reportedRoom() < v.reserve/2 {
		v.refusal.Store(nil) // statfs shows the cause, and the raftlog needs the rest
		return nil
	}

	err := takeRoom(fs, path.Join(v.dir, probeName), int64(v.reserve/8))
	switch {
	case err == nil:
		v.refusal.Store(nil)
	case vfs.IsNoSpace(err):
		v.refusal.Store(&err)
	default:
		return fmt.Errorf("cannot test for free space: %w", err)
	}
	return nil
}

// takeRoom takes probeFiles inodes and so many bytes, and frees them again. The files lose their name at once, so a
// crash leaves none of the bytes.
func takeRoom(fs vfs.FS, name string, bytes int64) error {
	var last vfs.File
	for range probeFiles {
		f, err := fs.Create(name)
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }() // nobody needs its bytes
		if err := fs.Remove(name); err != nil {
			return err
		}
		last = f
	}

	if _, err := last.WriteAt([]byte{0}, 0); err != nil { // some file systems only pretend to allocate
		return err
	}
	return allocate(last, bytes)
}
