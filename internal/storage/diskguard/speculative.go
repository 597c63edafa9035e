package diskguard

import (
	"sync"
	"time"

	"chronik/internal/base/vfs"
)

// Speculative counts as free the blocks that XFS has set aside behind the ends of open segments. That can be as much as
// the segments have. XFS gives the blocks back when a buffered write would fail, but statfs counts them as used. The
// node can only provoke that (volume.reclaim): the direct call needs root, and a truncation could cut blocks that the
// raftlog is writing.
type Speculative struct {
	// FS and Dir are the data directory.
	FS  vfs.FS
	Dir string
	// Measure returns the size of these blocks. It takes a system call for each open segment.
	Measure func() uint64

	mu       sync.Mutex
	disk     vfs.DiskID
	bytes    uint64
	measured time.Time
	took     time.Duration
}

const (
	// measureShare limits the measurements to a fiftieth of one CPU.
	measureShare = 50
	// longestValid is the time for which a measurement counts on a disk with much room.
	longestValid = 10 * time.Second
)

// Correct is vfs.Guard.Usage.
func (s *Speculative) Correct(u vfs.DiskUsage) vfs.DiskUsage {
	if !u.Speculates || u.AvailBytes > u.TotalBytes/4 { // with so much room, nothing depends on the exact number
		return u
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	// A measurement counts for as long as the free bytes last at 1 GB/s, which is one byte in a nanosecond.
	valid := time.Duration(min(u.AvailBytes, uint64(longestValid)))
	if time.Since(s.measured) >= max(valid, measureShare*s.took) {
		s.measured = time.Now()
		own, _ := s.FS.GetDiskUsage(s.Dir) // after an error, no disk has its ID
		s.disk, s.bytes = own.ID, s.Measure()
		s.took = min(time.Since(s.measured), longestValid/measureShare)
	}

	if u.ID == s.disk {
		bytes := min(s.bytes, u.UsedBytes)
		u.AvailBytes += bytes
		u.UsedBytes -= bytes
	}
	return u
}
