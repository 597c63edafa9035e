package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
)

// The states of a change.
const (
	statePlanned = "planned" // in a dry run
	stateDone    = "done"
	stateFailed  = "failed"
	stateUnknown = "unknown" // the request had no answer, so it may have been carried out
	stateNotDone = "not done"
)

// stepTimeout limits a step, because a cluster without a majority never answers.
const stepTimeout = time.Minute

// changes returns all changes in the order in which they are made.
func (p *plan) changes() []*change {
	all := []*change{}
	for _, s := range p.steps {
		all = append(all, s.changes...)
	}
	return all
}

// ChangeSince says how the plan differs from one that the user has confirmed, or returns "".
func (p *plan) ChangeSince(seen *plan) string {
	before, after := seen.changes(), p.changes()
	if len(before) != len(after) {
		return fmt.Sprintf("the file needs %s now", ui.Counted(len(after), "change"))
	}

	for i, now := range after {
		was := before[i]
		same := was.Action == now.Action && was.Kind == now.Kind && was.Name == now.Name
		if !same || !reflect.DeepEqual(was.Fields, now.Fields) {
			return fmt.Sprintf("the %s %s has changed", now.Kind, now.Name)
		}
		if warning := adminapi.NewWarning(was.Warnings, now.Warnings); warning != "" {
			return warning
		}
	}
	return ""
}

// run makes the changes, up to the first step that fails. It sets the state of each. If it has to wait, it says so
// on progress.
func (p *plan) run(ctx context.Context, progress io.Writer) error {
	waits := sync.OnceFunc(func() {
		ui.Printf(progress, "chronik: note: waiting for the quota on partitions; 'chronik quota list' shows it\n")
	})
	all := p.changes()
	for _, c := range all {
		c.State = stateNotDone
	}
	done := 0
	for _, s := range p.steps {
		first := ctx.Err()
		if first == nil {
			first = s.carryOut(ctx, waits)
		}
		for _, c := range s.changes {
			if c.State == stateDone {
				done++
			}
		}
		if first != nil {
			return hint.With(fmt.Errorf("only %d of %s done: %w", done,
				ui.Counted(len(all), "change")+ui.Either(len(all) == 1, " is", " are"), first),
				"the same command makes the changes that are missing")
		}
	}
	return nil
}

// quotaPatience is how long a step waits for a quota that lets none of its changes through.
const quotaPatience = 10 * time.Minute

// carryOut sets the states of the step's changes, and returns the first error. It repeats the changes that a quota has
// throttled, and calls waits before that.
func (s step) carryOut(ctx context.Context, waits func()) error {
	for lastProgress := time.Now(); ; {
		done, err := s.attempt(ctx)
		if done > 0 {
			lastProgress = time.Now()
		}
		if !errors.Is(err, kerr.ThrottlingQuotaExceeded) || time.Since(lastProgress) > quotaPatience {
			return err
		}

		waits()
		if !task.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
	}
}

// attempt sends the changes that are not done, and counts those that succeed. It returns the error of a quota only if
// there is no other one.
func (s step) attempt(ctx context.Context) (done int, first error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	refused, failed := s.run(ctx, false)
	for _, c := range s.changes {
		switch err := cmp.Or(failed, refused[c.Name]); {
		case c.State == stateDone:
		case err == nil:
			c.State, c.Error = stateDone, ""
			done++
		default:
			c.State, c.Error = ui.Either(isRefusal(err), stateFailed, stateUnknown), kafkaerr.Text(err)
			if first == nil || errors.Is(first, kerr.ThrottlingQuotaExceeded) {
				first = err
			}
		}
	}
	return done, first
}

func (c *change) title() string {
	if c.Name == "" {
		return "the " + c.Kind
	}
	return c.Kind + " " + c.Name
}

// heading returns the first line of a change in the diff.
func (c *change) heading() string {
	return map[string]string{actionCreate: "+ ", actionChange: "~ ", actionDelete: "- "}[c.Action] + c.title()
}

// removes reports whether the change removes a thing or a value.
func (c *change) removes() bool {
	return c.Action == actionDelete || slices.ContainsFunc(c.Fields, func(f field) bool { return f.After == nil })
}

// diff returns the changes as text.
func diff(changes []*change) string {
	var b strings.Builder
	for _, c := range changes {
		ui.Printf(&b, "%s\n", c.heading())
		for _, f := range c.Fields {
			switch {
			case f.Before == nil:
				ui.Printf(&b, "    + %s: %s\n", f.Name, *f.After)
			case f.After == nil:
				ui.Printf(&b, "    - %s: %s\n", f.Name, *f.Before)
			default:
				ui.Printf(&b, "    ~ %s: %s -> %s\n", f.Name, *f.Before, *f.After)
			}
		}
		for _, warning := range c.Warnings {
			ui.Printf(&b, "    ! %s\n", warning)
		}
	}
	return b.String()
}

// writeStates prints what became of each change.
func writeStates(w io.Writer, changes []*change) {
	for _, c := range changes {
		ui.Printf(w, "%-8s  %s%s\n", c.State, c.heading(), ui.Either(c.Error == "", "", ": "+c.Error))
	}
}

// writeNotes prints the notes that are not printed yet.
func (p *plan) writeNotes(w io.Writer) {
	for _, note := range p.notes {
		ui.Printf(w, "chronik: note: %s\n", note)
	}
	p.notes = nil
}
