//go:build long

package upgrade

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

const (
	moved  = "moved" // a topic with two partitions
	movers = "movers"
	// swift is a topic and a transactional id with many transactions, each right after the one before. So some of them
	// begin in the coordinator's log before the last one is settled. Older directories have no such topic.
	swift       = "swift"
	swiftNumber = 50
)

// TestFixtureOfTransactions writes a data directory with transactions in each state, or checks every one that is kept.
// They are apart from the others, whose commits are the releases.
func TestFixtureOfTransactions(t *testing.T) {
	if *write != "" {
		writeTransactions(t, filepath.Join("testdata", "transactions", *write+".tar.gz"))
	}
	kept, err := filepath.Glob("testdata/transactions/*.tar.gz")
	if err != nil || len(kept) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	for _, name := range kept {
		t.Run(filepath.Base(name), func(t *testing.T) { checkTransactions(t, name) })
	}
}

// begin returns a client with an open transaction that has one record in each partition.
func begin(ctx context.Context, t *testing.T, p *process, id string) *kgo.Client {
	t.Helper()
	cl := p.client(t, kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MaxVersions(kversion.V3_7_0())) // the epoch stays, so that another client can end the transaction
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	for partition := range int32(2) {
		if err := cl.ProduceSync(ctx,
			&kgo.Record{Topic: moved, Partition: partition, Value: []byte(id)}).FirstErr(); err != nil {
			t.Fatalf("%s: %v", id, err)
		}
	}
	return cl
}

// commitIn adds the consumer group's offset of partition 0 to a client's transaction.
func commitIn(ctx context.Context, t *testing.T, cl *kgo.Client, id string, offset int64) {
	t.Helper()
	producer, epoch, err := cl.ProducerID(ctx)
	if err != nil {
		t.Fatal(err)
	}
	add := kmsg.NewPtrAddOffsetsToTxnRequest()
	add.TransactionalID = id
	add.ProducerID = producer
	add.ProducerEpoch = epoch
	add.Group = movers
	added, err := add.RequestWith(ctx, cl)
	if err != nil || added.ErrorCode != 0 {
		t.Fatalf("add the group to %s: %v, %+v", id, err, added)
	}
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID = id
	req.ProducerID = producer
	req.ProducerEpoch = epoch
	req.Group = movers
	partition := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	partition.Offset = offset
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{
		{Topic: moved, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{partition}},
	}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("commit an offset in %s: %v, %+v", id, err, resp)
	}
}

// hurry commits the transactions of swift.
func hurry(ctx context.Context, t *testing.T, p *process) {
	t.Helper()
	cl := p.client(t, kgo.TransactionalID(swift), kgo.DefaultProduceTopic(swift), kgo.ProducerLinger(0))
	if _, err := kadm.NewClient(cl).CreateTopic(ctx, 1, 1, nil, swift); err != nil {
		t.Fatal(err)
	}
	for range swiftNumber {
		err := cl.BeginTransaction()
		if err == nil {
			err = cl.ProduceSync(ctx, &kgo.Record{Value: []byte(swift)}).FirstErr()
		}
		if err = errors.Join(err, cl.EndTransaction(ctx, kgo.TryCommit)); err != nil {
			t.Fatal(err)
		}
	}
}

// checkSwift reads the records of swift.
func checkSwift(ctx context.Context, t *testing.T, p *process) {
	t.Helper()
	cl := p.client(t, kgo.ConsumeTopics(swift), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if topics, err := kadm.NewClient(cl).ListTopics(ctx); err != nil || !topics.Has(swift) {
		return
	}
	for n := 0; n < swiftNumber; n += cl.PollFetches(ctx).NumRecords() {
		if ctx.Err() != nil {
			t.Fatalf("read %d of %d records of %s", n, swiftNumber, swift)
		}
	}
}

func writeTransactions(t *testing.T, name string) {
	dir := filepath.Join(t.TempDir(), "data")
	p := start(t, dir)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	plain := p.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	if _, err := kadm.NewClient(plain).CreateTopic(ctx, 2, 1, nil, moved); err != nil {
		t.Fatal(err)
	}
	hurry(ctx, t, p)
	for id, end := range map[string]kgo.TransactionEndTry{"committed": kgo.TryCommit, "aborted": kgo.TryAbort} {
		if err := begin(ctx, t, p, id).EndTransaction(ctx, end); err != nil {
			t.Fatal(err)
		}
	}
	decided := begin(ctx, t, p, "decided")
	commitIn(ctx, t, decided, "decided", 1)
	begin(ctx, t, p, "open")
	for i := range 300 { // the partitions write checkpoints, which have the open transactions
		if err := plain.ProduceSync(ctx,
			&kgo.Record{Topic: moved, Partition: int32(i % 2), Value: []byte("plain")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	pending := p.client(t, kgo.TransactionalID("pending"), kgo.TransactionTimeout(10*time.Minute),
		kgo.MaxVersions(kversion.V3_7_0()))
	commitIn(ctx, t, pending, "pending", 2)
	if err := decided.EndTransaction(ctx, kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	// it waits for the markers
	if _, _, err := p.client(t, kgo.TransactionalID("decided")).ProducerID(ctx); err != nil {
		t.Fatal(err)
	}
	p.Kill()
	forgetLast(t, dir, 1)
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := pack(dir, name); err != nil {
		t.Fatal(err)
	}
}

// forgetLast removes the last entry of a partition, the marker, and all that is behind it in the node's log, as if the
// node had crashed before (docs/internals/formats/raftlog.md).
func forgetLast(t *testing.T, dir string, partition int) {
	t.Helper()
	// the topic's id
	replicas, err := filepath.Glob(filepath.Join(dir, "replicas",
		fmt.Sprintf("%s-%d.*", strings.Repeat("?", 32), partition)))
	if err != nil || len(replicas) != 1 {
		t.Fatalf("replicas of partition %d: %v, %v", partition, replicas, err)
	}
	replica, err := strconv.ParseUint(strings.TrimPrefix(filepath.Ext(replicas[0]), "."), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(dir, "raftlog", "*.log"))
	if err != nil || len(files) == 0 {
		t.Fatalf("log: %v, %v", files, err)
	}
	newest := files[len(files)-1]
	b, err := os.ReadFile(newest)
	if err != nil {
		t.Fatal(err)
	}
	last := 0
	for at := 8192; at+80 <= len(b) && string(b[at:at+4]) == "FRM1"; {
		if entries := binary.BigEndian.Uint32(b[at+12:]); entries > 0 && binary.BigEndian.Uint64(b[at+48:]) == replica {
			last = at
		}
		at += (80 + int(binary.BigEndian.Uint32(b[at+4:])) + 7) / 8 * 8
	}
	if last == 0 {
		t.Fatalf("%s has no entry of replica %d: write the fixture again", newest, replica)
	}
	clear(b[last:])
	if err := os.WriteFile(newest, b, 0o644); err != nil {
		t.Fatal(err)
	}
}

// offset returns the consumer group's committed offset of partition 0, or UNSTABLE_OFFSET_COMMIT.
func offset(ctx context.Context, cl *kgo.Client) (int64, error) {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group, req.RequireStable = movers, true
	req.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: moved, Partitions: []int32{0}}}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return 0, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return 0, err
	}
	partition := resp.Topics[0].Partitions[0]
	return partition.Offset, kerr.ErrorForCode(partition.ErrorCode)
}

func waitForOffset(ctx context.Context, t *testing.T, p *process, want int64) {
	t.Helper()
	cl := p.client(t, kgo.MaxVersions(kversion.V3_7_0())) // a request has one consumer group
	for {
		got, err := offset(ctx, cl)
		if err == nil && got == want {
			return
		}
		select {
		case <-ctx.Done():
			t.Fatalf("the consumer group is at %d, %v; want %d", got, err, want)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func checkTransactions(t *testing.T, name string) {
	dir := filepath.Join(t.TempDir(), "data")
	if err := unpack(name, dir); err != nil {
		t.Fatal(err)
	}
	p := start(t, dir)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cl := p.client(t, kgo.MaxVersions(kversion.V3_7_0()))
	at, err := offset(ctx, cl)
	// the node still starts
	for kerr.IsRetriable(err) && !errors.Is(err, kerr.UnstableOffsetCommit) && ctx.Err() == nil {
		at, err = offset(ctx, cl)
	}
	if !errors.Is(err, kerr.UnstableOffsetCommit) {
		t.Errorf("an offset is pending, but the consumer group is at %d, %v", at, err)
	}
	for _, id := range []string{"open", "pending"} { // a new client aborts the open transaction of its id
		next := p.client(t, kgo.TransactionalID(id))
		if _, _, err := next.ProducerID(ctx); err != nil {
			t.Errorf("%s: %v", id, err)
		}
	}
	waitForOffset(ctx, t, p, 1)
	checkSwift(ctx, t, p)
	want := map[string]int{"committed": 2, "decided": 2, "plain": 300, "new": 2}
	if err := commitNew(ctx, t, p); err != nil {
		t.Fatal(err)
	}
	reader := p.client(t, kgo.ConsumeTopics(moved), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	got := map[string]int{}
	for got["new"] < 2 { // it is the last record of each partition
		fs := reader.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("read %v, want %v", got, want)
		}
		fs.EachRecord(func(r *kgo.Record) { got[string(r.Value)]++ })
	}
	if !maps.Equal(got, want) {
		t.Errorf("a read_committed consumer got %v, want %v", got, want)
	}
}

// commitNew commits a transaction in the old directory, with a client whose id is known there.
func commitNew(ctx context.Context, t *testing.T, p *process) error {
	cl := p.client(t, kgo.TransactionalID("decided"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err := cl.BeginTransaction(); err != nil {
		return err
	}
	for partition := range int32(2) {
		if err := cl.ProduceSync(ctx,
			&kgo.Record{Topic: moved, Partition: partition, Value: []byte("new")}).FirstErr(); err != nil {
			return fmt.Errorf("partition %d: %w", partition, err)
		}
	}
	return cl.EndTransaction(ctx, kgo.TryCommit)
}
