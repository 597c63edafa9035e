package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/server/operate"
)

const topicCompactLong = "Compact the partitions of a topic now, also if few of their records are new. The topic " +
	"needs cleanup.policy=compact.\n\n" +
	"With `--wait`, the command ends when the passes have ended."

func newTopicCompact(b *bootstrap) *cobra.Command {
	var wait bool
	var l listing
	c := &cobra.Command{
		Use:   "compact TOPIC",
		Short: "compact the partitions of a topic now",
		Long:  topicCompactLong,
		Args:  cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			cl, err := b.cluster(c.Context())
			if err != nil {
				return err
			}
			all, err := compactTopic(c.Context(), cl, args[0], wait)
			if len(all) > 0 {
				err = errors.Join(printCompactions(c.OutOrStdout(), &l, all), err)
			}
			return err
		},
	}
	l.register(c)
	c.Flags().BoolVar(&wait, "wait", false, "wait until the passes have ended")
	return c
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
	path := pathTo("/v1/topics/"+url.PathEscape(topic)+"/compact", "wait", fmt.Sprint(wait))
	if !wait {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, adminTimeout)
		defer cancel()
	}
	answers, errs := make([]api.Compactions, len(cl.Nodes)), make([]error, len(cl.Nodes))
	atOnce(cl, func(i int) { errs[i] = postJSON(ctx, cl.Nodes[i], path, &answers[i]) })
	var all []api.PartitionCompaction
	var failed []error
	for i, n := range cl.Nodes {
		all = append(all, answers[i].Partitions...)
		refusal := &statusError{}
		if errs[i] == nil || errors.As(errs[i], &refusal) && refusal.code == http.StatusNotFound {
			continue // a node that does not know the topic yet leads none of its partitions
		}
		err := fmt.Errorf("node %d: %w", n.ID, errs[i])
		if refusal.code == http.StatusConflict { // because of the topic: the others refuse it, too
			return nil, hint.With(err, "'chronik topic describe "+topic+"' shows the settings of the topic")
		}
		failed = append(failed, err)
	}
	slices.SortFunc(all, func(a, b api.PartitionCompaction) int { return int(a.Partition - b.Partition) })
	for _, p := range all {
		if p.Reason != "" {
			failed = append(failed, fmt.Errorf("partition %d: %s", p.Partition, p.Reason))
		}
	}
	if missing := len(t.Partitions) - len(all); missing > 0 {
		failed = append(failed, fmt.Errorf("%d partitions have no leader that answers", missing))
	}
	if len(failed) > 0 {
		return all, hint.With(operate.JoinErrors(failed),
			"the nodes repeat failed passes; 'chronik topic describe "+topic+"' shows the progress")
	}
	return all, nil
}

func printCompactions(w io.Writer, l *listing, all []api.PartitionCompaction) error {
	var rows [][]string
	for _, p := range all {
		rows = append(rows, append([]string{fmt.Sprint(p.Partition)}, compactionRow(&p.Compaction)...))
	}
	return l.print(w, map[string]any{"partitions": all}, append([]string{"PARTITION"}, compactionHeader...), rows)
}

var compactionHeader = []string{"COMPACTION", "DIRTY", "OF", "OLDEST", "LAST PASS", "REASON"}

// compactionRow has the columns of compactionHeader.
func compactionRow(c *api.Compaction) []string {
	oldest, last := "-", "-"
	if c.OldestDirtySeconds > 0 {
		oldest = shortTime(c.OldestDirtySeconds)
	}
	if p := c.Last; p != nil {
		last = shortTime(p.SecondsAgo) + " ago, nothing to remove"
		if p.BytesBefore > 0 {
			last = fmt.Sprintf("%s ago, %s to %s", shortTime(p.SecondsAgo), size(p.BytesBefore), size(p.BytesAfter))
		}
	}
	state := c.State
	if c.RunningSeconds > 0 {
		state += " for " + shortTime(c.RunningSeconds)
	}
	reason := strings.ReplaceAll(c.Reason, "\n", " ")
	if c.RetrySeconds > 0 {
		reason += fmt.Sprintf(" (next attempt in %s)", shortTime(c.RetrySeconds))
	}
	return []string{state, size(c.DirtyBytes), size(c.TotalBytes), oldest, last, orDash(reason)}
}

// shortTime writes seconds as 4s, 3m5s or 2h0m0s.
func shortTime(seconds float64) string {
	return time.Duration(seconds * float64(time.Second)).Round(time.Second).String()
}

// addCompactions adds the compaction of each partition, as its leader reports it.
func addCompactions(ctx context.Context, b *bootstrap, topic string, list []partitionRow) error {
	cl, err := b.cluster(ctx)
	if err != nil {
		return err
	}
	answers, errs := askEach[api.Replicas](ctx, cl, "/v1/replicas")
	for _, a := range answers {
		for i := range a.Replicas {
			r := &a.Replicas[i]
			if r.Topic == topic && r.Compaction != nil && int(r.Partition) < len(list) {
				list[r.Partition].Compaction = r.Compaction
			}
		}
	}
	return firstErr(errs...)
}

// printTopicCompaction prints the compaction of those partitions that have it.
func printTopicCompaction(w io.Writer, list []partitionRow) error {
	var rows [][]string
	for _, p := range list {
		if p.Compaction != nil {
			rows = append(rows, append([]string{fmt.Sprint(p.Partition)}, compactionRow(p.Compaction)...))
		}
	}
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	err := table(w, append([]string{"PARTITION"}, compactionHeader...), rows)
	fmt.Fprintln(w)
	return err
}
