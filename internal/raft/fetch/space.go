package fetch

import (
	"errors"
	"fmt"
	"math"
)

// Jobs that each see enough room could fill the disk together. So each reserves the bytes that it will still write.

// ErrNoSpace means that the bytes of a job do not fit on the disk beside the reserve.
var ErrNoSpace = errors.New("not enough disk space")

// maxReserved is far above any disk, and leaves room for sums.
const maxReserved = math.MaxInt64 / 4

// Reserve reserves n more bytes. It fails if the disk has no room for them beside Spec.Reserve and the bytes of all
// jobs. A job that frees more than it needs may use half of the room that is left: a full disk could not get it
// otherwise.
func (j *Job) Reserve(n int64, frees bool) error {
	f := j.f
	usage, err := f.opt.FS.GetDiskUsage(j.spec.Dir)
	if errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("disk usage of %s: %w", j.spec.Dir, err)
	}
	free := int64(min(usage.AvailBytes, maxReserved))

	f.mu.Lock()
	defer f.mu.Unlock()
	keep := j.spec.Reserve
	if frees {
		keep = min(keep, j.reserved+n)
	}
	if keep+f.reserved+n > free {
		return fmt.Errorf("%w: %d bytes are missing here, %d more are under way and %d reserved, %s has %d",
			ErrNoSpace, n, f.reserved, keep, j.spec.Dir, free)
	}
	f.reserved += n
	j.reserved += n
	return nil
}

// Release gives back up to n reserved bytes: they are written, or not needed.
func (j *Job) Release(n int64) {
	j.f.mu.Lock()
	defer j.f.mu.Unlock()
	n = min(n, j.reserved)
	j.reserved -= n
	j.f.reserved -= n
}
