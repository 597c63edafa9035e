package bench

import "time"

// processorTime is never called, because the command refuses to run on Windows.
func processorTime() time.Duration { return 0 }
