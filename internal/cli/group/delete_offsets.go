package group

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
)

func newDeleteOffsets(b *connect.Bootstrap) *cobra.Command {
	var r ui.Result
	var q ui.Consent
	var dry, force bool
	var topics []string
	c := &cobra.Command{
		Use: "delete-offsets GROUP", Short: "delete a group's offsets in one topic", Args: cobra.ExactArgs(1),
		Long: `Delete a group's offsets in a topic that it does not read any more. The records stay. A consumer that
subscribes later begins where its auto.offset.reset says.

The group may keep running if no member subscribes to the topic. A share group must have no members.

` + ui.ConsentLong,
		RunE: func(c *cobra.Command, args []string) error {
			if len(topics) != 1 || topics[0] == "" {
				return ui.Usagef("give one topic with --topic")
			}
			run := func(dry bool) (*adminapi.DeletedOffsets, error) {
				send := func(ctx context.Context, cl *operate.Cluster) (*adminapi.DeletedOffsets, error) {
					cl.Force = force
					return cl.DeleteOffsets(ctx, args[0], topics[0], dry)
				}
				return connect.Operated(c, b, send)
			}

			plan, err := ui.Confirm(c, &q,
				func() (*adminapi.DeletedOffsets, error) { return run(true) },
				func(plan *adminapi.DeletedOffsets) (string, error) {
					return ui.Either(dry, "", "delete "+offsetsText(plan)), nil
				})
			if err != nil {
				return err
			}
			if dry {
				return r.Print(c.OutOrStdout(), plan, "would delete %s", offsetsText(plan))
			}

			done, err := run(false)
			if err != nil {
				return err
			}
			return r.Print(c.OutOrStdout(), done, "deleted %s", offsetsText(done))
		},
	}
	r.Register(c)
	q.Register(c)
	connect.RegisterForce(c, &force)
	c.Flags().StringArrayVar(&topics, "topic", nil, "the `topic` whose offsets are deleted")
	c.Flags().BoolVar(&dry, "dry-run", false, "make all checks, and delete nothing")
	return c
}

func offsetsText(d *adminapi.DeletedOffsets) string {
	return fmt.Sprintf("%s of group %s in %s", ui.Counted(len(d.Partitions), "offset"), d.Group, d.Topic)
}
