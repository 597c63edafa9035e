package bench

import "time"

// cpuTime is never called, because the command refuses to run on Windows.
func cpuTime() time.Duration { return 0 }
