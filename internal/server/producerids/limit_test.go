package producerids

import (
	"errors"
	"math"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/server/usage"
	"chronik/internal/storage/partition"
)

func withLimit(t *testing.T, test func(*testing.T, *Limit)) {
	synctest.Test(t, func(t *testing.T) { test(t, New(Options{Usage: &usage.Node{}, Max: 100_000})) })
}

func ask(l *Limit, client string, p partition.NewProducer, percent int64) Decision {
	return l.decide(usage.Client{ID: client}, "t", p, percent)
}

func TestFloodThatDoesNotWaitIsRefused(t *testing.T) {
	withLimit(t, func(t *testing.T, l *Limit) {
		admitted := 0
		for id := range int64(10_000) {
			if ask(l, "careless", partition.NewProducer{ID: id}, 0).Err == nil {
				admitted++
			}
		}
		if want := floodBurst + int(maxPause/l.interval) + 1; admitted != want {
			t.Errorf("%d admitted, want %d", admitted, want)
		}
		if d := ask(l, "steady", partition.NewProducer{ID: 1e6}, 200); d != (Decision{}) {
			t.Errorf("a steady client on a full node: %+v", d)
		}
		time.Sleep(time.Second)
		if ask(l, "careless", partition.NewProducer{ID: 2e6, Others: maxFloodTable}, 0).Err == nil {
			t.Error("a large table grows")
		}
		first, second := partition.NewProducer{ID: 3e6}, partition.NewProducer{ID: 3e6, Sequence: 1}
		if ask(l, "careless", first, refuseFloodsFrom).Err == nil {
			t.Error("the flood takes the room of others")
		}
		if err := ask(l, "careless", second, 0).Err; !errors.Is(err, errOvertakes) {
			t.Errorf("the second batch: %v", err)
		}
		if d := ask(l, "careless", first, 0); d.Err != nil || !d.ShortLived || d.Pause == 0 {
			t.Errorf("the first batch again: %+v", d)
		}
	})
}

// The sequence 0 follows 2^31-1, so it must not overtake a refused batch either (rule 6).
func TestNoOvertakingWhereSequencesWrap(t *testing.T) {
	withLimit(t, func(t *testing.T, l *Limit) {
		for id := range int64(2 * floodBurst) {
			ask(l, "careless", partition.NewProducer{ID: id}, refuseFloodsFrom)
		}
		first, second := partition.NewProducer{ID: 1e6, Sequence: math.MaxInt32}, partition.NewProducer{ID: 1e6}
		if err := ask(l, "careless", first, refuseFloodsFrom).Err; !errors.Is(err, errTooMany) {
			t.Fatalf("the first batch: %v", err)
		}

		if err := ask(l, "careless", second, 0).Err; !errors.Is(err, errOvertakes) {
			t.Errorf("the second batch: %v", err)
		}
		if err := ask(l, "careless", first, 0).Err; err != nil {
			t.Errorf("the first batch again: %v", err)
		}
	})
}

func TestWellBehavedClientsAreLeftAlone(t *testing.T) {
	withLimit(t, func(t *testing.T, l *Limit) {
		for g := range ident.RaftGroupID(5000) {
			if d := ask(l, "wide", partition.NewProducer{ID: 1e6, RaftGroup: g}, 0); d != (Decision{}) {
				t.Fatalf("one producer in partition %d: %+v", g, d)
			}
		}
		for id := range int64(5000) {
			client := usage.Client{ID: "fleet", Host: netip.AddrFrom4([4]byte{127, 0, 0, byte(id)})}
			if d := l.decide(client, "t", partition.NewProducer{ID: id}, 0); d != (Decision{}) {
				t.Fatalf("producer %d of a fleet that starts: %+v", id, d)
			}
		}
	})
}

func TestSlowFloodOfManyPartitions(t *testing.T) {
	withLimit(t, func(t *testing.T, l *Limit) {
		var longLived int64
		for id := range int64(400) {
			time.Sleep(time.Minute)
			for g := range ident.RaftGroupID(300) {
				d := ask(l, "cron", partition.NewProducer{ID: id, RaftGroup: g}, l.percent())
				if d.Err == nil {
					l.Used.Add(1)
				}
				if d == (Decision{}) {
					longLived++
				}
			}
		}
		if longLived > l.opt.Max/2+300 || l.Used.Load() != l.opt.Max {
			t.Errorf("%d of %d ids are long-lived", longLived, l.Used.Load())
		}
	})
}
