//go:build long

package upgrade

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	compactedTopic = "compacted"
	// deletes is the offset of a tombstone. A pass covers the records up to it.
	deletes = 300
	// more records follow, which no pass has covered.
	more = 10
)

// compactedRecord returns the record of an offset: ten keys in turn.
func compactedRecord(offset int) *kgo.Record {
	r := kgo.KeyStringRecord(fmt.Sprint(offset%10), value(offset))
	if offset == deletes {
		r.Value = nil
	}
	return r
}

// TestFixtureOfCompactedTopic writes a data directory with a compacted partition, or checks every one that is kept.
func TestFixtureOfCompactedTopic(t *testing.T) {
	if *write != "" {
		writeCompacted(t, filepath.Join("testdata", "compacted", *write+".tar.gz"))
	}
	kept, err := filepath.Glob("testdata/compacted/*.tar.gz")
	if err != nil || len(kept) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	for _, name := range kept {
		t.Run(filepath.Base(name), func(t *testing.T) { checkCompacted(t, name) })
	}
}

func (p *process) compact(t *testing.T) {
	t.Helper()
	if out, err := run(t, "topic", "compact", compactedTopic, "--wait", "--bootstrap", p.Kafka); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func writeCompacted(t *testing.T, name string) {
	dir := filepath.Join(t.TempDir(), "data")
	p := start(t, dir)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cl := p.client(t, kgo.DefaultProduceTopic(compactedTopic), kgo.ProducerLinger(0))
	// With this ratio, no pass begins by itself.
	policy, ratio := "compact", "1"
	if _, err := kadm.NewClient(cl).CreateTopic(ctx, 1, 1,
		map[string]*string{"cleanup.policy": &policy, "min.cleanable.dirty.ratio": &ratio},
		compactedTopic); err != nil {
		t.Fatal(err)
	}
	for offset := range deletes + 1 + more {
		if offset == deletes+1 {
			p.compact(t)
		}
		if err := cl.ProduceSync(ctx, compactedRecord(offset)).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	p.Kill()
	if err := pack(dir, name); err != nil {
		t.Fatal(err)
	}
}

// checkCompacted reads the kept partition, and compacts it again.
func checkCompacted(t *testing.T, name string) {
	dir := filepath.Join(t.TempDir(), "data")
	if err := unpack(name, dir); err != nil {
		t.Fatal(err)
	}
	p := start(t, dir)
	var want []int
	// the last record of each key in the pass, and those after it
	for offset := deletes - 9; offset <= deletes+more; offset++ {
		want = append(want, offset)
	}
	p.checkLeft(t, want)
	p.compact(t)
	p.checkLeft(t, want[more:])
}

// checkLeft checks that the partition has the records of these offsets.
func (p *process) checkLeft(t *testing.T, want []int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cl := p.client(t, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{
		compactedTopic: {0: kgo.NewOffset().AtStart()},
	}))
	var got []int
	for len(got) == 0 || got[len(got)-1] < want[len(want)-1] {
		fs := cl.PollFetches(ctx)
		if err := fs.Err(); err != nil {
			t.Fatalf("after %d records: %v", len(got), err)
		}
		for _, r := range fs.Records() {
			if w := compactedRecord(int(r.Offset)); string(r.Key) != string(w.Key) ||
				string(r.Value) != string(w.Value) {
				t.Errorf("offset %d holds %s=%s", r.Offset, r.Key, r.Value)
			}
			got = append(got, int(r.Offset))
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("the records left are %v, want %v", got, want)
	}
}
