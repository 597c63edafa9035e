package mirror

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/server/admin"
)

// This file shows the warnings of a step that cannot be undone, and asks at a terminal before it.

// dryRun returns the verdict that an action would get now.
func (m *Mirror) dryRun(ctx context.Context, action string, q url.Values) (would api.MirrorChanged, err error) {
	path := m.path(action+admin.DryRunPath, q)
	err = connect.AskOneNode(ctx, m.cl, http.MethodPost, path, mirrorTimeout, "dry run of 'mirror "+action+"'", &would)
	if err == nil && action != "delete" && len(would.Topics)+len(would.AlreadyPromoted) == 0 {
		err = m.noTopic()
	}
	return would, err
}

func (m *Mirror) noTopic() error {
	return hint.With(fmt.Errorf("the mirror %s has no topic for this", m.name),
		"'chronik mirror status "+m.name+"' shows the states of its topics")
}

// warn prints the warnings that the command has not printed yet.
func (m *Mirror) warn(w io.Writer, warnings []string) {
	printed := func(text string) bool { return slices.Contains(m.warned, text) }
	ui.Warn(w, slices.DeleteFunc(slices.Clone(warnings), printed)...)
	m.warned = append(m.warned, warnings...)
}

// confirm returns an error unless an action may go on. At a terminal it asks the question for the action's topics.
func (m *Mirror) confirm(
	c *cobra.Command, consent *ui.Consent, action string, q url.Values, question func([]string) string,
) error {
	if !consent.Needed(c) {
		return nil
	}
	would, err := m.dryRun(c.Context(), action, q)
	m.warn(c.ErrOrStderr(), would.Warnings)
	if _, older := errors.AsType[*connect.MissingFeature](err); older {
		m.warn(c.ErrOrStderr(), []string{"the risks are not checked: " + err.Error()})
		would.Topics, err = q["topic"], nil
	}
	if err != nil {
		return err
	}
	topics := slices.Concat(would.Topics, would.AlreadyPromoted) // --close-source closes those, too
	return consent.Get(c, question(topics))
}

// cutoverQuestion returns the question before topics cut over.
func cutoverQuestion(verb, more string) func([]string) string {
	return func(topics []string) string {
		return "the source gets no new records afterwards: " + verb + " " +
			ui.Either(len(topics) > 0, ui.SomeOf(topics), "all topics") + more
	}
}
