package machine

import (
	"errors"
	"time"

	"golang.org/x/sys/unix"
)

// limit limits the memory and the processor time of a process. At the limit of processor time Go's runtime prints the
// stacks of all goroutines. A process that has already ended needs no limit.
func limit(pid int, cpu time.Duration) error {
	seconds := uint64(max(cpu.Seconds(), 1))
	for resource, l := range map[int]unix.Rlimit{
		unix.RLIMIT_CPU:  {Cur: seconds, Max: seconds + 2},
		unix.RLIMIT_DATA: {Cur: memoryLimit, Max: memoryLimit},
	} {
		if err := unix.Prlimit(pid, resource, &l, nil); err != nil && !errors.Is(err, unix.ESRCH) {
			return err
		}
	}
	return nil
}
