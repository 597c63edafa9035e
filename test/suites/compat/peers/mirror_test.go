//go:build long

package peers

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness/apache"
)

// sole is a group of one replica, which applies each proposal at once.
type sole struct {
	partition.Replica
	sm    raftgroup.StateMachine
	index ident.Index
}

const soleTerm = 1_000_001

func (s *sole) IsLeader() bool { return true }

func (s *sole) Propose(data []byte, _ raftgroup.ProposeOptions, w raftgroup.Waiter) {
	s.index++
	res, err := s.sm.Apply([]raftgroup.Entry{{Index: s.index, Term: soleTerm, Data: data}})
	if err != nil {
		w.Applied(0, 0, nil, err)
		return
	}
	w.Applied(s.index, soleTerm, res[0], nil)
}

// fetched is an answer of Kafka, or one that is made of a partition's.
type fetched = kmsg.FetchResponseTopicPartition

func fetchFrom(t *testing.T, cl *kgo.Client, offset int64, isolation int8) fetched {
	t.Helper()
	part := kmsg.NewFetchRequestTopicPartition()
	part.FetchOffset, part.PartitionMaxBytes = offset, 3000
	req := kmsg.NewPtrFetchRequest()
	req.IsolationLevel = isolation
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	resp, err := req.RequestWith(t.Context(), cl.SeedBrokers()[0])
	testkit.NoErr(t, err)
	testkit.NoErr(t, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
	return resp.Topics[0].Partitions[0]
}

// readCommitted lets franz-go decode the answers from offset from to offset to.
func readCommitted(t *testing.T, from, to int64, fetch func(int64) fetched) map[int64]string {
	t.Helper()
	got := map[int64]string{}
	for from < to {
		answer := fetch(from)
		opts := kgo.ProcessFetchPartitionOpts{Offset: from, IsolationLevel: kgo.ReadCommitted()}
		part, next := kgo.ProcessFetchPartition(opts, &answer, kgo.DefaultDecompressor(), nil)
		if part.Err != nil || next <= from {
			t.Fatalf("the answer for offset %d leads to %d: %v", from, next, part.Err)
		}
		for _, r := range part.Records {
			got[r.Offset] = fmt.Sprint(string(r.Key), string(r.Value), r.Headers, r.Timestamp, r.LeaderEpoch)
		}
		from = next
	}
	return got
}

// writeRounds writes batches with each codec: plain ones, committed and aborted ones. Each has keys that stay, and keys
// that the next one supersedes.
func writeRounds(t *testing.T, addr string) {
	t.Helper()
	ctx := t.Context()
	for k, codec := range []kgo.CompressionCodec{
		kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(),
		kgo.Lz4Compression(), kgo.ZstdCompression(),
	} {
		opts := []kgo.Opt{kgo.SeedBrokers(addr), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(codec)}
		plain, err := kgo.NewClient(opts...)
		testkit.NoErr(t, err)
		t.Cleanup(plain.Close)
		txn, err := kgo.NewClient(append(opts, kgo.TransactionalID("copied"))...)
		testkit.NoErr(t, err)
		t.Cleanup(txn.Close)
		for round := range 9 {
			var batch []*kgo.Record
			for n := range 6 {
				r := kgo.KeyStringRecord(fmt.Sprint("again-", n), strings.Repeat(fmt.Sprint(k, round, n), 20))
				if (round+n)%4 == 0 && round < 7 {
					r.Key, r.Headers = fmt.Append(nil, "once-", k, round, n), []kgo.RecordHeader{{Key: "h"}}
				}
				batch = append(batch, r)
			}
			if round%3 == 0 {
				testkit.NoErr(t, plain.ProduceSync(ctx, batch...).FirstErr())
				continue
			}
			testkit.NoErr(t, txn.BeginTransaction())
			testkit.NoErr(t, txn.ProduceSync(ctx, batch...).FirstErr())
			testkit.NoErr(t, txn.EndTransaction(ctx, round%3 == 1))
		}
	}
}

// copyAll copies Kafka's partition from offset 0 on. It returns how many batches end with a missing record.
func copyAll(t *testing.T, cl *kgo.Client) (p *partition.Partition, cutShort int) {
	t.Helper()
	sm, err := partition.Opener{}.Open(vfs.NewCrashableMem(), "p", nil, nil)
	testkit.NoErr(t, err)
	t.Cleanup(func() { testkit.NoErr(t, sm.Close()) })
	sm.(raftgroup.RoleWatcher).RoleChanged(1, soleTerm, true)
	p = partition.New(&sole{sm: sm}, sm.(*partition.StateMachine))
	testkit.NoErr(t, p.BeginMirror(t.Context()))
	for from, end := int64(0), int64(1); from < end; {
		answer := fetchFrom(t, cl, from, 0)
		end = answer.HighWatermark
		f := partition.Fetched{From: from, Start: answer.LogStartOffset, Batches: answer.RecordBatches}
		from, err = p.Mirror(f, func(err error) { testkit.NoErr(t, err) })
		testkit.NoErr(t, err)
		if b, _, err := record.ParseBatch(f.Batches); err == nil && b.NumRecords() > 0 {
			var last int64
			testkit.NoErr(t, b.ForEach(func(r record.Record) error { last = r.Offset; return nil }))
			if last < b.LastOffset() {
				cutShort++
			}
		}
		if from == f.From {
			t.Fatalf("the copy does not get past offset %d of %d", from, end)
		}
	}
	return p, cutShort
}

// TestMirrorOfKafka gives a mirrored partition the answers of Apache Kafka, before and after its cleaner has run. A
// read_committed consumer gets the same records from both.
func TestMirrorOfKafka(t *testing.T) {
	addr := startKafkaWith(t, apache.Options{})
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.MaxVersions(kversion.V2_8_0()), kgo.DefaultProduceTopic(topic))
	testkit.NoErr(t, err)
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 6*patient)
	defer cancel()
	adm := kadm.NewClient(cl)
	_, err = adm.CreateTopic(ctx, 1, 1, nil, topic)
	testkit.NoErr(t, err)
	writeRounds(t, addr)
	compare := func() (records, cutShort int) {
		testkit.NoErr(t, cl.ProduceSync(ctx, kgo.KeyStringRecord("last", "one")).FirstErr())
		p, cutShort := copyAll(t, cl)
		end := min(p.LastStable(), fetchFrom(t, cl, 0, 1).LastStableOffset)
		want := readCommitted(t, 0, end, func(offset int64) fetched { return fetchFrom(t, cl, offset, 1) })
		got := readCommitted(t, 0, end, func(offset int64) (answer fetched) {
			res, err := p.ReadCommitted(offset, 3000)
			testkit.NoErr(t, err)
			answer.RecordBatches = res.Data
			for _, a := range res.Aborted {
				answer.AbortedTransactions = append(answer.AbortedTransactions,
					kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: a.ProducerID, FirstOffset: a.First})
			}
			return answer
		})
		if !maps.Equal(got, want) {
			t.Fatalf("the copy has %d records, Kafka %d:\n%v\n%v", len(got), len(want), got, want)
		}
		t.Logf("%d records of %d offsets; %d answers begin with a batch that lacks its last record", len(got), end,
			cutShort)
		return len(got), cutShort
	}
	before, _ := compare()
	cleanAll(ctx, t, adm, cl)
	if after, cutShort := compare(); before < 170 || after > before/2 || cutShort == 0 {
		t.Errorf("%d records before the cleaner, %d after; %d batches lack their last one", before, after, cutShort)
	}
}

// cleanAll makes Kafka compact the topic once. Its first batch shows when the cleaner has run.
func cleanAll(ctx context.Context, t *testing.T, adm *kadm.Client, cl *kgo.Client) {
	t.Helper()
	first := string(fetchFrom(t, cl, 0, 0).RecordBatches)
	_, err := adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{
		{Name: "cleanup.policy", Value: new("compact")},
		{Name: "segment.ms", Value: new("1000")},
		{Name: "min.cleanable.dirty.ratio", Value: new("0.5")},
	}, topic)
	testkit.NoErr(t, err)
	for string(fetchFrom(t, cl, 0, 0).RecordBatches) == first {
		time.Sleep(time.Second) // segment.ms: the next record begins a segment, and Kafka may clean those before
		testkit.NoErr(t, cl.ProduceSync(ctx, kgo.KeyStringRecord("roll", "now")).FirstErr())
	}
}
