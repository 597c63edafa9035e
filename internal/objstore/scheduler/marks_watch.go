package scheduler

import (
	"context"
	"fmt"
	"time"

	"chronik/internal/base/task"
)

const (
	// marksEvery is the interval at which a node checks the marks. marksSoon is the one after a failed check.
	marksEvery = 30 * time.Second
	marksSoon  = 5 * time.Second
	// marksSettle is the time that the nodes of a starting cluster have to write their marks.
	marksSettle = 10 * time.Second
	// marksTimeout limits a check on a store that hangs.
	marksTimeout = time.Minute
)

// watchMarks checks the marks until ctx ends. It logs a refused store, and nodes that do not use the store, when
// this lasts for marksSettle.
func (s *Scheduler) watchMarks(ctx context.Context) {
	logged := ""
	last := ""
	since := time.Now()
	for {
		cctx, cancel := context.WithTimeout(ctx, marksTimeout)
		st := s.marks.check(cctx)
		if st.Err == nil {
			began := time.Now()
			err := s.clock.measure(cctx, s.marks) // with distant recovery points, it is the only write
			s.mu.Lock()
			s.markFailure.note(began, err)
			s.mu.Unlock()
		}
		cancel()
		if now := st.problem(); now != last {
			last, since = now, time.Now()
		}
		if last != logged && (last == "" || time.Since(since) >= marksSettle) {
			s.logSharing(st)
			logged = last
		}
		pause := marksEvery
		switch {
		case last != logged:
			pause = lookEvery
		case last != "" || st.Err != nil:
			pause = marksSoon
		}
		if !task.Sleep(ctx, pause) {
			return
		}
	}
}

// problem describes a refused store, and nodes that do not use the store. It is empty if there is neither.
func (s StoreCheck) problem() string {
	switch {
	case s.Refused():
		return s.Err.Error()
	case s.Err == nil && len(s.Absent) > 0:
		return fmt.Sprint(s.Absent)
	}
	return ""
}

func (s *Scheduler) logSharing(st StoreCheck) {
	url := s.opt.Cluster.Bucket().String()
	switch {
	case st.Refused():
		s.opt.Logger.Error("uploading no snapshots: the object store is not the one of the cluster", "url", url, "err",
			st.Err)
	case len(st.Absent) > 0:
		s.opt.Logger.Warn("some nodes do not use the object store: snapshots of the groups that they lead are missing",
			"url", url, "nodes", st.Absent)
	default:
		s.opt.Logger.Info("all running nodes use the object store", "url", url)
	}
}

// CheckStore checks whether the node may write to the object store. Stats has the result.
func (s *Scheduler) CheckStore(ctx context.Context) { _ = s.awaitMarks(ctx) }

// IsShared reports whether the last check has allowed the node to write to the store. It sends no request.
func (s *Scheduler) IsShared() bool {
	st := s.marks.state()
	return !st.At.IsZero() && st.Err == nil
}

// awaitMarks returns nil if the node may write to the store. After its start the others have some time to write
// their marks.
func (s *Scheduler) awaitMarks(ctx context.Context) error {
	for {
		err := s.marks.checkWritable(ctx)
		if st := s.marks.state(); err == nil || len(st.Absent) == 0 || !st.Settling {
			return err
		}
		if !task.Sleep(ctx, lookEvery/5) {
			return context.Cause(ctx)
		}
	}
}
