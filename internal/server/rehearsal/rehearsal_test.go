package rehearsal

import (
	"errors"
	"log/slog"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
)

// run runs the Rehearser of a single node, whose data has the state that check returns.
func run(t *testing.T, check func() error) *Rehearser {
	cfg := config.Default()
	r := New(Options{
		Self: peers.Self{
			Node: cfg.Node.ID, Log: slog.New(slog.DiscardHandler), Wall: time.Now, Life: t.Context(),
			Metadata: metadata.NewCache(), Methods: peers.NewMethods(),
		},
		Config: cfg, Reload: func() (*config.Config, error) { return cfg, nil },
		CheckData: func(*config.Config) error { return check() },
		HasKeys:   func() bool { return true }, Serving: func() bool { return true },
		Listen: func(string) (net.Listener, error) { return nil, syscall.EADDRINUSE },
	})
	go r.Run(t.Context())
	return r
}

func TestHealthShowsOnlyLastingObstacles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var broken atomic.Bool
		r := run(t, func() error {
			if broken.Load() {
				return errors.New("broken")
			}
			return nil
		})

		time.Sleep(time.Second)
		for i, step := range []struct {
			broken   bool
			pause    time.Duration
			problems int
		}{{true, every, 0}, {false, afterObstacle, 0}, {true, every, 0}, {true, afterObstacle, 1}, {false, every, 0}} {
			broken.Store(step.broken)
			time.Sleep(step.pause)
			if got := r.Problems(); len(got) != step.problems {
				t.Errorf("step %d: %+v", i, got)
			}
		}
	})
}

func TestAnswerIsNewerThanTheQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		results := make(chan error, 2)
		r := run(t, func() error { return <-results })
		defer close(results)

		time.Sleep(every + time.Second) // a rehearsal has begun, and will pass
		time.AfterFunc(time.Second, func() {
			results <- nil
			results <- errors.New("broken")
		})
		if got := r.Ask(t.Context(), []int32{1})[0]; len(got.Obstacles) != 1 {
			t.Errorf("%+v", got)
		}
		if got := r.Ask(t.Context(), []int32{1})[0]; got.Err == nil {
			t.Errorf("while the disk hangs: %+v", got)
		}
	})
}
