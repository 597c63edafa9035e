package scheduler

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/objstore/layout"
)

// job is an upload of a group.
type job struct {
	g *group
	// round is nil for an upload between the recovery points. Such a job gets its hold when it begins.
	round *round
	hold  *hold
	// began is the time of its last attempt, and at the date of its backup.
	began, at time.Time
	// covered: the note of its round names the group.
	covered bool
	// notBefore is the end of its pause after a failure.
	notBefore time.Time
}

// work runs jobs until ctx ends: those of the metadata, or all others.
func (s *Scheduler) work(ctx context.Context, metadata bool) {
	for ctx.Err() == nil {
		changed := s.changed.Wait()
		j := s.takeJob(metadata)
		if j == nil {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		if j.hold == nil {
			s.captureWaiting(j)
		}
		_, err := s.run(ctx, j)
		if storeFailed := s.recordUpload(ctx, j, err); !storeFailed || !s.requeue(j) {
			s.endJob(j)
		}
		<-j.g.turn
	}
}

// roundTries is the number of failures in a row up to which an upload of a recovery point is repeated with the same
// capture.
const roundTries = 3

// requeue gives the upload of a recovery point another try, so that a short failure of the store does not lose the
// recovery point.
func (s *Scheduler) requeue(j *job) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if j.round == nil || j.covered || j.g.pause.fails > roundTries || !s.holds.has(j.hold) {
		return false
	}
	j.notBefore = j.g.pause.until
	s.queue = append(s.queue, j)
	return true
}

// takeJob returns the first job whose group has no running upload, with the group's turn. It returns nil if there is
// none.
func (s *Scheduler) takeJob(metadata bool) *job {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pause.lasts() {
		return nil
	}
	for i, j := range s.queue {
		if (j.g.led.Kind == ident.KindMetadata) != metadata || time.Now().Before(j.notBefore) {
			continue
		}
		select {
		case j.g.turn <- struct{}{}:
			s.queue = slices.Delete(s.queue, i, i+1)
			return j
		default:
		}
	}
	return nil
}

// endJobs ends jobs that have not run.
func (s *Scheduler) endJobs(jobs []*job) {
	for _, j := range jobs {
		if j.round != nil {
			s.mu.Lock()
			j.g.missed = j.g.missed || j.g.newest.At.Before(j.round.note.At)
			s.mu.Unlock()
		}
		s.endJob(j)
	}
}

func (s *Scheduler) endJob(j *job) {
	if j.hold != nil {
		s.end(j.hold)
	}
	s.mu.Lock()
	j.g.jobs--
	s.mu.Unlock()
	if j.round == nil {
		return
	}
	if !j.covered {
		s.stats.missed.Add(1)
	}
	j.round.jobs.Done()
}

// run brings the captured state into the store. The caller has the group's turn.
func (s *Scheduler) run(ctx context.Context, j *job) (ref layout.Ref, err error) {
	// The limit begins before the confirmation, so a leader that stood still uploads nothing (rule W8).
	ctx, cancel := context.WithTimeout(ctx, 2*s.policy().Write.UploadLimit())
	defer cancel()
	g := j.g
	j.began = time.Now()
	if err := j.hold.wait(ctx); err != nil {
		return ref, err
	}
	at := j.hold.at.Truncate(time.Millisecond)
	onTime := j.round != nil && j.round.accepts(j.hold.at)
	if onTime {
		at = j.round.note.At
	}
	if err := s.marks.checkWritable(ctx); err != nil {
		return ref, err
	}
	if err := s.opt.RaftGroups.Confirm(ctx, g.led); err != nil {
		return ref, err
	}
	cl, err := s.claim(ctx, g)
	if err != nil {
		return ref, err
	}
	if n := cl.Newest(); n.Shows(j.hold.capture.Index(), at) {
		ref = n.Ref
	} else if ref, err = s.upload(ctx, g, cl, j.hold, at); err != nil {
		return ref, err
	}
	newest := cl.Newest()
	s.mu.Lock()
	g.newest = newest
	g.missed = g.checkedSigns != g.lossSigns
	s.mu.Unlock()
	j.at = at
	if onTime {
		j.covered = true
		j.round.cover(g.led.RaftGroup, ref.Index)
	}
	return ref, s.describe(ctx, g)
}

// claim returns the claim of the group. It lists the group's folder at the first call, and after a sign of loss.
func (s *Scheduler) claim(ctx context.Context, g *group) (cl *layout.Claim, err error) {
	s.mu.Lock()
	cl = g.claim
	lossSigns, checkedSigns := g.lossSigns, g.checkedSigns
	unverified := g.repair.unverified
	s.mu.Unlock()
	switch {
	case cl == nil:
		cl, err = s.firstClaim(ctx, g.led)
	case lossSigns != checkedSigns:
		err = cl.Refresh(ctx)
	}
	if err != nil {
		return nil, err
	}
	if lossSigns != checkedSigns {
		cl.Avoid(unverified)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if g.claim == nil {
		g.claim = cl
		g.cleanAt = time.Now().Add(cleanEvery - cl.SinceCleaning)
		g.audited = time.Now()
	}
	g.checkedSigns = lossSigns
	return cl, nil
}

func (s *Scheduler) upload(
	ctx context.Context, g *group, cl *layout.Claim, h *hold, at time.Time,
) (layout.Ref, error) {
	began, c := time.Now(), h.capture
	if err := s.cover(ctx, g.led, h); err != nil {
		return layout.Ref{}, err
	}
	info, files, err := c.Open(at)
	if err != nil {
		return layout.Ref{}, fmt.Errorf("%w: %w", layout.ErrLocal, err)
	}
	info.Node, info.CreatedAt = s.opt.Node, at
	up, err := cl.Upload(ctx, info, files, c)
	s.stats.sent(up)
	if !errors.Is(err, layout.ErrReleased) || up.ObjectsSent > 0 { // otherwise it had no chance, and keeps its place
		s.mu.Lock()
		g.tried = time.Now()
		s.mu.Unlock()
	}
	if err != nil {
		return layout.Ref{}, err
	}
	s.stats.uploads.Add(1)
	s.opt.Logger.Info("Uploaded snapshot for "+info.Name, "topic", info.Topic, "partition", info.Partition, "index",
		info.Index, "term", info.Term, "bytes", up.BytesSent, "reused", up.BytesReused, "took", time.Since(began))
	return up.Ref, nil
}

// describe stores the description of the topic, unless the store has it and nothing has changed. The leaders of
// all partitions store the same description.
func (s *Scheduler) describe(ctx context.Context, g *group) error {
	t := s.opt.RaftGroups.Topic(g.led)
	if t == nil {
		return nil
	}
	s.mu.Lock()
	described := g.described
	s.mu.Unlock()
	if reflect.DeepEqual(t, described) {
		return nil
	}
	if err := s.opt.Cluster.PutDescription(ctx, t); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	g.described = t
	return nil
}

const (
	// backoffFirst is the pause after a failure. It doubles each time, up to backoffMax.
	backoffFirst = time.Second
	backoffMax   = 5 * time.Minute
)

// pause is the time without tries that follows failures.
type pause struct {
	fails int
	until time.Time
}

func (p *pause) lasts() bool { return time.Now().Before(p.until) }

// extend begins the pause after another failure, and returns its length.
func (p *pause) extend() time.Duration {
	p.fails++
	d := task.BackoffAfter(p.fails, backoffFirst, backoffMax)
	p.until = time.Now().Add(d)
	return d
}

// ownErrors concern a single group. After any other error, all uploads wait.
var ownErrors = []error{layout.ErrDeposed, layout.ErrSlow, layout.ErrLocal, layout.ErrCorrupt, layout.ErrIncomplete}

// recordUpload records the result of an upload, and sets the pause after a failure. It reports whether the store
// has failed.
func (s *Scheduler) recordUpload(ctx context.Context, j *job, err error) (storeFailed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := j.g
	if err == nil {
		s.stats.ok.Store(time.Now().Unix())
		s.pause, g.pause = pause{}, pause{}
		s.failure, g.failure = failure{}, failure{}
		if g.checkedSigns == g.lossSigns {
			g.lost = nil
		}
		g.settle(j.at, j.hold.began)
		return false
	}
	g.missed = true
	// These are no failures of the store. watchMarks logs a refusal.
	ended := errors.Is(err, layout.ErrReleased) || errors.Is(err, ErrNotLed) || ctx.Err() != nil
	if ended || s.marks.state().Refused() {
		return false
	}
	s.stats.failures.Add(1)
	g.failure.note(j.began, err)
	wait := g.pause.extend()
	storeFailed = !slices.ContainsFunc(ownErrors, func(own error) bool { return errors.Is(err, own) })
	if storeFailed {
		s.failure.note(j.began, err)
		if !s.pause.lasts() { // otherwise it has failed together with another upload
			s.pause.extend()
		}
		wait = max(wait, time.Until(s.pause.until).Round(time.Second))
	}
	s.opt.Logger.Warn("Failed to upload snapshot for "+g.led.Name, "group", g.led.Name, "retry_in", wait, "err", err)
	return storeFailed
}
