package link

import (
	"context"
	"log/slog"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// newLink returns a link without a source, and its log.
func newLink(ctx context.Context) (*Link, *strings.Builder) {
	withoutTime := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	logged := &strings.Builder{}
	log := slog.New(slog.NewTextHandler(logged, &slog.HandlerOptions{ReplaceAttr: withoutTime}))
	return New(ctx, &Options{Self: peers.Self{Log: log}}, &metadata.Mirror{Name: "old"}, nil), logged
}

func TestShutdownCancelsTasksAndWaitsForThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := newLink(t.Context())
		var finished atomic.Bool
		started := l.Go(func(ctx context.Context) {
			<-ctx.Done()
			time.Sleep(time.Second)
			finished.Store(true)
		})
		if !started {
			t.Fatal("a living link has refused a task")
		}

		l.Shutdown()
		if !finished.Load() {
			t.Error("Shutdown has returned before the task")
		}
	})
}

func TestEndedLinkStartsNoTask(t *testing.T) {
	for name, end := range map[string]func(*Link, context.CancelFunc){
		"link stopped": func(l *Link, _ context.CancelFunc) { l.Stop() },
		"node stopped": func(_ *Link, stopNode context.CancelFunc) { stopNode() },
	} {
		t.Run(name, func(t *testing.T) {
			ctx, stopNode := context.WithCancel(t.Context())
			defer stopNode()
			l, _ := newLink(ctx)

			end(l, stopNode)
			if l.Context().Err() == nil {
				t.Error("the context lives on")
			}
			if l.Go(func(context.Context) { t.Error("the task runs") }) {
				t.Error("Go reports a start")
			}
			l.Shutdown()
		})
	}
}

// hookedContext calls a function between the look at its state and the return of Err.
type hookedContext struct {
	context.Context
	afterErr func()
}

func (c hookedContext) Err() error {
	err := c.Context.Err()
	c.afterErr()
	return err
}

// Shutdown begins when Go has seen the link alive, and has not added its task yet.
func TestShutdownWaitsForATaskThatIsStarting(t *testing.T) {
	l, _ := newLink(t.Context())
	var finished atomic.Bool
	finishedAtShutdown := make(chan bool, 1)
	l.ctx = hookedContext{l.ctx, func() {
		go func() {
			l.Shutdown()
			finishedAtShutdown <- finished.Load()
		}()

		// Shutdown must wait for a mutex now, which synctest cannot observe. So it gets many chances to overtake.
		for range 1000 {
			runtime.Gosched()
		}
	}}

	l.Go(func(context.Context) { finished.Store(true) })
	if !<-finishedAtShutdown {
		t.Error("a task has started after Shutdown")
	}
}

func TestReconfigureLeavesEarlierSettingsIntact(t *testing.T) {
	l, _ := newLink(t.Context())
	before := l.Settings()

	l.Reconfigure(&metadata.Mirror{Name: "old", Forward: true})
	if !l.Settings().Forward {
		t.Error("the link has kept its old settings")
	}
	if before.Forward {
		t.Error("the settings of an earlier reader have changed")
	}
}
