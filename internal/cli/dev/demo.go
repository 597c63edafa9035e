package dev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/cli/cluster"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/devcluster"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

// Parameters of the demo.
const (
	demoTopic     = "orders"
	demoGroup     = demoTopic + "-0"
	demoThreshold = 100
	demoFirst     = 150       // records before the first kill,
	demoFirstSize = 64 << 10  // each with this many bytes
	demoAway      = 24 << 20  // bytes written while node 3 is down,
	demoRecord    = 128 << 10 // in records of this size
	demoRate      = 6 << 20   // limit for transfers in bytes per second: slow enough to watch
	demoCalm      = 3 * time.Second
	demoTimeout   = 4 * time.Second // limit for writing large records
	demoNode      = 3               // the node that is killed
)

// errNotVerified means that replicas differ or an acknowledged record is lost. This must never happen.
var errNotVerified = errors.New("not verified")

type demoFlags struct {
	json    bool
	keep    bool
	timeout time.Duration
}

// Demo returns the command 'chronik demo'.
func Demo() *cobra.Command {
	var f demoFlags
	c := &cobra.Command{
		Use: "demo", Short: "show how a killed node catches up, on a temporary cluster", Args: cobra.NoArgs,
		Long: `Show how a killed node catches up, on a temporary cluster of three processes with free ports.

The demo kills node 3, writes records until the leader has trimmed its Raft log, and starts node 3 again: first with its disk, then with
an empty one. The node votes first, and then backfills only the bytes that it lacks. During the second backfill, the demo kills another
node, and producers continue. Transfers are slowed down, so that you can watch them.

At the end the demo compares all replicas and reads every acknowledged record back. The exit code is 0 only if everything is correct.
It takes about half a minute, or longer on a busy machine, and gives up when nothing has moved for a minute. If replicas differ or a
record is lost, the directory with the data and logs stays.`,
		RunE: func(c *cobra.Command, _ []string) error { return f.run(c) },
	}
	c.Flags().BoolVar(&f.json, "json", false, "print only the result, as JSON")
	c.Flags().BoolVar(&f.keep, "keep", false, "keep the directory with the nodes' data and logs")
	c.Flags().DurationVar(&f.timeout, "timeout", 0, "end the demo after this time, even if it makes progress")
	return c
}

// demoReport is the output of --json.
type demoReport struct {
	Verified     bool                `json:"verified"`
	Error        string              `json:"error,omitempty"`
	Seconds      float64             `json:"seconds"`
	Topic        string              `json:"topic"`
	Acknowledged int                 `json:"records_acknowledged"`
	ReadBack     int                 `json:"records_read_back"`
	P99Before    float64             `json:"p99_before_ms"`
	P99During    float64             `json:"p99_during_ms"`
	Returns      []demoReturn        `json:"returns"`
	Digests      []cluster.VerifyRow `json:"digests"`
	Dir          string              `json:"dir,omitempty"` // only if the directory is kept
}

// demoReturn describes one return of node 3.
type demoReturn struct {
	Disk          string  `json:"disk"` // intact or wiped
	ReplicaBefore uint64  `json:"replica_id_before"`
	ReplicaAfter  uint64  `json:"replica_id_after"`
	BytesMissing  int64   `json:"bytes_written_while_away"`
	BytesSent     uint64  `json:"bytes_sent"`
	BytesReused   uint64  `json:"bytes_reused"`
	Replayed      uint64  `json:"entries_replayed"`
	Installed     uint64  `json:"snapshots_installed"`
	Source        int32   `json:"source_node"`
	Seconds       float64 `json:"seconds"` // from its start until it has all records
	P99           float64 `json:"p99_during_ms"`
	// Updates is how often the progress of the transfer changed.
	Updates int `json:"transfer_updates"`
	// Backfill is nil for an intact disk.
	Backfill *demoBackfill `json:"backfill,omitempty"`
}

// demo is one run of the demo.
type demo struct {
	view    *demoView
	dc      *devcluster.Cluster
	cluster api.Cluster // the nodes' admin addresses
	load    *demoLoad
	report  demoReport
	step    string // the present step, for error messages
	moved   func() // see untilStalled
}

func (f *demoFlags) run(c *cobra.Command) (err error) {
	began := time.Now()
	ctx, moved, stop := untilStalled(c.Context())
	defer stop()
	if f.timeout != 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, f.timeout)
		defer cancel()
	}

	d := &demo{
		moved:  moved,
		view:   newDemoView(c.OutOrStdout(), f.json, began),
		report: demoReport{Topic: demoTopic, Returns: []demoReturn{}, Digests: []cluster.VerifyRow{}},
	}
	dir := devcluster.TempDir(os.TempDir(), "chronik-demo")
	err = d.inDirectory(ctx, dir, f.keep)
	kept := f.keep || errors.Is(err, errNotVerified)
	if kept {
		d.report.Dir = dir
	}
	switch {
	case c.Context().Err() != nil:
		err = ui.ErrInterrupted
	case err != nil && errors.Is(context.Cause(ctx), errStalled):
		err = fmt.Errorf("%s: %w: %w", d.step, errStalled, err)
	case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
		err = fmt.Errorf("not done within %v, the --timeout: %s: %w", f.timeout, d.step, err)
	case err != nil:
		err = fmt.Errorf("%s: %w", d.step, err)
	}
	switch {
	case err != nil && kept:
		err = hint.With(err, "data and logs are in "+dir)
	case err != nil && !errors.Is(err, ui.ErrInterrupted):
		err = hint.With(err, "'chronik demo --keep' keeps the nodes' data and logs")
	}
	d.report.Seconds = time.Since(began).Seconds()
	d.report.Verified = err == nil
	if err != nil {
		d.report.Error = err.Error()
	}
	d.view.end(&d.report)
	return err
}

// inDirectory runs the demo in dir, and ends every process that it started.
func (d *demo) inDirectory(ctx context.Context, dir string, keep bool) (err error) {
	d.step = "start of the cluster"
	d.say("three nodes on a throw-away cluster in %s", dir)
	dc, err := devcluster.StartTemporary(ctx, devcluster.Options{
		Dir:               dir,
		SnapshotThreshold: demoThreshold,
		Set:               []string{fmt.Sprintf("snapshot.max_bytes_per_second=%d", demoRate)},
	}, keep)
	if err != nil {
		return err
	}
	defer func() {
		dc.Keep = keep || errors.Is(err, errNotVerified)
		err = cmp.Or(err, dc.Stop())
	}()
	d.dc = dc.Cluster
	for _, n := range dc.Nodes {
		d.cluster.Nodes = append(d.cluster.Nodes, api.Node{ID: int32(n.ID), Admin: n.Admin, Kafka: n.Kafka})
	}
	if d.load, err = newDemoLoad(dc.Bootstrap(), d.moved); err != nil {
		return err
	}
	defer d.load.close()
	defer context.AfterFunc(ctx, d.load.abort)()
	return d.steps(ctx)
}

func (d *demo) steps(ctx context.Context) error {
	d.step = "topic " + demoTopic
	d.say("ready: nodes 1, 2 and 3 (pids %d, %d, %d)", d.dc.Nodes[0].PID, d.dc.Nodes[1].PID, d.dc.Nodes[2].PID)
	if err := d.load.createTopic(ctx); err != nil {
		return err
	}
	d.say("topic %s: one partition, three replicas, a snapshot every %d entries", demoTopic, demoThreshold)
	d.say("transfers between nodes are slowed down to %s/s, so that you can watch them", ui.Size(demoRate))
	d.step = "first records"
	if err := d.load.write(ctx, 1, demoFirst, demoFirstSize, demoTimeout); err != nil {
		return err
	}
	d.say("%d records acknowledged, one a request, %s", demoFirst, ui.Size(d.load.acked()))
	d.step = "undisturbed producers"
	began := time.Now()
	d.load.start(ctx)
	if err := d.load.wait(ctx, demoCalm); err != nil {
		return err
	}
	d.report.P99Before = d.load.p99(began, time.Now())
	d.say("%d producers go on in the background: p99 %.1f ms", demoProducers, d.report.P99Before)
	var during []time.Time
	for _, wipe := range []bool{false, true} {
		from, to, err := d.killAndRestart(ctx, wipe)
		if err != nil {
			return err
		}
		during = append(during, from, to)
	}
	d.report.P99During = d.load.p99(during...)
	return d.verify(ctx)
}

// killAndRestart kills node 3, writes records without it and starts it again. It returns the start and the end of the
// time in which the node caught up.
func (d *demo) killAndRestart(ctx context.Context, wipe bool) (from, to time.Time, err error) {
	ret := demoReturn{Disk: "intact"}
	title := "node 3 dies and rejoins with its disk"
	if wipe {
		ret.Disk, title = "wiped", "node 3 loses its disk, and a second node dies during its backfill"
	}
	d.view.title(title)
	d.step = title
	before, err := d.replica(ctx, demoNode)
	if err != nil {
		return from, to, err
	}
	ret.ReplicaBefore = before.ReplicaID
	n := &d.dc.Nodes[demoNode-1]
	if err := n.Kill(); err != nil {
		return from, to, err
	}
	d.say("kill -9 of node 3, which has replica %d up to index %d", before.ReplicaID, before.LastIndex)
	was := d.load.acked()
	if err := d.load.write(ctx, 4, demoAway/demoRecord, demoRecord, demoTimeout); err != nil {
		return from, to, err
	}
	ret.BytesMissing = d.load.acked() - was
	leader, err := d.awaitTrim(ctx, before.LastIndex)
	if err != nil {
		return from, to, err
	}
	ret.Source = leader.LeaderNode // a snapshot without old records may be too short to be seen
	d.say("%s more acknowledged without it; leader node %d trimmed its log to index %d", ui.Size(ret.BytesMissing),
		leader.LeaderNode, leader.FirstIndex)
	if wipe {
		if err := os.RemoveAll(n.Dir); err != nil {
			return from, to, err
		}
	}
	target := d.load.end()
	from = time.Now()
	if err := d.dc.Start(demoNode - 1); err != nil {
		return from, to, err
	}
	d.say("node 3 starts again, its disk %s", ret.Disk)
	var after api.Replica
	err = d.awaitCaughtUp(ctx, target, &ret)
	if err == nil {
		after, err = d.backfill(ctx, from, wipe, &ret)
	}
	to = time.Now()
	if err != nil {
		return from, to, err
	}
	ret.ReplicaAfter, ret.Installed, ret.Replayed = after.ReplicaID, after.SnapshotsInstalled, after.EntriesReplayed
	ret.BytesReused, ret.Seconds, ret.P99 = after.SnapshotBytesReused, to.Sub(from).Seconds(), d.load.p99(from, to)
	d.report.Returns = append(d.report.Returns, ret)
	d.say("replica %d is complete after %.1f s: %s sent, %s reused, %d entries replayed, producers' p99 %.1f ms",
		ret.ReplicaAfter, ret.Seconds, ui.Size(int64(ret.BytesSent)), ui.Size(int64(ret.BytesReused)), ret.Replayed,
		ret.P99)
	if wipe == (ret.ReplicaAfter == ret.ReplicaBefore) {
		return from, to, fmt.Errorf("%w: node 3 came back with its disk %s as replica %d, it was %d", errNotVerified,
			ret.Disk, ret.ReplicaAfter, ret.ReplicaBefore)
	}
	if wipe {
		if err := d.restartKilled(ctx, ret.Backfill.Killed); err != nil {
			return from, to, err
		}
	}
	_, err = d.compare(ctx, target)
	return from, to, err
}

// awaitTrim waits until the leader's log no longer has the next entry that node 3 needs, and returns the leader's
// replica.
func (d *demo) awaitTrim(ctx context.Context, last uint64) (leader api.Replica, err error) {
	err = d.until(ctx, func() (bool, error) {
		for id := int32(1); id < demoNode; id++ {
			r, err := d.replica(ctx, id)
			if err != nil {
				return false, err
			}
			if r.Role == "leader" && r.FirstIndex > last+1 {
				leader = r
				return true, nil
			}
		}
		return false, nil
	})
	return leader, err
}

// awaitCaughtUp follows the transfer until node 3's replica is a voter and has reached offset target.
func (d *demo) awaitCaughtUp(ctx context.Context, target int64, ret *demoReturn) error {
	n := &d.dc.Nodes[demoNode-1]
	var last, most uint64
	return d.until(ctx, func() (bool, error) {
		if !n.Alive() {
			return false, fmt.Errorf("node 3 ended%s", d.dc.LastError(n))
		}
		all, err := connect.Get(ctx, *d.cluster.NodeByID(demoNode), adminapi.ListTransfers{})
		if err != nil {
			return false, nil //nolint:nilerr // the node is starting
		}
		for _, t := range all.Transfers {
			if t.RaftGroup != demoGroup || t.Direction != "in" {
				continue
			}
			ret.Source = t.Source
			if t.BytesDone > most { // a transfer that begins again and again makes no progress
				most = t.BytesDone
				d.moved()
			}
			if t.BytesDone != last {
				last = t.BytesDone
				ret.Updates++
			}
		}
		r, err := d.replica(ctx, demoNode)
		if err != nil || r.State != "running" || r.Role == "learner" || r.HighWatermark < target {
			return false, nil //nolint:nilerr // the node may not have a replica yet
		}
		if r.SnapshotsInstalled == 0 {
			return false, errors.New("node 3 caught up without a snapshot")
		}
		return true, nil
	})
}

// until calls ok ten times a second until it returns true. It fails if a producer has failed.
func (d *demo) until(ctx context.Context, ok func() (bool, error)) error {
	for {
		done, err := ok()
		if err != nil || done {
			return err
		}
		if err := d.load.wait(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
}

// replica returns a node's replica of the partition.
func (d *demo) replica(ctx context.Context, id int32) (api.Replica, error) {
	rs, err := connect.Get(ctx, *d.cluster.NodeByID(id), adminapi.ListReplicas{})
	if err != nil {
		return api.Replica{}, fmt.Errorf("node %d: %w", id, err)
	}
	for _, r := range rs.Replicas {
		if r.RaftGroup == demoGroup {
			return r, nil
		}
	}
	return api.Replica{}, fmt.Errorf("node %d has no replica of %s", id, demoGroup)
}

// compare checks that the records below offset to are the same on every node. If they differ, the error has the first
// different offset.
func (d *demo) compare(ctx context.Context, to int64) ([]cluster.VerifyRow, error) {
	d.step = "comparison of the replicas"
	var rows []cluster.VerifyRow
	for _, n := range d.cluster.Nodes {
		dg, err := cluster.DigestOf(ctx, &d.cluster, demoTopic, 0, n.ID, 0, to)
		if err != nil {
			return rows, d.asNotVerified(ctx, err)
		}
		row := cluster.RowOf(0, n.ID, &dg)
		row.Equal = true
		if len(rows) > 0 && (row.SHA256 != rows[0].SHA256 || row.Records != rows[0].Records) {
			at, err := cluster.FirstDifference(ctx, &d.cluster, demoTopic, 0, rows[0], row)
			if err != nil {
				return rows, d.asNotVerified(ctx, err)
			}
			row.Equal = false
			return append(rows, row), fmt.Errorf("%w: %s: nodes %d and %d differ from offset %d", errNotVerified,
				demoGroup, rows[0].Node, row.Node, at)
		}
		rows = append(rows, row)
	}
	d.say("the same %d records on all three nodes: sha256 %.16s…", rows[0].Records, rows[0].SHA256)
	return rows, nil
}

// asNotVerified turns err into errNotVerified, unless the time of the demo is over.
func (d *demo) asNotVerified(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return err
	}
	return fmt.Errorf("%w: %w", errNotVerified, err)
}

// verify stops the producers and waits until all replicas have caught up. Then it compares them and reads every
// acknowledged record.
func (d *demo) verify(ctx context.Context) error {
	d.view.title("verification")
	d.step = "end of the producers"
	if err := d.load.stop(); err != nil {
		return err
	}
	end := d.load.end()
	d.report.Acknowledged = d.load.count()
	err := d.until(ctx, func() (bool, error) {
		for _, n := range d.cluster.Nodes {
			r, err := d.replica(ctx, n.ID)
			if err != nil {
				return false, err
			}
			if r.HighWatermark < end {
				return false, nil
			}
		}
		return true, nil
	})
	if err != nil {
		return err
	}
	if d.report.Digests, err = d.compare(ctx, end); err != nil {
		return err
	}
	d.step = "reading back"
	if d.report.ReadBack, err = d.load.readBack(ctx, d.dc.Bootstrap()); err != nil {
		return d.asNotVerified(ctx, err)
	}
	d.say("every acknowledged record read back: %d of %d", d.report.ReadBack, d.report.Acknowledged)
	return nil
}

// createTopic creates the topic and waits for its leader.
func (l *demoLoad) createTopic(ctx context.Context) error {
	if _, err := kadm.NewClient(l.cl).CreateTopic(ctx, 1, 3, nil, demoTopic); err != nil {
		return err
	}
	_, err := connect.AwaitTopic(ctx, l.cl, demoTopic, false)
	return err
}

func demoClient(seeds string, opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(config.List(seeds)...), kgo.ClientID("chronik-demo"), kgo.DialTimeout(time.Second),
		kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }),
		kgo.AlwaysRetryEOF(), // otherwise the client takes a node that is killed right after a connect for one with TLS
	}, opts...)...)
}
