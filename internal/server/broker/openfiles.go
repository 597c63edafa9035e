package broker

import (
	"context"
	"time"

	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
)

// writersFor returns how many segments may be open for writing: half of the files, and fewer while clients need them.
// An eighth is left for readers, the raftlog and other nodes.
func writersFor(files, connections int) int {
	return max(min(files/2, files/8*7-connections), files/8)
}

// shareFiles divides the open files between clients and segments until ctx ends.
func (s *session) shareFiles(ctx context.Context) {
	if s.b.fs != vfs.Default {
		return // a simulated disk takes none
	}
	for range task.Every(ctx, time.Second) {
		s.handles.LimitWriters(writersFor(openFiles(), s.wire.Stats().Connections))
	}
}

// limitWriters sets the limit before replicas apply their logs.
func (s *session) limitWriters() {
	if s.b.fs == vfs.Default {
		s.handles.LimitWriters(writersFor(openFiles(), 0))
	}
}
