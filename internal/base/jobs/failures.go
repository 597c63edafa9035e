package jobs

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/metric"
)

const (
	// reportAfter is the time from the first failure of a row to the first one that is reported.
	reportAfter = 30 * time.Second
	// freeCauses are logged at once in a row of failures, and further ones each causeEvery. Some errors have another text
	// each time, because they name a port or a request.
	freeCauses = 5
	causeEvery = 10 * time.Minute
	// maxCause bounds the bytes of a cause in a report.
	maxCause = 400
)

// state is a running job. Other goroutines read only Job and failing.
type state struct {
	Job
	failing  atomic.Pointer[failure]
	failures int      // in a row
	logged   []string // the last causes in the log
	loggedAt time.Time
}

// failure is a row of failed attempts, with the cause of the last one.
type failure struct {
	first, last   time.Time
	cause, advice string
}

func (r *Runner) add(job Job) *state {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := &state{Job: job}
	r.running = append(r.running, s)
	return s
}

func (r *Runner) remove(s *state) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running = slices.DeleteFunc(r.running, func(other *state) bool { return other == s })
}

// sorted returns one job for each name. A job may begin before its cancelled predecessor has returned.
func (r *Runner) sorted() []*state {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := slices.SortedFunc(slices.Values(r.running), func(a, b *state) int { return cmp.Compare(a.Name, b.Name) })
	return slices.CompactFunc(all, func(a, b *state) bool { return a.Name == b.Name })
}

func (s *state) forget() {
	s.failing.Store(nil)
	s.failures = 0
	s.logged = nil
}

func (r *Runner) succeeded(s *state) {
	if s.failures > 0 {
		r.log.Info("a background job works again", "job", s.Name, "failures", s.failures)
	}
	s.forget()
}

func (r *Runner) failed(ctx context.Context, s *state, err error) {
	s.failures++
	f := &failure{first: time.Now(), last: time.Now()}
	f.cause, f.advice = r.explain(s, err)
	r.logOnce(ctx, s, f.cause, err)
	if r.isExcused(s) {
		s.failing.Store(nil)
		return
	}
	if before := s.failing.Load(); before != nil {
		f.first = before.first
	}
	s.failing.Store(f)
}

func (r *Runner) isExcused(s *state) bool {
	lacking := r.resources[s.Needs].Lacking
	return lacking != nil && lacking()
}

// explain returns a cause of one line. Of joined errors, that is the first one.
func (r *Runner) explain(s *state, err error) (cause, advice string) {
	cause = err.Error()
	if short := r.resources[s.Needs].Explain; short != nil {
		cause, advice = short(err)
	}
	cause, _, _ = strings.Cut(cause, "\n")
	if len(cause) > maxCause {
		cause = strings.ToValidUTF8(cause[:maxCause], "") + "…"
	}
	return cause, cmp.Or(advice, hint.Of(err), s.Advice)
}

func (r *Runner) logOnce(ctx context.Context, s *state, cause string, err error) {
	if slices.Contains(s.logged, cause) {
		return
	}
	if len(s.logged) == freeCauses {
		if time.Since(s.loggedAt) < causeEvery {
			return
		}
		s.logged = s.logged[1:]
	}
	s.logged = append(s.logged, cause)
	s.loggedAt = time.Now()
	level := slog.LevelWarn
	if s.Severity == Severe {
		level = slog.LevelError
	}
	r.log.Log(ctx, level, s.Failure, "job", s.Name, "err", err)
}

// report describes a job if it keeps failing.
func (r *Runner) report(s *state) (_ api.FailingJob, fails bool) {
	f := s.failing.Load()
	if f == nil || f.last.Sub(f.first) < reportAfter {
		return api.FailingJob{}, false
	}
	if !s.hasTurn() || r.isExcused(s) {
		return api.FailingJob{}, false
	}
	return api.FailingJob{
		Name: s.Name, Kind: cmp.Or(s.Kind, api.JobFails), Minor: s.Severity == Minor, Text: s.Failure,
		Cause: f.cause, Advice: f.advice, Seconds: int64(time.Since(f.first).Seconds()),
	}, true
}

// Failing returns the jobs that keep failing, in the order of their names.
func (r *Runner) Failing() (all []api.FailingJob) {
	for _, s := range r.sorted() {
		if job, fails := r.report(s); fails {
			all = append(all, job)
		}
	}
	return all
}

// Collect writes the metric of each job. Its label is not called job, because Prometheus adds that one.
func (r *Runner) Collect(ch chan<- prometheus.Metric) {
	for _, s := range r.sorted() {
		job, _ := r.report(s)
		metric.Gauge(ch, "chronik_broker_job_failing_seconds{name}",
			"Time for which a background job of this node has been failing, 0 below 30 seconds.", job.Seconds, s.Name)
	}
}
