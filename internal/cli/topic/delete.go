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
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
)

const deleteLong = "Delete topics and their records.\n\n" +
	"All named topics are deleted, or none if a name is wrong. The command prints their sizes. At a terminal it asks " +
	"first.\n\n" +
	"The command refuses a topic that running consumer groups or Streams applications use, or that pending dead-letter " +
	"records need. That includes the groups that you may not describe. With `--force`, restart " +
	"the consumers before you create the topic again.\n\n" +
	"With an object store, the cluster first uploads the last records and the offsets of the groups, for up to 10 " +
	"seconds. `chronik backup restore` restores them. A topic whose last records cannot be uploaded is not " +
	"deleted, which a dry run cannot foresee. `chronik topic empty` gives these records up."

// deletion has the flags of 'chronik topic delete'.
type deletion struct {
	out        ui.Result
	consent    ui.Consent
	dry, force bool

	// topics and backupWarnings are those of the last preview.
	topics         []operate.TopicToDelete
	backupWarnings []string
}

func newDelete(b *connect.Bootstrap) *cobra.Command {
	f := deletion{consent: ui.Consent{Verb: "deleted"}}
	c := &cobra.Command{
		Use: "delete TOPIC...", Short: "delete topics and their records", Long: deleteLong, Args: cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			names := slices.Compact(slices.Sorted(slices.Values(args)))
			_, err := ui.Confirm(c, &f.consent,
				func() ([]adminapi.DeletedTopic, error) { return f.preview(c, b, names) },
				func(would []adminapi.DeletedTopic) (string, error) { return f.show(c.ErrOrStderr(), would) })
			if err != nil {
				return err
			}
			return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error { return f.run(ctx, c, cl) })
		},
	}
	f.out.Register(c)
	f.consent.Register(c)
	connect.RegisterForce(c, &f.force)
	c.Flags().BoolVar(&f.dry, "dry-run", false, "make all checks, print the sizes, and delete nothing")
	return c
}

func (f *deletion) preview(c *cobra.Command, b *connect.Bootstrap, names []string) ([]adminapi.DeletedTopic, error) {
	return connect.Operated(c, b, func(ctx context.Context, cl *operate.Cluster) (_ []adminapi.DeletedTopic, err error) {
		cl.Force = f.force
		f.topics, err = cl.TopicsToDelete(ctx, names...)
		if err != nil {
			return nil, err
		}
		if err := cl.CheckProtected(ctx, names...); err != nil {
			return nil, err
		}
		f.backupWarnings = addStorage(ctx, b, f.topics)
		return cl.PreviewDeletion(ctx, f.topics...), nil
	})
}

// show prints a preview, and returns the question.
func (f *deletion) show(w io.Writer, would []adminapi.DeletedTopic) (string, error) {
	ui.Warn(w, f.backupWarnings...)
	for _, t := range would {
		ui.Warn(w, slices.Concat(t.Streams, t.JobWarnings)...)
		if len(t.Groups) > 0 {
			ui.Warn(w, fmt.Sprintf("%s has the offsets or members of %s: %s", t.Topic.Topic,
				ui.Counted(len(t.Groups), "group"), ui.SomeOf(t.Groups)))
		}
		if t.Growing {
			ui.Warn(w, "producers are writing to "+t.Topic.Topic+"; the deletion also removes what they write until then")
		}
	}
	return ui.Either(f.dry, "", "delete them with all records"), listDoomed(w, f.topics)
}

func (f *deletion) run(ctx context.Context, c *cobra.Command, cl *operate.Cluster) error {
	if f.dry {
		var would []operate.Deleted
		for _, t := range f.topics {
			would = append(would, operate.Deleted{Name: t.Row.Topic, Err: cl.CheckDelete(ctx, t.Row.Topic)})
		}
		return connect.PrintDeleted(c.OutOrStdout(), &f.out, "topic", would, true)
	}

	done, err := cl.DeleteTopics(ctx, f.topics...)
	if err != nil {
		return err
	}
	for _, d := range done {
		if d.Warning != "" {
			ui.Warn(c.ErrOrStderr(), "topic "+d.Name+": "+d.Warning)
		}
	}
	return connect.PrintDeleted(c.OutOrStdout(), &f.out, "topic", done, false)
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
