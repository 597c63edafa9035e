package backup

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/cli/connect"
	"chronik/internal/cli/snapshot"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

const nowLong = "Back up the cluster or one topic now, with the offsets of the groups, and wait until the object " +
	"store has it.\n\n" +
	"The nodes also do this by themselves at each recovery point. The command makes none that --at could choose: a " +
	"restore without --at takes this backup while it is the newest.\n\n" +
	"In a cluster with groups or transactions, the backup of one topic also uploads the changes of the others, for " +
	"up to 30 s. So no offset is ahead of its output."

func newNow() *cobra.Command {
	var b connect.Bootstrap
	var out ui.Result
	var limit time.Duration
	c := &cobra.Command{
		Use: "now [TOPIC]", Short: "back up the cluster or a topic now", Long: nowLong, Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			ctx, cancel := context.WithTimeout(c.Context(), limit)
			defer cancel()
			req := adminapi.TakeCheckpoints{Upload: true}
			if len(args) > 0 {
				req.Topic = args[0]
			}
			rows, err := snapshot.Create(ctx, &b, req, c.ErrOrStderr())
			if err != nil {
				return err
			}
			topics := []string{}
			for _, r := range rows {
				if r.Topic != "" && !isInternal(r.Topic) {
					topics = append(topics, r.Topic)
				}
			}
			slices.Sort(topics)
			topics = slices.Compact(topics)
			what := "the cluster with " + ui.Counted(len(topics), "topic")
			if len(args) > 0 {
				what = args[0] + " with the offsets of its groups"
			}
			return out.Print(c.OutOrStdout(), map[string]any{"topics": topics}, "backed up %s", what)
		},
	}
	b.Register(c)
	out.Register(c)
	ui.DurationVar(c.Flags(), &limit, "timeout", 10*time.Minute, "how long to wait")
	return b.ResolveTopicIDs(c)
}
