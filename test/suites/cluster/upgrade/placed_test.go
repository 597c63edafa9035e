//go:build long

package upgrade

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

const (
	placedTopic = "placed"
	// placedRecords are in batches of their own. Three fill a segment, and a checkpoint follows the second.
	placedRecords = 5
)

// roomyLog keeps the node from taking checkpoints only because its log is full.
var roomyLog = []string{"--set", "raftlog.file_bytes=256KiB", "--set", "raftlog.max_bytes=4MiB"}

// largeValue is large enough to be placed. Its blocks differ, but it takes little room in a kept directory.
func largeValue(n int) string {
	var v strings.Builder
	for v.Len() < 66<<10 {
		fmt.Fprintf(&v, "%-1000s", fmt.Sprintf("byte %d of record %d", v.Len(), n))
	}
	return v.String()
}

// TestFixtureOfPlacedBatches writes a data directory whose raftlog refers to blocks in segments, or checks every one
// that is kept.
func TestFixtureOfPlacedBatches(t *testing.T) {
	if *write != "" {
		dir := filepath.Join(t.TempDir(), "data")
		writePlaced(t, dir)
		testkit.NoErr(t, pack(dir, filepath.Join("testdata", "placed", *write+".tar.gz")))
	}
	kept, err := filepath.Glob("testdata/placed/*.tar.gz")
	if err != nil || len(kept) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	for _, name := range kept {
		t.Run(filepath.Base(name), func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "data")
			testkit.NoErr(t, unpack(name, dir))
			checkReferences(t, dir)
			start(t, dir, roomyLog...).checkPlaced(t)
		})
	}
}

// writePlaced starts a node in dir, and kills it after it has placed blocks behind its last checkpoint, also in a
// segment that the checkpoint does not name.
func writePlaced(t *testing.T, dir string) {
	t.Helper()
	p := start(t, dir, append([]string{"--set", "raftlog.write_once_bytes=64KiB"}, roomyLog...)...)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cl := p.client(t, kgo.DefaultProduceTopic(placedTopic), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	// The records must outlive the years for which the directory is kept.
	size, forever := "220000", "-1"
	_, err := kadm.NewClient(cl).CreateTopic(ctx, 1, 1,
		map[string]*string{"segment.bytes": &size, "retention.ms": &forever}, placedTopic)
	testkit.NoErr(t, err)
	for n := range placedRecords {
		testkit.NoErr(t, cl.ProduceSync(ctx, kgo.StringRecord(largeValue(n))).FirstErr())
		switch n {
		case 0: // the partition has a leader now, which gives no places for so long
			time.Sleep(config.Default().Raft.ElectionTimeout)
		case 1:
			out, err := run(t, "snapshot", "create", placedTopic, "--bootstrap", p.Kafka)
			if err != nil {
				t.Fatalf("%v: %s", err, out)
			}
		}
	}
	if testkit.Must(harness.Metric(p.Admin, harness.PlacedBytes)) == 0 {
		t.Fatal("no bytes were placed")
	}
	p.Kill()
	checkReferences(t, dir)
}

// checkReferences checks that the raftlog refers to both segments, of which the checkpoint names only the first.
func checkReferences(t *testing.T, dir string) {
	t.Helper()
	dump := func(kind, pattern string) (all string) {
		for _, file := range testkit.Must(filepath.Glob(filepath.Join(dir, pattern))) {
			all += testkit.Must(run(t, "debug", kind, file))
		}
		return all
	}
	log, checkpoint := dump("raftlog", "raftlog/*.log"), dump("snapshot", "replicas/*/g1/checkpoint")
	segments := testkit.Must(filepath.Glob(filepath.Join(dir, "replicas/*/g1/*.seg")))
	if len(segments) != 2 {
		t.Fatalf("the segments are %v", segments)
	}
	for i, file := range segments {
		if !strings.Contains(log, fmt.Sprintf(" of %q", testkit.Must(filepath.Rel(dir, file)))) {
			t.Errorf("the raftlog does not refer to %s:\n%s", file, log)
		}
		if strings.Contains(checkpoint, filepath.Base(file)) != (i == 0) {
			t.Errorf("the checkpoint must name only the first of %v:\n%s", segments, checkpoint)
		}
	}
}

// checkPlaced appends a record to those of writePlaced, and reads all.
func (p *process) checkPlaced(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cl := p.client(t, kgo.DefaultProduceTopic(placedTopic), kgo.ConsumeTopics(placedTopic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(100*time.Millisecond))
	testkit.NoErr(t, cl.ProduceSync(ctx, kgo.StringRecord(largeValue(placedRecords))).FirstErr())
	for next := 0; next <= placedRecords; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %d records: %v", next, err)
		}
		for _, r := range fetches.Records() {
			if r.Offset != int64(next) || string(r.Value) != largeValue(next) {
				t.Fatalf("offset %d holds %.30q, where record %d belongs", r.Offset, r.Value, next)
			}
			next++
		}
	}
	if log := p.Log(); strings.Contains(log, "level=ERROR") || strings.Contains(log, "quarantined") {
		t.Error("the node has logged an error")
	}
}
