package ui

import (
	"github.com/spf13/cobra"

	"chronik/internal/client/operate"
)

// ShortRetention is the confirmation of operate.ShortRetentions. --yes does not give it, because scripts pass that flag
// to each command.
type ShortRetention struct{ allowed bool }

// Register adds --allow-short-retention to c.
func (s *ShortRetention) Register(c *cobra.Command) {
	c.Flags().BoolVar(&s.allowed, "allow-short-retention", false,
		"accept a retention below 10 seconds or 10 kB, which mostly lacks its unit")
}

// Confirm asks a person at a terminal, and refuses a script without the flag. A dry run only warns.
func (s *ShortRetention) Confirm(c *cobra.Command, warnings []string, dryRun bool) error {
	if len(warnings) == 0 || s.allowed {
		return nil
	}
	if dryRun {
		Warn(c.ErrOrStderr(), warnings...)
		Warn(c.ErrOrStderr(), "such a retention needs a confirmation, or --allow-short-retention")
		return nil
	}

	question := Consent{Yes: FlagValue(c, "yes") == "true"}
	if !question.Needed(c) {
		return operate.RefuseShortRetentions(warnings)
	}
	Warn(c.ErrOrStderr(), warnings...)
	return question.Get(c, "set such a short retention")
}
