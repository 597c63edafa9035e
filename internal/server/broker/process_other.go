//go:build !unix

package broker

import "time"

// openFiles is how many files the process may have open; 0: unknown.
func openFiles() int { return 0 }

// processUsage returns zeros, because this system does not tell.
func processUsage() (cpu time.Duration, diskBytes int64) { return 0, 0 }
