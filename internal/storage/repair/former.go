package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftgroup/salvage"
	"chronik/internal/raft/raftlog"
)

// This file finds the former replicas of a node, and decides when each one is replayed (replay.go). Nothing happens
// before a peer asks for bytes that no running replica and no checkpoint here has.

const (
	// replayWait is how long a request waits for a replay. A peer then asks again later.
	replayWait = 2 * time.Second
	// replayLasts is how long the files of a replay stay after their last read.
	replayLasts = time.Minute
	// Work that has left a question open is repeated after redoPause, plus redoPauses times its duration.
	redoPause  = 10 * time.Second
	redoPauses = 20
)

var (
	errReplaying   = errors.New("this node is still reading the Raft log of a former replica")
	errUnconfirmed = errors.New("a former replica on this disk has records there that are not known as committed")
)

// formerReplicas has the former replicas that peers have asked for.
type formerReplicas struct {
	// wanted wakes runReplays, and done those who wait for it.
	wanted, done task.Signal
	// logs has the open raftlogs of earlier identities, by directory. Only runReplays uses it.
	logs map[string]*raftlog.Log

	mu sync.Mutex
	// byKey has the replicas in these logs. It is nil until they were listed, and listErr says why that has failed.
	byKey     map[string][]*former
	listErr   error
	listAfter time.Time
	wantsList bool
	// ended has the halted and quarantined replicas.
	ended map[ident.ReplicaID]*former
	queue []*former
	// stored has the time of the last read of each replay whose files exist.
	stored map[*former]time.Time
}

// former is a former replica. formerReplicas.mu guards the fields after logID.
type former struct {
	spec raftgroup.Spec
	// logDir and logID are those of its raftlog, or zero for the node's present one.
	logDir string
	logID  ident.DirectoryID

	queued bool
	// These are of the last replay. last was the end of the log. redoAt is zero if there was none.
	replayed
	err    error
	last   ident.Index
	redoAt time.Time
}

func redoTime(began time.Time) time.Time {
	return time.Now().Add(redoPause + redoPauses*time.Since(began))
}

func (s *Service) replayDir(f *former) string { return raftgroup.ReplicaDir(s.opt.ReplayDir, f.spec) }

// readFormer reads from the replays of a partition's former replicas. ended are those that the host has.
func (s *Service) readFormer(
	p *metadata.Partition, ended []raftgroup.Spec, name string, buf []byte, off int64,
) (int, error) {
	timeout := time.NewTimer(replayWait)
	defer timeout.Stop()

	for {
		done := s.former.done.Wait()
		dir, files, err := s.findReplay(p, ended, name, off)
		if files != nil {
			n, err := files.read(s.opt.FS, dir, name, buf, off)
			if isUnusable(err) || errors.Is(err, io.EOF) { // the file is absent or short
				err = nil
			}
			return n, err
		}
		if !errors.Is(err, errReplaying) {
			return 0, err
		}

		s.former.wanted.Notify()
		select {
		case <-done:
		case <-timeout.C:
			return 0, err
		}
	}
}

// findReplay returns the replay that has a byte. Otherwise it queues the work that may find it.
func (s *Service) findReplay(
	p *metadata.Partition, ended []raftgroup.Spec, name string, off int64,
) (dir string, _ fileSizes, mayHave error) {
	all := &s.former
	all.mu.Lock()
	defer all.mu.Unlock()

	if mayHave = all.listErr; all.byKey == nil && !time.Now().Before(all.listAfter) {
		all.wantsList, mayHave = true, errReplaying
	}
	candidates := slices.Clone(all.byKey[p.Key()])
	for _, spec := range ended {
		all.ended[spec.Replica] = cmp.Or(all.ended[spec.Replica], &former{spec: spec})
		candidates = append(candidates, all.ended[spec.Replica])
	}

	for _, f := range candidates {
		if f.spec.Group != p.RaftGroup { // a mirror's new copy has the old key
			continue
		}
		has := off < f.committed[name]
		if _, stored := all.stored[f]; has && stored {
			all.stored[f] = time.Now()
			return salvage.Dir(s.replayDir(f)), f.committed, nil
		}

		mayChange, err := s.whyMayHave(f, name, off)
		if !f.queued && (has || f.redoAt.IsZero() || (mayChange && time.Now().After(f.redoAt))) {
			f.queued, all.queue = true, append(all.queue, f)
		}
		if mayHave = cmp.Or(mayHave, err); f.queued {
			mayHave = errReplaying
		}
	}
	return "", nil, mayHave
}

// whyMayHave returns why a replica may have records that its replay has not given, and whether another replay may help.
func (s *Service) whyMayHave(f *former, name string, off int64) (mayChange bool, _ error) {
	view := s.opt.Raftlog.Replica(f.spec.Replica)
	grown := view != nil && !f.cut && view.LastIndex() != f.last // a halted replica still stores entries
	switch {
	case f.err != nil:
		return true, f.err
	case off < f.possible[name] || f.possible.inputOf(name) != "":
		return true, errUnconfirmed
	case f.committed.inputOf(name) != "":
		return grown, errOnlyInputs
	case grown && f.committed.endsBefore(name, f.next):
		return true, errNotApplied
	}
	return false, nil
}

// runReplays does one replay at a time, until ctx ends.
func (s *Service) runReplays(ctx context.Context) {
	all := &s.former
	s.removeReplay(s.opt.ReplayDir)
	defer s.removeReplay(s.opt.ReplayDir)
	defer all.closeLogs()

	for ctx.Err() == nil {
		wanted := all.wanted.Wait()
		s.listIfWanted()
		inUse := s.removeUnread()
		if s.replayNext(ctx) {
			continue
		}

		var idle <-chan time.Time
		if inUse || len(all.logs) > 0 {
			idle = time.After(replayLasts / 2)
		}
		select {
		case <-wanted:
		case <-idle:
			all.closeLogs()
		case <-ctx.Done():
		}
	}
}

func (s *Service) removeReplay(dir string) {
	if _, err := s.opt.FS.Stat(dir); err != nil {
		return
	}
	if err := vfs.RemoveLargeDir(s.opt.FS, dir); err != nil {
		s.opt.Log.Warn("files of a replay not removed", "dir", dir, "err", err)
	}
}

// removeUnread removes the files of replays that nobody reads, and reports whether others remain.
func (s *Service) removeUnread() bool {
	all := &s.former
	var dirs []string
	all.mu.Lock()
	for f, read := range all.stored {
		if time.Since(read) >= replayLasts {
			delete(all.stored, f)
			dirs = append(dirs, s.replayDir(f))
		}
	}
	maps.DeleteFunc(all.ended, func(id ident.ReplicaID, _ *former) bool { return s.opt.Host.ByID(id) == nil })
	remain := len(all.stored) > 0
	all.mu.Unlock()

	slices.Sort(dirs)
	for _, dir := range dirs {
		s.removeReplay(dir)
	}
	return remain
}

// replayNext returns false if the queue is empty.
func (s *Service) replayNext(ctx context.Context) bool {
	all := &s.former
	all.mu.Lock()
	if len(all.queue) == 0 {
		all.mu.Unlock()
		return false
	}
	f := all.queue[0]
	all.queue = all.queue[1:]
	delete(all.stored, f)
	all.mu.Unlock()

	began := time.Now()
	result, last, err := s.replay(ctx, f)
	if _, logErr := s.opt.FS.Stat(f.logDir); f.logDir != "" && errors.Is(logErr, fs.ErrNotExist) {
		result, err = replayed{}, nil // a purge has removed the log since it was listed
	}
	if err != nil {
		err = fmt.Errorf("a former replica on this disk cannot be replayed: %w", err)
	}
	s.opt.Log.Info("replayed a former replica", "topic", f.spec.Topic, "partition", f.spec.Partition,
		"replica", uint64(f.spec.Replica), "to", result.next, "took", time.Since(began), "err", err)

	all.mu.Lock()
	defer all.mu.Unlock()
	f.queued, f.replayed, f.last, f.err, f.redoAt = false, result, last, err, redoTime(began)
	all.stored[f] = time.Now()
	all.done.Notify()
	return true
}

// replay also returns the last index of the log.
func (s *Service) replay(ctx context.Context, f *former) (out replayed, last ident.Index, err error) {
	log := s.opt.Raftlog
	if f.logDir != "" {
		if log, err = s.openLog(f.logDir, f.logID); err != nil {
			return out, 0, err
		}
	}
	if err := vfs.RemoveLargeDir(s.opt.FS, s.replayDir(f)); err != nil {
		return out, 0, err
	}

	creation, err := f.spec.Creation()
	if err != nil {
		return out, 0, err
	}
	m := salvage.SurveyReplica(s.opt.FS, s.opt.ReplicasDir, log, creation)
	out, err = s.replayInto(ctx, s.replayDir(f), m)
	return out, m.Last, err
}

func (s *Service) listIfWanted() {
	all := &s.former
	all.mu.Lock()
	wanted := all.wantsList
	all.mu.Unlock()
	if !wanted {
		return
	}

	began := time.Now()
	byKey, err := s.listFormer()

	all.mu.Lock()
	defer all.mu.Unlock()
	all.wantsList, all.byKey, all.listErr, all.listAfter = false, byKey, err, redoTime(began)
	all.done.Notify()
}

// listFormer returns the replicas in the raftlogs of earlier identities.
func (s *Service) listFormer() (map[string][]*former, error) {
	logs, err := s.opt.FormerLogs()
	if err != nil {
		return nil, err
	}

	byKey := map[string][]*former{}
	for _, dir := range slices.Sorted(maps.Keys(logs)) {
		log, err := s.openLog(dir, logs[dir])
		if isCorruptLog(err) {
			s.opt.Log.Warn("a former raftlog is not readable", "dir", dir, "err", err)
			continue
		}
		if err != nil {
			return nil, err
		}
		for _, c := range log.Creations() {
			if spec, err := raftgroup.SpecOf(c); err == nil && spec.Kind == ident.KindPartition {
				byKey[spec.Key] = append(byKey[spec.Key], &former{spec: spec, logDir: dir, logID: logs[dir]})
			}
		}
	}
	return byKey, nil
}

func isCorruptLog(err error) bool {
	return errors.Is(err, raftlog.ErrMissing) || errors.Is(err, raftlog.ErrForeign) ||
		errors.Is(err, raftlog.ErrCorrupt) || errors.Is(err, raftlog.ErrQuarantined)
}

func (s *Service) openLog(dir string, id ident.DirectoryID) (*raftlog.Log, error) {
	if log := s.former.logs[dir]; log != nil {
		return log, nil
	}
	log, err := raftlog.OpenReadOnly(raftlog.Options{
		FS: s.opt.FS, Dir: dir, Root: path.Dir(s.opt.ReplicasDir), DirectoryID: id,
	})
	if err == nil {
		s.former.logs[dir] = log
	}
	return log, err
}

func (all *formerReplicas) closeLogs() {
	for _, dir := range slices.Sorted(maps.Keys(all.logs)) {
		_ = all.logs[dir].Close() // read only
	}
	clear(all.logs)
}
