package erasure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

const (
	// replicasAtOnce is the number of replicas that are purged at the same time.
	replicasAtOnce = 8
	// filesPoll is the time between two looks for files that should go.
	filesPoll = 100 * time.Millisecond
)

// purgeAll is one purge. purgedAt is the position of the raftlog after the last one, so an idle node writes nothing.
func (s *Service) purgeAll(ctx context.Context, grace time.Duration, purgedAt *uint64) error {
	failure := s.eraseBelowStarts(ctx)
	p, err := s.look(func(string) bool { return true })
	if err != nil {
		return err
	}
	if !task.Sleep(ctx, grace) {
		return context.Cause(ctx)
	}
	problems := p.finish(ctx, time.Now().Add(grace))
	if len(problems) > 0 {
		failure = problems[slices.Min(slices.Collect(maps.Keys(problems)))]
	}

	if s.opt.Raftlog.DurableLSN() != *purgedAt {
		ctx, cancel := context.WithTimeout(ctx, s.opt.Within)
		defer cancel()
		var at uint64
		if at, err = s.opt.Raftlog.Purge(ctx); err == nil {
			*purgedAt = at
		}
	}
	return cmp.Or(failure, err)
}

// eraseBelowStarts rewrites the first segments of the partitions that this node leads, in a part of a purge's time.
func (s *Service) eraseBelowStarts(ctx context.Context) (failure error) {
	ctx, cancel := context.WithTimeout(ctx, s.opt.Within/purgesWithin/2)
	defer cancel()
	for _, p := range s.opt.Partitions.Led() {
		if !p.HasBelowStart() {
			continue
		}
		mp := s.opt.Metadata.Image().Partition(p.RaftGroup)
		err := s.obstacle(mp)
		if err == nil {
			err = p.EraseBelowStart(ctx, s.eraseOptions(p.RaftGroup, nil))
		}
		// The next leader or the next purge takes care of a segment that is still there.
		if err != nil && !errors.Is(err, partition.ErrNotLeader) && !errors.Is(err, partition.ErrSegmentsChanged) {
			failure = cmp.Or(failure, fmt.Errorf("%s has records below its log start: %w", mp.Name(), err))
		}
	}
	return failure
}

// obstacle returns why the leader of a partition may not rewrite a segment now, or nil.
func (s *Service) obstacle(mp *metadata.Partition) error {
	img := s.opt.Metadata.Image()
	switch {
	case mp == nil || img.TopicByID(mp.TopicID) == nil:
		return partition.ErrNotLeader
	case !s.opt.Features.Supports(feature.Erasure):
		return errors.New("this feature needs a finalized upgrade")
	case img.TopicByID(mp.TopicID).Origin != nil:
		return errors.New("its records are still being copied from a backup")
	}
	return s.opt.Gate.Err()
}

// purge has what step 1 has found, by the keys of the Raft groups.
type purge struct {
	*Service
	replicas []notedReplica
	// former has the replicas that the metadata has retired, and dirs the directories without a present replica.
	former []*raftgroup.Replica
	dirs   []string
}

type notedReplica struct {
	*raftgroup.Replica
	sm        *partition.StateMachine
	index     ident.Index
	leftovers []string
	tails     segment.Tails
	err       error
}

// look does step 1 for the partitions whose keys are chosen.
func (s *Service) look(chosen func(key string) bool) (*purge, error) {
	p, img := &purge{Service: s}, s.opt.Metadata.Image()
	names, err := vfs.List(s.opt.FS, s.opt.ReplicasDir) // first, so that it has no replica that the host lacks yet
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	present := map[string]bool{}
	for _, r := range s.opt.Host.Replicas() {
		spec := r.Spec()
		switch {
		case spec.Kind != ident.KindPartition || !chosen(spec.Key):
		case spec.Replica < img.NextReplica && (img.Partition(spec.Group) == nil || img.Retired(spec.Group, spec.Replica)):
			p.former = append(p.former, r)
		default:
			p.replicas = append(p.replicas, note(r))
		}
		present[path.Base(r.Dir())] = true
	}
	for _, name := range names {
		if key := keyOf(name); !present[name] && isOfTopic(key) && chosen(key) {
			p.dirs = append(p.dirs, path.Join(s.opt.ReplicasDir, name))
		}
	}

	replays, _ := vfs.List(s.opt.FS, s.opt.ReplayDir) // it exists only during a repair
	for _, name := range replays {
		p.dirs = append(p.dirs, path.Join(s.opt.ReplayDir, name))
	}
	return p, nil
}

// keyOf returns the key of the Raft group in the name of a replica's directory.
func keyOf(dir string) string {
	key, _, _ := strings.Cut(dir, ".")
	return key
}

func isOfTopic(key string) bool { return strings.IndexByte(key, '-') == 2*len(metadata.TopicID{}) }

func note(r *raftgroup.Replica) notedReplica {
	n := notedReplica{Replica: r}
	if n.sm, _ = r.StateMachine().(*partition.StateMachine); n.sm != nil {
		var failure error
		n.leftovers, n.err = n.sm.Leftovers()
		n.tails, failure = n.sm.Tails()
		n.err = cmp.Or(n.err, failure)
	}
	st := r.Status() // last, so that the index covers the entries that have dropped these files
	n.index = max(st.CommitIndex, st.AppliedIndex)
	return n
}

// finish does steps 3 and 4. It returns the problems by the keys of the groups. The key "" concerns all.
func (p *purge) finish(ctx context.Context, patience time.Time) map[string]error {
	errs := make([]error, len(p.replicas))
	_ = task.Each(len(errs), replicasAtOnce, func(k int) error {
		errs[k] = p.purgeReplica(ctx, &p.replicas[k], patience)
		return nil
	})
	problems := map[string]error{}
	for k, r := range p.replicas {
		if errs[k] != nil && p.opt.Host.ByID(r.ID()) != nil && p.opt.Metadata.Image().Partition(r.Group()) != nil {
			problems[r.Spec().Key] = fmt.Errorf("%s: %w", r.Spec().Name, errs[k])
		} else if errs[k] != nil { // it was deleted meanwhile
			p.former = append(p.former, r.Replica)
		}
	}

	var cause error
	if len(p.dirs) > 0 {
		cause = p.opt.RemoveRetired(ctx)
	}
	for _, r := range p.former {
		if !await(ctx, patience, func() bool { return p.opt.Host.ByID(r.ID()) == nil }) {
			problems[r.Spec().Key] = fmt.Errorf("a former replica of %s is not removed yet", r.Spec().Name)
		}
	}
	for _, dir := range p.dirs {
		if await(ctx, patience, func() bool { _, err := p.opt.FS.Stat(dir); return errors.Is(err, fs.ErrNotExist) }) {
			continue
		}
		key := keyOf(path.Base(dir))
		if !isOfTopic(key) {
			key = ""
		}
		problems[key] = cmp.Or(cause, fmt.Errorf("%s stays while a repair, a backfill or a noted loss may need it", dir))
	}
	if err := p.removeFormerLogs(ctx); err != nil {
		problems[""] = fmt.Errorf("a former Raft log stays: %w", err)
	}
	return problems
}

func (s *Service) removeFormerLogs(ctx context.Context) error {
	logs, err := s.opt.FormerLogs()
	for _, dir := range s.opt.SetAside() {
		delete(logs, dir)
	}
	if err != nil || len(logs) == 0 {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, submitTimeout)
	defer cancel()
	return s.opt.RemoveFormerLogs(ctx, slices.Sorted(maps.Keys(logs)))
}

// await reports whether done has returned true by a deadline.
func await(ctx context.Context, deadline time.Time, done func() bool) bool {
	for !done() {
		if time.Now().After(deadline) || !task.Sleep(ctx, filesPoll) {
			return false
		}
	}
	return true
}

func (p *purge) purgeReplica(ctx context.Context, r *notedReplica, patience time.Time) error {
	// A replica that waits for disk space may not reach a request.
	ctx, cancel := context.WithTimeoutCause(ctx, max(time.Until(patience), 0)+time.Minute,
		errors.New("its replica does not apply entries"))
	defer cancel()

	st := r.Status()
	switch {
	case r.sm == nil || st.State.Ended():
		return fmt.Errorf("its replica is halted or quarantined: %s", st.Reason)
	case r.err != nil:
		return r.err
	case st.Unsure || p.opt.HasLoss(st.Name):
		return errors.New("writes may be lost, so old bytes may be the last copy of records")
	}
	if _, next := r.sm.Offsets(); next > 0 || st.AppliedIndex < r.index { // an empty replica needs no checkpoint
		if err := r.TrimTo(ctx, r.index, patience); err != nil {
			return err
		}
	}
	if err := r.removeLeftovers(ctx, patience); err != nil {
		return err
	}
	if has, err := r.sm.HasTails(r.tails); err != nil || !has {
		return err
	}
	return r.WithoutPlaces(ctx, func() error { return r.sm.ClearTails(r.tails) })
}

// removeLeftovers returns when the noted files are gone, or have become part of the state.
func (r *notedReplica) removeLeftovers(ctx context.Context, patience time.Time) (err error) {
	gone := func() bool {
		if len(r.leftovers) == 0 {
			return true
		}
		var now []string
		if now, err = r.sm.Leftovers(); err == nil {
			r.leftovers = slices.DeleteFunc(r.leftovers, func(file string) bool {
				_, stays := slices.BinarySearch(now, file)
				return !stays
			})
		}
		return len(r.leftovers) == 0
	}
	if gone() {
		return nil
	}
	if err := r.AwaitCheckpoint(ctx); err != nil {
		return err
	}
	if await(ctx, patience, gone) {
		return nil
	}
	return cmp.Or(err, fmt.Errorf("%s is still in use by a snapshot, a backup or a backfill, or cannot be removed",
		r.leftovers[0]))
}
