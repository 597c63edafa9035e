//go:build integration

package broker

import (
	"bufio"
	"flag"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/task"
	"chronik/internal/base/testkit"
	"chronik/internal/server/wire"
	"chronik/internal/storage/record"
)

var countingPairs = flag.Int("pairs", 0, "pairs of runs in TestCostOfCounting; 0 skips it")

// TestCostOfCounting gives a leader two more Kafka addresses, of which one counts. The load goes to one at a time.
func TestCostOfCounting(t *testing.T) {
	if *countingPairs == 0 {
		t.Skip("'make bench WHAT=counting' runs it")
	}
	c := newTrio(t)
	c.Start(1, 2, 3)
	c.serving(1, 2, 3)
	c.produce(0, 1)
	leader := testkit.Must(c.Leader("t", 0))
	s := c.parts(leader)
	plain := smallBatches(t, wire.Options{Handler: s.kafka})
	counted := smallBatches(t, wire.Options{Handler: s.meter, Observe: s.meter.Observe})
	var without, with, ratios []float64
	for i := range *countingPairs {
		var a, b float64
		if i%2 == 0 {
			a, b = plain(), counted()
		} else {
			b, a = counted(), plain()
		}
		without, with, ratios = append(without, a), append(with, b), append(ratios, b/a)
	}
	c.records(leader, 1+*countingPairs*2*loadConns*loadRounds*loadInFlight) // no request was refused
	quartile := func(v []float64, q int) float64 { return slices.Sorted(slices.Values(v))[len(v)*q/4] }
	fmt.Printf("requests a second: %.0f without counting, %.0f with it; ratio %.3f (quartiles %.3f, %.3f)\n",
		quartile(without, 2), quartile(with, 2), quartile(ratios, 2), quartile(ratios, 1), quartile(ratios, 3))
}

const loadConns, loadRounds, loadInFlight = 8, 20, 5

// smallBatches starts a server. The function sends it requests with one record of 100 bytes, and returns their rate.
func smallBatches(t *testing.T, opt wire.Options) func() float64 {
	server, l := wire.NewServer(opt), testkit.Must(net.Listen("tcp", testkit.Addr(t)))
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close(t.Context()) })
	var batch record.Builder
	batch.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: make([]byte, 100)})
	req := &kmsg.ProduceRequest{Version: 8, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: testkit.Must(batch.Build())}}},
	}}
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID("bench")).AppendRequest(nil, req, 1)
	var conns []net.Conn
	for range loadConns {
		conn := testkit.Must(net.Dial("tcp", l.Addr().String()))
		t.Cleanup(func() { _ = conn.Close() })
		conns = append(conns, conn)
	}
	send := func(i int) error {
		answers := bufio.NewReader(conns[i])
		for range loadRounds {
			for range loadInFlight {
				testkit.Must(conns[i].Write(frame))
			}
			for range loadInFlight {
				testkit.Must(readFrame(answers, insideFrame))
			}
		}
		return nil
	}
	return func() float64 {
		began := time.Now()
		testkit.NoErr(t, task.Each(loadConns, loadConns, send))
		return loadConns * loadRounds * loadInFlight / time.Since(began).Seconds()
	}
}
