package task

import "time"

// NextBackoff returns the pause that follows the last one, which is 0 before the first failure.
func NextBackoff(last, first, longest time.Duration) time.Duration {
	if last > longest/2 {
		return longest
	}
	return min(max(2*last, first), longest)
}

// BackoffAfter returns the pause after so many failures in a row.
func BackoffAfter(failures int, first, longest time.Duration) (pause time.Duration) {
	const enough = 64 // doublings, to reach any duration
	for range min(failures, enough) {
		pause = NextBackoff(pause, first, longest)
	}
	return pause
}
