package topic

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/cli/cluster"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/client/operate"
)

const topicCompactLong = "Compact the partitions of a topic now, also if few of their records are new. The topic " +
	"needs cleanup.policy=compact.\n\n" +
	"With `--wait`, the command ends with 0 only when all records that the topic had at its start are compacted on " +
	"all replicas. It waits 10 s for an open transaction, and fails if that or min.compaction.lag.ms holds records " +
	"back. An interrupt does not stop the compaction. " + ui.ConsentLong

func newCompact(b *connect.Bootstrap) *cobra.Command {
	var wait, dry bool
	var consent ui.Consent
	var l ui.Listing
	c := &cobra.Command{
		Use: "compact TOPIC", Short: "compact the partitions of a topic now", Long: topicCompactLong,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			cl, err := b.Cluster(c.Context())
			if err != nil {
				return err
			}
			warnOfJobs(c, b, args[0])
			if dry {
				return previewCompaction(c, b, &l, args[0])
			}
			if consent.Needed(c) {
				if err := askCompaction(c, b, &consent, args[0]); err != nil {
					return err
				}
			}
			stop := ui.ShowProgress(c.ErrOrStderr(), func() string {
				return compactionProgress(c.Context(), cl, args[0])
			})
			all, err := compactTopic(c.Context(), cl, args[0], wait)
			stop()
			if len(all) > 0 {
				err = errors.Join(printCompactions(c.OutOrStdout(), &l, all), err)
			}
			return err
		},
	}
	l.Register(c)
	consent.Register(c)
	c.Flags().BoolVar(&dry, "dry-run", false, "count the records, and remove nothing")
	c.Flags().BoolVar(&wait, "wait", false, "wait until the records are compacted")
	return c
}

// askCompaction asks about the topic that has the name now, and about no later one.
func askCompaction(c *cobra.Command, b *connect.Bootstrap, consent *ui.Consent, topic string) error {
	identify := func(ctx context.Context, cl *operate.Cluster) (api.AlteredTopic, error) {
		return api.AlteredTopic{Topic: topic, TopicID: cl.TopicID(ctx, topic)}, nil
	}
	_, err := ui.Confirm(c, consent,
		func() (api.AlteredTopic, error) { return connect.Operated(c, b, identify) },
		func(api.AlteredTopic) (string, error) { return "remove " + superseded(c, b, topic), nil })
	return err
}

// warnOfJobs names the queues whose waiting jobs a pass may remove.
func warnOfJobs(c *cobra.Command, b *connect.Bootstrap, topic string) {
	_ = b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error { // the next step reports a failure
		ui.Warn(c.ErrOrStderr(), cl.CompactionWarnings(ctx, topic)...)
		return nil
	})
}

// superseded describes the records that compaction removes. Only a pass can count them.
func superseded(c *cobra.Command, b *connect.Bootstrap, topic string) string {
	return "the older values of each key among " + b.RecordsOf(c, topic) + " of " + topic
}

func previewCompaction(c *cobra.Command, b *connect.Bootstrap, l *ui.Listing, topic string) error {
	err := b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
		return cl.CheckCompacted(ctx, topic)
	})
	if err != nil {
		return err
	}
	lost := superseded(c, b, topic)
	out := ui.Result{JSON: l.AsJSON()}
	return out.Print(c.OutOrStdout(), map[string]any{"topic": topic, "dry_run": true, "losses": []string{lost}},
		"would remove %s", lost)
}

// compactTopic asks every node to compact the partitions that it leads. It returns their state, in the order of their
// numbers.
func compactTopic(
	ctx context.Context, cl *api.Cluster, topic string, wait bool,
) ([]api.PartitionCompaction, error) {
	t := cl.Topic(topic)
	if t == nil {
		return nil, fmt.Errorf("compact topic %s: %w", topic, kerr.UnknownTopicOrPartition)
	}
	if !wait {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, connect.AdminTimeout)
		defer cancel()
	}
	answers, errs := askLeaders(ctx, cl, adminapi.CompactTopic{Topic: topic, Wait: wait}, len(t.Partitions))
	var all []api.PartitionCompaction
	var failed []error
	for i, n := range cl.Nodes {
		all = append(all, answers[i].Partitions...)
		code := adminapi.CodeOf(errs[i])
		if errs[i] == nil || code == adminapi.NotFound {
			continue // a node that does not know the topic yet leads none of its partitions
		}
		err := fmt.Errorf("node %d: %w", n.ID, errs[i])
		if code == adminapi.Conflict { // because of the topic: the others refuse it, too
			return nil, hint.With(err, "'chronik topic describe "+topic+"' shows the settings of the topic")
		}
		failed = append(failed, err)
	}
	missing := len(t.Partitions) - len(all)
	if missing <= 0 {
		failed = nil // these nodes lead no partition
	}
	slices.SortFunc(all, func(a, b api.PartitionCompaction) int { return int(a.Partition - b.Partition) })
	for _, p := range all {
		if p.Reason != "" {
			failed = append(failed, fmt.Errorf("partition %d: %s", p.Partition, p.Reason))
		}
	}
	if missing > 0 {
		failed = append(failed, fmt.Errorf("no leader answers for %s", ui.Counted(missing, "partition")))
	}
	if len(failed) > 0 {
		return all, hint.With(kafkaerr.Join(failed),
			"run it again when that has ended; 'chronik topic describe "+topic+"' shows open transactions")
	}
	if !wait {
		return all, nil
	}
	if err := awaitFollowers(ctx, cl, t, followerPatience); err != nil {
		return all, hint.With(err, "the leaders have compacted all records; 'chronik status' shows the other nodes")
	}
	return all, nil
}

// compactionProgress describes the work that the leaders which answer have left. It is empty if they only wait.
func compactionProgress(ctx context.Context, cl *api.Cluster, topic string) string {
	answers, _ := connect.AskEach(ctx, cl, adminapi.ListReplicas{})
	var dirty, done int64
	for _, a := range answers {
		for _, r := range a.Replicas {
			if r.Topic == topic && r.Compaction != nil {
				dirty, done = dirty+r.Compaction.DirtyBytes, done+r.Compaction.RunningBytes
			}
		}
	}
	if dirty+done == 0 {
		return ""
	}
	return fmt.Sprintf("compacting: %s dirty; the running passes have read and written %s", ui.Size(dirty), ui.Size(done))
}

func printCompactions(w io.Writer, l *ui.Listing, all []api.PartitionCompaction) error {
	var rows [][]string
	for _, p := range all {
		rows = append(rows, append([]string{fmt.Sprint(p.Partition)}, cluster.CompactionRow(&p.Compaction)...))
	}
	return l.Print(w, map[string]any{"partitions": all}, append([]string{"PARTITION"}, cluster.CompactionHeader...),
		rows)
}
