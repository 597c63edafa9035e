package topic

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/snapshot"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/objstore/layout"
)

const topicCloneLong = "Make a clone: a writable copy of a topic, with the same offsets and with the committed " +
	"offsets of its groups. The cluster needs an object store.\n\n" +
	"The clone takes records almost at once. The nodes copy its older records within the object store, also after " +
	"the command has ended. It is a tiered topic that keeps all records. Open transactions are aborted in it.\n\n" +
	"The records of a compacted topic are written again: from offset 0, and without the offsets of groups. " +
	"The command does that itself, so this machine needs the object store."

// cloneFlags are the flags that 'chronik topic clone' and 'chronik topic restore' share.
type cloneFlags struct {
	l         ui.Listing
	as        string
	dry, wait bool
	// acceptLoss: the backup may be known to lack records.
	acceptLoss bool
	// sourceID: the JSON has the id of the source as its id, as that of 'topic restore TOPIC --dry-run' always had.
	sourceID bool
}

func (f *cloneFlags) register(c *cobra.Command) {
	f.l.Register(c)
	c.Flags().BoolVar(&f.dry, "dry-run", false, "make all checks and describe the new topic, but create nothing")
	c.Flags().BoolVar(&f.acceptLoss, "accept-loss", false, "go on although the backup is known to lack records")
	c.Flags().BoolVar(&f.wait, "wait", false, "wait until the new topic no longer needs the objects of its source")
}

func newClone(b *connect.Bootstrap) *cobra.Command {
	var f cloneFlags
	c := &cobra.Command{
		Use: "clone TOPIC NEW", Short: "make a writable copy of a topic, with the offsets of its groups",
		Long: topicCloneLong, Args: cobra.ExactArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			f.as = args[1]
			req := adminapi.CloneTopic{Topic: args[0], As: f.as, DryRun: f.dry, Wait: f.wait, AcceptLoss: f.acceptLoss}
			return f.run(c, b, args[0], "clone", req)
		},
	}
	f.register(c)
	return c
}

// cloneTimeout limits the request. A clone uploads the newest records of its source first, and --wait may take hours.
const cloneTimeout = 7 * 24 * time.Hour

// run asks a node for a copy of a topic. action is clone or restore.
func (f *cloneFlags) run(
	c *cobra.Command, b *connect.Bootstrap, topic, action string, req adminapi.Request[api.Cloned],
) error {
	if topic == "" || topic == "." || topic == ".." {
		return ui.Usagef("%q is not the name of a topic", topic)
	}
	cl, err := b.Cluster(c.Context())
	if err != nil {
		return err
	}
	got, err := connect.AskOneNode(c.Context(), cl, req, cloneTimeout, "clones and restores of topics")
	if err != nil {
		return err
	}
	w, text := c.OutOrStdout(), c.OutOrStdout()
	if f.l.AsJSON() {
		text = c.ErrOrStderr()
	} else if f.dry {
		if err := printClonedPartitions(w, &got); err != nil {
			return err
		}
		printConfigs(w, got.Configs)
	}
	if got.Compacted {
		if err := f.rewriteCompacted(c, b, &got, action, text); err != nil {
			return err
		}
	}
	switch {
	case f.l.AsJSON() && f.sourceID:
		got.ID = got.SourceID
		return ui.PrintJSON(w, struct {
			api.Cloned
			Known bool `json:"configs_known"`
		}{got, got.ReplicationFactor > 0 || len(got.Configs) > 0})
	case f.l.AsJSON():
		return ui.PrintJSON(w, got)
	case !got.Compacted:
		printCloned(w, &got, time.Now())
	}
	return nil
}

// rewriteCompacted writes the records of a compacted topic anew, from the backups that the node has chosen.
func (f *cloneFlags) rewriteCompacted(
	c *cobra.Command, b *connect.Bootstrap, got *api.Cloned, action string, w io.Writer,
) error {
	needsStore := func(err error) error {
		return hint.With(err, got.Source+" is compacted, so this command reads its records from the object store: run "+
			"it on a machine with the directory or the keys of that store, such as a node")
	}
	_, from, err := (&snapshot.StoreFlags{Bootstrap: *b, ClusterID: layout.ExactName(got.Cluster)}).Open(c.Context())
	if err != nil {
		return needsStore(err)
	}
	t := layout.StoredTopic{Topic: layout.Topic{
		ID: got.SourceID, Name: got.Source, Partitions: int32(len(got.Partitions)), Configs: got.Configs,
	}}
	for _, p := range got.Partitions {
		if p.Index != 0 {
			t.Parts = append(t.Parts,
				layout.Info{RaftGroup: ident.RaftGroupID(p.RaftGroupID), Index: ident.Index(p.Index)})
		}
	}
	k := &copier{b: b, to: got.Topic, source: got, dry: f.dry}
	k.again = "run the command again with --as " + got.Topic + ": it continues"
	if action == "clone" {
		k.again = "delete " + got.Topic + ", and run the command again"
	}
	err = k.copyTopic(c, from, t, func(ctx context.Context, p layout.Info) (*layout.Manifest, error) {
		m, err := from.BackupOf(ctx, p.RaftGroup, p.Index)
		if err != nil {
			return nil, needsStore(err)
		}
		return m, nil
	})
	if err != nil {
		return err
	}
	got.Records, got.SegmentsCopied = k.total, !f.dry
	fmt.Fprintln(w, got.Source, "is compacted, so its records are written again: from offset 0, without the offsets "+
		"of groups")
	k.summary(w, t, ui.Either(action == "clone", "cloned", "restored"))
	return nil
}

func printClonedPartitions(w io.Writer, got *api.Cloned) error {
	var rows [][]string
	for _, p := range got.Partitions {
		rows = append(rows, []string{
			fmt.Sprint(p.Partition), fmt.Sprint(p.LogStartOffset), fmt.Sprint(p.NextOffset), fmt.Sprint(p.Records),
			timeText(p.CreatedAt),
		})
	}
	return ui.Table(w, storedHeader, rows)
}

// PrintContent describes the records and groups of a copy, and its differences from its source.
func PrintContent(w io.Writer, got *api.Cloned, now time.Time) {
	at := got.At.In(now.Location()).Format(time.DateTime)
	at = strings.TrimPrefix(at, now.Format(time.DateOnly)+" ")
	ui.Printf(w, "%s as of %s, %s", ui.Counted(len(got.Partitions), "partition"), at,
		ui.Counted(got.Records, "record"))
	ui.Printf(w, "; groups: %s", ui.Either(len(got.Groups) == 0, "none", ui.SomeOf(got.Groups)))
	if n := got.OpenTransactions; n > 0 {
		ui.Printf(w, "; %s %s", ui.Counted(n, "transaction"),
			ui.Either(n == 1, "was open and is aborted", "were open and are aborted"))
	}
	fmt.Fprintln(w)
	printDifferences(w, got, got.Topic)
	if got.LostSegments > 0 {
		ui.Printf(w, "the object store has lost %s of %s: readers of %s stop there, and 'chronik status' names the "+
			"offsets\n", ui.Counted(got.LostSegments, "segment"), got.Source, got.Topic)
	}
}

// printCloned describes a copy, or the one that a dry run would make.
func printCloned(w io.Writer, got *api.Cloned, now time.Time) {
	PrintContent(w, got, now)
	switch {
	case got.ID == "":
		ui.Printf(w, "dry run: topic %s is not created\n", got.Topic)
	case got.SegmentsCopied:
		ui.Printf(w, "created topic %s and copied its %s\n", got.Topic, ui.Size(got.Bytes))
	default:
		ui.Printf(w, "created topic %s, which can be used now; the nodes copy its %s within the object store, and "+
			"'chronik topic describe %s' shows the rest\n", got.Topic, ui.Size(got.Bytes), got.Topic)
	}
	printRetention(w, got.Source, got.Topic, got.Configs)
}

// printDifferences prints the records, groups and properties that a copy lacks. printRetention prints the retention.
func printDifferences(w io.Writer, got *api.Cloned, topic string) {
	for _, text := range got.Gaps {
		ui.Printf(w, "%s\n", text)
	}
	for _, g := range got.LeftOut {
		ui.Printf(w, "the offsets of group %s are left out: %s\n", g.Group, g.Reason)
	}
	for _, change := range got.Changes {
		switch {
		case isRetention(change.Name) && !got.Held:
		case change.Name == topicconfig.RemoteStorage:
			ui.Printf(w, "%s is tiered, unlike the original: its old records are only in the object store, "+
				"and cannot be read while it is down\n", topic)
		case change.Name == api.ReplicationChange:
			ui.Printf(w, "%s has the replication factor %s, and that of its source was %s\n", topic, change.After,
				cmp.Or(change.Before, "not stored"))
		default:
			ui.Printf(w, "%s of %s is %s, and that of its source was %s\n", change.Name, topic,
				cmp.Or(change.After, "the default"), cmp.Or(change.Before, "the default"))
		}
	}
}
