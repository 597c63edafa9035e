package topic

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/snapshot"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/objstore/clone"
	"chronik/internal/objstore/layout"
)

const topicRestoreLong = "Restore a topic from the object store.\n\n" +
	"With `--at TIME`, the topic comes back as it was at that minute: with its offsets, and with the committed " +
	"offsets of its groups. `--at last` takes the last state of a deleted topic. Without `--as`, the topic gets its " +
	"old name, and `--at last` is the default. It is a tiered topic that keeps all records. The nodes copy them in " +
	"the background.\n\n" +
	"Stop the producers and consumers of a deleted topic first, because they may create it again. To restore it " +
	"beside such a topic, use `--at last --as NEW`.\n\n" +
	"With `--as` and without `--at`, and for compacted topics, the command writes the records again. Then the offsets " +
	"begin at 0, committed offsets of groups are not restored, and this machine needs the object store. If the " +
	"command is interrupted, run it again.\n\n" +
	"If the backup is known to lack records, the command names them and refuses, unless you add `--accept-loss`. " +
	"It also names the properties that the new topic does not keep. " +
	"Without TOPIC, it lists the topics in the object store."

// topicRestore has the flags of 'chronik topic restore'.
type topicRestore struct {
	cloneFlags
	store snapshot.StoreFlags
	at    string
}

func newRestore(b *connect.Bootstrap) *cobra.Command {
	var f topicRestore
	c := &cobra.Command{
		Use:   "restore [TOPIC]",
		Short: "restore a deleted topic, or a topic as it was at a time, from the object store",
		Long:  topicRestoreLong, Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			f.store.Bootstrap = *b
			oldName := len(args) > 0 && f.as == ""
			if !c.Flags().Changed("at") && !oldName {
				return f.rewrite(c, b, args)
			}
			at, err := f.recoveryPoint(c, args)
			if err != nil {
				return err
			}
			f.sourceID = f.dry && !c.Flags().Changed("at")
			return f.run(c, b, args[0], "restore", adminapi.RestoreTopic{At: at, TopicRestore: adminapi.TopicRestore{
				Topic: args[0], As: f.as, Cluster: f.store.ClusterID, DryRun: f.dry, Wait: f.wait,
				AcceptLoss: f.acceptLoss,
			}})
		},
	}
	f.store.RegisterStore(c)
	f.register(c)
	c.Flags().StringVar(&f.as, "as", "", "the topic to create; without --at, the records get new offsets")
	c.Flags().StringVar(&f.at, "at", "",
		"a time such as '2026-12-24 18:00', a duration before now such as 2h, or last")
	return c
}

// recoveryPoint checks the flags of a restore that the nodes carry out. It returns the parameter at of its route.
func (f *topicRestore) recoveryPoint(c *cobra.Command, args []string) (string, error) {
	switch {
	case len(args) == 0:
		return "", ui.Usagef("--at needs a topic; 'chronik topic restore' without --at lists them")
	case f.store.From != "":
		return "", ui.Usagef("--from needs --as and excludes --at: the nodes restore offsets only from their own " +
			"object store, in which --cluster chooses another cluster")
	case !c.Flags().Changed("at") || f.at == api.LastRecoveryPoint:
		return api.LastRecoveryPoint, nil
	}
	at, err := ui.RecoveryPointOfAt(f.at, time.Now())
	if err != nil {
		return "", ui.Usagef("%w, or last", err)
	}
	return layout.RecoveryPointText(at), nil
}

// rewrite lists the topics in the object store, or writes the records of one into a new topic.
func (f *topicRestore) rewrite(c *cobra.Command, b *connect.Bootstrap, args []string) error {
	_, cl, err := f.store.Open(c.Context())
	if err != nil {
		return err
	}
	topics, err := cl.Topics(c.Context())
	if err != nil {
		return err
	}
	live, err := liveTopics(c, b)
	if err != nil {
		return err
	}
	if len(args) == 0 {
		return listStored(c.OutOrStdout(), &f.l, topics, live)
	}
	t, err := layout.ChooseTopic(topics, args[0], func(id string) bool { return live[id] })
	if err != nil {
		return err
	}
	return f.writeToNewTopic(c, b, cl, t, live[t.ID] && t.Name == f.as)
}

// writeToNewTopic writes the records of a topic's newest backups into a new topic. With itself, the new topic is the old
// one, which still exists.
func (f *topicRestore) writeToNewTopic(
	c *cobra.Command, b *connect.Bootstrap, from *layout.Cluster, t layout.StoredTopic, itself bool,
) error {
	source, err := clone.DescribeLast(c.Context(), from, t)
	if err != nil { // the records need none of it
		source.Gaps = []string{"the topic's groups, replication factor and end are unknown: " + err.Error()}
	}
	if err := clone.CheckWhole(&source); err != nil && !f.acceptLoss {
		return err
	}
	if !t.Described {
		source.Gaps = append(source.Gaps, unknownSettings)
	}
	k := &copier{b: b, to: f.as, source: &source, dry: f.dry, again: "run the command again: it continues"}
	err = k.copyTopic(c, from, t, func(ctx context.Context, p layout.Info) (*layout.Manifest, error) {
		return from.NewestComplete(ctx, p.RaftGroup)
	})
	if err != nil {
		return err
	}
	w := c.OutOrStdout()
	if f.dry {
		if err := printStored(w, &f.l, t, &source); err != nil {
			return err
		}
		if f.l.AsJSON() {
			w = c.ErrOrStderr()
		}
	}
	if itself && k.present == k.total {
		fmt.Fprintf(w, "nothing to restore: topic %s still exists, and has the %s of its backup\n", t.Name,
			ui.Counted(k.total, "record"))
		return nil
	}
	k.summary(w, t, "restored")
	fmt.Fprint(w, "the records are written again: from offset 0, without the offsets of groups")
	if f.store.Running != nil && !strings.Contains(t.Configs["cleanup.policy"], "compact") {
		fmt.Fprint(w, "; '--at last --as NEW' keeps both")
	}
	fmt.Fprintln(w)
	return nil
}

const unknownSettings = "the settings of the topic are not in the object store: the new topic has the defaults"

// liveTopics returns the ids of the cluster's topics.
func liveTopics(c *cobra.Command, b *connect.Bootstrap) (map[string]bool, error) {
	live := map[string]bool{}
	err := b.WithClient(c, func(ctx context.Context, cl *kgo.Client) error {
		topics, err := kadm.NewClient(cl).ListTopicsWithInternal(ctx)
		for _, t := range topics {
			live[base64.RawURLEncoding.EncodeToString(t.ID[:])] = true
		}
		return err
	})
	return live, err
}

// storedRow is a row of 'chronik topic restore' without a topic.
type storedRow struct {
	Topic      string    `json:"topic"`
	ID         string    `json:"id"`
	Partitions int32     `json:"partitions"`
	Records    int64     `json:"records"`
	Newest     time.Time `json:"newest_snapshot,omitzero"`
	Deleted    bool      `json:"deleted"`
}

func listStored(w io.Writer, l *ui.Listing, topics []layout.StoredTopic, live map[string]bool) error {
	rows := []storedRow{}
	var text [][]string
	for _, t := range topics {
		r := storedRow{Topic: t.Name, ID: t.ID, Partitions: t.Partitions, Newest: t.Newest(), Deleted: !live[t.ID]}
		r.Records = t.Records()
		rows = append(rows, r)
		text = append(text, []string{
			r.Topic, fmt.Sprint(r.Partitions), fmt.Sprint(r.Records), timeText(r.Newest),
			ui.Either(r.Deleted, "deleted", "-"), r.ID,
		})
	}
	return l.Print(w, rows, []string{"TOPIC", "PARTITIONS", "RECORDS", "NEWEST SNAPSHOT", "STATE", "ID"}, text)
}

func timeText(t time.Time) string { return ui.Either(t.IsZero(), "-", t.UTC().Format(time.RFC3339)) }

// recordsOf returns the number of records in the backup of a partition.
func recordsOf(p layout.Info) int64 { return max(0, p.NextOffset-max(0, p.LogStartOffset)) }

// storedPartition is a row of 'chronik topic restore --as NEW --dry-run'.
type storedPartition struct {
	Partition int32     `json:"partition"`
	From      int64     `json:"log_start_offset"`
	Next      int64     `json:"next_offset"`
	Records   int64     `json:"records"`
	CreatedAt time.Time `json:"created_at,omitzero"`
}

var storedHeader = []string{"PARTITION", "START", "NEXT", "RECORDS", "SNAPSHOT"}

func printStored(w io.Writer, l *ui.Listing, t layout.StoredTopic, source *api.Cloned) error {
	rows := make([]storedPartition, t.Partitions)
	for i := range rows {
		rows[i].Partition = int32(i)
	}
	for _, p := range t.Parts {
		rows[p.Partition] = storedPartition{
			p.Partition, max(0, p.LogStartOffset), p.NextOffset, recordsOf(p), p.CreatedAt,
		}
	}
	var text [][]string
	for _, r := range rows {
		text = append(text, []string{
			fmt.Sprint(r.Partition), fmt.Sprint(r.From), fmt.Sprint(r.Next), fmt.Sprint(r.Records),
			timeText(r.CreatedAt),
		})
	}
	value := map[string]any{
		"topic": t.Name, "id": t.ID, "partitions": rows, "configs": t.Configs, "configs_known": t.Described,
		"gaps": source.Gaps, "missing_records": source.MissingRecords, "left_out_groups": source.LeftOut,
		"changes": source.Changes,
	}
	if err := l.Print(w, value, storedHeader, text); err != nil || l.AsJSON() {
		return err
	}
	printConfigs(w, t.Configs)
	return nil
}

func printConfigs(w io.Writer, configs map[string]string) {
	for _, k := range slices.Sorted(maps.Keys(configs)) {
		fmt.Fprintf(w, "config %s=%s\n", k, configs[k])
	}
}
