//go:build integration

package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/test/lib/harness/kafkamodel"
)

func TestForwardedWritesGetTheOffsetsOfTheSource(t *testing.T) {
	takeoverOptions{forward: true}.run(t, func(x *takeover) {
		x.expectStored(x.send(sent{"c", 7, 0}), 2)
		x.orders.Partition(0).Append("direct")
		if got := x.expectStored(x.send(sent{"d", 7, 1}), 4); got.time != -1 || got.took > time.Second/4 {
			x.t.Fatalf("%+v", got)
		}
		x.expectStored(x.send(sent{"c", 7, 0}), 2) // a repeated batch
		must(x.t, x.Compare(x.old, "orders", 0))
		x.expectValues(0, "a", "b", "c", "direct", "d")
		must(x.t, x.post("alter", nil, "forward=false"))
		x.expectError(x.send(sent{value: "e"}), kerr.PolicyViolation)
	})
}

func TestForwardedWritesGetTheTimeOfTheSource(t *testing.T) {
	takeoverOptions{forward: true, topic: []string{"message.timestamp.type=LogAppendTime"}}.run(t, func(x *takeover) {
		x.onRequest(kmsg.Produce,
			func(kafkamodel.Call) kafkamodel.Action { return kafkamodel.Action{Delay: time.Second} })
		began := time.Now().UnixMilli()
		got := x.expectStored(x.send(sent{value: "c"}), 2)
		if want := x.orders.Partition(0).Records()[2].Time; got.time != want || want < began+1000 {
			x.t.Fatalf("the answer has the time %d, the source %d", got.time, want)
		}
		must(x.t, x.Compare(x.old, "orders", 0))
	})
}

// Rule M10.
func TestForwardedWriteIsAnsweredWhenTheMirrorHasIt(t *testing.T) {
	takeoverOptions{forward: true}.run(t, func(x *takeover) {
		p := x.orders.Partition(0)
		p.Withhold(true)
		time.AfterFunc(3*time.Second, func() { p.Withhold(false) })
		if got := x.expectStored(x.send(sent{"c", 7, 0}), 2); got.took < 2*time.Second {
			x.t.Fatalf("the answer came after %v", got.took)
		}
		p.Withhold(true)
		x.expectError(x.send(sent{"d", 7, 1}), kerr.RequestTimedOut)
		time.Sleep(time.Second)
		x.expectError(x.send(sent{value: "not in step"}), kerr.NotEnoughReplicas)
		p.Withhold(false)
		x.await("orders", api.MirrorStateMirroring)
		x.expectStored(x.send(sent{"d", 7, 1}), 3)
		x.expectValues(0, "a", "b", "c", "d")
	})
}

// Rule M10: the source stores the batch of an old leader after the next one has cut over.
func TestOldLeaderAnswersNoWriteAfterTheCutover(t *testing.T) {
	t.Run("open source", func(t *testing.T) { forwardAcrossACutover(t, false) })
	t.Run("closed source", func(t *testing.T) { forwardAcrossACutover(t, true) })
}

func forwardAcrossACutover(t *testing.T, closes bool) {
	takeoverOptions{nodes: 3, forward: true}.run(t, func(x *takeover) {
		cutOver := make(chan struct{})
		release := sync.OnceFunc(func() { close(cutOver) })
		defer release()
		x.onRequest(kmsg.Produce, func(kafkamodel.Call) kafkamodel.Action {
			<-cutOver
			return kafkamodel.Action{}
		})
		old := x.leader("orders", 0)
		x.do("promote", "topic=orders", fmt.Sprint("close_source=", closes))
		first := x.send(sent{"c", 7, 0})
		time.Sleep(time.Second / 4)
		x.isolate(old, x.r.Net.Cut)
		x.r.Eventually(time.Minute, "the cutover", func() error {
			var status api.Mirror
			err := x.Get(old%3+1, "/v1/mirrors/old", &status)
			if err == nil && (status.Topics[0].State != api.MirrorStatePromoted || status.Topics[0].Closing) {
				err = fmt.Errorf("%+v", status.Topics[0])
			}
			return err
		})
		release()
		if got := <-first; !kerr.IsRetriable(got.err) {
			x.t.Fatalf("the old leader answers %+v", got)
		}
		x.isolate(old, x.r.Net.Heal)
		if !closes {
			x.awaitOrders("the late write", func(got api.MirrorTopic) bool { return got.LateRecords == 1 })
		}
		x.expectValues(0, "a", "b")
		x.expectStored(x.send(sent{"c", 7, 0}), 2)
	})
}

// isolate changes the ways between one node and all others.
func (x *takeover) isolate(id int, change func(from string, addrs ...string)) {
	for _, other := range x.Running() {
		if other != id {
			change(x.Host(id), x.RaftAddr(other))
			change(x.Host(other), x.RaftAddr(id))
		}
	}
}

// Rule M12. The source would take any batch of a producer that it does not know.
func TestForwardedBatchesKeepTheirOrder(t *testing.T) {
	takeoverOptions{forward: true}.run(t, func(x *takeover) {
		x.onRequest(kmsg.Produce, func(kafkamodel.Call) kafkamodel.Action {
			x.old.Hook(nil)
			return kafkamodel.Action{Delay: 2 * time.Second}
		})
		first := x.send(sent{"c", 7, 0})
		time.Sleep(time.Second / 2)
		later := x.send(sent{"d", 7, 1}, sent{"e", 7, 2})
		x.expectStored(x.send(sent{"other", 8, 0}), 2) // it has another connection
		x.expectStored(first, 3)
		x.expectStored(later, 4)
		x.expectStored(later, 5)
	})
}

func TestForwardedBatchDoesNotOvertakeAFailedOne(t *testing.T) {
	takeoverOptions{forward: true}.run(t, func(x *takeover) {
		x.onRequest(kmsg.Produce, func(kafkamodel.Call) kafkamodel.Action {
			x.old.Hook(nil)
			return kafkamodel.Action{Delay: time.Second, DropRequest: true}
		})
		both := x.send(sent{"c", 7, 0}, sent{"d", 7, 1})
		x.expectError(both, kerr.RequestTimedOut)
		x.expectError(both, kerr.NotEnoughReplicas)
		x.expectError(x.send(sent{"e", 7, 2}), kerr.OutOfOrderSequenceNumber) // it was still on its way
		all := x.send(sent{"c", 7, 0}, sent{"d", 7, 1}, sent{"e", 7, 2})
		for offset := range int64(3) {
			x.expectStored(all, 2+offset)
		}
	})
}

// The source gets another leader while the first batch of a producer is on its way to the old one.
func TestForwardedBatchDoesNotOvertakeAtAnotherBroker(t *testing.T) {
	takeoverOptions{forward: true}.run(t, func(x *takeover) {
		x.onRequest(kmsg.Produce, func(kafkamodel.Call) kafkamodel.Action {
			x.old.Hook(nil)
			x.orders.Partition(0).MoveLeader(2)
			return kafkamodel.Action{Delay: 5 * time.Second}
		})
		first := x.send(sent{"c", 7, 0})
		time.Sleep(3 * time.Second)
		x.expectError(x.send(sent{"d", 7, 1}), kerr.NotEnoughReplicas)
		x.expectError(first, kerr.NotEnoughReplicas)
		both := x.send(sent{"c", 7, 0}, sent{"d", 7, 1})
		x.expectStored(both, 2)
		x.expectStored(both, 3)
	})
}

func TestErrorsOfTheSourceReachTheProducer(t *testing.T) {
	takeoverOptions{forward: true}.run(t, func(x *takeover) {
		for theirs, ours := range map[*kerr.Error]*kerr.Error{
			kerr.MessageTooLarge:              kerr.MessageTooLarge,
			kerr.OutOfOrderSequenceNumber:     kerr.OutOfOrderSequenceNumber,
			kerr.NotEnoughReplicasAfterAppend: kerr.NotEnoughReplicasAfterAppend,
			kerr.TopicAuthorizationFailed:     kerr.PolicyViolation,
			kerr.NotLeaderForPartition:        kerr.NotEnoughReplicas,
			kerr.UnknownTopicOrPartition:      kerr.NotEnoughReplicas,
		} {
			x.onRequest(kmsg.Produce, func(kafkamodel.Call) kafkamodel.Action {
				return kafkamodel.Action{Edit: func(resp kmsg.Response) {
					resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode = theirs.Code
				}}
			})
			x.expectError(x.send(sent{value: "c"}), ours)
		}
	})
}

// The source stores a forwarded batch, and its answer is lost. The client repeats the batch after the cutover.
func TestForwardedBatchIsRecognizedAfterTheCutover(t *testing.T) {
	takeoverOptions{forward: true}.run(t, func(x *takeover) {
		x.onRequest(kmsg.Produce,
			func(kafkamodel.Call) kafkamodel.Action { return kafkamodel.Action{DropAnswer: true} })
		x.expectError(x.send(sent{"c", 7, 0}), kerr.RequestTimedOut)
		x.promote()
		x.expectStored(x.send(sent{"c", 7, 0}), 2)
		x.expectValues(0, "a", "b", "c")
	})
}

func TestTransactionsAreNotForwarded(t *testing.T) {
	takeoverOptions{forward: true}.run(t, func(x *takeover) {
		client := x.Client(kgo.TransactionalID("billing"))
		must(x.t, client.BeginTransaction())
		err := client.ProduceSync(context.Background(), &kgo.Record{Topic: "orders"}).FirstErr()
		if !errors.Is(err, kerr.PolicyViolation) || x.orders.Partition(0).State().End != 2 {
			x.t.Fatalf("%v; the source has %+v", err, x.orders.Partition(0).State())
		}
	})
}

func (x *takeover) deleteRecords(before int64) (start int64, err error) {
	x.t.Helper()
	topics := []kmsg.DeleteRecordsRequestTopic{{
		Topic: "orders", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: before}},
	}}
	resp, err := x.Request(1, &kmsg.DeleteRecordsRequest{TimeoutMillis: 30_000, Topics: topics})
	must(x.t, err)
	p := resp.(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0]
	return p.LowWatermark, kerr.ErrorForCode(p.ErrorCode)
}

func TestDeleteRecordsIsForwarded(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		expect := func(before, want int64, wantErr error) {
			x.t.Helper()
			if start, err := x.deleteRecords(before); start != want || !errors.Is(err, wantErr) {
				x.t.Fatalf("the log start is %d (%v), want %d (%v)", start, err, want, wantErr)
			}
		}
		expect(1, -1, kerr.PolicyViolation)
		must(x.t, x.post("alter", nil, "forward=true"))
		time.Sleep(time.Second)
		expect(3, -1, kerr.OffsetOutOfRange)
		expect(1, 1, nil)
		x.awaitCopy(0)
		x.expectValues(0, "b")
		x.do("pause", "topic=orders") // now the source may have other records at these offsets
		expect(2, -1, kerr.PolicyViolation)
		x.do("resume", "topic=orders")
		x.promote()
		expect(2, 2, nil)
		if start := x.orders.Partition(0).State().Start; start != 1 {
			x.t.Fatalf("the source begins at %d", start)
		}
	})
}

func TestPromoteUnderForwardedLoad(t *testing.T) {
	takeoverOptions{nodes: 3, partitions: 2, forward: true}.run(t, func(x *takeover) {
		stop := x.startProducers(3, func() bool { return true })
		x.do("promote", "topic=orders")
		for range 3 {
			x.orders.Partition(1).AppendAs(kafkamodel.Producer{ID: 42}, "direct")
			time.Sleep(8 * time.Second)
			x.expectObstacles()
		}
		began := time.Now()
		x.await("orders", api.MirrorStatePromoted)
		if took := time.Since(began); took > 4*time.Second {
			x.t.Fatalf("the cutover came %v after the last direct write", 8*time.Second+took)
		}
		time.Sleep(time.Second)
		if slowest := stop(); slowest > time.Second {
			x.t.Fatalf("a write has taken %v", slowest)
		}
		time.Sleep(11 * time.Second)
		if got, err := x.topic("orders"); got.LateRecords != 0 || err != nil {
			x.t.Fatalf("%+v, %v", got, err)
		}
	})
}

// numberedProducer writes numbered records to both partitions of "orders", and does not wait for the answers.
type numberedProducer struct {
	name string

	mu      sync.Mutex
	values  [2][]string
	errs    []error
	slowest time.Duration
}

// run writes until stopped is true. It begins with the source, and restarts with the new cluster when moves is true.
func (p *numberedProducer) run(source, here *kgo.Client, moves, stopped func() bool) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	client := source
	for n := 0; !stopped() && ctx.Err() == nil; n++ {
		if client == source && moves() {
			_ = source.Flush(ctx) // each record gets the error
			client = here
		}
		value, began := fmt.Sprint(p.name, n), time.Now()
		p.values[n%2] = append(p.values[n%2], value)
		record := &kgo.Record{Topic: "orders", Partition: int32(n % 2), Value: []byte(value)}
		client.Produce(ctx, record, func(_ *kgo.Record, err error) {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.slowest = max(p.slowest, time.Since(began))
			if err != nil {
				p.errs = append(p.errs, err)
			}
		})
		time.Sleep(200 * time.Millisecond)
	}
	_ = client.Flush(ctx) // each record gets the error
}

// startProducers starts idempotent producers. The result stops them, checks that each record is here once and in its
// order, and returns the longest wait for an answer.
func (x *takeover) startProducers(n int, moves func() bool) (stop func() time.Duration) {
	var all []*numberedProducer
	var running sync.WaitGroup
	var stopped atomic.Bool
	opts := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0)}
	for i := range n {
		p := &numberedProducer{name: fmt.Sprintf("p%d-", i)}
		source, here := x.r.Client(x.old.Addrs(), opts...), x.Client(opts...)
		all = append(all, p)
		running.Go(func() { p.run(source, here, moves, stopped.Load) })
	}
	halt := func() {
		stopped.Store(true)
		running.Wait()
	}
	x.t.Cleanup(halt)
	return func() (slowest time.Duration) {
		x.t.Helper()
		halt()
		for partition := range int32(2) {
			values := x.values("orders", partition)
			for _, p := range all {
				ofOthers := func(value string) bool { return !strings.HasPrefix(value, p.name) }
				got := slices.DeleteFunc(slices.Clone(values), ofOthers)
				if want := p.values[partition]; !slices.Equal(got, want) || len(p.errs) > 0 {
					x.t.Fatalf("partition %d has\n%q, want\n%q\nerrors: %v", partition, got, want, p.errs)
				}
				slowest = max(slowest, p.slowest)
			}
		}
		return slowest
	}
}

func TestProducersMoveDuringCrashes(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			takeoverOptions{nodes: 3, partitions: 2, forward: seed%2 == 1}.run(t, func(x *takeover) {
				random := rand.New(rand.NewPCG(seed, 0))
				var moves atomic.Bool
				stop := x.startProducers(3, moves.Load)
				time.Sleep(2 * time.Second)
				x.do("promote", "topic=orders")
				time.AfterFunc(time.Duration(1000+random.IntN(5000))*time.Millisecond, func() { moves.Store(true) })
				for range 4 {
					time.Sleep(time.Duration(random.IntN(14_000)) * time.Millisecond)
					x.disturb(random)
				}
				x.await("orders", api.MirrorStatePromoted)
				time.Sleep(time.Second)
				stop()
			})
		})
	}
}

// disturb causes one fault, and repairs it.
func (x *takeover) disturb(random *rand.Rand) {
	x.t.Helper()
	ids, pause := []int{1 + random.IntN(3)}, time.Duration(random.IntN(5000))*time.Millisecond
	switch random.IntN(5) {
	case 0:
		x.orders.Partition(random.Int32N(2)).MoveLeader(1 + random.Int32N(2))
		return
	case 1:
		x.isolate(ids[0], x.r.Net.Hang)
		time.Sleep(2 * pause)
		x.isolate(ids[0], x.r.Net.Heal)
		return
	case 2:
		ids = x.Running()
	}
	x.Crash(ids...)
	time.Sleep(pause)
	x.Start(ids...)
	x.AwaitReady()
}
