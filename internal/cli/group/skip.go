package group

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
)

const skipLong = `Move a consumer group past a record at which its consumer fails.

The cluster knows only the committed offset. A consumer that commits in batches may fail at any later record. So find
the record in the consumer's log, and name it with --offset. Without --offset, the command lists the next records, and
changes nothing. A skip is safe to repeat, because it fails once the group is past the record.

If other records lie between the committed offset and that one, the group does not get them either. The command lists
them, and needs your consent: an answer at a terminal, or --pass-over with their number. It passes over at most 1000.

With --copy-to, each record that the group will not get first goes to another topic, with the same key, value and
headers. That topic must exist. If a copy fails, nothing is skipped.

The command refuses while an open transaction has the group's next offset, or holds the record back.

The group must have no members. With --wait, the command waits until they have stopped, and then skips at once. So you
can start it, and then restart the consumers. A consumer that is killed stays a member until its session ends.

` + ui.ConsentLong

// skipFlags are the flags of 'chronik group skip'.
type skipFlags struct {
	operate.Skip
	wait    time.Duration
	out     ui.Result
	consent ui.Consent
}

func newSkip(b *connect.Bootstrap) *cobra.Command {
	f := skipFlags{consent: ui.Consent{Verb: "skipped"}}
	c := &cobra.Command{
		Use: "skip GROUP", Short: "move a group past a record at which its consumer fails", Long: skipLong,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			f.Group = args[0]
			switch {
			case f.Topic == "" || !c.Flags().Changed("partition"):
				return ui.Usagef("--topic and --partition are needed")
			case f.Partition < 0 || f.Offset < 0 || f.PassOver < 0:
				return ui.Usagef("--partition, --offset and --pass-over: want 0 or higher")
			case !c.Flags().Changed("offset"):
				f.Offset = -1
			}
			return f.run(c, b)
		},
	}
	c.Flags().StringVar(&f.Topic, "topic", "", "the topic of the record")
	c.Flags().Int32Var(&f.Partition, "partition", 0, "the partition of the record")
	c.Flags().Int64Var(&f.Offset, "offset", 0, "the offset of the record; without it, the next records are listed")
	c.Flags().IntVar(&f.PassOver, "pass-over", 0, "consent to the loss of this number of records before that one")
	c.Flags().StringVar(&f.CopyTo, "copy-to", "", "copy the records to this topic first")
	ui.DurationVar(c.Flags(), &f.wait, "wait", 0, "wait this long for the members of the group to stop")
	c.Flags().BoolVar(&f.DryRun, "dry-run", false, "check everything and change nothing")
	f.out.Register(c)
	f.consent.Register(c)
	return c
}

func (f *skipFlags) run(c *cobra.Command, b *connect.Bootstrap) error {
	try := func(s operate.Skip) (done *adminapi.Skipped, err error) {
		err = b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
			done, err = cl.Skip(ctx, &s)
			return err
		})
		return done, err
	}
	dry := f.Skip
	dry.DryRun = true
	plan, err := ui.Confirm(c, &f.consent,
		func() (*adminapi.Skipped, error) { return try(dry) },
		func(plan *adminapi.Skipped) (string, error) { return f.show(c, plan) })
	switch {
	case err != nil:
		return err
	case f.Offset < 0:
		return f.listNext(c, plan)
	case f.DryRun:
		return f.report(c, plan)
	}

	f.Committed, f.PassOver = &plan.Before, len(plan.PassedOver)
	var copied *adminapi.Sent
	for end := time.Now().Add(f.wait); ; {
		done, err := try(f.Skip)
		if done != nil && done.Copy != nil {
			copied, f.CopyTo = done.Copy, ""
		}
		if err == nil {
			done.Copy = copied
			return f.report(c, done)
		}
		if f.wait == 0 || !errors.Is(err, kerr.NonEmptyGroup) || !task.Sleep(c.Context(), skipEvery) {
			return err
		}
		if time.Now().After(end) {
			return hint.With(err, "the time of --wait is over; stop the consumers while the command waits")
		}
		if done != nil {
			ui.Warn(c.ErrOrStderr(), err.Error())
		}
	}
}

// listNext shows the records from which the user chooses. Only a dry run succeeds with that.
func (f *skipFlags) listNext(c *cobra.Command, plan *adminapi.Skipped) (err error) {
	w := c.OutOrStdout()
	if f.out.JSON {
		err = ui.PrintJSON(w, plan)
	} else {
		ui.Printf(w, "the next records of %s in %s-%d; its consumer may fail at any of them, or at a later one:\n",
			f.Group, f.Topic, f.Partition)
		err = printRecords(w, plan.Next)
	}
	if err != nil || f.DryRun {
		return err
	}
	return f.ErrNoOffset()
}

func printRecords(w io.Writer, list []adminapi.Record) error {
	var rows [][]string
	for _, r := range list {
		rows = append(rows, []string{fmt.Sprint(r.Offset), preview(r.Key), preview(r.Value)})
	}
	return ui.Table(w, []string{"OFFSET", "KEY", "VALUE"}, rows)
}

// show prints what the skip of a named record passes over, and returns the question.
func (f *skipFlags) show(c *cobra.Command, plan *adminapi.Skipped) (string, error) {
	if f.Offset < 0 {
		return "", nil
	}

	if !f.out.JSON && len(plan.PassedOver) > 0 {
		ui.Printf(c.OutOrStdout(), "%s would not get these records before offset %d either:\n", f.Group, f.Offset)
		if err := printRecords(c.OutOrStdout(), plan.PassedOver); err != nil {
			return "", err
		}
	}
	if len(plan.Members) > 0 && (f.DryRun || f.wait > 0) {
		ui.Warn(c.ErrOrStderr(), fmt.Sprintf("the skip must wait until %s of the group %s stopped",
			ui.Counted(len(plan.Members), "member"), ui.Either(len(plan.Members) == 1, "has", "have")))
	}
	if f.DryRun {
		return "", nil
	}
	return f.question(c, plan)
}

// question refuses a script that would lose records that it has not named. --yes does not consent to that.
func (f *skipFlags) question(c *cobra.Command, plan *adminapi.Skipped) (string, error) {
	question, n := fmt.Sprintf("skip offset %d of %s-%d", f.Offset, f.Topic, f.Partition), len(plan.PassedOver)
	switch {
	case n == 0:
	case n != f.PassOver && !f.consent.Needed(c):
		return "", f.ErrNoConsent(plan)
	case f.CopyTo == "":
		question += fmt.Sprintf(" and %s before it, without a copy (--copy-to saves them)", ui.Counted(n, "record"))
	default:
		question += fmt.Sprintf(" and %s before it", ui.Counted(n, "record"))
	}
	return question, nil
}

// skipEvery is short, because a consumer that restarts leaves its group empty only for a moment.
const skipEvery = 250 * time.Millisecond

func (f *skipFlags) report(c *cobra.Command, done *adminapi.Skipped) error {
	if done.Copy != nil {
		ui.Warn(c.ErrOrStderr(), done.Copy.Warnings...)
	}
	copied, passed := "", ""
	if n := len(done.PassedOver); n > 0 {
		passed = fmt.Sprintf(" and %s before it", ui.Counted(n, "record"))
	}
	switch {
	case done.Copy != nil && f.DryRun:
		copied = fmt.Sprintf("would copy the record%s to %s\n", passed, done.Copy.Topic)
	case done.Copy != nil && passed != "":
		copied = fmt.Sprintf("copied the record%s to %s\n", passed, done.Copy.Topic)
	case done.Copy != nil:
		copied = fmt.Sprintf("copied the record to offset %d of %s-%d\n", done.Copy.Offset, done.Copy.Topic,
			done.Copy.Partition)
	}
	return f.out.Print(c.OutOrStdout(), done, "%s%s offset %d of %s-%d%s; %s continues at %d", ui.Lines(copied),
		ui.Either(f.DryRun, "would skip", "skipped"), done.Offset, done.Topic, done.Partition, passed, done.Group,
		done.After)
}
