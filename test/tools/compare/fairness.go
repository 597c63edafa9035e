//go:build linux

package main

import (
	"context"
	"fmt"
	"time"

	"chronik/test/lib/loadgen"
)

const fairnessPart = "fairness"

// Metrics of the quiet client.
const (
	quietP50      = "quiet producer: p50"
	quietP99      = "quiet producer: p99"
	onsetP99      = "quiet producer: p99 while the load begins"
	aloneP99      = "quiet producer: p99 alone"
	quietDelivery = "quiet consumer: p99"
	aloneDelivery = "quiet consumer: p99 alone"
)

const (
	besideLarge = "beside large batches"
	besideSmall = "beside small batches"

	// quietTopic is the purpose of the quiet client's topic.
	quietTopic = "quiet"
	// onsetTime is the time from the beginning of a load to that of the measurement. It has a p99 of its own.
	onsetTime = 3 * time.Second
	// bulkDiskRate is in bytes a second.
	bulkDiskRate = 30_000_000
	// floodPartitions gives each request of the flood a batch for all partitions of its broker.
	floodPartitions = 60
)

var (
	// bulk are six producers with the defaults of librdkafka. Each keeps up to 100,000 records in flight.
	bulk = loadgen.Producers{
		Connections: 6 * replicas, InFlight: 33, Batches: 1, Records: 980, Size: 1000,
		Linger: 5 * time.Millisecond, NotIdempotent: true,
	}
	steadyLoad = loadgen.Producers{Connections: 60, InFlight: inFlight, Batches: 1, Records: 100, Size: 1000, Rate: 150}
	flood      = loadgen.Producers{
		Connections: 6000, InFlight: inFlight, Batches: floodPartitions / replicas, Records: 1, Size: 8,
	}
)

// heavyLoads are the workloads of the part fairness. Their shown metric is the throughput of the heavy clients. The
// flood is last, because a cluster may be slow for a while after it.
var heavyLoads = []*workload{
	{name: besideLarge, shown: []string{writeRate}, run: besideProducers(usualPartitions, large)},
	{name: besideSmall, shown: []string{recordRate}, run: besideProducers(100, keyed)},
	{name: "beside readers of a backlog", shown: []string{readRate}, backlog: true, run: besideReaders},
	besideSteady(0), besideSteady(20 * time.Millisecond), besideSteady(100 * time.Millisecond),
	{
		name: "beside six bulk producers on limited disks", shown: []string{writeRate}, warmsWith: besideLarge,
		diskRate: bulkDiskRate, run: besideProducers(usualPartitions, bulk),
	},
	{name: "beside 6,000 flooding senders", shown: []string{recordRate}, warmsWith: besideSmall, run: besideFlood},
}

// besideSteady is a load below the capacity. Its own latency shows whether the quiet client harms it.
func besideSteady(roundTrip time.Duration) *workload {
	return &workload{
		name:  fmt.Sprintf("beside 15 MB/s, with %d ms between the nodes", roundTrip.Milliseconds()),
		shown: []string{writeRate, producersP50}, warmsWith: besideLarge, roundTrip: roundTrip,
		run: besideProducers(usualPartitions, steadyLoad),
	}
}

func besideProducers(partitions int, kind loadgen.Producers) func(context.Context, *turn) error {
	return func(ctx context.Context, t *turn) error {
		to, err := t.topic(ctx, t.name, partitions)
		if err != nil {
			return err
		}
		return t.beside(ctx, to, func(l *loadgen.Load) error { return l.Produce(to.name, kind, t.observe) })
	}
}

func besideReaders(ctx context.Context, t *turn) error {
	old, err := t.oldRecords(ctx, backlogTopic)
	if err != nil {
		return err
	}
	return t.beside(ctx, nil, func(l *loadgen.Load) error { return l.ReadAgain(old.name, backlogReaders) })
}

func besideFlood(ctx context.Context, t *turn) error {
	to, err := t.topic(ctx, t.name, floodPartitions)
	if err != nil {
		return err
	}
	t.mayRefuse = true
	if err := t.beside(ctx, to, func(l *loadgen.Load) error { return l.Flood(to.name, flood) }); err != nil {
		return err
	}

	// The leaked producer ids must not burden the next turn.
	return t.drop(ctx, func(_ string, other *topic) bool { return other == to })
}

// beside measures the quiet client alone, and then beside a load. That produces to the topic, unless it is nil.
func (t *turn) beside(ctx context.Context, to *topic, start func(*loadgen.Load) error) error {
	own, err := t.topic(ctx, quietTopic, probePartitions)
	if err != nil {
		return err
	}
	quiet, err := startQuiet(ctx, t.seeds(), own.name, t.quietID)
	if err != nil {
		return err
	}
	defer func(began time.Time) { own.bytes += int64(time.Since(began)/quietGap) * quietSize }(time.Now())
	defer quiet.close()

	if !t.warming {
		if err := t.measureAlone(ctx, quiet); err != nil {
			return err
		}
	}

	var got span
	var began time.Time
	err = t.with(ctx, false, func(l *loadgen.Load) (err error) {
		began = time.Now()
		if err := start(l); err != nil {
			return err
		}
		if err := pause(ctx, onsetTime-t.settle); err != nil {
			return err
		}
		got, err = t.measure(ctx, l, to)
		return err
	})
	if err != nil {
		return err
	}

	loaded, err := quiet.latencies(got.from, time.Duration(got.seconds*float64(time.Second)))
	if err != nil {
		return err
	}
	onset, err := quiet.latencies(began, got.from.Sub(began))
	if err != nil {
		return err
	}
	t.add(onsetP99, "ms", onset.p99)
	t.add(quietP50, "ms", loaded.p50)
	t.add(quietP99, "ms", loaded.p99)
	t.add(quietDelivery, "ms", loaded.deliveryP99)
	if to == nil {
		t.add(readRate, "MB/s", got.rate(got.Read)/1e6)
		return nil
	}
	t.add(writeRate, "MB/s", got.rate(got.Written)/1e6)
	t.add(recordRate, "1/s", got.rate(got.Records))
	if p50 := got.milliseconds(0.5); p50 > 0 {
		t.add(producersP50, "ms", p50)
	}
	return nil
}

// measureAlone first lets the work for new topics and old records end. It would flatter the comparison.
func (t *turn) measureAlone(ctx context.Context, quiet quietClient) error {
	err := syncDisk(t.dir)
	for _, d := range t.disks {
		err = first(err, syncDisk(d.Dir()))
	}
	if err := first(err, pause(ctx, t.settle)); err != nil {
		return err
	}

	alone, err := quiet.latencies(time.Now(), t.length/2)
	if err != nil {
		return err
	}
	t.add(aloneP99, "ms", alone.p99)
	t.add(aloneDelivery, "ms", alone.deliveryP99)
	return nil
}
