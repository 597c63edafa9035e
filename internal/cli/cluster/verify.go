package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
)

// Verify returns the command 'chronik verify'.
func Verify() *cobra.Command {
	var b connect.Bootstrap
	var l ui.Listing
	c := &cobra.Command{
		Use:   "verify [TOPIC...]",
		Short: "check that all replicas of a topic are identical",
		Long: "Check that all replicas of the named topics have the same bytes. Without a name, check all topics. " +
			"Witnesses are left out. " +
			"Other bytes count as a difference only if the nodes confirm that no compaction or deletion explains them. " +
			"That needs Alter on the cluster. 'chronik health' then has an error until 'chronik cluster accept-loss'.",
		RunE: func(c *cobra.Command, args []string) error { return verify(c, &b, &l, args) },
	}
	b.Register(c)
	l.Register(c)
	return c
}

// VerifyRow is the digest of one replica, as 'chronik verify' prints it.
type VerifyRow struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Node      int32  `json:"node"`
	From      int64  `json:"from"`
	To        int64  `json:"to"`
	Records   int64  `json:"records"`
	Batches   int64  `json:"batches"`
	// SHA256 is that of the batches. If they were compared in several ranges, it is a hash of the ranges' hashes.
	SHA256 string `json:"sha256"`
	// Equal: another replica has the same bytes, and no other bytes are more common. It is also true for the intact
	// replica of a partition that has only one.
	Equal bool `json:"equal"`
	// OnlyCopy: there is nothing to compare. The partition has one replica, or all its records are remote.
	OnlyCopy bool `json:"only_copy,omitempty"`
	// RemoteBytes are only in the object store, so one node has read them for all.
	RemoteBytes int64 `json:"remote_bytes,omitempty"`
	// NotCompared: all other replicas are corrupt, away or behind, or may be in another state.
	NotCompared bool `json:"not_compared,omitempty"`
}

// equalText returns the cell in the column EQUAL.
func (r VerifyRow) equalText() string {
	return ui.Either(r.NotCompared || (r.Equal && r.OnlyCopy), "-", strconv.FormatBool(r.Equal))
}

func verify(c *cobra.Command, b *connect.Bootstrap, l *ui.Listing, names []string) error {
	cl, err := b.Cluster(c.Context())
	if err != nil {
		return err
	}
	isAll := len(names) == 0
	if isAll {
		for _, t := range cl.Topics {
			names = append(names, t.Topic)
		}
	}
	var topics []*api.Topic
	for _, name := range names {
		t := cl.Topic(name)
		if t == nil {
			return hint.With(fmt.Errorf("no topic %s", name), "'chronik topic list' shows the topics")
		}
		topics = append(topics, t)
	}
	v := verification{cl: cl, rows: []VerifyRow{}, patience: lagPatience}
	v.askNodes(c.Context(), topics)
	stopProgress := ui.ShowProgress(c.ErrOrStderr(), func() string {
		return fmt.Sprintf("verified %s of %s", ui.Size(v.done.Load()), ui.Size(v.total.Load()))
	})
	for _, t := range topics {
		rows, missed := len(v.rows), len(v.missed)
		err = v.topic(c.Context(), t)
		if isAll && (err != nil || len(v.missed) > missed) && isDeleted(c.Context(), b, t.Topic) {
			v.rows, v.missed, err = v.rows[:rows], v.missed[:missed], nil
		}
		if err != nil {
			break
		}
	}
	stopProgress()
	if err != nil {
		return err
	}
	if err := printVerified(c.OutOrStdout(), l, v.rows, len(names) != 1); err != nil {
		return err
	}
	if slices.ContainsFunc(v.rows, func(r VerifyRow) bool { return r.RemoteBytes > 0 }) {
		ui.Warn(c.ErrOrStderr(), "records in the object store have one copy, so only their checksums were checked")
	}
	if len(v.corrupt) > 1 { // the verdict has only their topics
		for _, err := range v.corrupt {
			ui.Warn(c.ErrOrStderr(), err.Error())
		}
	}
	return v.verdict()
}

// isDeleted reports whether the cluster answers, and no longer has a topic.
func isDeleted(ctx context.Context, b *connect.Bootstrap, topic string) bool {
	cl, err := b.Cluster(ctx)
	return err == nil && cl.Topic(topic) == nil
}

const (
	// lagPatience is how long a replica may take to get the records that another one has.
	lagPatience = 20 * time.Second
	lagPoll     = 50 * time.Millisecond
)

// verification collects the results of all topics.
type verification struct {
	cl       *api.Cluster
	patience time.Duration
	// away are the nodes that do not answer. late are those that have used up the patience once.
	away, late []int32
	// listed has the replicas as their nodes showed them at the start.
	listed map[replicaOf]*api.Replica
	// total is the size of the partitions, and done how much of it is compared.
	total, done atomic.Int64
	rows        []VerifyRow
	differ      []error // replicas that differ
	corrupt     []error
	missed      []error // other replicas that could not be compared
	// corruptTopics has the topic of each error in corrupt.
	corruptTopics []string
}

type replicaOf struct {
	topic           string
	partition, node int32
}

// verdict returns an error with all findings, and the advice for the worst.
func (v *verification) verdict() error {
	var found []error
	var advice []string
	if len(v.differ) > 0 {
		found = append(found, fmt.Errorf("replicas differ: %w", kafkaerr.Join(v.differ)))
		advice = append(advice, "keep the data directories: see docs/operate/runbooks.md#acknowledged-writes-may-be-lost")
	}
	if len(v.corrupt) > 0 {
		found = append(found, v.corruption())
		advice = append(advice, "the nodes repair the records that have an intact copy, and 'chronik health' names "+
			"the others; check the disk, and verify again")
	}
	if len(v.missed) > 0 {
		found = append(found, fmt.Errorf("not all replicas were compared: %w", firstErrors(v.missed)))
		advice = append(advice, cmp.Or(hint.Of(v.missed[0]), "'chronik status' shows the nodes"))
	}
	if len(found) == 0 {
		return nil
	}
	return hint.With(kafkaerr.Join(found), advice[0])
}

// corruption returns the error of the only corrupt replica, or one that names all topics with corruption.
func (v *verification) corruption() error {
	if len(v.corrupt) == 1 {
		return v.corrupt[0]
	}
	topics := slices.Compact(slices.Clone(v.corruptTopics))
	return fmt.Errorf("%d replicas have corrupt records, in %s", len(v.corrupt), strings.Join(topics, ", "))
}

// firstErrors joins the first errors, and counts the others.
func firstErrors(all []error) error {
	const shown = 5
	text := kafkaerr.Join(all[:min(len(all), shown)])
	if more := len(all) - shown; more > 0 {
		text = fmt.Errorf("%w; and %d more", text, more)
	}
	return text
}

func (v *verification) topic(ctx context.Context, t *api.Topic) error {
	for _, p := range t.Partitions {
		hasRecords := func(r api.PartitionReplica) bool { return !r.Lost && !r.Joining && !r.Witness }
		if !slices.ContainsFunc(p.Replicas, hasRecords) {
			v.missed = append(v.missed, fmt.Errorf("%s-%d: each replica is on a disk that its node no longer has",
				t.Topic, p.Partition))
			continue
		}

		if err := v.partition(ctx, t.Topic, p); err != nil {
			return err
		}
	}
	return nil
}

// nodesOf returns each node of a partition once. A node with a replica and its successor answers for only one of them.
// A witness has no copy to compare.
func nodesOf(p api.Partition) (nodes []int32) {
	for _, r := range p.Replicas {
		if !r.Witness && !slices.Contains(nodes, r.Node) {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

// askNodes notes the nodes that do not answer and have replicas of the topics, and the replicas of the others.
func (v *verification) askNodes(ctx context.Context, topics []*api.Topic) {
	answers, errs := connect.AskEach(ctx, v.cl, adminapi.ListReplicas{})
	v.listed = map[replicaOf]*api.Replica{}
	for i, n := range v.cl.Nodes {
		if errs[i] == nil {
			for k, r := range answers[i].Replicas {
				v.listed[replicaOf{r.Topic, r.Partition, n.ID}] = &answers[i].Replicas[k]
			}
			continue
		}
		onNode := func(p api.Partition) bool { return slices.Contains(nodesOf(p), n.ID) }
		hasReplica := func(t *api.Topic) bool { return slices.ContainsFunc(t.Partitions, onNode) }
		if slices.ContainsFunc(topics, hasReplica) {
			v.away = append(v.away, n.ID)
			v.missed = append(v.missed, fmt.Errorf("node %d: %w", n.ID, errs[i]))
		}
	}

	for _, t := range topics {
		for _, p := range t.Partitions {
			v.total.Add(v.extentOf(t.Topic, p).bytes)
		}
	}
}

// printVerified prints the rows, with the names of the topics if there may be several.
func printVerified(w io.Writer, l *ui.Listing, rows []VerifyRow, named bool) error {
	header := []string{"PARTITION", "NODE", "FROM", "TO", "RECORDS", "SHA256", "EQUAL"}
	if named {
		header = append([]string{"TOPIC"}, header...)
	}
	var text [][]string
	for _, r := range rows {
		sum := r.SHA256
		if !l.Wide() {
			sum = sum[:min(16, len(sum))]
		}
		row := []string{
			fmt.Sprint(r.Partition), fmt.Sprint(r.Node), fmt.Sprint(r.From), fmt.Sprint(r.To), fmt.Sprint(r.Records),
			sum, r.equalText(), fmt.Sprint(r.Batches),
		}
		if named {
			row = append([]string{r.Topic}, row...)
		}
		text = append(text, row)
	}
	return l.PrintWide(w, rows, header, []string{"BATCHES"}, text)
}

// caughtUp returns the highest end of the replicas of a partition, and the nodes that reach it in time.
func (v *verification) caughtUp(
	ctx context.Context, topic string, partition int32, nodes []int32,
) (ready []int32, end int64) {
	ends := map[int32]int64{}
	ask := func(node int32) bool {
		d, err := DigestOf(ctx, v.cl, topic, partition, node, math.MaxInt64, -1) // it covers no batch
		if err != nil {
			v.missed = append(v.missed, err)
		}
		ends[node] = d.To
		return err == nil
	}
	var answered []int32
	for _, node := range nodes {
		if !slices.Contains(v.away, node) && ask(node) {
			answered = append(answered, node)
			end = max(end, ends[node])
		}
	}
	for _, node := range answered {
		deadline, answers := time.Now().Add(v.patience), true
		if slices.Contains(v.late, node) {
			deadline = time.Now().Add(lagPoll)
		}
		for answers && ends[node] < end && time.Now().Before(deadline) && task.Sleep(ctx, lagPoll) {
			answers = ask(node)
		}
		switch {
		case !answers:
		case ends[node] < end:
			v.late = append(v.late, node)
			v.missed = append(v.missed, lagError(topic, partition, node, ends[node], end))
		default:
			ready = append(ready, node)
		}
	}
	return ready, end
}

func lagError(topic string, partition, node int32, from, end int64) error {
	return fmt.Errorf("%s-%d: node %d lacks offsets %d to %d", topic, partition, node, from, end-1)
}
