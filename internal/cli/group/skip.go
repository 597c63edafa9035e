package group

import (
	"context"
	"errors"
	"fmt"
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

const skipLong = `Move a consumer group past the record that waits in a partition. 'chronik group describe' names that
record if the partition is stuck.

With --offset, the command fails unless the group still stands at this record. So it is safe to repeat.

With --copy-to, the record first goes to another topic, with the same key, value and headers. That topic must exist. If
the copy fails, the record is not skipped.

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
		Use: "skip GROUP", Short: "move a group past the record at which it is stuck", Long: skipLong,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			f.Group = args[0]
			switch {
			case f.Topic == "" || !c.Flags().Changed("partition"):
				return ui.Usagef("--topic and --partition are needed")
			case f.Partition < 0 || (c.Flags().Changed("offset") && f.Offset < 0):
				return ui.Usagef("--partition and --offset: want 0 or higher")
			case !c.Flags().Changed("offset"):
				f.Offset = -1
			}
			return f.run(c, b)
		},
	}
	c.Flags().StringVar(&f.Topic, "topic", "", "the topic of the record")
	c.Flags().Int32Var(&f.Partition, "partition", 0, "the partition of the record")
	c.Flags().Int64Var(&f.Offset, "offset", 0, "the offset of the record; default: the record that waits")
	c.Flags().StringVar(&f.CopyTo, "copy-to", "", "copy the record to this topic first")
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
	plan, err := try(dry)
	if err != nil {
		return err
	}
	if len(plan.Members) > 0 && (f.DryRun || f.wait > 0) {
		ui.Warn(c.ErrOrStderr(), fmt.Sprintf("the skip must wait until %s of the group %s stopped",
			ui.Counted(len(plan.Members), "member"), ui.Either(len(plan.Members) == 1, "has", "have")))
	}
	if f.DryRun {
		return f.report(c, plan)
	}
	f.Offset = plan.Offset // another record may wait by the time that the members have stopped
	if err := f.consent.Get(c, fmt.Sprintf("skip offset %d of %s-%d", f.Offset, f.Topic, f.Partition)); err != nil {
		return err
	}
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

// skipEvery is short, because a consumer that restarts leaves its group empty only for a moment.
const skipEvery = 250 * time.Millisecond

func (f *skipFlags) report(c *cobra.Command, done *adminapi.Skipped) error {
	if done.Copy != nil {
		ui.Warn(c.ErrOrStderr(), done.Copy.Warnings...)
	}
	copied := ""
	switch {
	case done.Copy != nil && f.DryRun:
		copied = "would copy the record to " + done.Copy.Topic + "\n"
	case done.Copy != nil:
		copied = fmt.Sprintf("copied the record to offset %d of %s-%d\n", done.Copy.Offset, done.Copy.Topic,
			done.Copy.Partition)
	}
	return f.out.Print(c.OutOrStdout(), done, "%s%s offset %d of %s-%d; %s continues at %d",
		ui.Lines(copied),
		ui.Either(f.DryRun, "would skip", "skipped"), done.Offset, done.Topic, done.Partition, done.Group, done.After)
}
