package broker

import (
	"context"
	"sync/atomic"

	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
	"chronik/internal/storage/diskguard"
)

// hostLimits has the parts of a session that turn the limits of its host into backpressure (correctness rule 31).
type hostLimits struct {
	// fs and waitingFS are the file system of the node's own disks. If the process is out of open files, a call of fs
	// may fail, and a call of waitingFS waits. A part that keeps many files open must not wait for one more.
	fs, waitingFS vfs.FS
	files         fileBudget
	// noSpace: a call has found a disk full, and the disk guard has not looked yet.
	noSpace atomic.Bool
	// waits ends all waits for disk space and open files, so that the node can stop.
	waits    context.Context
	endWaits context.CancelFunc
}

// guardLimits makes the hostLimits. It sets the shares of open files before replicas apply their logs.
func (s *session) guardLimits() {
	s.waits, s.endWaits = context.WithCancel(s.life)
	s.files.handles, s.files.log = s.handles, s.log
	if s.b.fs == vfs.Default {
		s.files.divide(openFiles(), 0)
	}

	speculative := &diskguard.Speculative{FS: s.b.fs, Dir: s.cfg.Node.DataDir, Measure: s.handles.BytesBeyondEnds}
	failing := vfs.Guard{
		FS: s.b.fs, OnNoSpace: func() { s.noSpace.Store(true) }, OnNoFiles: s.files.evict, Usage: speculative.Correct,
	}
	waiting := failing
	waiting.OnNoFiles = func(err error, failures int) bool { return s.files.await(s.waits, err, failures) }
	s.fs, s.waitingFS = &failing, &waiting
}

// lockDataDir opens the data directory. Each start writes its identity file, for which a ballast may have to make room.
func (s *session) lockDataDir() (*identity.DataDir, error) {
	dir, err := openDataDir(s.waitingFS, s.cfg)
	if vfs.IsNoSpace(err) && diskguard.MakeRoomForStart(s.fs, s.cfg.Node.DataDir) {
		return openDataDir(s.waitingFS, s.cfg)
	}
	return dir, err
}
