//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	oneRecord  = "one record at a time"
	atFullLoad = "4 producers, transactions of 100 ms"
)

// transactions measures the same load with and without transactions.
func transactions(ctx context.Context, b *bench, p peer) error {
	if !b.wants(oneRecord) && !b.wants(atFullLoad) {
		return nil
	}
	if p.name() == "nats" {
		b.skip(p, "transactions", "it has none")
		return nil
	}
	return b.with(ctx, p, 3, func(c *cluster) error {
		if err := createTxnTopics(ctx, c.seeds()...); err != nil {
			return err
		}
		if _, err := measureTxns(ctx, b.warm/4, c.seeds()...); err != nil {
			return err
		}
		r, err := measureTxns(ctx, b.length, c.seeds()...)
		if err != nil {
			return err
		}
		b.note(p, oneRecord, "p50 without transactions", "ms", r.Alone.Seconds()*1000)
		b.note(p, oneRecord, "p50 of a transaction", "ms", r.InTxn.Seconds()*1000)
		b.note(p, atFullLoad, "records without transactions", "1/s", r.Rate)
		b.note(p, atFullLoad, "records in transactions", "1/s", r.RateWithTxns)
		return nil
	})
}

// transactionsOf measures a running cluster of any kind, and prints the medians of the rounds as a Markdown table.
func (b *bench) transactionsOf(ctx context.Context, addr string) error {
	if err := createTxnTopics(ctx, addr); err != nil {
		return err
	}
	var alone, inTxn, slower, rate, txnRate, share []float64
	for round := range b.rounds + 1 {
		r, err := measureTxns(ctx, b.length, addr)
		if err != nil {
			return err
		}
		if round == 0 { // the warm-up
			continue
		}
		alone, inTxn = append(alone, r.Alone.Seconds()*1000), append(inTxn, r.InTxn.Seconds()*1000)
		rate, txnRate = append(rate, r.Rate), append(txnRate, r.RateWithTxns)
		slower, share = append(slower, float64(r.InTxn)/float64(r.Alone)), append(share, r.RateWithTxns/r.Rate)
	}
	fmt.Println("| | without | in transactions | ratio |\n|---|---:|---:|---:|")
	fmt.Printf("| p50, %s | %.2f ms | %.2f ms | %.2f |\n", oneRecord, median(alone), median(inTxn), median(slower))
	fmt.Printf("| %s | %.0f/s | %.0f/s | %.2f |\n", atFullLoad, median(rate), median(txnRate), median(share))
	return nil
}

const (
	// txnProducers is the number of producers that write at the same time when the records per second are measured.
	txnProducers = 4
	// txnLength is the duration of their transactions.
	txnLength = 100 * time.Millisecond

	// txnBuffered is how many records a producer holds. A transaction ends only after its buffered records are written.
	// With the client's default of 50,000, this takes a second.
	txnBuffered = 2_500

	txnSingle = "bench-txn-single" // one partition
	txnMany   = "bench-txn-many"   // twelve
)

// createTxnTopics waits for the cluster and creates the topics unless they exist.
func createTxnTopics(ctx context.Context, seeds ...string) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(seeds...))
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for topic, partitions := range map[string]int32{txnSingle: 1, txnMany: 12} {
		for {
			_, err := kadm.NewClient(cl).CreateTopic(ctx, partitions, -1, nil, topic)
			if err == nil || errors.Is(err, kerr.TopicAlreadyExists) {
				break
			}
			if ctx.Err() != nil {
				return fmt.Errorf("topic %s: %w", topic, err)
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
	return nil
}

// txnResult has the values with and without transactions.
type txnResult struct {
	Alone, InTxn       time.Duration // median time of a record alone, and of a transaction with one record
	Rate, RateWithTxns float64       // records per second
}

// measureTxns takes four times length. The topics exist.
func measureTxns(ctx context.Context, length time.Duration, seeds ...string) (r txnResult, err error) {
	if r.Alone, err = txnLatency(ctx, seeds, length, false); err != nil {
		return r, err
	}
	if r.InTxn, err = txnLatency(ctx, seeds, length, true); err != nil {
		return r, err
	}
	if r.Rate, err = txnThroughput(ctx, seeds, length, false); err != nil {
		return r, err
	}
	r.RateWithTxns, err = txnThroughput(ctx, seeds, length, true)
	return r, err
}

// txnClient returns a producer; inTxn: a transactional one.
func txnClient(seeds []string, topic, id string, inTxn bool, opts ...kgo.Opt) (*kgo.Client, error) {
	opts = append(opts, kgo.SeedBrokers(seeds...), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	if inTxn {
		opts = append(opts, kgo.TransactionalID(id))
	}
	return kgo.NewClient(opts...)
}

// txnLatency returns the median time of one record, or of a transaction with one record.
func txnLatency(ctx context.Context, seeds []string, length time.Duration, inTxn bool) (time.Duration, error) {
	cl, err := txnClient(seeds, txnSingle, "bench-latency", inTxn, kgo.ProducerLinger(0))
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	var took []time.Duration
	for end := time.Now().Add(length); time.Now().Before(end); {
		began := time.Now()
		if inTxn {
			if err := cl.BeginTransaction(); err != nil {
				return 0, err
			}
		}
		if err := cl.ProduceSync(ctx, &kgo.Record{Value: make([]byte, 1024)}).FirstErr(); err != nil {
			return 0, err
		}
		if inTxn {
			if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
				return 0, err
			}
		}
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	return took[len(took)/2], nil
}

// txnThroughput returns the acknowledged records per second of several Producers.
func txnThroughput(ctx context.Context, seeds []string, length time.Duration, inTxn bool) (float64, error) {
	var wg sync.WaitGroup
	var records atomic.Int64
	errs := make([]error, txnProducers)
	began := time.Now()
	for i := range txnProducers {
		wg.Go(func() { errs[i] = txnLoad(ctx, seeds, fmt.Sprint("bench-", i), began.Add(length), inTxn, &records) })
	}
	time.Sleep(time.Until(began.Add(length)))
	// without the end, when fewer and fewer producers write
	rate := float64(records.Load()) / time.Since(began).Seconds()
	wg.Wait()
	return rate, errors.Join(errs...)
}

func txnLoad(ctx context.Context, seeds []string, id string, end time.Time, inTxn bool, records *atomic.Int64) error {
	cl, err := txnClient(seeds, txnMany, id, inTxn, kgo.ProducerLinger(5*time.Millisecond),
		kgo.ProducerBatchMaxBytes(256<<10), kgo.MaxBufferedRecords(txnBuffered))
	if err != nil {
		return err
	}
	defer cl.Close()
	value := []byte(strings.Repeat("x", 1024))
	for time.Now().Before(end) {
		if inTxn {
			if err := cl.BeginTransaction(); err != nil {
				return err
			}
		}
		var failed atomic.Pointer[error]
		for until := time.Now().Add(txnLength); time.Now().Before(until); {
			cl.Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
				if err != nil {
					failed.Store(&err)
					return
				}
				records.Add(1)
			})
		}
		if !inTxn {
			continue
		}
		if err := cl.Flush(ctx); err != nil {
			return err
		}
		if err := failed.Load(); err != nil {
			return *err
		}
		if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
			return err
		}
	}
	return cl.Flush(ctx)
}
