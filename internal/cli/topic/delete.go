package topic

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
)

const deleteLong = "Delete topics and their records.\n\n" +
	"All named topics are deleted, or none if a name is wrong. The command prints their sizes. At a terminal it asks " +
	"first.\n\n" +
	"With an object store, the cluster first uploads the last records and the offsets of the groups, for up to 10 " +
	"seconds. `chronik backup restore` restores them. The command warns if the backup is incomplete, for example " +
	"because the store has failed."

func newDelete(b *connect.Bootstrap) *cobra.Command {
	consent := ui.Consent{Verb: "deleted"}
	var out ui.Result
	var dry bool
	c := &cobra.Command{
		Use: "delete TOPIC...", Short: "delete topics and their records", Long: deleteLong, Args: cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			names := slices.Compact(slices.Sorted(slices.Values(args)))
			var topics []operate.TopicToDelete
			err := b.Operate(c, func(ctx context.Context, cl *operate.Cluster) (err error) {
				topics, err = cl.TopicsToDelete(ctx, names...)
				if err != nil {
					return err
				}
				if err := cl.CheckProtected(ctx, names...); err != nil {
					return err
				}
				ui.Warn(c.ErrOrStderr(), addStorage(ctx, b, topics)...)
				ui.Warn(c.ErrOrStderr(), cl.StreamsWarnings(ctx, true, names...)...)
				ui.Warn(c.ErrOrStderr(), cl.DeadLetterTopicWarnings(ctx, names...)...)
				return listDoomed(c.ErrOrStderr(), topics)
			})
			if err != nil {
				return err
			}
			if dry {
				return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
					var would []operate.Deleted
					for _, name := range names {
						would = append(would, operate.Deleted{Name: name, Err: cl.CheckDelete(ctx, name)})
					}
					return connect.PrintDeleted(c.OutOrStdout(), &out, "topic", would, true)
				})
			}
			if err := consent.Get(c, "delete them with all records"); err != nil {
				return err
			}
			return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				done, err := cl.DeleteTopics(ctx, topics...)
				if err != nil {
					return err
				}
				for _, d := range done {
					if d.Warning != "" {
						ui.Warn(c.ErrOrStderr(), "topic "+d.Name+": "+d.Warning)
					}
				}
				return connect.PrintDeleted(c.OutOrStdout(), &out, "topic", done, false)
			})
		},
	}
	out.Register(c)
	consent.Register(c)
	c.Flags().BoolVar(&dry, "dry-run", false, "make all checks, print the sizes, and delete nothing")
	return c
}

// addStorage asks for the sizes that Kafka's API does not give: those of remote records, and of records that wait for
// a backfill. They stay as they are if no admin address answers. It returns warnings about the last upload.
func addStorage(ctx context.Context, b *connect.Bootstrap, topics []operate.TopicToDelete) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()

	for _, toDelete := range topics {
		t := toDelete.Row
		if t.RemoteBytes >= 0 && !toDelete.UnderReplicated {
			continue
		}
		s, err := storageOf(ctx, b, t.Topic)
		if err != nil {
			continue
		}

		if len(s.Partitions) == t.Partitions {
			t.SizeBytes, t.RemoteBytes = max(t.SizeBytes, s.DiskBytes), s.RemoteBytes
		}
		leads := func(r api.IncompleteReplica) bool { return toDelete.Leaders[r.Partition] == r.Node }
		if s.ObjectStore && slices.ContainsFunc(s.Incomplete, leads) {
			warnings = append(warnings, "topic "+t.Topic+": the backup may lack its last records, because a leader "+
				"uploads nothing while it backfills old records")
		}
	}
	return warnings
}

// listDoomed prints the sizes of topics that will be deleted, with their remote records.
func listDoomed(w io.Writer, topics []operate.TopicToDelete) error {
	var rows [][]string
	for _, toDelete := range topics {
		t := toDelete.Row
		rows = append(rows, []string{
			t.Topic, fmt.Sprint(t.Partitions), ui.Either(t.Records < 0, "unknown", fmt.Sprint(t.Records)),
			ui.Either(min(t.SizeBytes, t.RemoteBytes) < 0, "unknown", fmt.Sprint(t.SizeBytes+t.RemoteBytes)),
		})
	}
	return ui.Table(w, []string{"TOPIC", "PARTITIONS", "RECORDS", "BYTES"}, rows)
}
