package erasure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/base/task"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/replicas"
	"chronik/internal/storage/segment"
)

const (
	// passesAtOnce is the number of partitions that a node searches and rewrites at the same time.
	passesAtOnce = 2
	// A partition pauses after a failure, twice as long after each further one.
	firstRetry, longestRetry = time.Second, 10 * time.Minute
	// longestWait limits that pause if the cause ends by itself, and the attempt was quick.
	longestWait = 15 * time.Second
	// notesAtOnce bounds the notes of one command.
	notesAtOnce = 10_000
)

// pass is the work on a partition that this node leads. Service.mu guards the fields that are not atomic.
type pass struct {
	// total is the bytes that the pass is expected to read and write, and moved those that it has.
	total, moved atomic.Int64
	problem      error
	// isFailure: the problem does not end by itself. No attempt begins before retry.
	isFailure bool
	failures  int
	retry     time.Time
}

// rewrite applies the erasures to the partitions that this node leads, until ctx ends.
func (s *Service) rewrite(ctx context.Context) {
	var pause time.Duration
	s.opt.Jobs.Run(ctx, jobs.Job{
		Name: "erase-records", Pause: func() time.Duration { return pause }, Retry: firstRetry,
		Wake: []jobs.Event{s.opt.Metadata.Changed, s.opt.Leaders.Changed}, Settle: s.opt.Settle,
		Failure: "an erasure does not go on", Advice: "'chronik topic erasures' shows which one", Needs: jobs.Majority,
		Do: func(ctx context.Context) error {
			pause = 0
			if len(s.opt.Metadata.Image().Erasures.All()) == 0 {
				return nil
			}
			// A new leader may begin to serve after the last event.
			pause = time.Minute
			busy, err := s.rewriteLed(ctx)
			if busy {
				pause = firstRetry
			}
			return err
		},
	})
}

// rewriteLed makes one attempt for each partition that is due. It reports whether any erasure has partitions left.
func (s *Service) rewriteLed(ctx context.Context) (busy bool, _ error) {
	var due []replicas.LedPartition
	passes := map[ident.RaftGroupID]*pass{}
	s.mu.Lock()
	before := s.passes
	s.mu.Unlock()
	for _, p := range s.opt.Partitions.Led() {
		f := p.Pending()
		if f == nil {
			continue
		}
		one := cmp.Or(before[p.RaftGroup], &pass{})
		passes[p.RaftGroup] = one
		if !time.Now().Before(one.retry) {
			one.moved.Store(0)
			one.total.Store(sizeOf(p.Searched(f)))
			due = append(due, p)
		}
	}
	s.mu.Lock()
	s.passes = passes
	s.mu.Unlock()

	_ = task.Each(len(due), passesAtOnce, func(k int) error {
		s.attempt(ctx, due[k], passes[due[k].RaftGroup])
		return nil
	})
	busy, err := s.noteDone(ctx)
	for g, one := range passes {
		if mp := s.opt.Metadata.Image().Partition(g); one.isFailure && mp != nil {
			err = cmp.Or(err, fmt.Errorf("%s: %w", mp.Name(), one.problem))
		}
	}
	return busy || len(passes) > 0, err
}

func sizeOf(segments []segment.Info) (n int64) {
	for _, i := range segments {
		n += i.Size
	}
	return n
}

// attempt runs a pass, and records its result.
func (s *Service) attempt(ctx context.Context, p replicas.LedPartition, one *pass) {
	mp := s.opt.Metadata.Image().Partition(p.RaftGroup)
	began, err, isFailure := time.Now(), s.obstacle(mp), false
	if f := p.Pending(); err == nil && f != nil {
		err = s.erase(ctx, p, mp, f, one)
		isFailure = err != nil && !isPassing(err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	one.problem, one.isFailure = err, isFailure
	if err == nil {
		one.failures = 0
		return
	}
	one.failures++
	pause := task.BackoffAfter(one.failures, firstRetry, longestRetry)
	if !isFailure { // each attempt may read the whole partition
		pause = min(max(min(pause, longestWait), 10*time.Since(began)), longestRetry)
	}
	one.retry = time.Now().Add(pause)
}

// isPassing reports whether the cause of an error ends by itself.
func isPassing(err error) bool {
	for _, known := range []error{
		context.Canceled, partition.ErrNotLeader, partition.ErrSegmentsChanged, partition.ErrMissing, partition.ErrNotYet,
	} {
		if errors.Is(err, known) {
			return true
		}
	}
	return false
}

func (s *Service) erase(
	ctx context.Context, p replicas.LedPartition, mp *metadata.Partition, f *partition.Filter, one *pass,
) error {
	began, records, segments := time.Now(), int64(0), 0
	// The numbers are stored before a record goes, because a repeated search would not find it.
	noteFound := func(found []int64) error {
		notes, list := map[string][]metadata.ErasedNote{}, s.opt.Metadata.Image().Erasures
		for k, id := range f.IDs {
			e := list.Get(id)
			if e != nil && (found[k] > 0 || e.Topic(mp.TopicID).Partition(mp.Partition).Done) {
				notes[id] = []metadata.ErasedNote{{Topic: mp.TopicID, Partition: mp.Partition, Records: found[k]}}
			}
			records += found[k]
		}
		return s.submitNotes(ctx, notes)
	}

	// If old records have come back, the receipt says so before the search.
	err := noteFound(make([]int64, len(f.IDs)))
	if err == nil {
		o, t := s.eraseOptions(p.RaftGroup, &one.moved), s.opt.Metadata.Image().TopicByID(mp.TopicID)
		o.IsMirrored = t != nil && t.Mirroring.Live()
		err = p.Erase(ctx, f, o, func(found partition.Found) error {
			one.total.Add(2 * sizeOf(found.Segments))
			segments = len(found.Segments)
			return noteFound(found.Records)
		})
	}
	if err == nil && segments > 0 {
		s.opt.Log.Info("erased records", "topic", mp.Topic, "partition", mp.Partition, "records", records,
			"segments", segments, "took", time.Since(began))
	}
	return err
}

// eraseOptions returns those of a partition. moved, if set, counts the bytes.
func (s *Service) eraseOptions(g ident.RaftGroupID, moved *atomic.Int64) partition.EraseOptions {
	return partition.EraseOptions{
		Wait: func(ctx context.Context, n int) error {
			if moved != nil {
				moved.Add(int64(n))
			}
			if !s.opt.Features.Supports(feature.Erasure) {
				return errors.New("the cluster version was lowered meanwhile")
			}
			return cmp.Or(s.opt.Work.Wait(ctx, n), ctx.Err())
		},
		HasRoom: s.opt.HasRoom,
		Put: func(ctx context.Context, i segment.Info, r io.Reader, name func() error) error {
			return s.opt.Put(ctx, g, i, r, name)
		},
	}
}

// noteDone tells the metadata which of the partitions that this node leads have applied their erasures.
func (s *Service) noteDone(ctx context.Context) (busy bool, _ error) {
	img, notes, count := s.opt.Metadata.Image(), map[string][]metadata.ErasedNote{}, 0
	for _, e := range img.Erasures.All() {
		if e.RewrittenAt != 0 {
			continue
		}
		busy = true
		if s.opt.LeadsMetadata() && e.IsRewritten(img) { // its last partitions were deleted, or it had none
			notes[e.ID] = nil
		}
		for _, t := range e.Topics {
			for _, ep := range t.Partitions {
				if ep.Done || count >= notesAtOnce {
					continue
				}
				if p := s.opt.Partitions.Get(ep.RaftGroup); p != nil && isLeader(p) && hasApplied(p, e) {
					notes[e.ID] = append(notes[e.ID], metadata.ErasedNote{Topic: t.ID, Partition: ep.Partition, Done: true})
					count++
				}
			}
		}
	}
	return busy, s.submitNotes(ctx, notes)
}

func isLeader(p *partition.Partition) bool {
	leads, _ := p.Leader()
	return leads
}

// hasApplied reports whether the state of a replica no longer has the records of an erasure in this node's metadata.
func hasApplied(p *partition.Partition, e *metadata.Erasure) bool {
	f := p.Pending()
	return f == nil || !slices.Contains(f.IDs, e.ID)
}

func (s *Service) submitNotes(ctx context.Context, notes map[string][]metadata.ErasedNote) error {
	if len(notes) == 0 {
		return nil
	}
	_, err := s.submit(ctx, &metadata.NoteErased{At: s.opt.Wall().UnixMilli(), Notes: notes})
	return err
}

// submitTimeout limits the wait for the metadata.
const submitTimeout = 30 * time.Second

func (s *Service) submit(ctx context.Context, cmd metadata.Command) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, submitTimeout)
	defer cancel()
	return s.opt.Submit(ctx, cmd)
}
