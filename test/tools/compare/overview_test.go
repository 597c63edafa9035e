//go:build linux

package main

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestBytesWrittenForAProducedByte(t *testing.T) {
	device, err := deviceBytes("  53985 9416 3092274 5760 9880 32978 14 15560 0 7000 22072\n")
	if err != nil || device != 14*512 {
		t.Errorf("the device got %d bytes, %v", device, err)
	}
	charged, err := chargedBytes("wchar: 1\ncancelled_write_bytes: 2\nwrite_bytes: 9168\n")
	if err != nil || charged != 9168 {
		t.Errorf("the process wrote %d bytes, %v", charged, err)
	}
	before := written{device: 1168, charged: 168, records: 5}
	d, c := written{device: device, charged: charged, records: 15}.perByte(before, 100)
	if d != 6 || c != 9 {
		t.Errorf("%v and %v bytes for a byte, want 6 and 9", d, c)
	}
	for _, parse := range []func(string) (int64, error){deviceBytes, chargedBytes} {
		if _, err := parse("1 2 3 4 5 6"); err == nil {
			t.Error("a text without the counter was understood")
		}
	}
}

func TestConsumersMustGetEachOffsetOnce(t *testing.T) {
	for offset, right := range map[int64]bool{0: false, 1: true, 2: false} {
		s := sequence{}
		if err := errors.Join(s.check(&kgo.Record{Partition: 1}), s.check(&kgo.Record{Partition: 2})); err != nil {
			t.Fatal(err)
		}
		if err := s.check(&kgo.Record{Partition: 1, Offset: offset}); (err == nil) != right {
			t.Errorf("offset %d after 0: %v", offset, err)
		}
	}
}

func TestConsumersMustReadToTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r readers
		time.AfterFunc(time.Second, func() { r.records.Store(9) })
		if err := r.reach(t.Context(), 9); err != nil {
			t.Error(err)
		}
		if err := r.reach(t.Context(), 10); err == nil {
			t.Error("a record is missing, and there is no error")
		}
	})
}

func TestThroughputCountsOnlyIfConsumersKeepUp(t *testing.T) {
	for behind, counts := range map[int64]bool{500: true, 501: false} {
		b := &bench{results: &results{now: &session{}}}
		b.noteLoad(&chronikPeer{}, keepingUp, &loaded{Records: 1000, consumed: &consumed{behind: behind}}, 0)
		has := func(metric string) bool { return find([]*results{b.results}, "", keepingUp, metric) != nil }
		if !has("consumed") || has("throughput") != counts || (len(b.results.Skipped) == 0) != counts {
			t.Errorf("%d records behind: throughput noted: %v, skipped: %q", behind, has("throughput"),
				b.results.Skipped)
		}
	}
}

func TestFurtherBuilds(t *testing.T) {
	all := builds{{}}
	if err := errors.Join(all.add("old=bin/old"), all.add("tuned"), all.set("tuned:a.b=c:d")); err != nil {
		t.Fatal(err)
	}
	if got := all.order("old,chronik"); !slices.Equal(got, []string{"old", "chronik", "tuned"}) {
		t.Errorf("a round is %q", got)
	}
	for name, sets := range map[string]bool{"chronik": false, "old": false, "tuned": true} {
		nodes, err := all.named(name).layout(t.Context(), t.TempDir(), 3, site{port: 1000})
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(nodes[2].argv, " "); strings.Contains(got, "--set a.b=c:d") != sets {
			t.Errorf("%s starts with %s", name, got)
		}
	}
	for i, err := range []error{
		all.add("old"), all.add("chronik"), all.add("kafka=x"), all.add("bin/old"), all.set("new:a=b"), all.set("old"),
	} {
		if err == nil {
			t.Errorf("the wrong flag %d was accepted", i)
		}
	}
}

func TestTableHasAColumnForEachMeasuredPeer(t *testing.T) {
	r := &results{Part: "overview", now: &session{Batch: 16384}}
	for name, v := range map[string]float64{"chronik": 6, "kafka": 3, "before": 2} {
		r.add("w", "m", "B", name, 1, v)
	}
	var w strings.Builder
	r.write(&w)
	for _, want := range []string{
		"| Chronik | Kafka | before | ÷ Kafka | ÷ before |\n", "| 6.00 | 3.00 | 2.00 | 2.00 | 3.00 |\n", "16,384 bytes",
	} {
		if !strings.Contains(w.String(), want) {
			t.Errorf("no %q in\n%s", want, w.String())
		}
	}
}

func TestEachBuildGetsTheRatesOfTheReference(t *testing.T) {
	own, old := &chronikPeer{}, &chronikPeer{label: "old"}
	for want, peers := range map[float64][]peer{500: {own, old, &apacheKafka{}}, 100: {own, old}} {
		b := &bench{peers: peers, only: regexp.MustCompile("^50"), most: map[string]float64{"kafka": 1000, "old": 200}}
		for _, p := range peers {
			steps := b.steps(p)
			if len(steps) != 1 {
				t.Fatalf("%s has %d steps", p.name(), len(steps))
			}
			var l load
			steps[0].change(&l)
			if l.Rate != want {
				t.Errorf("%s gets %v records a second, want %v", p.name(), l.Rate, want)
			}
		}
	}
}

func TestBatchHasTheChosenSizeAndRoomForARecord(t *testing.T) {
	for _, c := range []struct {
		batch, size int
		want        int32
	}{{0, 1024, batchBytes}, {16384, 1024, 16384}, {16384, 102400, 102400 + batchHeaders}} {
		l := (&bench{batch: c.batch}).full(&cluster{}, c.size)
		opts, err := l.options()
		if err != nil {
			t.Fatal(err)
		}
		cl, err := kgo.NewClient(opts...)
		if err != nil {
			t.Fatal(err)
		}
		got := cl.OptValue(kgo.ProducerBatchMaxBytes)
		cl.Close()
		if got != c.want {
			t.Errorf("%+v: batches of %v bytes", c, got)
		}
	}
}
