//go:build long

package nodes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/restore"
	"chronik/test/lib/harness"
)

func noErr(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// produceRange writes records from..to-1 and returns when all are acknowledged.
func produceRange(t *testing.T, cl *kgo.Client, topic string, partition int32, from, to int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for i := from; i < to; i++ {
		r := kgo.StringRecord(fmt.Sprintf("record %d", i))
		r.Topic, r.Partition = topic, partition
		noErr(t, cl.ProduceSync(ctx, r).FirstErr())
		if r.Offset != int64(i) {
			t.Fatalf("record %d has offset %d", i, r.Offset)
		}
	}
}

// expect reads records 0..n-1.
func expect(t *testing.T, c *harness.Cluster, topic string, partition int32, n int) {
	t.Helper()
	noErr(t, c.CheckRecords(topic, int(partition), n, func(n int) string { return fmt.Sprintf("record %d", n) }))
}

func reportOf(t *testing.T, c *harness.Cluster, args ...string) *restore.Report {
	t.Helper()
	out := testkit.Must(c.CLI(append([]string{"cluster", "recover", "--json", "--data-dir", c.Node(1).Dir},
		args...)...))
	rep := &restore.Report{}
	noErr(t, json.Unmarshal([]byte(out), rep))
	return rep
}

func row(t *testing.T, rep *restore.Report, group string) restore.RaftGroup {
	t.Helper()
	for _, g := range rep.RaftGroups {
		if g.RaftGroup == group {
			return g
		}
	}
	t.Fatalf("no %s in %+v", group, rep.RaftGroups)
	return restore.RaftGroup{}
}

// allFull returns nil once every node is ready and every group has all its replicas.
func allFull(c *harness.Cluster) error {
	for _, n := range c.Nodes() {
		if err := c.Ready(n.ID); err != nil {
			return err
		}
	}
	var cl api.Cluster
	if err := c.Get(1, "/v1/cluster", &cl); err != nil {
		return err
	}
	parts := cl.Internal
	for _, topic := range cl.Topics {
		parts = append(parts, topic.Partitions...)
	}
	for _, p := range parts {
		for _, r := range p.Replicas {
			if r.Joining || r.Lost || r.Incomplete {
				return fmt.Errorf("%s: replica %d is not there yet", p.RaftGroup, r.ReplicaID)
			}
		}
	}
	return nil
}

func metrics(t *testing.T, c *harness.Cluster, id int) string {
	t.Helper()
	resp := testkit.Must(http.Get("http://" + c.Node(id).Admin + "/metrics"))
	defer func() { _ = resp.Body.Close() }()
	return string(testkit.Must(io.ReadAll(resp.Body)))
}

func move(t *testing.T, from, to string) {
	t.Helper()
	noErr(t, os.Rename(from, to))
}

// TestTwoOfThreeDisksLost starts two nodes with empty disks. The third reports the missing nodes
// and waits. It becomes a new cluster with all its data, also the blocks that it has placed behind a checkpoint,
// and the others join. A disk of the old cluster that comes back later is refused.
func TestTwoOfThreeDisksLost(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Threshold: 50})
	c.CreateTopic("orders", 2)
	// One producer for the whole test: its sequence must continue, or the record fails.
	cl := c.Client(kgo.StopProducerOnDataLossDetected(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	produceRange(t, cl, "orders", 0, 0, 230)
	produceRange(t, cl, "orders", 1, 0, 20)
	adm := kadm.NewClient(cl)
	os := kadm.Offsets{}
	os.AddOffset("orders", 0, 77, -1)
	noErr(t, testkit.Must(adm.CommitOffsets(t.Context(), "g", os)).Error())
	large := newLargeTopic(t, c)
	for id := 1; id <= 3; id++ {
		c.Kill(id)
	}
	oldDisk := filepath.Join(c.Dir, "old-2")
	move(t, c.Node(2).Dir, oldDisk)
	c.Wipe(3)
	for id := 1; id <= 3; id++ {
		c.Restart(id)
	}
	c.Eventually(20*time.Second, "the survivor says which disks are gone", func() error { return waits(c) })
	// once for each of what it saw on the way
	if n := strings.Count(c.NodeLog(1), "groups are unavailable"); n < 1 || n > 3 {
		t.Errorf("logged %d times", n)
	}
	out := testkit.Must(c.CLI("status", "-o", "wide", "--admin", c.Node(1).Admin))
	if !strings.Contains(out, "orders-1") || !strings.Contains(out, "cluster recover --dry-run") ||
		!strings.Contains(out, "another disk") {
		t.Errorf("status:\n%s", out)
	}
	if text := metrics(t, c, 1); !strings.Contains(text, `chronik_broker_groups_without_quorum{lost="true"} 12`) {
		t.Errorf("metrics:\n%s", text)
	}
	_, err := c.CLI("cluster", "recover", "--data-dir", c.Node(1).Dir)
	testkit.GoldenErr(t, "the directory of a running node", err)
	c.Kill(1)
	dry := reportOf(t, c, "--dry-run")
	if g := row(t, dry, "orders-0"); g.Outcome != restore.Kept || g.NextOffset != 230 || g.FromIndex == 0 ||
		len(g.Others) != 2 {
		t.Errorf("%+v", g)
	}
	large.checkDryRun(dry)
	made := reportOf(t, c)
	large.checkKept(made)
	if made.Count(restore.Kept) != len(dry.RaftGroups) || made.NewCluster == dry.OldCluster ||
		row(t, made, "orders-1").NextOffset != 20 {
		t.Errorf("%+v", made)
	}
	c.Restart(1)
	c.Eventually(60*time.Second, "the others have joined", func() error { return allFull(c) })
	produceRange(t, cl, "orders", 0, 230, 260)
	produceRange(t, cl, "orders", 1, 20, 30)
	expect(t, c, "orders", 0, 260)
	expect(t, c, "orders", 1, 30)
	c.Eventually(20*time.Second, "equal replicas", func() error { return c.DigestsEqual("orders", 0, 260) })
	_ = testkit.Must(c.CLI("verify", "orders"))
	if o, ok := testkit.Must(adm.FetchOffsets(t.Context(), "g")).Lookup("orders", 0); !ok || o.At != 77 {
		t.Errorf("committed offset %+v", o)
	}
	large.checkRecords()
	oldDiskIsRefused(t, c, oldDisk)
	c.Kill(1) // the new cluster works without any single node, including the survivor
	c.Eventually(20*time.Second, "nodes 2 and 3 go on", func() error { return errors.Join(c.Ready(2), c.Ready(3)) })
	produceRange(t, cl, "orders", 0, 260, 270)
}

// waits returns nil once /readyz and the log of node 1 name the groups and the two nodes whose disks are gone.
func waits(c *harness.Cluster) error {
	var rs api.Replicas
	if err := c.Get(1, "/v1/replicas", &rs); err != nil {
		return err
	}
	groups := map[string]bool{}
	for _, f := range rs.WithoutQuorum {
		if !f.Lost || f.Present != 1 || len(f.Missing) != 2 || f.Missing[0].State != "replaced" {
			return fmt.Errorf("%+v", f)
		}
		groups[f.RaftGroup] = true
	}
	log := c.NodeLog(1)
	at := strings.LastIndex(log, "groups are unavailable")
	if !groups["__meta"] || !groups["orders-0"] || !groups["orders-1"] || at < 0 {
		return fmt.Errorf("named %v, logged at %d", groups, at)
	}
	for _, s := range []string{
		"__meta", "orders-0", "node 2 is back with another disk", "node 3 is back with another disk",
		"cluster recover --dry-run",
	} {
		if line, _, _ := strings.Cut(log[at:], "\n"); !strings.Contains(line, s) {
			return fmt.Errorf("no %q in %q", s, line)
		}
	}
	return nil
}

// oldDiskIsRefused starts node 2 with a disk of the old cluster: it ends with one error. Then node 2 gets its own disk
// back.
func oldDiskIsRefused(t *testing.T, c *harness.Cluster, disk string) {
	t.Helper()
	n := c.Node(2)
	c.Kill(2)
	own := filepath.Join(c.Dir, "own-2")
	move(t, n.Dir, own)
	move(t, disk, n.Dir)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, n.Argv[0], n.Argv[1:]...).CombinedOutput()
	exit := (*exec.ExitError)(nil)
	if !errors.As(err, &exit) || exit.ExitCode() != 1 || ctx.Err() != nil {
		t.Errorf("an old disk: %v\n%s", err, out)
	}
	testkit.Golden(t, "an old disk", harness.ErrorLines(string(out)), testkit.MaskValue(n.Dir, "<data>"),
		testkit.MaskIDs)
	move(t, n.Dir, disk)
	move(t, own, n.Dir)
	c.Restart(2)
	c.Eventually(30*time.Second, "node 2 is back with its own disk", func() error { return allFull(c) })
}

// TestPartitionsElsewhere keeps one of four nodes. Partitions without a replica on it are
// named, start empty, and get their replicas on their former nodes.
func TestPartitionsElsewhere(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 4, Threshold: 50})
	req := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "mixed", -1, -1
	for i, nodes := range [][]int32{{2, 3, 4}, {1, 2, 3}} {
		a := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		a.Partition, a.Replicas = int32(i), nodes
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, a)
	}
	req.Topics, req.TimeoutMillis = append(req.Topics, topic), 10_000
	cl := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	resp := testkit.Must(req.RequestWith(t.Context(), cl))
	if resp.Topics[0].ErrorCode != 0 {
		t.Fatalf("%+v", resp.Topics[0])
	}
	produceRange(t, cl, "mixed", 0, 0, 60)
	produceRange(t, cl, "mixed", 1, 0, 70)
	for id := 1; id <= 4; id++ {
		c.Kill(id)
	}
	for id := 2; id <= 4; id++ {
		c.Wipe(id)
	}
	for _, flags := range []string{"--dry-run", "--dry-run=false"} {
		out, err := c.CLI("cluster", "recover", "--data-dir", c.Node(1).Dir, flags)
		if err == nil || !strings.Contains(out+err.Error(), "--accept-loss") {
			t.Fatalf("%s: %v\n%s", flags, err, out)
		}
	}
	dry := reportOf(t, c, "--dry-run", "--accept-loss")
	lost := row(t, dry, "mixed-0")
	if lost.Outcome != restore.Lost || lost.NextOffset != 0 || len(lost.Notes) == 0 || len(lost.Others) != 3 {
		t.Errorf("%+v", lost)
	}
	if g := row(t, dry, "mixed-1"); g.Outcome != restore.Kept || g.NextOffset != 70 {
		t.Errorf("%+v", g)
	}
	text := testkit.Must(c.CLI("cluster", "recover", "--accept-loss", "--data-dir", c.Node(1).Dir))
	if !strings.Contains(text, "nodes 2, 3, 4") {
		t.Errorf("recover said:\n%s", text)
	}
	testkit.Golden(t, "notes of mixed-0", regexp.MustCompile(`mixed-0: .*`).FindString(text))
	for id := 1; id <= 4; id++ {
		c.Restart(id)
	}
	c.Eventually(60*time.Second, "the others have joined", func() error { return allFull(c) })
	cl = c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	produceRange(t, cl, "mixed", 0, 0, 10)
	produceRange(t, cl, "mixed", 1, 70, 80)
	expect(t, c, "mixed", 0, 10)
	expect(t, c, "mixed", 1, 80)
	c.Eventually(30*time.Second, "node 1 has returned the seat of node 2", func() error {
		var now api.Cluster
		noErr(t, c.Get(1, "/v1/cluster", &now))
		for i, want := range [][]int32{{2, 3, 4}, {1, 2, 3}} {
			var got []int32
			for _, r := range now.Topic("mixed").Partitions[i].Replicas {
				got = append(got, r.Node)
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				return fmt.Errorf("mixed-%d is on nodes %v, want %v", i, got, want)
			}
		}
		return nil
	})
	_ = testkit.Must(c.CLI("verify", "mixed"))
}

// largeTopic has one partition, whose batches are so large that the nodes write their blocks only to the segments.
type largeTopic struct {
	t   *testing.T
	c   *harness.Cluster
	cl  *kgo.Client
	end int
}

func largeValue(n int) string { return string(testkit.Noise(uint64(n), 100_000)) }

// newLargeTopic creates the topic. Node 1 places blocks before a checkpoint and behind it.
func newLargeTopic(t *testing.T, c *harness.Cluster) *largeTopic {
	t.Helper()
	c.CreateTopic("large", 1)
	l := &largeTopic{t: t, c: c, cl: c.Client(kgo.DefaultProduceTopic("large"), kgo.ProducerLinger(0))}
	l.place()
	_ = testkit.Must(c.CLI("snapshot", "create", "large"))
	l.place()
	return l
}

// place produces until every node has placed more blocks, and checks that the replicas are equal then.
func (l *largeTopic) place() {
	l.t.Helper()
	placed := func(n harness.Node) float64 { return testkit.Must(harness.Metric(n.Admin, harness.PlacedBytes)) }
	before := map[int]float64{}
	for _, n := range l.c.Nodes() {
		before[n.ID] = placed(n)
	}
	l.c.Eventually(20*time.Second, "all nodes place blocks", func() error {
		noErr(l.t, l.cl.ProduceSync(l.t.Context(), kgo.StringRecord(largeValue(l.end))).FirstErr())
		l.end++
		for _, n := range l.c.Nodes() {
			if placed(n) == before[n.ID] {
				return fmt.Errorf("node %d has placed none", n.ID)
			}
		}
		return nil
	})
	l.c.Eventually(20*time.Second, "equal replicas", func() error { return l.c.DigestsEqual("large", 0, int64(l.end)) })
	_ = testkit.Must(l.c.CLI("verify", "large"))
}

var reference = regexp.MustCompile(`blocks of entry (\d+): \d+ bytes at \d+ of "replicas/[^"]+\.seg"`)

// checkDryRun checks that the stopped node 1 keeps all records, although some blocks lie behind its checkpoint.
func (l *largeTopic) checkDryRun(dry *restore.Report) {
	l.t.Helper()
	g := l.checkKept(dry)
	var dump strings.Builder
	for _, file := range testkit.Must(filepath.Glob(filepath.Join(l.c.Node(1).Dir, "raftlog", "*.log"))) {
		dump.WriteString(testkit.Must(l.c.CLI("debug", "raftlog", file)))
	}
	last := uint64(0)
	for _, m := range reference.FindAllStringSubmatch(dump.String(), -1) {
		last = max(last, testkit.Must(strconv.ParseUint(m[1], 10, 64)))
	}
	if g.FromIndex == 0 || last <= g.FromIndex {
		l.t.Errorf("the checkpoint is at entry %d, the last reference at %d", g.FromIndex, last)
	}
}

// checkKept checks that a recovery reports all records, and returns the partition's row.
func (l *largeTopic) checkKept(rep *restore.Report) restore.RaftGroup {
	l.t.Helper()
	g := row(l.t, rep, "large-0")
	if g.Outcome != restore.Kept || g.NextOffset != int64(l.end) {
		l.t.Errorf("%d records were acknowledged: %+v", l.end, g)
	}
	return g
}

// checkRecords places more blocks and reads all records.
func (l *largeTopic) checkRecords() {
	l.t.Helper()
	l.place()
	noErr(l.t, l.c.CheckRecords("large", 0, l.end, largeValue))
}

// TestEveryDiskLost keeps only the object store of three nodes. After a restore,
// node 1 has every partition up to its snapshot. The others join and become equal.
func TestEveryDiskLost(t *testing.T) {
	t.Parallel()
	url := "file://" + filepath.Join(t.TempDir(), "store")
	c := harness.Start(t, harness.Options{Threshold: 50, Set: []string{
		"object_store.url=" + url, "object_store.upload_interval=365d", // no recovery point adds a snapshot
	}})
	c.CreateTopic("orders", 2)
	cl := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	produceRange(t, cl, "orders", 0, 0, 230)
	produceRange(t, cl, "orders", 1, 0, 20)
	adm := kadm.NewClient(cl)
	offsets := kadm.Offsets{}
	offsets.AddOffset("orders", 0, 77, -1)
	noErr(t, testkit.Must(adm.CommitOffsets(t.Context(), "g", offsets)).Error())
	_ = testkit.Must(c.CLI("snapshot", "create", "--upload"))
	produceRange(t, cl, "orders", 1, 20, 25) // written after the snapshot: lost
	c.KillAll()
	for id := 1; id <= 3; id++ {
		c.Wipe(id)
	}
	args := []string{"backup", "restore", "--from", url, "--node-id", "1", "--data-dir", c.Node(1).Dir}
	text := testkit.Must(c.CLI(append(args, "--dry-run")...))
	if !strings.Contains(text, "\norders ") {
		t.Errorf("dry run:\n%s", text)
	}
	testkit.Golden(t, "the end of a dry run", lastLine(text))
	rep := &restore.Report{}
	noErr(t, json.Unmarshal([]byte(testkit.Must(c.CLI(append(args, "--json")...))), rep))
	if rep.Count(restore.Kept) != len(rep.RaftGroups) || row(t, rep, "orders-0").NextOffset != 230 ||
		row(t, rep, "orders-1").NextOffset != 20 {
		t.Errorf("%+v", rep)
	}
	for id := 1; id <= 3; id++ {
		c.Restart(id)
	}
	c.Eventually(60*time.Second, "the others have joined", func() error { return allFull(c) })
	expect(t, c, "orders", 0, 230)
	cl = c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	produceRange(t, cl, "orders", 0, 230, 240)
	produceRange(t, cl, "orders", 1, 20, 40)
	_ = testkit.Must(c.CLI("verify", "orders"))
	if o, ok := testkit.Must(adm.FetchOffsets(t.Context(), "g")).Lookup("orders", 0); !ok || o.At != 77 {
		t.Errorf("committed offset %+v", o)
	}
}
