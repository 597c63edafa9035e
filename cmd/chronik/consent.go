package main

import (
	"errors"

	"github.com/spf13/cobra"
)

// consent is the question before a step that cannot be undone. Only a person at a terminal is asked.
type consent struct{ yes bool }

const consentLong = "At a terminal the command asks first."

var errNotChanged = errors.New("nothing was changed")

func (q *consent) register(c *cobra.Command) { c.Flags().BoolVar(&q.yes, "yes", false, "do not ask") }

// needed reports whether get will ask.
func (q *consent) needed(c *cobra.Command) bool { return !q.yes && isTerminalInput(c.InOrStdin()) }

// get returns an error if it asks, and the answer is not yes. Call it outside of bootstrap.operate, which has a
// timeout.
func (q *consent) get(c *cobra.Command, question string) error {
	if !q.needed(c) {
		return nil
	}
	return ask(c.Context(), c.InOrStdin(), c.ErrOrStderr(), question, errNotChanged)
}
