package link

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

var (
	errRefused = errors.New("refused")
	errTimeout = errors.New("timeout")
)

func TestFailureLastsFromItsFirstErrorToASuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f Failure
		f.Record(errRefused)
		time.Sleep(time.Minute)
		f.Record(errTimeout)
		if !errors.Is(f.Err(), errTimeout) || f.Age() != time.Minute {
			t.Errorf("after two errors: %v for %v", f.Err(), f.Age())
		}
		if !f.Lasts(time.Minute) || f.Lasts(time.Minute+1) {
			t.Error("it does not last for exactly a minute")
		}

		f.Record(nil)
		if f.Err() != nil || f.Age() != 0 || f.Lasts(0) {
			t.Errorf("after a success: %v for %v", f.Err(), f.Age())
		}

		time.Sleep(time.Minute)
		f.Record(errRefused)
		if !f.Since().Equal(time.Now()) {
			t.Errorf("a new failure has begun %v ago", f.Age())
		}
	})
}

func TestOnlyTheBeginningAndTheEndOfAFailureAreLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, logged := newLink(t.Context())
		var f Failure
		for _, err := range []error{nil, errRefused, errTimeout, nil, nil} {
			l.LogAttempt("fetch", f.Record(err), err)
			time.Sleep(time.Second)
		}

		// The end of a link cancels its requests, which is no failure of the source.
		l.Stop()
		l.LogAttempt("fetch", f.Record(errTimeout), errTimeout)

		const want = `level=WARN msg="mirror waits" mirror=old reason=fetch err=refused
level=INFO msg="mirror goes on" mirror=old after=fetch waited=2s
`
		if got := logged.String(); got != want {
			t.Errorf("the log has\n%swant\n%s", got, want)
		}
	})
}

func TestTopicFailuresFollowTheLastAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failures TopicFailures
		failures.Record(map[string]error{"repeats": errRefused, "recovers": errRefused, "leaves": errRefused})
		time.Sleep(time.Minute)
		failures.Record(map[string]error{"repeats": errTimeout, "recovers": nil, "joins": errRefused})

		got := failures.Snapshot()
		for topic, want := range map[string]struct {
			err error
			age time.Duration
		}{
			"repeats": {errTimeout, time.Minute}, "joins": {errRefused, 0}, "recovers": {}, "leaves": {},
		} {
			if f := got[topic]; !errors.Is(f.Err(), want.err) || f.Age() != want.age {
				t.Errorf("%s: %v for %v, want %v for %v", topic, f.Err(), f.Age(), want.err, want.age)
			}
		}
	})
}

func TestSnapshotOfTopicFailuresIsACopy(t *testing.T) {
	var failures TopicFailures
	failures.Record(map[string]error{"orders": errRefused})

	clear(failures.Snapshot())
	if failures.Snapshot()["orders"].Err() == nil {
		t.Error("a reader has removed the failure")
	}
}
