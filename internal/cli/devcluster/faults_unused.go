package devcluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cli/devnode"
)

// UnusedError is a use of fail-next whose error has not fired as often as it should.
type UnusedError struct {
	Request string `json:"request"`
	Error   string `json:"error"`
	Count   int    `json:"count"`
	Fired   int    `json:"fired"`
	// Withdrawn means that heal came before the first request.
	Withdrawn bool `json:"withdrawn"`
}

func (u UnusedError) String() string {
	subject := fmt.Sprintf("the injected error %s for %s", u.Error, u.Request)
	switch {
	case u.Withdrawn:
		return subject + " had not fired when heal withdrew it"
	case u.Fired > 0:
		return fmt.Sprintf("%s has fired only %d of %d times", subject, u.Fired, u.Count)
	}
	return subject + " has not fired"
}

// Sentences describes each error.
func Sentences(unused []UnusedError) []string {
	all := []string{}
	for _, u := range unused {
		all = append(all, u.String())
	}
	return all
}

// injection is one use of fail-next. Its errors have the positions from First on.
type injection struct {
	UnusedError
	First int   `json:"first"`
	Tests tests `json:"tests,omitempty"`
}

func (in injection) span() devnode.Span {
	return devnode.Span{API: in.Request, First: in.First, Count: in.Count}
}

// inject adds the errors of the callers, and returns how many wait for that API.
func (l *ledger) inject(failures devnode.Failures, wanted UnusedError, callers tests) (waiting int, err error) {
	if err := l.refresh(failures); err != nil {
		return 0, err
	}

	in := injection{UnusedError: wanted, First: l.Position + 1, Tests: callers}
	if waiting, err = failures.Add(in.span(), errorsByName()[in.Error]); err != nil {
		return 0, err
	}
	l.Injections, l.Position = append(l.Injections, in), l.Position+in.Count
	return waiting, nil
}

// refresh counts the errors that have fired, and forgets the injections that are used up.
func (l *ledger) refresh(failures devnode.Failures) error {
	for i, in := range l.Injections {
		if in.Withdrawn {
			continue
		}
		waiting, err := failures.Waiting(in.span())
		if err != nil {
			return err
		}
		l.Injections[i].Fired = in.Count - waiting
	}
	l.Injections = slices.DeleteFunc(l.Injections, func(in injection) bool { return in.Fired == in.Count })
	return nil
}

// withdraw gives up the callers' injections, and returns those that were not used up.
//
// A test may inject many errors, and end them with heal. That is an oversight only if none has fired. Such an injection
// stays in the ledger until the test ends, so that assert-fired does not pass because of the heal.
func (l *ledger) withdraw(failures devnode.Failures, callers tests, testEnds bool) (unused []UnusedError, err error) {
	var kept []injection
	unused = []UnusedError{}
	for _, in := range l.Injections {
		if others := in.Tests.without(callers); len(others) > 0 {
			in.Tests = others
			kept = append(kept, in)
			continue
		}

		if !in.Withdrawn {
			waiting, failed := failures.Withdraw(in.span())
			if failed != nil {
				kept, err = append(kept, in), errors.Join(err, failed)
				continue
			}
			in.Fired = in.Count - waiting
		}
		if in.Fired == 0 && !testEnds {
			in.Withdrawn = true
			kept = append(kept, in)
		}
		if in.Fired < in.Count {
			unused = append(unused, in.UnusedError)
		}
	}
	l.Injections = kept
	return unused, err
}

// UnusedErrors returns those of some tests, or else of all, in the order of the commands.
func (c *Cluster) UnusedErrors(callers ...string) ([]UnusedError, error) {
	l, err := c.readLedger()
	if err != nil {
		return nil, err
	}
	if err := l.refresh(devnode.FailuresOf(c.dir)); err != nil {
		return nil, err
	}

	unused := []UnusedError{}
	for _, in := range l.Injections {
		if in.Tests.include(callers) {
			unused = append(unused, in.UnusedError)
		}
	}
	return unused, nil
}

// assertFired waits, because a client may send its request in the background.
func (r *request) assertFired(ctx context.Context) error {
	for deadline := time.Now().Add(r.wait); ; {
		var unused []UnusedError
		err := r.locked(func(c *Cluster, _ *ledger) (err error) { // during a heal, an error would seem to have fired
			unused, err = c.UnusedErrors(r.tests...)
			return err
		})

		switch {
		case err != nil:
			return err
		case len(unused) == 0:
			r.answer(Fields{"node": 0}, "no injected error is unused")
			return nil
		case !time.Now().Before(deadline), slices.ContainsFunc(unused, func(u UnusedError) bool { return u.Withdrawn }):
			return hint.With(refusef("%s", strings.Join(Sentences(unused), "; ")),
				"a client must send the request after the injection; the requests of chronik's own commands never fail")
		case !task.Sleep(ctx, askEvery):
			return ctx.Err()
		}
	}
}
