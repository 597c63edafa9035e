package mirror

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

// This file shows the warnings of a step that cannot be undone, and asks at a terminal before it.

// change is a request that changes topics of a mirror.
type change = adminapi.Request[api.MirrorChanged]

// step is an action that cannot be undone, and has a dry run.
type step struct {
	name    string
	request func(topics adminapi.MirrorTopics, dry bool) change
}

var recopy = step{"recopy", func(t adminapi.MirrorTopics, dry bool) change {
	return adminapi.RecopyMirror{MirrorTopics: t, DryRun: dry}
}}

// The names of the steps that need a treatment of their own.
const (
	failoverStep = "failover"
	deletionStep = "delete"
)

func failover(acceptLoss bool) step {
	return step{failoverStep, func(t adminapi.MirrorTopics, dry bool) change {
		return adminapi.FailOverMirror{MirrorTopics: t, AcceptLoss: acceptLoss, DryRun: dry}
	}}
}

func deletion(acceptLoss bool) step {
	return step{deletionStep, func(t adminapi.MirrorTopics, dry bool) change {
		return adminapi.DeleteMirror{Mirror: t.Mirror, AcceptLoss: acceptLoss, DryRun: dry}
	}}
}

// dryRun returns the verdict that an action would get now.
func (m *Mirror) dryRun(ctx context.Context, action step, chosen adminapi.MirrorTopics) (api.MirrorChanged, error) {
	would, err := connect.AskOneNode(ctx, m.cl, action.request(chosen, true), mirrorTimeout)
	if err == nil && action.name != deletionStep && len(would.Topics)+len(would.AlreadyPromoted) == 0 {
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
	c *cobra.Command, consent *ui.Consent, action step, chosen adminapi.MirrorTopics, question func([]string) string,
) error {
	if !consent.Needed(c) {
		return nil
	}
	_, err := ui.Confirm(c, consent,
		func() (api.MirrorChanged, error) { return m.dryRun(c.Context(), action, chosen) },
		func(would api.MirrorChanged) (string, error) {
			m.warn(c.ErrOrStderr(), would.Warnings)
			return question(slices.Concat(would.Topics, would.AlreadyPromoted)), nil // --close-source closes those, too
		})
	return err
}

// sourceStops is the warning of cutoverQuestion, for a command that does not ask.
const sourceStops = "the source gets no new records after the cutover"

// cutoverQuestion returns the question before topics cut over.
func cutoverQuestion(verb, more string) func([]string) string {
	return func(topics []string) string {
		return "the source gets no new records afterwards: " + verb + " " +
			ui.Either(len(topics) > 0, ui.SomeOf(topics), "all topics") + more
	}
}
