package cluster

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

// rangeBytes is about the most that a node reads for one request. The replicas of a partition are compared range by
// range, so a deletion or a compaction in between repeats only one range.
const rangeBytes = 64 << 20

// extent is the log of a partition at the start of a verification.
type extent struct {
	start, end int64
	// remoteEnd is the offset below which all replicas have their records only in the object store.
	remoteEnd int64
	bytes     int64
}

func (v *verification) extentOf(topic string, p api.Partition) (e extent) {
	var remoteEnds []int64
	for _, node := range nodesOf(p) {
		r := v.listed[replicaOf{topic, p.Partition, node}]
		if r == nil {
			continue
		}
		tier := cmp.Or(r.Tier, &api.ReplicaTier{})
		// A restore that is under way gives the segments files again.
		remoteEnds = append(remoteEnds, ui.Either(tier.Cloning == nil, tier.RemoteEnd, 0))
		e.start, e.end = max(e.start, r.LogStartOffset), max(e.end, r.HighWatermark)
		e.bytes = max(e.bytes, r.SizeBytes+tier.RemoteBytes)
	}
	if len(remoteEnds) > 0 {
		e.remoteEnd = slices.Min(remoteEnds)
	}
	return e
}

// stride returns the number of offsets in a range.
func (e extent) stride() int64 {
	if e.bytes <= rangeBytes {
		return math.MaxInt64 / 2
	}
	return max((e.end-e.start)/(e.bytes/rangeBytes+1), 1)
}

// bytesBelow estimates the size of the records below an offset.
func (e extent) bytesBelow(offset int64) int64 {
	if offset >= e.end {
		return e.bytes
	}
	return int64(float64(e.bytes) * float64(max(offset-e.start, 0)) / float64(max(e.end-e.start, 1)))
}

// comparison is the verification of one partition.
type comparison struct {
	*verification
	topic  string
	number int32
	extent
	replicas int
	// nodes have answered so far, and sums has their ranges taken together.
	nodes []int32
	sums  map[int32]VerifyRow
	// named are the nodes whose first difference is in the verdict.
	named []int32
}

// partition compares the replicas of a partition.
func (v *verification) partition(ctx context.Context, topic string, p api.Partition) error {
	all := nodesOf(p)
	nodes, end := v.caughtUp(ctx, topic, p.Partition, all)
	c := comparison{
		verification: v, topic: topic, number: p.Partition, extent: v.extentOf(topic, p), replicas: len(all),
		nodes: nodes, sums: map[int32]VerifyRow{},
	}
	before := v.done.Load()
	defer v.done.Store(before + c.bytes)

	from, stride := min(c.start, end), c.stride()
	for len(c.nodes) > 0 && (from < end || len(c.sums) == 0) {
		to := from + min(stride, end-from)
		if from < c.remoteEnd {
			to = min(to, c.remoteEnd)
		}
		next, compared, err := c.compareRange(ctx, from, to)
		if err != nil {
			return err
		}

		from, stride = min(next, end), min(2*stride, c.stride())
		if !compared && next < to {
			stride = 1 // small ranges get ahead of the deletions at little cost
		}
		v.done.Store(before + c.bytesBelow(from))
	}

	for _, node := range c.nodes {
		v.rows = append(v.rows, c.rowOf(node))
	}
	return nil
}

// rowOf returns the result of a node.
func (c *comparison) rowOf(node int32) VerifyRow {
	row := c.sums[node]
	row.OnlyCopy = c.replicas == 1
	if r := c.listed[replicaOf{c.topic, c.number, node}]; r != nil && r.Tier != nil && r.Tier.RemoteBytes > 0 {
		row.RemoteBytes = r.Tier.RemoteBytes
		row.OnlyCopy = row.OnlyCopy || r.SizeBytes == 0
	}
	return row
}

// compareRange compares some offsets, and returns where the next range begins. If the log start has moved into the
// range meanwhile, it compares nothing and returns that start.
func (c *comparison) compareRange(ctx context.Context, from, to int64) (next int64, compared bool, _ error) {
	const rounds = 3
	for round := 1; ; round++ {
		rows, next := c.digests(ctx, from, to)
		if ctx.Err() != nil || len(rows) == 0 {
			return to, false, ctx.Err()
		}
		start := slices.MaxFunc(rows, func(a, b VerifyRow) int { return cmp.Compare(a.From, b.From) }).From
		if slices.ContainsFunc(rows, func(r VerifyRow) bool { return r.From != start }) {
			return start, false, nil
		}

		err := c.compare(ctx, rows, round < rounds)
		if errors.Is(err, errChanged) {
			continue
		}
		for _, r := range rows {
			c.sums[r.Node] = c.sums[r.Node].followedBy(r)
		}
		return next, true, err
	}
}

// followedBy returns the row for the ranges of r and the next one together.
func (r VerifyRow) followedBy(next VerifyRow) VerifyRow {
	if r.From == r.To {
		return next
	}
	r.To, r.Records, r.Batches = next.To, r.Records+next.Records, r.Batches+next.Batches
	r.SHA256 = fmt.Sprintf("%x", sha256.Sum256([]byte(r.SHA256+next.SHA256)))
	r.Equal, r.NotCompared = r.Equal && next.Equal, r.NotCompared || next.NotCompared
	return r
}

// digests asks all nodes for a range at the same time, and returns the offset after its last batch. One node answers
// for all if the range is remote. A node that fails is not asked again.
func (c *comparison) digests(ctx context.Context, from, to int64) (rows []VerifyRow, next int64) {
	type answer struct {
		node int32
		api.Digest
		err error
	}
	ask := func(node int32) answer {
		d, err := DigestOf(ctx, c.cl, c.topic, c.number, node, from, to)
		if err == nil && d.To < to { // the replica was replaced a moment ago
			err = lagError(c.topic, c.number, node, d.To, to)
		}
		return answer{node, d, err}
	}

	var answers []answer
	if to <= c.remoteEnd {
		var one answer
		for _, node := range c.nodes {
			if one.node == 0 || one.err != nil {
				one = ask(node)
			}
			answers = append(answers, answer{node, one.Digest, one.err})
		}
	} else {
		answers = task.Map(c.nodes, ask)
	}

	c.nodes, next = nil, to
	for _, a := range answers {
		switch {
		case errors.Is(a.err, errCorrupt):
			c.corrupt, c.corruptTopics = append(c.corrupt, a.err), append(c.corruptTopics, c.topic)
		case a.err != nil:
			c.missed = append(c.missed, a.err)
		default:
			row := RowOf(c.number, a.node, &a.Digest)
			row.Topic = c.topic
			rows, c.nodes, next = append(rows, row), append(c.nodes, a.node), max(next, a.Next)
		}
	}
	return rows, next
}

// compare sets Equal and NotCompared in the rows of a range. If the digests are of different moments and mayRepeat is
// set, it returns errChanged.
func (c *comparison) compare(ctx context.Context, rows []VerifyRow, mayRepeat bool) error {
	votes := map[string]int{}
	for _, r := range rows {
		votes[r.SHA256]++
	}
	most := 0
	for i, r := range rows {
		if votes[r.SHA256] > votes[rows[most].SHA256] {
			most = i
		}
	}
	common := &rows[most]

	for i := range rows {
		r := &rows[i]
		r.NotCompared = r.NotCompared || (len(rows) == 1 && c.replicas > 1)
		r.Equal = r.SHA256 == common.SHA256 && (votes[r.SHA256] > 1 || c.replicas == 1)
		if r.SHA256 == common.SHA256 || slices.Contains(c.named, r.Node) {
			continue
		}
		at, err := FirstDifference(ctx, c.cl, c.topic, c.number, *common, *r)
		if err != nil {
			return err
		}
		unconfirmed := c.confirm(ctx, *common, r.Node, at)
		if mayRepeat && errors.Is(unconfirmed, errChanged) {
			return errChanged
		}

		pair := fmt.Sprintf("%s-%d: nodes %d and %d", c.topic, c.number, common.Node, r.Node)
		if unconfirmed == nil {
			c.named = append(c.named, r.Node)
			c.differ = append(c.differ, fmt.Errorf("%s differ from offset %d", pair, at))
			continue
		}
		r.NotCompared = true
		common.NotCompared = common.NotCompared || votes[common.SHA256] == 1
		err = fmt.Errorf("%s had other bytes at offset %d, but may have been in different states: %w",
			pair, at, unconfirmed)
		c.missed = append(c.missed, hint.With(err,
			"verify again when both have applied the last compaction, as a user with Alter on the cluster"))
	}
	return nil
}

var errChanged = errors.New("a compaction or a deletion has changed them meanwhile")

// confirm returns nil if two nodes find a difference in the same state of their replicas. Then they also note it for
// 'chronik health'.
func (v *verification) confirm(ctx context.Context, of VerifyRow, other int32, offset int64) error {
	ctx, cancel := context.WithTimeout(ctx, connect.AdminTimeout)
	defer cancel()
	req := adminapi.CompareBatch{Topic: of.Topic, Partition: of.Partition, Offset: offset, Node: other}
	got, err := connect.Ask(ctx, *v.cl.NodeByID(of.Node), req)
	if err == nil && !got.Differs {
		return errChanged
	}
	return err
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

// errCorrupt continues a sentence about a node.
var errCorrupt = errors.New("has corrupt records")

// DigestOf asks a node for the digest of its replica. If from is negative, the digest covers all records.
func DigestOf(
	ctx context.Context, cl *api.Cluster, topic string, partition, node int32, from, to int64,
) (api.Digest, error) {
	req := adminapi.GetDigest{Topic: topic, Partition: partition}
	if from >= 0 {
		req.From, req.To = &from, &to
	}
	n := cl.NodeByID(node)
	if n == nil {
		return api.Digest{}, fmt.Errorf("%s-%d: replica on unknown node %d", topic, partition, node)
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute) // the node may read the whole partition
	defer cancel()
	d, err := connect.Ask(ctx, *n, req)
	if err != nil {
		if adminapi.CodeOf(err) == adminapi.CorruptReplica {
			return d, fmt.Errorf("%s-%d: node %d %w: %w", topic, partition, node, errCorrupt, err)
		}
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
