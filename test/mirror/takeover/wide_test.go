package takeover

import (
	"context"
	"maps"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/harness"
)

// TestNightlyPromoteOfManyPartitions measures how long 1,000 partitions take no writes: from the last write to the
// source to the first one in each partition here.
func TestNightlyPromoteOfManyPartitions(t *testing.T) {
	harness.Nightly(t)
	const partitions = 1000
	old, here := startChronik(t, harness.Options{}), &mirror{startChronik(t, harness.Options{}), "old"}
	old.create("wide", partitions)
	old.writeToEach("wide", partitions)
	here.run("create", "--from", old.bootstrap())
	here.await(api.MirrorStateMirroring)

	old.writeToEach("wide", partitions)
	last := time.Now()
	here.run("promote", "--all")
	promoted := time.Since(last)
	here.writeToEach("wide", partitions)
	took := time.Since(last)
	t.Logf("promote ended after %v, and all partitions had taken a write after %v", promoted, took)
	harness.AtMost(t, "promote of 1,000 partitions", promoted, 15*time.Second)

	_, ends := here.bounds("wide")
	maps.DeleteFunc(ends, func(_ part, end int64) bool { return end == 3 })
	if len(ends) > 0 {
		t.Errorf("these partitions do not end at 3: %v", ends)
	}
}

// writeToEach appends one record to each partition.
func (s *site) writeToEach(topic string, partitions int32) {
	s.t.Helper()
	cl := s.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), waitTimeout)
	defer cancel()
	var records []*kgo.Record
	for p := range partitions {
		records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: []byte("one")})
	}
	testkit.NoErr(s.t, cl.ProduceSync(ctx, records...).FirstErr())
}
