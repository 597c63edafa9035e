//go:build long

package upgrade

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/feature"
	"chronik/internal/raft/checkpoint"
	"chronik/test/lib/harness"
)

const turnSchedulingOff = "apply --yes -f testdata/scheduling-off.yaml"

// newFeatures has the commands that need a cluster version. DIR stands for the data directory of a node.
var newFeatures = map[feature.Version][]string{
	14: {
		"cluster maintenance 2",
		"topic alter rolled --config leader.racks=rack-1",
		"topic create preferring --config leader.racks=rack-1",
		"topic create validated --config confluent.value.schema.validation=true",
		"topic create delayed --config share.deliver.at.enable=true",
		"group alter paused --config share.delivery.delay.ms=1000",
	},
	15: {
		"acl create --principal Group:shop --consume rolled --local DIR",
		"group alter warming --config streams.num.warmup.replicas=1",
	},
	16: {turnSchedulingOff},
}

// features returns those of newFeatures that the release has, and those that it lacks.
func (r release) features(dir string) (known, unknown []string) {
	for _, version := range slices.Sorted(maps.Keys(newFeatures)) {
		for _, line := range newFeatures[version] {
			if line = strings.ReplaceAll(line, "DIR", dir); version <= r.clusterVersion {
				known = append(known, line)
			} else {
				unknown = append(unknown, line)
			}
		}
	}
	return known, unknown
}

// heldAt returns the name of the release in a hold.
func (r release) heldAt() string { return strings.TrimSuffix(r.version, ".0") }

// isPromised reports whether the nodes can be downgraded to the release.
func (r release) isPromised(u api.Upgrade) bool { return u.CanGoBackTo == r.heldAt() }

// TestHeldUpgrade takes a cluster from the last release to this build and back, under load, and without any
// preparation but the hold. Each of the two uses the features of the release, and reads what the other one has written.
func TestHeldUpgrade(t *testing.T) {
	t.Parallel()
	from := lastRelease()
	older, newer := harness.BinaryOf(t, from.commit), harness.Binary(t)
	c, backups := startRelease(t, older)
	known, unknown := from.features(c.Node(1).Dir)
	before, after := newOperator(t, c, older), newOperator(t, c, newer)
	source := before.beginFeatures()
	w := startWork(t, c)
	consumers := startNewcomers(t, c)
	consumers.wait()
	swap := func(exe string, ids ...int) {
		for _, id := range ids {
			w.swap(id, exe)
			consumers.goOn("after a restart")
			after.awaitUpgrade(from.isPromised)
		}
	}
	before.useFeatures("first", source)

	awaitJSON(after, "cluster upgrade hold", from.isPromised)
	if out := after.do("export --only quotas"); strings.Contains(out, "upgrade") {
		t.Errorf("the hold is exported:\n%s", out)
	}
	swap(newer, 1, 2)
	if from.clusterVersion < feature.Latest {
		after.refused("nodes [3]", "cluster upgrade finalize")
	}
	swap(newer, 3)
	after.awaitHealthy()
	c.CreateTopic("many", 240)
	after.fillLarge()
	after.wipe(3)
	// Reports share an entry only if many wait at once. On a slow machine, they may all travel alone.
	if !mentions(t, c, "update_replicas") && !mentions(t, c, "report_membership") {
		t.Error("the cluster is healthy, but no replica of the wiped node was reported")
	}
	for _, line := range known {
		after.await("", line)
	}
	for _, line := range unknown {
		after.refused(notFinalized, line)
	}
	if age, err := harness.Metric(c.Node(3).Admin, "chronik_broker_upgrade_hold_seconds"); age == 0 {
		t.Errorf("the wiped node knows no hold: %v", err)
	}
	after.useFeatures("second", source)
	after.checkFeatures("first", "second")
	before.useQueue("jobs-held") // the command of the release, with coordinators of this build
	after.has("jobs-held", "a b a")
	after.awaitOutcome("jobs-held", "retried")
	w.restoreWith(older, backups)
	checkHeldBackup(before, backups, from)

	c.Kill(2) // it writes no last checkpoints, so the release applies its log
	c.Swap(2, older)
	c.Restart(2)
	before.awaitHealthy()
	swap(older, 1, 3)
	before.awaitHealthy()
	before.await("", "topic delete many --yes")
	testkit.NoErr(t, c.DigestsEqual(largeTopic, 0, largeRecords))
	before.useFeatures("third", source)
	before.checkFeatures("first", "second", "third")
	before.do("backup restore deleted-second")
	before.has("deleted-second", "a b")
	before.await("", "backup verify")

	swap(newer, 1, 2, 3)
	after.finalize(unknown)
	after.checkFeatures("first", "second", "third")
	consumers.upgraded()
	w.finish()
	checkLogs(t, c)
}

// finalize ends the hold, and uses what has waited for that.
func (o operator) finalize(unknown []string) {
	o.await("", "cluster upgrade finalize")
	for _, line := range unknown {
		o.await("", line)
	}
	o.awaitUpgrade(isLatest)
	traces := o.wipe(3)
	for _, want := range []string{backfillMark, backfillLog, inlineLog.String()} {
		if !slices.Contains(traces, want) {
			o.t.Errorf("after the upgrade, the wiped node has left no trace %q, only %q", want, traces)
		}
	}
}

// The partition of largeTopic has more than snapshot.backfill_above_bytes.
const largeTopic, largeRecords = "large", 4

func (o operator) fillLarge() {
	o.c.CreateTopic(largeTopic, 1)
	cl := o.c.Client(kgo.DefaultProduceTopic(largeTopic))
	for range largeRecords {
		testkit.NoErr(o.t, cl.ProduceSync(o.t.Context(), kgo.SliceRecord(testkit.Noise(1, 500_000))).FirstErr())
	}
}

// The traces of a backfill in the metadata, and in the log of its node.
const backfillMark, backfillLog = "mark_incomplete", "backfilled replica"

// inlineLog is the trace of inline snapshots in the log of their node.
var inlineLog = regexp.MustCompile(` inline=[1-9]`)

// wipe gives a node an empty disk, and waits until the cluster is healthy. It returns the traces of new formats. The
// file with the missing segments is among them only if it is seen, because it goes at the end of its backfill.
func (o operator) wipe(id int) (traces []string) {
	o.awaitHealthy()
	o.c.Kill(id)
	o.c.Wipe(id)
	o.c.Restart(id)
	missing := filepath.Join(o.c.Node(id).Dir, "replicas", "*", "*", checkpoint.MissingName)
	awaitJSON(o, "health", func(h api.Health) bool {
		traces = append(traces, testkit.Must(filepath.Glob(missing))...)
		return h.Healthy && len(h.Nodes) == 3
	})
	if mentions(o.t, o.c, backfillMark) {
		traces = append(traces, backfillMark)
	}
	if strings.Contains(o.c.NodeLog(id), backfillLog) {
		traces = append(traces, backfillLog)
	}
	if inlineLog.MatchString(o.c.NodeLog(id)) {
		traces = append(traces, inlineLog.String())
	}
	return traces
}

// checkHeldBackup restores the cluster with both programs, and runs the release on the result. That is still held.
func checkHeldBackup(old operator, backups site, from release) {
	t := old.t
	for _, dir := range []string{restore(t, old.exe, backups.url()), restore(t, harness.Binary(t), backups.url())} {
		p := startBuild(t, old.exe, dir, backups.settings()...)
		old.bootstrap, old.dir = p.Kafka, dir
		old.checkFeatures("first", "second")
		p.operator(t).awaitUpgrade(from.isPromised)
		p.Kill()
	}
}

// mentions reports whether the raftlog of node 1 has a text.
func mentions(t *testing.T, c *harness.Cluster, text string) bool {
	for _, name := range testkit.Must(filepath.Glob(filepath.Join(c.Node(1).Dir, "raftlog", "*"))) {
		b, err := os.ReadFile(name)
		if !errors.Is(err, fs.ErrNotExist) {
			testkit.NoErr(t, err)
		}
		if bytes.Contains(b, []byte(text)) {
			return true
		}
	}
	return false
}
