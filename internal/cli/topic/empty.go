package topic

import (
	"context"

	"github.com/spf13/cobra"

	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
)

const emptyLong = "Remove all records of a topic. It keeps its partitions, its settings and its schemas.\n\n" +
	"Records that arrive after the count stay. The command warns of groups that have not read all records. It moves the " +
	"stopped ones to the first record that stays. `chronik topic delete-records` deletes only " +
	"the records before an offset or a time.\n\n" +
	"A topic with cleanup.policy=compact cannot be emptied. First set retention.ms and retention.bytes to -1, so " +
	"that retention deletes no old keys, and the policy to compact,delete. Set all three back afterwards.\n\n" +
	ui.ConsentLong

func newEmpty(b *connect.Bootstrap) *cobra.Command {
	consent := ui.Consent{Verb: "removed"}
	var out ui.Result
	var dryRun, force bool
	c := &cobra.Command{
		Use: "empty TOPIC", Short: "remove all records of a topic", Long: emptyLong, Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			preview := func(ctx context.Context, cl *operate.Cluster) (*adminapi.Emptied, error) {
				cl.Force = force
				return cl.EmptyTopic(ctx, args[0], true)
			}
			plan, err := ui.Confirm(c, &consent,
				func() (*adminapi.Emptied, error) { return connect.Operated(c, b, preview) },
				func(plan *adminapi.Emptied) (string, error) {
					ui.Warn(c.ErrOrStderr(), plan.Warnings...)
					return ui.Either(dryRun || plan.Records == 0, "", "remove "+recordsText(plan)), nil
				})
			switch {
			case err != nil:
				return err
			case plan.Records == 0:
				plan.DryRun = dryRun
				return out.Print(c.OutOrStdout(), plan, "nothing to remove: %s has no records", args[0])
			case dryRun:
				return out.Print(c.OutOrStdout(), plan, "would remove %s", recordsText(plan))
			}

			return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				cl.Force = force
				done, err := cl.DeleteRecords(ctx, plan)
				if err != nil {
					return err
				}
				ui.Warn(c.ErrOrStderr(), done.Warnings...)
				return out.Print(c.OutOrStdout(), done, "removed %s", recordsText(done))
			})
		},
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "count the records and remove nothing")
	out.Register(c)
	consent.Register(c)
	connect.RegisterForce(c, &force)
	return c
}

func recordsText(e *adminapi.Emptied) string {
	return ui.Counted(e.Records, "record") + " of " + e.Topic
}
