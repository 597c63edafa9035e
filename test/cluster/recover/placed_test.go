package recover

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/objstore/restore"
	"chronik/test/harness"
)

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
	_ = must(c.CLI("snapshot", "create", "large"))
	l.place()
	return l
}

// place produces until every node has placed more blocks, and checks that the replicas are equal then.
func (l *largeTopic) place() {
	l.t.Helper()
	placed := func(n harness.Node) float64 { return must(harness.Metric(n.Admin, harness.PlacedBytes)) }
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
	_ = must(l.c.CLI("verify", "large"))
}

var reference = regexp.MustCompile(`blocks of entry (\d+): \d+ bytes at \d+ of "replicas/[^"]+\.seg"`)

// checkDryRun checks that the stopped node 1 keeps all records, although some blocks lie behind its checkpoint.
func (l *largeTopic) checkDryRun(dry *restore.Report) {
	l.t.Helper()
	g := l.checkKept(dry)
	var dump strings.Builder
	for _, file := range must(filepath.Glob(filepath.Join(l.c.Node(1).Dir, "raftlog", "*.log"))) {
		dump.WriteString(must(l.c.CLI("debug", "raftlog", file)))
	}
	last := uint64(0)
	for _, m := range reference.FindAllStringSubmatch(dump.String(), -1) {
		last = max(last, must(strconv.ParseUint(m[1], 10, 64)))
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
