//go:build unix

package broker

import (
	"math"
	"syscall"
	"time"
)

// openFiles is how many files the process may have open; 0: unknown. The runtime has raised
// the soft limit to the hard one.
func openFiles() int {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		return 0
	}
	return int(min(l.Cur, math.MaxInt32))
}

// processUsage returns the processor time of the process, and the bytes that it has read from disks or written.
func processUsage() (cpu time.Duration, diskBytes int64) {
	const blockBytes = 512
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // fails only for wrong arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano()), (u.Inblock + u.Oublock) * blockBytes
}
