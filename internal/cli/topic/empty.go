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
	"New records continue with the next offsets. A consumer that has not read all records loses them, and continues " +
	"as its auto.offset.reset says. The command warns of such groups. `chronik topic delete-records` deletes only " +
	"the records before an offset or a time.\n\n" +
	"A topic with cleanup.policy=compact cannot be emptied. First set retention.ms and retention.bytes to -1, so " +
	"that retention deletes no old keys, and the policy to compact,delete. Set all three back afterwards.\n\n" +
	ui.ConsentLong

func newEmpty(b *connect.Bootstrap) *cobra.Command {
	consent := ui.Consent{Verb: "removed"}
	var out ui.Result
	var dryRun bool
	c := &cobra.Command{
		Use: "empty TOPIC", Short: "remove all records of a topic", Long: emptyLong, Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			var done *adminapi.Emptied
			empty := func(dry bool) error {
				return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) (err error) {
					if done, err = cl.EmptyTopic(ctx, args[0], dry); err == nil {
						ui.Warn(c.ErrOrStderr(), done.Warnings...)
					}
					return err
				})
			}
			what := func() string { return ui.Counted(int(done.Records), "record") + " of " + args[0] }
			if err := empty(true); err != nil {
				return err
			}
			if done.Records == 0 {
				done.DryRun = dryRun
				return out.Print(c.OutOrStdout(), done, "nothing to remove: %s has no records", args[0])
			}
			if dryRun {
				return out.Print(c.OutOrStdout(), done, "would remove %s", what())
			}
			if err := consent.Get(c, "remove "+what()); err != nil {
				return err
			}
			if err := empty(false); err != nil {
				return err
			}
			return out.Print(c.OutOrStdout(), done, "removed %s", what())
		},
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "count the records and remove nothing")
	out.Register(c)
	consent.Register(c)
	return c
}
