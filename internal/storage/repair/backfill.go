package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/fetch"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// This file decides when each incomplete replica of the node fetches its missing segments (decision 58). It stores
// nothing: the marks in the metadata and the files on the disk say what is left to do.

const (
	// votesFirst is how long backfills wait for the next replica to get its vote. They leave it the disk and the
	// network, unless the remaining ones are stuck.
	votesFirst = 3 * time.Second
	// planEvery is the time between two plans while there is work, and planEach is added for each incomplete replica.
	planEvery = 50 * time.Millisecond
	planEach  = 100 * time.Microsecond
	// The pause of a replica after a failure doubles from firstPause to longestPause.
	firstPause   = 500 * time.Millisecond
	longestPause = 15 * time.Second
	// completeAtOnce bounds the replicas in one MarkComplete.
	completeAtOnce = 500
	// submitTimeout bounds the wait for the metadata.
	submitTimeout = 5 * time.Second
)

// backfills has the incomplete replicas of a node.
type backfills struct {
	// Only the job uses these. joining has the groups in which a replica of this node does not vote yet, and
	// joinedAt is when one last got its vote.
	feed     *metadata.Feed
	joining  map[ident.RaftGroupID]bool
	joinedAt time.Time

	// attempts counts those that run.
	attempts sync.WaitGroup

	mu  sync.Mutex
	all map[ident.RaftGroupID]*backfill
	// inFlightUntil is the time until which a failed request to remove marks may still take effect.
	inFlightUntil time.Time
}

// backfill is the work on one replica. backfills.mu guards the fields after since.
type backfill struct {
	ref   metadata.ReplicaRef
	since time.Time

	// votes: the Image shows the replica as a voter, so it has installed its first snapshot.
	votes bool
	// copies is the number of complete replicas of its partition.
	copies int

	running bool
	// complete: all its files and a checkpoint are durable, so the mark can be removed.
	complete bool
	// outdated: a snapshot has begun to omit files since the attempt has begun.
	outdated bool
	// unmarking is closed when the request to remove the mark has ended; nil: there is none.
	unmarking chan struct{}
	// err is that of the last attempt. The next one begins at retryAt.
	err     error
	pause   time.Duration
	retryAt time.Time
	// lacked is the number of its missing bytes when no source had them.
	lacked int64
}

// Run backfills the incomplete replicas of this node until ctx ends. The Image must have been current.
func (s *Service) Run(ctx context.Context) {
	task.Run(ctx, s.runReplays, s.runWitnesses, func(ctx context.Context) {
		plan := func(round context.Context) error { return s.plan(round, ctx) }
		s.opt.Jobs.Run(ctx, jobs.Job{
			Name: "backfill", Do: plan, Pause: s.planPause, Retry: firstPause,
			Wake:    []jobs.Event{s.opt.Metadata.Changed},
			Settle:  func(ctx context.Context) { task.Sleep(ctx, s.planPause()) },
			Failure: "old records are not backfilled, so they lack a copy",
		})
		s.opt.Receiver.Fetcher.Replace(fetch.Backfill, nil)
		s.backfills.attempts.Wait()
	})
}

func (s *Service) planPause() time.Duration {
	b := &s.backfills
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.all) == 0 {
		return 0
	}
	return planEvery + time.Duration(len(b.all))*planEach
}

// plan gives the fetcher the replicas that are due, and removes the marks of complete ones. It returns the error of a
// replica whose last attempt has failed. The attempts end with life.
func (s *Service) plan(ctx, life context.Context) error {
	b := &s.backfills
	s.learn(b.feed.Take())
	b.noticeReturnedCopy(s.missingBytes)
	due, complete, failure := b.survey(s.opt.Metadata.Image(), s.hosted)

	tasks := make([]fetch.Task, len(due))
	for i, d := range due {
		tasks[i] = fetch.Task{Urgency: d.Urgency, Start: func(end func()) {
			b.attempts.Go(func() {
				defer end()
				if votes, ok := b.begin(d.backfill); ok {
					b.ended(d.backfill, votes, s.backfillReplica(life, d.ref.Replica))
				}
			})
		}}
	}
	s.opt.Receiver.Fetcher.Replace(fetch.Backfill, tasks)

	failure = cmp.Or(s.markAgain(ctx), failure)
	return cmp.Or(s.unmark(ctx, complete), failure)
}

// learn compares the list with the groups that have changed in the Image.
func (s *Service) learn(news metadata.News) {
	b := &s.backfills
	b.mu.Lock()
	defer b.mu.Unlock()

	groups := news.Groups
	if news.All {
		groups = slices.AppendSeq(slices.Collect(maps.Keys(b.all)), maps.Keys(b.joining))
		for p := range news.Image.ReplicasOn(s.opt.Node, s.opt.DirectoryID) {
			groups = append(groups, p.RaftGroup)
		}
	}
	for _, g := range groups {
		s.learnGroup(g, news.Image.Partition(g))
	}
}

// learnGroup updates the list for one group. p is nil if it is deleted.
func (s *Service) learnGroup(g ident.RaftGroupID, p *metadata.Partition) {
	b := &s.backfills
	wasJoining := b.joining[g]
	delete(b.joining, g)
	var own *metadata.Replica
	if p != nil {
		own = p.OnNode(s.opt.Node)
	}
	if own == nil || own.Lost || own.DirectoryID != s.opt.DirectoryID || p.MayDrop(own.ID) {
		delete(b.all, g)
		return
	}
	if p.MayBackfill(own.ID) {
		b.joining[g] = true
	} else if wasJoining {
		b.joinedAt = time.Now()
	}

	// Without the mark, only a file that someone has removed can be missing.
	if r := s.opt.Host.ByID(own.ID); !own.Incomplete && (r == nil || !r.IsIncomplete()) {
		delete(b.all, g)
		return
	}
	if b.all[g] == nil || b.all[g].ref.Replica != own.ID {
		b.all[g] = &backfill{ref: metadata.ReplicaRef{RaftGroup: g, Replica: own.ID}, since: time.Now()}
	}
	b.all[g].votes = own.Voter()
	b.all[g].copies = len(slices.DeleteFunc(slices.Clone(p.Replicas), func(r metadata.Replica) bool {
		return !r.Flaws().HasAllRecords()
	}))
}

// hostedReplica is what the plan needs of a *raftgroup.Replica.
type hostedReplica interface {
	IsIncomplete() bool
	Status() raftgroup.Status
}

// hosted returns a replica of this node, or nil.
func (s *Service) hosted(id ident.ReplicaID) hostedReplica {
	if r := s.opt.Host.ByID(id); r != nil {
		return r
	}
	return nil
}

// missingBytes returns those of a replica of this node.
func (s *Service) missingBytes(id ident.ReplicaID) (bytes int64) {
	if r := s.opt.Host.ByID(id); r != nil {
		if sm, ok := r.StateMachine().(*partition.StateMachine); ok {
			_, bytes = sm.Missing()
		}
	}
	return bytes
}

// noticeReturnedCopy withdraws the errors about lost records as soon as some of these arrive. Their advice is to delete
// records, and the attempts that would end them may take hours. A replica that still has no source reports that again.
func (b *backfills) noticeReturnedCopy(missingBytes func(ident.ReplicaID) int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var failed []*backfill
	arrive := false
	for _, f := range b.all {
		if !errors.Is(f.err, segment.ErrNoSource) {
			continue
		}
		failed = append(failed, f)
		if now := missingBytes(f.ref.Replica); f.running {
			arrive = arrive || now < f.lacked
		} else {
			f.lacked = now
		}
	}

	for _, f := range failed {
		if arrive {
			f.err, f.pause, f.retryAt = nil, 0, time.Time{}
		}
	}
}

// dueBackfill is a replica whose next attempt may begin.
type dueBackfill struct {
	*backfill
	fetch.Urgency
}

// survey returns the replicas that are due, and those whose marks can go. Leaders are urgent, because their followers
// get no snapshot from them.
func (b *backfills) survey(
	img *metadata.Image, hosted func(ident.ReplicaID) hostedReplica,
) (due []dueBackfill, complete []metadata.ReplicaRef, failure error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, g := range slices.Sorted(maps.Keys(b.all)) {
		f := b.all[g]
		failure = cmp.Or(failure, f.err)
		r := hosted(f.ref.Replica)
		switch {
		case f.complete && !slices.Contains(Marked(img, g), f.ref.Replica):
			delete(b.all, g)
		case f.complete:
			complete = append(complete, f.ref)
		case r == nil || !f.mayBegin() || (!f.votes && !r.IsIncomplete()):
		case r.Status().State == raftgroup.StateReceiving:
		case r.Status().Role == raftgroup.RoleLeader: // it does not serve if its majority needs that snapshot
			due = append(due, dueBackfill{f, fetch.Urgency{Priority: fetch.PriorityClients}})
		case len(b.joining) == 0 || min(time.Since(f.since), time.Since(b.joinedAt)) >= votesFirst:
			due = append(due, dueBackfill{f, fetch.Urgency{Priority: fetch.PriorityVoter, Copies: f.copies}})
		}
	}
	return due, complete[:min(len(complete), completeAtOnce)], failure
}

func (f *backfill) mayBegin() bool { return !f.running && !f.complete && !time.Now().Before(f.retryAt) }

// begin starts an attempt, unless another one has come between the survey and now. votes is that of the replica at
// this moment.
func (b *backfills) begin(f *backfill) (votes, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !f.mayBegin() {
		return false, false
	}
	f.running, f.outdated = true, false
	return f.votes, true
}

// ended records the result of an attempt. Only a replica that voted before it can be complete: another one may have
// had no files yet (rule V2).
func (b *backfills) ended(f *backfill, voted bool, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f.running = false
	switch {
	case err == nil:
		f.err, f.pause, f.complete = nil, 0, voted && !f.outdated
	case errors.Is(err, raftgroup.ErrInstalling) || errors.Is(err, raftgroup.ErrStopped):
		f.err, f.retryAt = nil, time.Now().Add(firstPause)
	default:
		f.err, f.pause = err, task.NextBackoff(f.pause, firstPause, longestPause)
		f.retryAt = time.Now().Add(f.pause)
	}
}

// backfillReplica returns nil when the replica's checkpoint names no missing file. Retention may have dropped one from
// the state, and a crash would bring it back without that checkpoint. It also removes the list of missing files, so it
// is needed even if nothing was applied since the last one.
func (s *Service) backfillReplica(ctx context.Context, id ident.ReplicaID) error {
	r := s.opt.Host.ByID(id)
	if r == nil {
		return raftgroup.ErrStopped
	}
	sm, ok := r.StateMachine().(*partition.StateMachine)
	if !ok {
		return raftgroup.ErrStopped
	}

	err := s.withFiles(ctx, r, func(ctx context.Context) error {
		if err := errors.Join(s.fetchMissing(ctx, r, sm), sm.RemoveParts()); err != nil {
			return err
		}
		if err := awaitCheckpoint(ctx, r.RenewCheckpoint); err != nil || !sm.IsIncomplete() {
			return err
		}
		return raftgroup.ErrInstalling // it has just dropped files, as a witness (rule V18)
	})
	if segment.IsCorruption(err) {
		r.ReportCorruption(err)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", r.Spec().Name, err)
	}
	return nil
}

// fetchMissing fetches the newest segment first, because consumers are most likely to need it. A segment without an
// intact copy does not keep the older ones from theirs.
func (s *Service) fetchMissing(ctx context.Context, r *raftgroup.Replica, sm *partition.StateMachine) error {
	missing, bytes := sm.Missing()
	if len(missing) == 0 {
		return nil
	}

	began, job := time.Now(), s.begin(r, fetch.Spec{Cause: fetch.Backfill}, s.nodesWithSegments(r))
	defer job.End()
	job.PreferBackup(ctx, bytes)
	var lacking []segment.Info
	for group := range newestFirst(missing) {
		if p := s.opt.Metadata.Image().Partition(r.Group()); p != nil && p.MayDrop(r.ID()) {
			return raftgroup.ErrStopped // it has become a witness
		}
		for k, err := range sm.Backfill(ctx, group, partition.SourcesOf(ctx, job)) {
			if errors.Is(err, segment.ErrNoSource) {
				lacking = append(lacking, group[k])
			} else if err != nil {
				return err
			}
		}
	}
	if len(lacking) > 0 {
		start, _ := sm.Offsets()
		return explainBackfill(job.All(), s.opt.Metadata.Image().Partition(r.Group()), offsetsOf(lacking, start))
	}
	s.opt.Log.Info("backfilled replica", "topic", r.Spec().Topic, "partition", r.Spec().Partition, "bytes", bytes,
		"segments", len(missing), "took", time.Since(began))
	return nil
}

// newestFirst yields segments in groups that fill one slot. Small ones mostly wait for their syncs.
func newestFirst(segments []segment.Info) iter.Seq[[]segment.Info] {
	return func(yield func([]segment.Info) bool) {
		for rest := segments; len(rest) > 0; {
			var group []segment.Info
			for free := fetch.Shares; len(rest) > 0; rest = rest[:len(rest)-1] {
				last := rest[len(rest)-1]
				free -= fetch.SharesOf(last.Size)
				if free < 0 {
					break
				}
				group = append(group, last)
			}
			if !yield(group) {
				return
			}
		}
	}
}
