package groups

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/group"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/mirrortest"
	"chronik/internal/mirror/source"
)

// newLink returns the link of a single node, without a source.
func newLink(t *testing.T, topics map[string]metadata.Mirroring) (*link.Link, *metadata.Image) {
	cache := mirrortest.NewCache(topics)
	self := peers.Self{Node: 1, Log: slog.New(slog.DiscardHandler), Metadata: cache, Methods: peers.NewMethods()}
	return link.New(t.Context(), &link.Options{Self: self}, cache.Image().Mirror("old"), nil), cache.Image()
}

func TestFollowedOffsets(t *testing.T) {
	l, img := newLink(t, map[string]metadata.Mirroring{
		"orders":   {State: metadata.Following},
		"promoted": {State: metadata.Promoted},
		"failed":   {State: metadata.FailedOver},
		"replaced": {State: metadata.Following, Stopped: metadata.Stop{Reason: link.StopReplaced}},
	})
	type offsets = []group.Offset
	stored := group.Offset{Offset: 5, LeaderEpoch: 2, CommitMs: 1000}

	for _, c := range []struct {
		name, topic string
		there       *source.Committed
		want        offsets
	}{
		{"same offset", "orders", &source.Committed{Offset: 5, Epoch: 2}, nil},
		{"reset", "orders", &source.Committed{Offset: 1, Metadata: "m"}, offsets{{Offset: 1, Metadata: "m"}}},
		{"end of the copy", "orders", &source.Committed{Offset: 10, Epoch: 3}, offsets{{Offset: 10, LeaderEpoch: 3}}},
		{"beyond the copy", "orders", &source.Committed{Offset: 11, Epoch: 3}, offsets{{Offset: 10, LeaderEpoch: -1}}},
		{"deleted there", "orders", nil, offsets{{Offset: -1, LeaderEpoch: 2, CommitMs: 1000}}},
		{"deleted there after the cutover", "promoted", nil, nil},
		{"after a failover", "failed", &source.Committed{Offset: 7}, nil},
		{"of a new topic with the same name", "replaced", &source.Committed{Offset: 7}, nil},
	} {
		key := source.Key{Topic: c.topic}
		here := Local{}
		here.Offsets = []group.PartitionOffset{{Topic: c.topic, Offset: stored, Followed: true}}
		there := remoteGroup{Group: &source.Group{}}
		if c.there != nil {
			there.Offsets = map[source.Key]source.Committed{key: *c.there}
		}

		var got offsets
		all := func(string) bool { return true }
		for _, o := range New(l, nil).changes(img, here, there, map[source.Key]int64{key: 10}, all) {
			got = append(got, o.Offset)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: it stores %+v, want %+v", c.name, got, c.want)
		}
	}
}

// busySource is the direction of a mirror whose source ends at end in each partition. A negative end is unknown.
type busySource struct {
	fromSource
	end int64
}

func (s *busySource) ends(_ context.Context, partitions []*metadata.Partition) map[ident.RaftGroupID]int64 {
	ends := map[ident.RaftGroupID]int64{}
	for _, mp := range partitions {
		if s.end >= 0 {
			ends[mp.RaftGroup] = s.end
		}
	}
	return ends
}

// Offsets wait for the records that were written before them, also if the copy is always behind (rule M35).
func TestBarrierReleasesTheNewestReadingThatIsCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, img := newLink(t, map[string]metadata.Mirroring{
			"orders": {State: metadata.Following, Complete: true}, "first-copy": {State: metadata.Following},
		})
		var stable int64
		link.MethodReport.Handle(l.Opt.Methods, func(context.Context, link.ReportRequest) (r link.Report, _ error) {
			for _, mp := range img.Topic("orders").Partitions {
				r.Partitions = append(r.Partitions, link.PartitionReport{
					RaftGroup: mp.RaftGroup, Stable: stable, MirrorPartition: api.MirrorPartition{End: 1000},
				})
			}
			return r, nil
		})

		src := &busySource{}
		b := Barrier[int64]{link: l, direction: src}
		for _, end := range []int64{-1, 10, 20, 30, 40, 50, 60} {
			src.end = end
			b.Hold(t.Context(), img, []int64{end})
		}

		for _, step := range []struct {
			stable int64
			want   []int64
			waits  bool
		}{{9, nil, true}, {10, []int64{10}, true}, {10, nil, true}, {35, []int64{30}, true}, {60, []int64{60}, false}} {
			stable = step.stable
			got := b.Release(t.Context())
			if !slices.Equal(got, step.want) || (b.Waiting().Err() != nil) != step.waits {
				t.Errorf("%+v: it releases %v, and waits for %v", step, got, b.Waiting().Err())
			}
		}

		src.end = -1
		b.Hold(t.Context(), img, []int64{70})
		if got := b.Release(t.Context()); got != nil {
			t.Errorf("it releases %v although the source's end is unknown", got)
		}
	})
}

// Offsets of a deleted topic are dropped. Those of a topic of unknown state must be written later, so they are a failure.
func TestWriteBackLeavesOutOtherTopics(t *testing.T) {
	silence := errors.New("no answer")
	for cause, want := range map[error]error{link.ErrDeleted: nil, link.ErrRenewed: nil, silence: silence} {
		offsets := map[source.Key]source.Committed{{Topic: "same"}: {Offset: 1}, {Topic: "other"}: {Offset: 2}}
		got, held := ofSameTopics(offsets, map[string]error{"other": cause})
		if len(got) != 1 || got[source.Key{Topic: "same"}].Offset != 1 || !errors.Is(held, want) {
			t.Errorf("%v: got %v and the error %v", cause, got, held)
		}
	}
}
