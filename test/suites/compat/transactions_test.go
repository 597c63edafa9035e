//go:build long

package compat

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/harness"
)

// TestTransactions: three producers write transactions over two partitions and abort every third one. Each client
// with read_committed gets the committed records, one with read_uncommitted all. So it is after a node has lost its
// data.
func TestTransactions(t *testing.T) {
	c := harness.Start(t, harness.Options{})
	c.CreateTopic("moves", 2)
	all, committed := writeTransactions(t, c, 3, 30)
	check := func(name string, got, want []string) {
		t.Helper()
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%s: %d records, want %d", name, len(got), len(want))
		}
	}
	read := func() {
		t.Helper()
		for isolation, want := range map[string][]string{"read_committed": committed, "read_uncommitted": all} {
			out, err := c.CLI("consume", "moves", "--from-beginning", "--exit-at-end", "--isolation", isolation)
			if err != nil {
				t.Fatal(err)
			}
			check("franz-go, "+isolation, strings.Fields(out), want)
		}
		check("sarama", saramaReads(t, c, sarama.V2_8_0_0, sarama.ReadCommitted, len(committed)), committed)
		check("sarama with old requests", saramaReads(t, c, sarama.V0_10_0_0, sarama.ReadUncommitted, len(all)), all)
	}
	read()
	node, _, err := c.Leader("moves-0")
	if err != nil {
		t.Fatal(err)
	}
	c.Kill(node)
	c.Wipe(node)
	c.Restart(node)
	c.Eventually(time.Minute, "the node leads again", func() error {
		leader, _, err := c.Leader("moves-0")
		if err == nil && leader != node {
			err = fmt.Errorf("node %d leads", leader)
		}
		return err
	})
	read()
}

// writeTransactions returns the sorted values of all records, and of the committed ones.
func writeTransactions(t *testing.T, c *harness.Cluster, producers, rounds int) (all, committed []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	values := map[string]bool{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for id := range producers {
		wg.Go(func() {
			cl := c.Client(kgo.TransactionalID(fmt.Sprint("mover-", id)), kgo.DefaultProduceTopic("moves"))
			defer cl.Close()
			for round := range rounds {
				if err := cl.BeginTransaction(); err != nil {
					t.Error(err)
					return
				}
				commit := (round+id)%3 != 0
				for k := range 5 {
					v := fmt.Sprintf("%d/%d/%d", id, round, k)
					mu.Lock()
					values[v] = commit
					mu.Unlock()
					cl.Produce(ctx, &kgo.Record{Key: []byte(v), Value: []byte(v)}, func(_ *kgo.Record, err error) {
						if err != nil {
							t.Errorf("produce: %v", err)
						}
					})
				}
				if err := cl.Flush(ctx); err != nil {
					t.Error(err)
				}
				if err := cl.EndTransaction(ctx, kgo.TransactionEndTry(commit)); err != nil {
					t.Errorf("end of transaction %d of %d: %v", round, id, err)
					return
				}
			}
		})
	}
	wg.Wait()
	all = slices.Sorted(maps.Keys(values))
	return all, slices.DeleteFunc(slices.Clone(all), func(v string) bool { return !values[v] })
}

// saramaReads returns the values that sarama reads until it has n of them, and for a moment longer.
func saramaReads(
	t *testing.T, c *harness.Cluster, version sarama.KafkaVersion, level sarama.IsolationLevel, n int,
) []string {
	t.Helper()
	conf := sarama.NewConfig()
	conf.Version, conf.Consumer.IsolationLevel = version, level
	consumer, err := sarama.NewConsumer(c.Bootstrap(), conf)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = consumer.Close() }()
	got := make(chan string, 10*n)
	done := make(chan struct{})
	var wg sync.WaitGroup
	for p := range int32(2) {
		pc, err := consumer.ConsumePartition("moves", p, sarama.OffsetOldest)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = pc.Close() }()
		wg.Go(func() {
			for {
				select {
				case m := <-pc.Messages():
					if m != nil {
						got <- string(m.Value)
					}
				case <-done:
					return
				}
			}
		})
	}
	var values []string
	wait := time.NewTimer(time.Minute)
	for waiting := true; waiting; {
		select {
		case v := <-got:
			if values = append(values, v); len(values) == n {
				wait.Reset(time.Second)
			}
		case <-wait.C:
			waiting = false
		}
	}
	close(done)
	wg.Wait()
	return values
}
