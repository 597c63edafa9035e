package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/server/operate"
)

// Verify returns the command 'chronik verify'.
func Verify() *cobra.Command {
	var b connect.Bootstrap
	var l ui.Listing
	c := &cobra.Command{
		Use:   "verify [TOPIC...]",
		Short: "check that all replicas of topics have the same bytes; without a name, of all topics",
		RunE:  func(c *cobra.Command, args []string) error { return verify(c, &b, &l, args) },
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
	SHA256    string `json:"sha256"`
	Equal     bool   `json:"equal"`
}

func verify(c *cobra.Command, b *connect.Bootstrap, l *ui.Listing, names []string) error {
	cl, err := b.Cluster(c.Context())
	if err != nil {
		return err
	}
	if len(names) == 0 {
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
	v := verification{cl: cl, rows: []VerifyRow{}, missed: leaveOutAway(c.Context(), cl, topics)}
	for _, t := range topics {
		if err := v.topic(c.Context(), t); err != nil {
			return err
		}
	}
	if err := printVerified(c.OutOrStdout(), l, v.rows, len(names) != 1); err != nil {
		return err
	}
	if len(v.differ) > 0 {
		return hint.With(fmt.Errorf("replicas differ: %s", strings.Join(v.differ, "; ")),
			"keep the data directories: this must not happen")
	}
	return missedError(v.missed)
}

// verification collects the results of all topics.
type verification struct {
	cl     *api.Cluster
	rows   []VerifyRow
	differ []string // replicas that differ
	missed []error  // replicas that could not be compared
}

func (v *verification) topic(ctx context.Context, t *api.Topic) error {
	for _, p := range t.Partitions {
		got, errs, err := digestsWithRetry(ctx, v.cl, t.Topic, p)
		if err != nil {
			return err
		}
		v.missed = append(v.missed, errs...)
		for i := range got {
			got[i].Topic = t.Topic
			got[i].Equal = got[i].SHA256 == got[0].SHA256 && got[i].Records == got[0].Records && got[i].To == got[0].To
			if !got[i].Equal {
				at, err := FirstDifference(ctx, v.cl, t.Topic, p.Partition, got[0], got[i])
				if err != nil {
					return err
				}
				v.differ = append(v.differ,
					fmt.Sprintf("%s-%d: nodes %d and %d differ from offset %d", t.Topic, p.Partition, got[0].Node,
						got[i].Node, at))
			}
		}
		v.rows = append(v.rows, got...)
	}
	return nil
}

// leaveOutAway removes the replicas of nodes that do not answer from topics. It returns an error for each such node.
func leaveOutAway(ctx context.Context, cl *api.Cluster, topics []*api.Topic) (missed []error) {
	_, errs := connect.AskEach[api.State](ctx, cl, "/v1/transfers")
	for i, n := range cl.Nodes {
		if errs[i] == nil {
			continue
		}
		had := false
		for _, t := range topics {
			for p := range t.Partitions {
				t.Partitions[p].Replicas = slices.DeleteFunc(t.Partitions[p].Replicas,
					func(r api.PartitionReplica) bool {
						had = had || r.Node == n.ID
						return r.Node == n.ID
					})
			}
		}
		if had {
			missed = append(missed, fmt.Errorf("node %d: %w", n.ID, errs[i]))
		}
	}
	return missed
}

// missedError returns an error with the replicas that could not be compared, nil if there are none.
func missedError(missed []error) error {
	if len(missed) == 0 {
		return nil
	}
	const shown = 5
	text := operate.JoinErrors(missed[:min(len(missed), shown)])
	if more := len(missed) - shown; more > 0 {
		text = fmt.Errorf("%w; and %d more", text, more)
	}
	return hint.With(fmt.Errorf("not all replicas were compared: %w", text),
		cmp.Or(hint.Of(missed[0]), "'chronik status' shows the nodes"))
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
			sum, strconv.FormatBool(r.Equal), fmt.Sprint(r.Batches),
		}
		if named {
			row = append([]string{r.Topic}, row...)
		}
		text = append(text, row)
	}
	return l.PrintWide(w, rows, header, []string{"BATCHES"}, text)
}

// digests returns the digest of every replica of p for the same range of offsets. The range begins at the highest log
// start and ends at the lowest high watermark, so that a replica that lags a little does not count as different.
// Replicas that give no digest are in missed.
func digests(
	ctx context.Context, cl *api.Cluster, topic string, p api.Partition,
) (rows []VerifyRow, missed []error, err error) {
	from, to := int64(0), int64(-1)
	var nodes []int32
	for _, r := range p.Replicas {
		d, err := DigestOf(ctx, cl, topic, p.Partition, r.Node, -1, -1)
		if err != nil {
			missed = append(missed, err)
			continue
		}
		nodes = append(nodes, r.Node)
		from = max(from, d.From)
		if to < 0 || d.To < to {
			to = d.To
		}
	}
	for _, node := range nodes {
		d, err := DigestOf(ctx, cl, topic, p.Partition, node, from, max(from, to))
		if err != nil {
			missed = append(missed, err)
			continue
		}
		if d.From > from {
			return nil, nil, errMoved
		}
		rows = append(rows, RowOf(p.Partition, node, &d))
	}
	return rows, missed, ctx.Err()
}

// RowOf returns the row for the digest of a replica.
func RowOf(partition, node int32, d *api.Digest) VerifyRow {
	return VerifyRow{
		Partition: partition,
		Node:      node,
		From:      d.From,
		To:        d.To,
		Records:   d.Records,
		Batches:   d.Batches,
		SHA256:    d.SHA256,
	}
}

// errMoved means that retention raised the log start between two requests.
var errMoved = errors.New("the log start moves too fast to compare replicas")

// digestsWithRetry calls digests again if retention raised the log start meanwhile.
func digestsWithRetry(
	ctx context.Context, cl *api.Cluster, topic string, p api.Partition,
) (rows []VerifyRow, missed []error, err error) {
	for range 5 {
		if rows, missed, err = digests(ctx, cl, topic, p); !errors.Is(err, errMoved) {
			break
		}
	}
	return rows, missed, err
}

// DigestOf asks a node for the digest of its replica. If from is negative, the digest covers all records.
func DigestOf(
	ctx context.Context, cl *api.Cluster, topic string, partition, node int32, from, to int64,
) (api.Digest, error) {
	q := url.Values{"topic": {topic}, "partition": {fmt.Sprint(partition)}}
	if from >= 0 {
		q.Set("from", fmt.Sprint(from))
		q.Set("to", fmt.Sprint(to))
	}
	var d api.Digest
	n := cl.NodeByID(node)
	if n == nil {
		return d, fmt.Errorf("%s-%d: replica on unknown node %d", topic, partition, node)
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute) // the node reads the whole partition
	defer cancel()
	if err := connect.GetJSON(ctx, *n, "/v1/digest?"+q.Encode(), &d); err != nil {
		return d, fmt.Errorf("%s-%d: node %d: %w", topic, partition, node, err)
	}
	return d, nil
}

// FirstDifference returns the first offset at which the two replicas differ, by bisection.
func FirstDifference(
	ctx context.Context, cl *api.Cluster, topic string, partition int32, a, b VerifyRow,
) (int64, error) {
	lo, hi := a.From, max(a.To, b.To)
	for lo+1 < hi {
		mid := lo + (hi-lo)/2
		da, err1 := DigestOf(ctx, cl, topic, partition, a.Node, a.From, mid)
		db, err2 := DigestOf(ctx, cl, topic, partition, b.Node, a.From, mid)
		if err := cmp.Or(err1, err2); err != nil {
			return 0, err
		}
		if da.SHA256 == db.SHA256 {
			lo = mid
		} else {
			hi = mid
		}
	}
	return lo, nil
}
