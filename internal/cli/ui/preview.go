package ui

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
)

// ErrUnconfirmed marks the errors of Confirm. They come before the change, so its outcome is known.
var ErrUnconfirmed = errors.New("not confirmed")

// Confirm shows the preview of a step and asks. It returns the preview that the user has confirmed.
//
// load makes a dry run. show prints its result, and returns the question, or "" if none is needed. After the answer,
// Confirm makes a second dry run. If the first no longer holds, it shows the second and asks again.
func Confirm[A any](
	c *cobra.Command, q *Consent, load func() (A, error), show func(A) (question string, _ error),
) (seen A, err error) {
	defer func() {
		if err != nil {
			err = api.Mark(err, ErrUnconfirmed)
		}
	}()

	seen, err = load()
	for err == nil {
		question, err := show(seen)
		if err != nil || question == "" {
			return seen, err
		}
		if err := q.Get(c, question); err != nil || !q.Needed(c) {
			return seen, err
		}

		now, err := load()
		if err != nil {
			return seen, fmt.Errorf("nothing was changed, because the preview could not be checked: %w", err)
		}
		outdated, changed := errors.AsType[*adminapi.Outdated](adminapi.CheckPreview(seen, now))
		if !changed {
			return seen, nil
		}
		Printf(c.ErrOrStderr(), "chronik: %s\n", outdated.Message)
		seen = outdated.Preview.(A)
	}
	return seen, err
}
