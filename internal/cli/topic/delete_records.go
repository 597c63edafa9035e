package topic

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/hint"
	"chronik/internal/base/param"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
)

const deleteRecordsLong = `Delete the records before an offset or a time, as kafka-delete-records does.
This advances the log start offset. The record at the offset stays, and no offset changes. --before accepts:

- an offset: 1500. In a topic with several partitions, it needs --partition or --all-partitions
- a time: 2026-12-24T18:00:00Z, or in local time 2026-12-24T18:00. All from the first record since then stay
- a duration: 7d keeps the records of the last 7 days
- latest: all records

The command warns of groups that have not consumed the records. It counts offsets, so transaction markers and the gaps
of compaction count as records. A topic with cleanup.policy=compact is refused. Backups keep the records until they
expire, or until 'chronik backup forget'.

` + ui.ConsentLong

// recordDeletion has the flags of 'chronik topic delete-records'.
type recordDeletion struct {
	before        string
	partitions    []int32
	allPartitions bool
	dryRun        bool
	out           ui.Result
	force         bool
	consent       ui.Consent
}

func newDeleteRecords(b *connect.Bootstrap) *cobra.Command {
	f := recordDeletion{consent: ui.Consent{Verb: "deleted"}}
	c := &cobra.Command{
		Use: "delete-records TOPIC", Short: "delete the records before an offset or a time", Long: deleteRecordsLong,
		Example: "  chronik topic delete-records orders --partition 0 --before 2\n" +
			"  chronik topic delete-records orders --before 7d --dry-run",
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error { return f.run(c, b, args[0]) },
	}
	c.Flags().StringVar(&f.before, "before", "", "delete the records before this offset, time or duration, or latest")
	c.Flags().Int32SliceVarP(&f.partitions, "partition", "p", nil, "only these `partitions`: 0,3")
	c.Flags().BoolVar(&f.allPartitions, "all-partitions", false, "apply an offset to all partitions")
	connect.RegisterForce(c, &f.force)
	c.Flags().BoolVar(&f.dryRun, "dry-run", false, "make all checks, count the records, and delete nothing")
	f.out.Register(c)
	f.consent.Register(c)
	return c
}

// position checks the flags, and returns the position of --before.
func (f *recordDeletion) position() (param.Position, error) {
	now := time.Now()
	before, err := ui.ParsePosition(f.before, now)
	switch {
	case f.allPartitions && len(f.partitions) > 0:
		return before, ui.Usagef("--partition and --all-partitions exclude each other")
	case err != nil:
		return before, ui.Usagef("--before %q: want an offset, a time such as 2026-12-24T18:00:00Z, a duration such "+
			"as 7d, or latest", f.before)
	case before.InFuture(now):
		return before, hint.With(ui.Usagef("--before %s is in the future", f.before),
			"--before latest deletes all records")
	}
	return before, nil
}

func (f *recordDeletion) run(c *cobra.Command, b *connect.Bootstrap, topic string) error {
	before, err := f.position()
	if err != nil {
		return err
	}

	preview := func(ctx context.Context, cl *operate.Cluster) (*adminapi.Emptied, error) {
		// The same offset is a different record in each partition, so a forgotten --partition must not mean all.
		if before.Name == "" && before.Time.IsZero() && len(f.partitions) == 0 && !f.allPartitions {
			t, err := cl.Records.Topic(ctx, topic)
			if err != nil {
				return nil, err
			}
			if len(t.Partitions) > 1 {
				return nil, ui.Usagef("%s has %d partitions, so an offset needs --partition or --all-partitions", topic,
					len(t.Partitions))
			}
		}
		cl.Force = f.force
		return cl.PlanDeleteRecords(ctx, topic, f.partitions, before)
	}
	show := func(plan *adminapi.Emptied) (string, error) {
		ui.Warn(c.ErrOrStderr(), plan.Warnings...)
		if f.dryRun || plan.Records == 0 || !f.consent.Needed(c) {
			return "", nil
		}
		return "delete " + recordsText(plan), printLogStarts(c.ErrOrStderr(), plan)
	}
	plan, err := ui.Confirm(c, &f.consent,
		func() (*adminapi.Emptied, error) { return connect.Operated(c, b, preview) }, show)
	if err != nil {
		return err
	}
	if f.dryRun || plan.Records == 0 {
		plan.DryRun = f.dryRun
		return f.report(c.OutOrStdout(), plan)
	}

	return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
		cl.Force = f.force
		done, err := cl.DeleteRecords(ctx, plan)
		if err != nil {
			return err
		}
		ui.Warn(c.ErrOrStderr(), done.Warnings...)
		return f.report(c.OutOrStdout(), done)
	})
}

func (f *recordDeletion) report(w io.Writer, done *adminapi.Emptied) error {
	switch {
	case f.out.JSON:
		return ui.PrintJSON(w, done)
	case done.Records == 0:
		ui.Printf(w, "nothing to delete: %s has no records before %s%s\n", done.Topic, f.before,
			ui.Either(len(f.partitions) > 0, " in the chosen partitions", ""))
	default:
		ui.Printf(w, "%s %s of %s\n", ui.Either(f.dryRun, "would delete", "deleted"), ui.Counted(done.Records, "record"),
			done.Topic)
	}
	return printLogStarts(w, done)
}

func printLogStarts(w io.Writer, e *adminapi.Emptied) error {
	var rows [][]string
	for _, p := range e.Partitions {
		rows = append(rows, []string{
			fmt.Sprint(p.Partition), fmt.Sprint(p.Before), fmt.Sprint(p.After), fmt.Sprint(p.After - p.Before),
		})
	}
	return ui.Table(w, []string{"PARTITION", "OLD-START", "NEW-START", "RECORDS"}, rows)
}
