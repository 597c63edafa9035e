package group

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
)

// resetFlags are the flags of 'chronik group reset'.
type resetFlags struct {
	ui.Listing
	operate.Reset
	to         string
	shiftBy    int64
	partitions string
	consent    ui.Consent
}

func newReset(b *connect.Bootstrap) *cobra.Command {
	var f resetFlags
	c := &cobra.Command{
		Use: "reset GROUP", Short: "set a group's committed offsets (the group must be empty)",
		Args: cobra.ExactArgs(1),
		Long: `Set a group's committed offsets on a topic, or on all topics on which it has offsets.

The group must exist and have no members. --to accepts:

- earliest, latest: the first readable record, or the end
- an offset: 1500
- a time: the first record since then. 2026-12-24T18:00:00Z, or in local time 2026-12-24T18:00 and 2026-12-24
- a duration: the records of the last 30m, 2h or 7d

The command needs --to or --shift-by. Kafka's --to-earliest, --to-latest, --to-offset and --to-datetime work, too. As in
Kafka, these are a dry run unless --execute is given.

An offset whose record was deleted becomes that of the first readable record. A time in the future is refused if the
group would skip all waiting records of a partition.

A share group gets new start offsets. It delivers all records from there on again, also those that it has finished.

At a terminal the command shows the new offsets and asks first. It then sets exactly those.`,
		RunE: func(c *cobra.Command, args []string) error {
			f.Group = args[0]
			if err := f.check(c); err != nil {
				return err
			}
			if err := f.askFirst(c, b); err != nil {
				return err
			}
			done, err := f.run(c, b)
			if err != nil {
				return err
			}
			return f.report(c, c.OutOrStdout(), done)
		},
	}
	f.Listing.Register(c)
	f.consent.Register(c)
	c.Flags().StringVar(&f.Topic, "topic", "", "the topic whose offsets are reset")
	c.Flags().BoolVar(&f.AllTopics, "all-topics", false, "reset all topics on which the group has offsets")
	c.Flags().StringVar(&f.to, "to", "", "earliest, latest, an offset, a time or a duration")
	c.Flags().Int64Var(&f.shiftBy, "shift-by", 0,
		"move each committed offset by this number of records; negative numbers go back")
	c.Flags().StringVar(&f.partitions, "partition", "", "only these partitions: 0,3")
	c.Flags().BoolVar(&f.DryRun, "dry-run", false, "print the new offsets and change nothing")
	c.Flags().BoolVar(&f.Create, "create", false, "create the group if it does not exist")
	c.Flags().BoolVar(&f.Share, "share", false, "with --create: a new group is a share group")
	registerKafkaFlags(c)
	return c
}

func (f *resetFlags) run(c *cobra.Command, b *connect.Bootstrap) (*adminapi.ResetResult, error) {
	return connect.Operated(c, b, func(ctx context.Context, cl *operate.Cluster) (*adminapi.ResetResult, error) {
		return cl.Reset(ctx, &f.Reset)
	})
}

// askFirst shows a dry run to a person at a terminal, and asks.
func (f *resetFlags) askFirst(c *cobra.Command, b *connect.Bootstrap) (err error) {
	if f.DryRun || !f.consent.Needed(c) {
		return nil
	}

	dry := *f
	dry.DryRun, dry.Listing = true, ui.Listing{}
	f.Preview, err = ui.Confirm(c, &f.consent,
		func() (*adminapi.ResetResult, error) { return dry.run(c, b) },
		func(plan *adminapi.ResetResult) (string, error) {
			return "reset these offsets", dry.report(c, c.ErrOrStderr(), plan)
		})
	return err
}

func (f *resetFlags) check(c *cobra.Command) (err error) {
	if err := f.applyKafkaFlags(c); err != nil {
		return err
	}
	if c.Flags().Changed("shift-by") {
		f.Shift = &f.shiftBy
	}
	switch {
	case f.AllTopics && (f.Topic != "" || c.Flags().Changed("partition") || f.Create):
		return ui.Usagef("--all-topics excludes --topic, --partition and --create")
	case f.Topic == "" && !f.AllTopics:
		return ui.Usagef("--topic is missing: the topic to reset on, or --all-topics")
	case f.Shift != nil && c.Flags().Changed("to"):
		return ui.Usagef("--to and --shift-by exclude each other")
	case f.Shift == nil && !c.Flags().Changed("to"):
		return hint.With(ui.Usagef("nothing was reset: the new offsets are missing"),
			"give --to earliest, latest, an offset or a time, or --shift-by; 'chronik group describe' shows the offsets")
	}
	if f.Shift == nil {
		f.To, err = ui.ParsePosition(f.to, time.Now())
	}
	if err != nil || !c.Flags().Changed("partition") {
		return err
	}
	for _, part := range config.List(f.partitions) {
		n, err := strconv.ParseInt(part, 10, 32)
		if err != nil || n < 0 {
			return ui.Usagef("--partition %q: want numbers such as 0,3", f.partitions)
		}
		f.Partitions = append(f.Partitions, int32(n))
	}
	return nil
}

// report prints the warnings, and the changed offsets to w.
func (f *resetFlags) report(c *cobra.Command, w io.Writer, done *adminapi.ResetResult) error {
	ui.Warn(c.ErrOrStderr(), done.Warnings...)
	if done.Kind == adminapi.KindStreams {
		ui.Warn(c.ErrOrStderr(), streamsStateStays)
	}
	if f.Create && done.Kind == adminapi.KindClassic {
		ui.Printf(c.ErrOrStderr(), "chronik: hint: %s is a consumer group; a share group needs --create --share\n", f.Group)
	}

	var rows [][]string
	changes := done.Kind == adminapi.KindShare // it also forgets the finished records beyond its start offsets
	for _, p := range done.Partitions {
		changes = changes || p.Before != p.After
		rows = append(rows, []string{
			p.Topic, fmt.Sprint(p.Partition), ui.OffsetText(p.Before), fmt.Sprint(p.After), fmt.Sprint(p.End),
		})
	}
	did := ui.Either(f.DryRun, "would reset", "reset")
	if !f.AsJSON() {
		ui.Printf(w, "%s %s on %s to %s%s\n", did, f.Group, cmp.Or(f.Topic, "all its topics"), f.target(),
			ui.Either(changes, "", ": no offset changes, because the group is already there"))
	}
	return f.Print(w, done, []string{"TOPIC", "PARTITION", "BEFORE", "AFTER", "END"}, rows)
}

// target returns the new place for the first line of the output.
func (f *resetFlags) target() string {
	switch {
	case f.Shift != nil:
		return fmt.Sprintf("its committed offsets, shifted by %+d", f.shiftBy)
	case !f.To.Time.IsZero():
		return f.To.Time.Format(time.RFC3339)
	}
	return f.to
}
