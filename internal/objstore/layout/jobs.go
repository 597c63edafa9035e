package layout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/ident"
)

// job is an upload of a group.
type job struct {
	g *managed
	// round is nil for an upload between the restore points. Such a job gets its hold when it begins.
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
func (m *Manager) work(ctx context.Context, metadata bool) {
	for ctx.Err() == nil {
		changed := m.changed.Wait()
		j := m.takeJob(metadata)
		if j == nil {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		if j.hold == nil {
			j.hold = m.capture(j.g.led, false)
		}
		_, err := m.run(ctx, j)
		if storeFailed := m.judge(ctx, j, err); !storeFailed || !m.requeue(j) {
			m.endJob(j)
		}
		<-j.g.turn
	}
}

// roundTries is the number of failures in a row up to which an upload of a restore point is repeated with the same
// capture.
const roundTries = 3

// requeue gives the upload of a restore point another try, so that a short failure of the store does not lose the
// restore point.
func (m *Manager) requeue(j *job) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if j.round == nil || j.covered || j.g.pause.fails > roundTries || !m.holds.has(j.hold) {
		return false
	}
	j.notBefore, m.queue = j.g.pause.until, append(m.queue, j)
	return true
}

// takeJob returns the first job whose group has no running upload, with the group's turn. It returns nil if there is
// none.
func (m *Manager) takeJob(metadata bool) *job {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.pause.lasts() {
		return nil
	}
	for i, j := range m.queue {
		if (j.g.led.Kind == ident.KindMetadata) != metadata || time.Now().Before(j.notBefore) {
			continue
		}
		select {
		case j.g.turn <- struct{}{}:
			m.queue = slices.Delete(m.queue, i, i+1)
			return j
		default:
		}
	}
	return nil
}

// endJobs ends jobs that have not run.
func (m *Manager) endJobs(jobs []*job) {
	for _, j := range jobs {
		if j.round != nil {
			m.mu.Lock()
			j.g.missed = j.g.missed || j.g.newest.at.Before(j.round.note.At)
			m.mu.Unlock()
		}
		m.endJob(j)
	}
}

func (m *Manager) endJob(j *job) {
	if j.hold != nil {
		m.end(j.hold)
	}
	m.mu.Lock()
	j.g.jobs--
	m.mu.Unlock()
	if j.round == nil {
		return
	}
	if !j.covered {
		m.stats.missed.Add(1)
	}
	j.round.jobs.Done()
}

// run brings the captured state into the store. The caller has the group's turn.
func (m *Manager) run(ctx context.Context, j *job) (ref Ref, err error) {
	// The limit begins before the confirmation, so a leader that stood still uploads nothing (rule W8).
	ctx, cancel := context.WithTimeout(ctx, 2*m.opt.Write.uploadLimit())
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
	if err := m.marks.usable(ctx); err != nil {
		return ref, err
	}
	if err := m.opt.RaftGroups.Confirm(ctx, g.led); err != nil {
		return ref, err
	}
	cl, err := m.claim(ctx, g)
	if err != nil {
		return ref, err
	}
	if n := cl.newest(); n.shows(j.hold.capture.Index(), at) {
		ref = n.Ref
	} else if ref, err = m.upload(ctx, g, cl, j.hold.capture, at); err != nil {
		return ref, err
	}
	newest := cl.newest()
	m.mu.Lock()
	g.newest, g.missed = newest, g.checked != g.doubts
	m.mu.Unlock()
	j.at = at
	if onTime {
		j.covered = true
		j.round.cover(g.led.RaftGroup, ref.Index)
	}
	return ref, m.describe(ctx, g)
}

// claim returns the claim of the group. It lists the group's folder at the first call, and after a doubt.
func (m *Manager) claim(ctx context.Context, g *managed) (cl *Claim, err error) {
	m.mu.Lock()
	cl, doubts, checked := g.claim, g.doubts, g.checked
	unproven := g.repair.unproven
	m.mu.Unlock()
	switch {
	case cl == nil:
		cl, err = m.opt.Cluster.Claim(ctx, g.led.RaftGroup, g.led.Term, m.opt.Node, m.opt.Write)
	case doubts != checked:
		err = cl.refresh(ctx)
	}
	if err != nil {
		return nil, err
	}
	if doubts != checked {
		cl.avoid(unproven)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if g.claim == nil {
		g.claim, g.cleanAt, g.audited = cl, time.Now().Add(cleanEvery-cl.uncleaned), time.Now()
	}
	g.checked = doubts
	return cl, nil
}

func (m *Manager) upload(ctx context.Context, g *managed, cl *Claim, c Capture, at time.Time) (Ref, error) {
	began := time.Now()
	info, files, err := c.Open(at)
	if err != nil {
		return Ref{}, fmt.Errorf("%w: %w", errLocal, err)
	}
	info.Node, info.CreatedAt = m.opt.Node, at
	up, err := cl.Upload(ctx, info, files, c)
	m.stats.sent(up)
	if !errors.Is(err, ErrReleased) || up.ObjectsSent > 0 { // otherwise it had no chance, and keeps its place
		m.mu.Lock()
		g.tried = time.Now()
		m.mu.Unlock()
	}
	if err != nil {
		return Ref{}, err
	}
	m.stats.uploads.Add(1)
	m.opt.Logger.Info("Uploaded snapshot for "+info.Name, "topic", info.Topic, "partition", info.Partition, "index",
		info.Index, "term", info.Term, "bytes", up.BytesSent, "reused", up.BytesReused, "took", time.Since(began))
	return up.Ref, nil
}

// Upload uploads the present state of a group that this node leads, without regard to the interval and to earlier
// failures. It lists the group's folder first, so the backup is complete even if the store has lost objects.
// After a report of a fault, it also reads the backup back (rule D3).
func (m *Manager) Upload(ctx context.Context, l Led) (Ref, error) {
	m.mu.Lock()
	g := m.groupLocked(l)
	m.mu.Unlock()
	if _, err := m.readBack(ctx, g); err != nil {
		return Ref{}, err
	}
	return m.request(ctx, l, m.run)
}

// request captures a group now, and calls run with the group's turn.
func (m *Manager) request(ctx context.Context, l Led, run func(context.Context, *job) (Ref, error)) (Ref, error) {
	m.mu.Lock()
	g := m.groupLocked(l)
	m.mu.Unlock()
	if g.led.Term != l.Term || l.Term == 0 {
		return Ref{}, ErrNotLed
	}
	for {
		j := &job{g: g, hold: m.capture(l, true)}
		ref, err := m.inTurn(ctx, j, run)
		m.end(j.hold)
		if !errors.Is(err, ErrReleased) { // otherwise the disk is nearly full, and the next capture continues
			return ref, err
		}
	}
}

func (m *Manager) inTurn(ctx context.Context, j *job, run func(context.Context, *job) (Ref, error)) (Ref, error) {
	if err := m.awaitMarks(ctx); err != nil {
		return Ref{}, err
	}
	defer m.changed.Notify() // a job may wait for the turn
	for _, tokens := range []chan struct{}{m.requests, j.g.turn} {
		select {
		case tokens <- struct{}{}:
			defer func() { <-tokens }()
		case <-ctx.Done():
			return Ref{}, context.Cause(ctx)
		}
	}
	m.mu.Lock()
	j.g.doubts++
	j.g.described = nil
	m.mu.Unlock()
	j.began = time.Now()
	ref, err := run(ctx, j)
	m.judge(ctx, j, err)
	return ref, err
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
	d := min(backoffFirst<<min(p.fails, 20), backoffMax)
	p.fails++
	p.until = time.Now().Add(d)
	return d
}

// ownErrors concern a single group. After any other error, all uploads wait.
var ownErrors = []error{ErrDeposed, errSlow, errLocal, ErrCorrupt, ErrIncomplete}

// judge records the result of an upload, and sets the pause after a failure. It reports whether the store has failed.
func (m *Manager) judge(ctx context.Context, j *job, err error) (storeFailed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	g := j.g
	if err == nil {
		m.stats.ok.Store(time.Now().Unix())
		m.pause, g.pause = pause{}, pause{}
		m.failure, g.failure = failure{}, failure{}
		if g.checked == g.doubts {
			g.lost = nil
		}
		g.settle(j.at, j.hold.began)
		return false
	}
	g.missed = true
	// These are no failures of the store. watchMarks logs a refusal.
	ended := errors.Is(err, ErrReleased) || errors.Is(err, ErrNotLed) || ctx.Err() != nil
	if ended || m.marks.state().Refused() {
		return false
	}
	m.stats.failures.Add(1)
	g.failure.note(j.began, err)
	wait := g.pause.extend()
	storeFailed = !slices.ContainsFunc(ownErrors, func(own error) bool { return errors.Is(err, own) })
	if storeFailed {
		m.failure.note(j.began, err)
		if !m.pause.lasts() { // otherwise it has failed together with another upload
			m.pause.extend()
		}
		wait = max(wait, time.Until(m.pause.until).Round(time.Second))
	}
	m.opt.Logger.Warn("Failed to upload snapshot for "+g.led.Name, "group", g.led.Name, "retry_in", wait, "err", err)
	return storeFailed
}
