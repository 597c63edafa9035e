package cutover

import (
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
)

type partitions = []api.MirrorPartition

func TestObstacles(t *testing.T) {
	promoting := metadata.Mirroring{State: metadata.Promoting}
	aborting := metadata.Mirroring{State: metadata.Promoting, Promotion: metadata.Promotion{AbortOpen: true}}
	stopped := metadata.Mirroring{
		State: metadata.Promoting, Stopped: metadata.Stop{Reason: link.StopDiverged, Text: "the cause"},
	}
	ready := api.MirrorPartition{CaughtUp: true, QuietSeconds: 10}
	open := api.MirrorPartition{Partition: 1, CaughtUp: true, QuietSeconds: 60, OpenTransaction: true}
	writtenBy := func(producer int64) api.MirrorPartition {
		return api.MirrorPartition{CaughtUp: true, QuietSeconds: 9.9, Writer: producer}
	}

	for _, c := range []struct {
		name  string
		topic metadata.Mirroring
		parts partitions
		want  int
	}{
		{"quiet for just long enough", promoting, partitions{ready}, 0},
		{"partition that has cut over", promoting, partitions{ready, {Partition: 1, CutOver: true}}, 0},
		{"partition that lags", promoting, partitions{ready, {Partition: 1}}, 1},
		{"open transaction", promoting, partitions{ready, open}, 1},
		{"open transaction that may be aborted", aborting, partitions{ready, open}, 0},
		{"recent writes", promoting, partitions{writtenBy(8), writtenBy(7), writtenBy(8), ready}, 1},
		{"recent write without a producer id", promoting, partitions{writtenBy(-1)}, 1},
		{"write after the decision", metadata.Mirroring{State: metadata.CuttingOver}, partitions{writtenBy(7)}, 0},
		{"all at once", promoting, partitions{writtenBy(0), open, {Partition: 2}}, 3},
		{"stopped copy", stopped, partitions{ready}, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := Obstacles(&c.topic, c.parts)
			if len(got) != c.want {
				t.Fatalf("obstacles %q, want %d", got, c.want)
			}

			if c.want > 0 {
				testkit.Golden(t, "obstacles", strings.Join(got, "\n"))
			}
		})
	}
}

func TestCutoverIsCompleteWithItsLastPartition(t *testing.T) {
	for before, after := range map[metadata.MirrorState]metadata.MirrorState{
		metadata.CuttingOver: metadata.Promoted, metadata.FailedOver: metadata.FailedOver,
	} {
		topic := metadata.Mirroring{State: before, Stopped: metadata.Stop{Reason: link.StopRefused}}
		parts := partitions{{End: 5, CutOver: true}, {Partition: 1, End: 9}}
		if complete(&topic, parts) || topic.State != before || !ending(&metadata.Mirroring{State: before}) {
			t.Errorf("%v has ended although a partition is still a mirror: %+v", before, topic)
		}

		parts[1].CutOver = true
		if !complete(&topic, parts) || topic.State != after || !slices.Equal(topic.Ends, []int64{5, 9}) {
			t.Errorf("%v has become %+v, want %v with the ends 5 and 9", before, topic, after)
		}
		if ending(&topic) || topic.Stopped.Reason != "" {
			t.Errorf("%v is still ending or stopped: %+v", before, topic)
		}
	}
}

// A partition counts as caught up while it lacks the newest seconds. A later time would let a new leader cross a gap
// whose tombstones the source has removed (rule M6).
func TestCaughtUpIsRecordedForTheEarliestPossibleTime(t *testing.T) {
	now := time.UnixMilli(1_000_000)
	var topic metadata.Mirroring
	if recordCaughtUp(&topic, partitions{{CaughtUp: true}, {Partition: 1}}, now) || topic.Complete {
		t.Errorf("a topic with a partition that lags is caught up: %+v", topic)
	}

	recorded := recordCaughtUp(&topic, partitions{{CaughtUp: true}, {Partition: 1, CaughtUp: true}}, now)
	if age := now.Sub(time.UnixMilli(topic.CaughtUpAt)); !recorded || !topic.Complete || age != link.CaughtUpWithin {
		t.Errorf("recorded: %v, complete: %v, caught up %v ago", recorded, topic.Complete, age)
	}
}
