package lifecycle

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// journal is a Group whose components write down their steps.
type journal struct {
	*Group
	mu    sync.Mutex
	steps []string
}

func (j *journal) note(step string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.steps = append(j.steps, step)
}

// add adds a component. start may be nil.
func (j *journal) add(name string, start func(context.Context) error) {
	j.OnStart(func(ctx context.Context) (err error) {
		if start != nil {
			err = start(ctx)
		}
		j.note("start " + name)
		return err
	})
	j.OnStop(func(context.Context) { j.note("stop " + name) })
	j.OnClose(func() error {
		j.note("close " + name)
		return nil
	})
}

// runFor runs the Group for a time, and then stops it within a minute.
func (j *journal) runFor(t *testing.T, d time.Duration) error {
	t.Helper()
	running, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	err := j.Run(running)

	stopping, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	return errors.Join(err, j.Stop(stopping))
}

func inJournal(t *testing.T, want string, test func(*testing.T, *journal)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		j := &journal{Group: New()}
		test(t, j)
		if got := strings.Join(j.steps, ", "); got != want {
			t.Errorf("\ngot  %s\nwant %s", got, want)
		}
	})
}

func TestOrder(t *testing.T) {
	const want = "early work, start a, work, start b, stopping, stop b, stop a, work ends, close b, close a"
	inJournal(t, want, func(t *testing.T, j *journal) {
		slow := func(context.Context) error {
			time.Sleep(time.Second)
			return nil
		}
		j.OnStopping(func(context.Context) { j.note("stopping") })
		j.add("a", slow)
		j.Go(func(context.Context) {
			j.note("work")
			<-j.Life().Done()
			time.Sleep(time.Second)
			j.note("work ends")
		})
		j.add("b", slow)
		j.GoEarly(func(context.Context) { j.note("early work") })

		if err := j.runFor(t, time.Hour); err != nil {
			t.Error(err)
		}
		if j.Spawn(func() {}) {
			t.Error("a goroutine begins after the stop")
		}
	})
}

// The step that runs at the stop succeeds a little later. No further one is taken, and the stop steps wait for it.
func TestStopDuringStart(t *testing.T) {
	inJournal(t, "start a, stop b, stop a, close b, close a", func(t *testing.T, j *journal) {
		j.add("a", func(ctx context.Context) error {
			<-ctx.Done()
			time.Sleep(time.Second)
			return nil
		})
		j.add("b", nil)

		if err := j.runFor(t, time.Second); err != nil {
			t.Error(err)
		}
	})
}

func TestFailCancelsTheStart(t *testing.T) {
	inJournal(t, "start a, stop a, close a", func(t *testing.T, j *journal) {
		first := errors.New("first")
		j.add("a", func(ctx context.Context) error {
			j.Fail(first)
			j.Fail(errors.New("second"))
			<-ctx.Done()
			return ctx.Err()
		})

		if err := j.runFor(t, time.Hour); !errors.Is(err, first) {
			t.Error(err)
		}
	})
}

func TestStartThatHangsIsJoinedBeforeClose(t *testing.T) {
	inJournal(t, "stop a, start a, close a", func(t *testing.T, j *journal) {
		j.add("a", func(context.Context) error {
			<-j.Life().Done()
			return nil
		})

		if err := j.runFor(t, time.Second); err != nil {
			t.Error(err)
		}
	})
}

func TestFailedStart(t *testing.T) {
	const want = "start a, start b, stop c, stop b, stop a, close c, close b, close a"
	inJournal(t, want, func(t *testing.T, j *journal) {
		broken := errors.New("broken")
		j.add("a", nil)
		j.add("b", func(context.Context) error { return broken })
		j.add("c", nil)

		if err := j.runFor(t, time.Hour); !errors.Is(err, broken) {
			t.Error(err)
		}
	})
}

func TestStopWithoutRun(t *testing.T) {
	inJournal(t, "stop b, stop a, close b, close a", func(t *testing.T, j *journal) {
		broken := errors.New("broken")
		j.add("a", nil)
		j.OnClose(func() error { return broken })
		j.add("b", nil)

		if err := j.Stop(t.Context()); !errors.Is(err, broken) {
			t.Error(err)
		}
	})
}
