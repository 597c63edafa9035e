package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/snapshot"
	"chronik/internal/cli/topic"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/objstore/clone"
	"chronik/internal/objstore/layout"
)

const restoreLong = "Restore a topic from its backup, with its offsets, the committed offsets of its groups, its " +
	"settings and its replication factor. Without `--at`, the topic comes back as it was last. `--as` only gives it " +
	"another name. If the backup is known to lack records, the command names them and refuses, unless you add " +
	"`--accept-loss`.\n\n" +
	"The topic can be used at once. The nodes then bring its records back to the disks, unless it was tiered, and " +
	"the command waits for that. Its retention and its compaction are paused until `chronik cluster resume-retention`.\n\n" +
	"Producers may keep running. If one has created the deleted topic again, that topic is replaced, and its " +
	"records go to the topic TOPIC-recreated. Stop the consumers first.\n\n" +
	"With `--tiered`, the restore needs no disk space. The topic becomes a tiered one that keeps all records, and its " +
	"old records stay in the object store. It must not be compacted, and it replaces no topic, so stop the " +
	"producers, too."

const (
	// restoreTimeout limits the request that creates the topic.
	restoreTimeout = time.Hour
	// progressEvery is the pause between two questions for the progress.
	progressEvery = 250 * time.Millisecond
)

// restoreFlags has the flags of 'chronik backup restore TOPIC'.
type restoreFlags struct {
	store       snapshot.StoreFlags
	l           ui.Listing
	at, as      string
	dry, noWait bool
	acceptLoss  bool
	tiered      bool
}

func newRestore() *cobra.Command {
	var f restoreFlags
	c := &cobra.Command{
		Use: "restore [TOPIC]", Short: "restore a deleted topic, or a topic as it was at a recovery point",
		Long: restoreLong, Args: cobra.MaximumNArgs(1), RunE: f.run,
	}
	f.store.Bootstrap.Register(c)
	f.store.RegisterStore(c)
	f.l.Register(c)
	c.Flags().StringVar(&f.at, "at", "",
		"a recovery point: 14:45, 'yesterday 14:45', '2026-12-24 18:00', or a duration before now such as 10m")
	c.Flags().StringVar(&f.as, "as", "", "another name for the topic")
	c.Flags().BoolVar(&f.dry, "dry-run", false, "check all but the records, describe the restore, and change nothing")
	c.Flags().BoolVar(&f.acceptLoss, "accept-loss", false, "restore although records or offsets are known to be lost")
	c.Flags().BoolVar(&f.tiered, "tiered", false, "restore it as a tiered topic, which needs no disk space")
	c.Flags().BoolVar(&f.noWait, "no-wait", false, "end as soon as the topic can be used")
	return c
}

// request checks the command line, and returns the request for it.
func (f *restoreFlags) request(c *cobra.Command, args []string) (adminapi.Request[api.Cloned], error) {
	switch {
	case len(args) == 0 && f.store.From != "":
		return nil, ui.Usagef("--from is for a whole cluster, which also needs --node-id and --data-dir")
	case len(args) == 0:
		return nil, ui.Usagef("name a topic; 'chronik backup list' shows those in the backup")
	case args[0] == "" || args[0] == "." || args[0] == "..":
		return nil, ui.Usagef("%q is not the name of a topic", args[0])
	case f.store.From != "":
		return nil, ui.Usagef("a topic excludes --from: the nodes restore it from their own object store, in which " +
			"--cluster chooses another cluster")
	}
	at := api.LastRecoveryPoint
	if c.Flags().Changed("at") && f.at != at {
		t, err := ui.RecoveryPointOfAt(f.at, time.Now())
		if err != nil {
			return nil, err
		}
		at = layout.RecoveryPointText(t)
	}
	what := adminapi.TopicRestore{
		Topic: args[0], As: f.as, Cluster: f.store.ClusterID, DryRun: f.dry, AcceptLoss: f.acceptLoss,
	}
	if f.tiered {
		return adminapi.RestoreTopic{At: at, TopicRestore: what}, nil
	}
	return adminapi.RestoreTopicExactly{At: at, TopicRestore: what}, nil
}

func (f *restoreFlags) run(c *cobra.Command, args []string) error {
	req, err := f.request(c, args)
	if err != nil {
		return err
	}
	ctx := c.Context()
	cl, err := f.store.Bootstrap.Cluster(ctx)
	if err != nil {
		return err
	}
	got, err := connect.AskOneNode(ctx, cl, req, restoreTimeout)
	if err != nil {
		return err
	}
	if got.Compacted { // the node has created nothing
		return hint.With(fmt.Errorf("topic %s is compacted, so it cannot be a tiered one", got.Source),
			"restore it without --tiered")
	}
	w := c.OutOrStdout()
	if f.l.AsJSON() {
		w = c.ErrOrStderr()
	}
	printRestored(w, &got)
	if !f.dry && !f.noWait && got.LostSegments == 0 {
		fmt.Fprintln(w, "the restore is not complete until the nodes have copied and checked the records")
		if err := awaitRecords(ctx, cl, &got, c.ErrOrStderr()); err != nil {
			return err
		}
		got.SegmentsCopied = true
		fmt.Fprintf(w, "the restore of %s is complete\n", got.Topic)
	}
	if f.l.AsJSON() {
		return ui.PrintJSON(c.OutOrStdout(), got)
	}
	return nil
}

// printRestored describes a restored topic, or the one that a dry run would make.
func printRestored(w io.Writer, got *api.Cloned) {
	dry := got.ID == ""
	topic.PrintContent(w, got, time.Now())
	if r := got.Replaced; r != nil {
		fmt.Fprintf(w, "a client has created %s again; that topic %s replaced, and ", got.Topic,
			ui.Either(dry, "would be", "is"))
		if r.KeptAs == "" {
			fmt.Fprintln(w, "has no records")
		} else {
			fmt.Fprintf(w, "topic %s %s its %s\n", r.KeptAs, ui.Either(dry, "would get", "has"),
				ui.Counted(r.Records, "record"))
		}
	}
	place := "its records stay in the object store"
	if got.DiskBytes > 0 || got.Bytes == 0 {
		place = ui.Size(got.DiskBytes) + " go back to the disks"
	}
	if dry {
		fmt.Fprintf(w, "the records were not read; 'chronik backup verify %s --all' checks them\n", got.Source)
		fmt.Fprintf(w, "dry run: topic %s is not restored; %s\n", got.Topic, place)
		return
	}
	harm := ui.Either(clone.CheckWhole(got) != nil, " with the loss named above", "")
	fmt.Fprintf(w, "restored topic %s%s, which can be used now; %s\n", got.Topic, harm, place)
	if !got.Held {
		topic.PrintRetention(w, got)
		return
	}
	fmt.Fprintf(w, "its retention is paused; when the consumers have caught up: chronik cluster resume-retention %s\n",
		got.Topic)
}

// awaitRecords shows the progress until the nodes have copied all records. It outlasts nodes that fail.
func awaitRecords(ctx context.Context, cl *api.Cluster, got *api.Cloned, w io.Writer) error {
	line := ui.NewProgressLine(w)
	defer line.End()
	for task.Sleep(ctx, progressEvery) {
		s, err := connect.AskAny(ctx, cl, adminapi.GetTopicStorage{Topic: got.Topic})
		refusal, answered := errors.AsType[*adminapi.Error](err)
		switch {
		case answered && refusal.Status < http.StatusInternalServerError:
			return fmt.Errorf("the progress of the restore is unknown: %w", err)
		case err != nil:
			line.Show("no node responds: " + err.Error())
		case s.Origin == nil:
			return nil
		default:
			if err := lostSource(&s, got); err != nil {
				return err
			}
			line.Show(restoreProgress(&s, got))
		}
	}
	return hint.With(ui.ErrInterrupted, "the nodes go on with the restore, and 'chronik status' shows the rest")
}

// lostSource returns an error if the restore cannot end, because its backup is corrupt.
func lostSource(s *api.TopicStorage, got *api.Cloned) error {
	for _, p := range s.Partitions {
		if p.Cloning != nil && p.Cloning.Lost {
			return hint.With(fmt.Errorf("the restore of %s-%d is incomplete: %s", got.Topic, p.Partition,
				p.Cloning.Problem), fmt.Sprintf("'chronik backup verify %s --all' finds the intact backups; to take "+
				"one of them, restore it with --at, and with --as under another name", got.Source))
		}
	}
	return nil
}

func restoreProgress(s *api.TopicStorage, got *api.Cloned) string {
	text := fmt.Sprintf("%s of %s are left", ui.Size(s.CloneLeftBytes), ui.Size(got.Bytes))
	for _, p := range s.Partitions {
		if p.Cloning != nil && p.Cloning.Problem != "" {
			return fmt.Sprintf("%s; partition %d is stuck: %s", text, p.Partition, p.Cloning.Problem)
		}
	}
	if n := len(got.Partitions) - len(s.Partitions); n > 0 {
		text += ", and " + ui.Counted(n, "partition") + " without a leader"
	}
	return text
}
