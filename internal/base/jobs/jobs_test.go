package jobs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
)

var errBroken = errors.New("broken")

// rig runs one job that fails until a test changes its result.
type rig struct {
	*Runner
	follows, lacking atomic.Bool

	guard  sync.Mutex
	result error
	times  []int // of the attempts, in seconds
	output strings.Builder
}

func run(t *testing.T, job Job, test func(*testing.T, *rig)) *rig {
	r := &rig{result: errBroken}
	synctest.Test(t, func(t *testing.T) {
		r.Runner = NewRunner(slog.New(slog.NewTextHandler(&r.output, nil)),
			map[Need]Resource{Majority: {Lacking: r.lacking.Load}})
		began := time.Now()
		job.Name = "sweep"
		job.Failure = "not swept"
		job.While = func() bool { return !r.follows.Load() }
		job.Do = func(context.Context) error {
			r.guard.Lock()
			defer r.guard.Unlock()
			r.times = append(r.times, int(time.Since(began).Seconds()))
			return r.result
		}
		go r.Run(t.Context(), job)
		test(t, r)
	})
	return r
}

func (r *rig) set(result error) {
	r.guard.Lock()
	defer r.guard.Unlock()
	r.result = result
}

func sleep(seconds int) {
	time.Sleep(time.Duration(seconds) * time.Second)
	synctest.Wait()
}

func TestPauses(t *testing.T) {
	var news task.Signal
	job := Job{
		Delay: 5 * time.Second, Every: 100 * time.Second, Retry: time.Second, MaxRetry: 4 * time.Second,
		Wake: []Event{news.Wait}, Settle: func(ctx context.Context) { task.Sleep(ctx, 2*time.Second) },
	}
	r := run(t, job, func(_ *testing.T, r *rig) {
		sleep(12)
		r.set(nil)
		sleep(108)
		news.Notify()
		sleep(5)
		r.follows.Store(true)
		sleep(100)
		r.follows.Store(false)
		r.set(ErrDone)
		sleep(1000)
	})
	if got := fmt.Sprint(r.times); got != "[5 6 8 12 16 116 122 232]" {
		t.Errorf("attempts at %s", got)
	}
}

func TestReportBeginsLateAndEndsAtOnce(t *testing.T) {
	for name, end := range map[string]func(*rig){
		"success":     func(r *rig) { r.set(nil); sleep(1) },
		"done":        func(r *rig) { r.set(ErrDone); sleep(1) },
		"follower":    func(r *rig) { r.follows.Store(true) },
		"no majority": func(r *rig) { r.lacking.Store(true) },
		"majority is back": func(r *rig) {
			r.lacking.Store(true)
			sleep(100)
			r.lacking.Store(false)
		},
	} {
		run(t, Job{Every: time.Second, Needs: Majority}, func(t *testing.T, r *rig) {
			sleep(29)
			if got := r.Failing(); got != nil {
				t.Errorf("too early: %v", got)
			}
			sleep(1)
			want := api.FailingJob{Name: "sweep", Kind: api.JobFails, Text: "not swept", Cause: "broken", Seconds: 30}
			if got := r.Failing(); len(got) != 1 || got[0] != want {
				t.Errorf("after 30 s: %v", got)
			}
			end(r)
			if got := r.Failing(); got != nil {
				t.Errorf("%s: %v", name, got)
			}
		})
	}
}

func TestEachCauseIsLoggedOnce(t *testing.T) {
	r := run(t, Job{Every: time.Second}, func(_ *testing.T, r *rig) {
		for port := range 100 {
			sleep(2)
			r.set(fmt.Errorf("port %d", port))
			sleep(2)
			r.set(errBroken)
		}
		r.set(nil)
		sleep(5)
	})
	for text, want := range map[string]int{"broken": 1, "port": freeCauses - 1, "works again": 1} {
		if got := strings.Count(r.output.String(), text); got != want {
			t.Errorf("%d lines with %q, want %d", got, text, want)
		}
	}
}

func TestJobOverlapsWithItsPredecessor(t *testing.T) {
	run(t, Job{Every: time.Second}, func(t *testing.T, r *rig) {
		sleep(1)
		ctx, cancel := context.WithCancel(t.Context())
		go r.Run(ctx, Job{Name: "sweep", Every: time.Second, Do: func(context.Context) error { return errBroken }})
		sleep(40)
		if got := r.Failing(); len(got) != 1 {
			t.Errorf("while both run: %v", got)
		}
		cancel()
		sleep(1)
		if got := r.Failing(); len(got) != 1 {
			t.Errorf("after the end of one: %v", got)
		}
	})
}
