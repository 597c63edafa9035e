package ui

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// Consent is the question before a step that cannot be undone. Only a person at a terminal is asked.
type Consent struct {
	// Yes is the flag --yes.
	Yes bool
	// Verb names the step in the error after a refusal: "nothing was deleted". The default is changed.
	Verb string
	// InputIsData: the command has read its standard input, so a pipe there does not show that a script runs it.
	InputIsData bool
	// NoCluster: the step does not act on the command's cluster, so the question does not name that.
	NoCluster bool
}

type targetKey struct{}

// WithTarget returns a context in which each question follows the line that describe returns, which names the cluster.
// describe runs only if a person is asked.
func WithTarget(ctx context.Context, describe func(context.Context) string) context.Context {
	return context.WithValue(ctx, targetKey{}, describe)
}

// ConsentLong is the sentence in the help of a command that asks.
const ConsentLong = "At a terminal the command asks first."

// Register adds --yes to c.
func (q *Consent) Register(c *cobra.Command) { c.Flags().BoolVar(&q.Yes, "yes", false, "do not ask") }

// Needed reports whether Get will ask.
func (q *Consent) Needed(c *cobra.Command) bool { return !q.Yes && IsTerminalInput(c.InOrStdin()) }

// Get returns an error if it asks, and the answer is not yes. Call it outside of Bootstrap.Operate, which has a
// timeout.
func (q *Consent) Get(c *cobra.Command, question string) error {
	if q.Needed(c) {
		return q.ask(c.Context(), c.InOrStdin(), c.ErrOrStderr(), question)
	}
	if q.InputIsData && !q.Yes && (IsScreen(c.OutOrStdout()) || IsScreen(c.ErrOrStderr())) {
		return fmt.Errorf("nothing was %s, because the command cannot ask while it reads from standard input; to %s, "+
			"add --yes", cmp.Or(q.Verb, "changed"), question)
	}
	return nil
}

func isTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

// IsScreen reports whether w is a terminal of any kind.
func IsScreen(w io.Writer) bool {
	f, ok := fileOf(w)
	return ok && isTerminal(f)
}

// IsTerminalInput reports whether a person can answer a question.
func IsTerminalInput(r io.Reader) bool {
	f, ok := r.(*os.File)
	return ok && isTerminal(f)
}

// ask asks a question. It returns an error unless the answer is yes.
func (q *Consent) ask(ctx context.Context, r io.Reader, w io.Writer, question string) error {
	if describe, ok := ctx.Value(targetKey{}).(func(context.Context) string); ok && !q.NoCluster {
		Printf(w, "%s\n", describe(ctx))
	}
	Printf(w, "%s? yes/no: ", question)
	answers := make(chan string, 1)
	go func() {
		answer, _ := bufio.NewReader(r).ReadString('\n') // an answer without an end of line counts, too
		answers <- strings.ToLower(strings.TrimSpace(answer))
	}()
	select {
	case a := <-answers:
		if a == "yes" || a == "y" {
			return nil
		}
		return errors.New("nothing was " + cmp.Or(q.Verb, "changed"))
	case <-ctx.Done():
		return ctx.Err()
	}
}
