//go:build long

package clients

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"chronik/test/lib/harness"
)

// producer is a transactional client that sends single requests, right or wrong.
type producer struct {
	t     *testing.T
	cl    *kgo.Client
	name  string
	id    int64
	epoch int16
}

func initialize(t *testing.T, cl *kgo.Client, name string, timeout time.Duration) (producer, error) {
	t.Helper()
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &name, int32(timeout.Milliseconds())
	resp, err := req.RequestWith(t.Context(), cl)
	if err != nil {
		t.Fatal(err)
	}
	return producer{t, cl, name, resp.ProducerID, resp.ProducerEpoch}, kerr.ErrorForCode(resp.ErrorCode)
}

// add adds partitions of a topic, and returns the error of each.
func (p producer) add(topic string, partitions ...int32) map[int32]error {
	p.t.Helper()
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = p.name, p.id, p.epoch
	req.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: partitions}}
	resp, err := req.RequestWith(p.t.Context(), p.cl)
	if err != nil {
		p.t.Fatal(err)
	}
	errs := map[int32]error{}
	for _, topic := range resp.Topics {
		for _, partition := range topic.Partitions {
			errs[partition.Partition] = kerr.ErrorForCode(partition.ErrorCode)
		}
	}
	return errs
}

func (p producer) end(commit bool) error {
	p.t.Helper()
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID = p.name
	req.ProducerID = p.id
	req.ProducerEpoch = p.epoch
	req.Commit = commit
	resp, err := req.RequestWith(p.t.Context(), p.cl)
	if err != nil {
		p.t.Fatal(err)
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

// commit commits an offset in the transaction.
func (p producer) commit(group, metadata string, generation int32) error {
	p.t.Helper()
	add := kmsg.NewPtrAddOffsetsToTxnRequest()
	add.TransactionalID = p.name
	add.ProducerID = p.id
	add.ProducerEpoch = p.epoch
	add.Group = group
	added, err := add.RequestWith(p.t.Context(), p.cl)
	if err != nil {
		p.t.Fatal(err)
	}
	if added.ErrorCode != 0 {
		return kerr.ErrorForCode(added.ErrorCode)
	}
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID = p.name
	req.ProducerID = p.id
	req.ProducerEpoch = p.epoch
	req.Group = group
	req.Generation = generation
	partition := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	partition.Offset, partition.Metadata = 7, &metadata
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{
		{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{partition}},
	}
	resp, err := req.RequestWith(p.t.Context(), p.cl)
	if err != nil {
		p.t.Fatal(err)
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// TestBadTransactions sends wrong requests of transactional clients. They get Kafka's errors, and change nothing.
func TestBadTransactions(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{})
	c.CreateTopic("t", 2)
	cl := c.Client(kgo.MaxVersions(kversion.V3_7_0()))
	expect := func(what string, got, want error) {
		t.Helper()
		if !errors.Is(got, want) {
			t.Errorf("%s: got %v, want %v", what, got, want)
		}
	}
	begin := func(name string) producer {
		t.Helper()
		p, err := initialize(t, cl, name, time.Minute)
		expect("init "+name[:min(len(name), 10)], err, nil)
		return p
	}
	for what, timeout := range map[string]time.Duration{
		"no timeout": 0, "a negative timeout": -time.Second, "a timeout of a week": 7 * 24 * time.Hour,
	} {
		_, err := initialize(t, cl, "timeout", timeout)
		expect(what, err, kerr.InvalidTransactionTimeout)
	}
	_, err := initialize(t, cl, "", time.Minute)
	expect("an empty id", err, kerr.InvalidRequest)

	long := begin(strings.Repeat("x", 1<<15-1))
	expect("a long id", long.add("t", 0)[0], nil)
	expect("the end of a long id", long.end(true), nil)

	old := begin("twice")
	p := begin("twice")
	expect("an old instance adds a partition", old.add("t", 0)[0], kerr.ProducerFenced)
	expect("an old instance commits", old.end(true), kerr.ProducerFenced)
	expect("a commit of nothing", p.end(true), kerr.InvalidTxnState)
	newer, other, unknown := p, p, p
	newer.epoch++
	other.id += 1000
	unknown.name = "unknown"
	expect("an epoch that nobody has", newer.end(true), kerr.InvalidProducerIDMapping) // as after disks were put back
	expect("another producer id", other.end(true), kerr.InvalidProducerIDMapping)
	expect("an unknown id", unknown.end(true), kerr.InvalidProducerIDMapping)

	errs := p.add("t", 0, 9)
	expect("an unknown partition", errs[9], kerr.UnknownTopicOrPartition)
	expect("a partition beside an unknown one", errs[0], kerr.OperationNotAttempted)
	expect("a commit after a refused partition", p.end(true), kerr.InvalidTxnState)

	expect("large metadata", p.commit("g", strings.Repeat("m", 1<<15-1), -1), kerr.OffsetMetadataTooLarge)
	expect("a generation of an unknown group", p.commit("g", "", 3), kerr.IllegalGeneration)
	expect("an unknown group", p.commit("g", "", -1), nil)
	expect("an abort", p.end(false), nil)
	expect("the abort again", p.end(false), nil)
	expect("a commit after the abort", p.end(true), kerr.InvalidTxnState)
	offsets, err := kadm.NewClient(cl).FetchOffsets(t.Context(), "g")
	if o, ok := offsets.Lookup("t", 0); err != nil || (ok && o.At >= 0) {
		t.Errorf("the aborted offset is committed: %v, %v", o, err)
	}
}

// TestDeletedInTransaction deletes a topic in the middle of a transaction and creates it again. The transaction ends,
// the new topic stays empty, and the client goes on.
func TestDeletedInTransaction(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{})
	c.CreateTopic("gone", 1)
	c.CreateTopic("kept", 1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cl := c.Client(kgo.TransactionalID("deleted"))
	adm := kadm.NewClient(c.Client())
	transact := func(topics ...string) {
		t.Helper()
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		for _, topic := range topics {
			if err := cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("v")}).FirstErr(); err != nil {
				t.Fatalf("produce to %s: %v", topic, err)
			}
		}
	}
	transact("gone", "kept")
	if _, err := adm.DeleteTopic(ctx, "gone"); err != nil {
		t.Fatal(err)
	}
	c.CreateTopic("gone", 1)
	if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
		t.Fatalf("commit after a topic was deleted: %v", err)
	}
	transact("kept")
	if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
		t.Fatalf("the next transaction: %v", err)
	}
	c.Eventually(30*time.Second, "both transactions have ended", func() error {
		stable, err := adm.ListCommittedOffsets(ctx, "gone", "kept")
		if err != nil {
			return err
		}
		gone, _ := stable.Lookup("gone", 0)
		kept, _ := stable.Lookup("kept", 0)
		if gone.Offset != 0 || kept.Offset != 4 { // two records and two markers
			return fmt.Errorf("last stable offsets: gone %d, kept %d", gone.Offset, kept.Offset)
		}
		return nil
	})
}
