package ui

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
)

// Consent is the question before a step that cannot be undone. Only a person at a terminal is asked.
type Consent struct{ yes bool }

// ConsentLong is the sentence in the help of a command that asks.
const ConsentLong = "At a terminal the command asks first."

var errNotChanged = errors.New("nothing was changed")

// Register adds --yes to c.
func (q *Consent) Register(c *cobra.Command) { c.Flags().BoolVar(&q.yes, "yes", false, "do not ask") }

// Needed reports whether get will ask.
func (q *Consent) Needed(c *cobra.Command) bool { return !q.yes && IsTerminalInput(c.InOrStdin()) }

// Get returns an error if it asks, and the answer is not yes. Call it outside of bootstrap.operate, which has a
// timeout.
func (q *Consent) Get(c *cobra.Command, question string) error {
	if !q.Needed(c) {
		return nil
	}
	return Ask(c.Context(), c.InOrStdin(), c.ErrOrStderr(), question, errNotChanged)
}

// IsTerminalInput reports whether a person can answer a question. /dev/null is a device, too.
func IsTerminalInput(r io.Reader) bool {
	f, ok := r.(*os.File)
	if !ok {
		return false
	}
	st, err := f.Stat()
	null, err2 := os.Stat(os.DevNull)
	return errors.Join(err, err2) == nil && st.Mode()&os.ModeCharDevice != 0 && !os.SameFile(st, null)
}

// Confirm asks whether to delete the listed topics. It returns an error unless the answer is yes.
func Confirm(ctx context.Context, r io.Reader, w io.Writer) error {
	return Ask(ctx, r, w, "delete them with all records", ErrNotDeleted)
}

// ErrNotDeleted is the error after a person has refused a deletion.
var ErrNotDeleted = errors.New("nothing was deleted")

// Ask asks a question. It returns refused unless the answer is yes.
func Ask(ctx context.Context, r io.Reader, w io.Writer, question string, refused error) error {
	fmt.Fprint(w, question+"? yes/no: ")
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
		return refused
	case <-ctx.Done():
		return ctx.Err()
	}
}
