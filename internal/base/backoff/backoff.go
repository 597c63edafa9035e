// Package backoff computes pauses that double with each failure.
package backoff

import "time"

// Next returns the pause that follows the last one, which is 0 before the first failure.
func Next(last, first, longest time.Duration) time.Duration {
	if last > longest/2 {
		return longest
	}
	return min(max(2*last, first), longest)
}

// After returns the pause after so many failures in a row.
func After(failures int, first, longest time.Duration) (pause time.Duration) {
	const enough = 64 // doublings, to reach any duration
	for range min(failures, enough) {
		pause = Next(pause, first, longest)
	}
	return pause
}
