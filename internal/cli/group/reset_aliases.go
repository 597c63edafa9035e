package group

import (
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/param"
	"chronik/internal/cli/ui"
)

// kafkaTargets are the flags of kafka-consumer-groups that stand for --to.
var kafkaTargets = []string{"to-earliest", "to-latest", "to-offset", "to-datetime"}

// registerKafkaFlags adds the hidden flags of kafka-consumer-groups --reset-offsets.
func registerKafkaFlags(c *cobra.Command) {
	for _, name := range append([]string{"execute"}, kafkaTargets...) {
		if name == "to-offset" || name == "to-datetime" {
			c.Flags().String(name, "", "")
		} else {
			c.Flags().Bool(name, false, "")
		}
		c.Flag(name).Hidden = true
	}
}

// applyKafkaFlags sets --to from its other spellings. Kafka's keep their whole meaning: without --execute, the command is
// a dry run.
func (f *resetFlags) applyKafkaFlags(c *cobra.Command) error {
	execute := ui.FlagValue(c, "execute") == "true"
	if execute && f.DryRun {
		return ui.Usagef("--execute and --dry-run exclude each other")
	}
	for _, name := range kafkaTargets {
		if !c.Flags().Changed(name) || ui.FlagValue(c, name) == "false" {
			continue
		}
		if c.Flags().Changed("to") || c.Flags().Changed("shift-by") {
			return ui.Usagef("--%s excludes --to, --shift-by and the other --to-* flags", name)
		}
		to, err := kafkaTarget(name, ui.FlagValue(c, name))
		if err != nil {
			return err
		}
		if err := c.Flags().Set("to", to); err != nil {
			return err
		}
		if !execute && !f.DryRun {
			f.DryRun = true
			ui.Warn(c.ErrOrStderr(), "as in Kafka, --"+name+" is a dry run without --execute; --to "+to+" needs none")
		}
	}

	switch f.to { // as rpk group seek spells them
	case "start":
		f.to = "earliest"
	case "end":
		f.to = "latest"
	}
	return nil
}

// kafkaTarget returns the value of --to for one of kafkaTargets.
func kafkaTarget(name, value string) (string, error) {
	switch name {
	case "to-earliest":
		return "earliest", nil
	case "to-latest":
		return "latest", nil
	case "to-offset":
		if _, err := strconv.ParseUint(value, 10, 63); err != nil {
			return "", ui.Usagef("--to-offset %q: want 0 or higher", value)
		}
		return value, nil
	}
	t, ok := param.ParseTime(value, time.UTC) // Kafka reads a time without a zone as UTC
	if _, err := strconv.Atoi(value); err == nil || !ok {
		return "", ui.Usagef("--to-datetime %q: want a time such as 2026-12-24T18:00:00.000", value)
	}
	return t.UTC().Format(time.RFC3339Nano), nil
}
