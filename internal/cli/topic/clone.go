package topic

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/topicconfig"
)

const topicCloneLong = "Make a clone: a writable copy of a topic, with the same offsets and with the committed " +
	"offsets of its groups. The cluster needs an object store.\n\n" +
	"The clone takes records almost at once. The nodes copy its older records within the object store, also after " +
	"the command has ended. It is a tiered topic that keeps all records. Open transactions are aborted in it.\n\n" +
	"The records of a compacted topic are written again: from offset 0, and without the offsets of groups. " +
	"The command does that itself, so this machine needs the object store."

// cloneTimeout limits the request. A clone uploads the newest records of its source first, and --wait may take hours.
const cloneTimeout = 7 * 24 * time.Hour

func newClone(b *connect.Bootstrap) *cobra.Command {
	var l ui.Listing
	var req adminapi.CloneTopic
	c := &cobra.Command{
		Use: "clone TOPIC NEW", Short: "make a writable copy of a topic, with the offsets of its groups",
		Long: topicCloneLong, Args: cobra.ExactArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			req.Topic, req.As = args[0], args[1]
			return clone(c, b, &l, req)
		},
	}
	l.Register(c)
	c.Flags().BoolVar(&req.DryRun, "dry-run", false, "make all checks and describe the new topic, but create nothing")
	c.Flags().BoolVar(&req.AcceptLoss, "accept-loss", false, "go on although the backup is known to lack records")
	c.Flags().BoolVar(&req.Wait, "wait", false, "wait until the new topic no longer needs the objects of its source")
	return c
}

func clone(c *cobra.Command, b *connect.Bootstrap, l *ui.Listing, req adminapi.CloneTopic) error {
	if req.Topic == "" || req.Topic == "." || req.Topic == ".." {
		return ui.Usagef("%q is not the name of a topic", req.Topic)
	}
	cl, err := b.Cluster(c.Context())
	if err != nil {
		return err
	}
	got, err := connect.AskOneNode(c.Context(), cl, req, cloneTimeout)
	if err != nil {
		return err
	}
	w, text := c.OutOrStdout(), c.OutOrStdout()
	if l.AsJSON() {
		text = c.ErrOrStderr()
	} else if req.DryRun {
		if err := printSource(w, &got); err != nil {
			return err
		}
	}
	if got.Compacted {
		k := &copier{b: b, clone: &got, dry: req.DryRun}
		if err := k.copyTopic(c); err != nil {
			return err
		}
		k.summary(text)
	}
	switch {
	case l.AsJSON():
		return ui.PrintJSON(w, got)
	case !got.Compacted:
		printCloned(w, &got, time.Now())
	}
	return nil
}

// printSource prints the partitions and the settings of the source.
func printSource(w io.Writer, got *api.Cloned) error {
	var rows [][]string
	for _, p := range got.Partitions {
		rows = append(rows, []string{
			fmt.Sprint(p.Partition), fmt.Sprint(p.LogStartOffset), fmt.Sprint(p.NextOffset), fmt.Sprint(p.Records),
			ui.Either(p.CreatedAt.IsZero(), "-", p.CreatedAt.UTC().Format(time.RFC3339)),
		})
	}
	err := ui.Table(w, []string{"PARTITION", "START", "NEXT", "RECORDS", "SNAPSHOT"}, rows)
	printConfigs(w, got.Configs)
	return err
}

func printConfigs(w io.Writer, configs map[string]string) {
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		fmt.Fprintf(w, "config %s=%s\n", key, configs[key])
	}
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
	printDifferences(w, got)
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
	PrintRetention(w, got)
}

// printDifferences prints the records, groups and properties that a copy lacks. PrintRetention prints the retention.
func printDifferences(w io.Writer, got *api.Cloned) {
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
				"and cannot be read while it is down\n", got.Topic)
		case change.Name == api.ReplicationChange:
			ui.Printf(w, "%s has the replication factor %s, and that of its source was %s\n", got.Topic, change.After,
				cmp.Or(change.Before, "not stored"))
		default:
			ui.Printf(w, "%s of %s is %s, and that of its source was %s\n", change.Name, got.Topic,
				cmp.Or(change.After, "the default"), cmp.Or(change.Before, "the default"))
		}
	}
}
