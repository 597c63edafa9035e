package broker

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/storage/record"
)

// produceAs sends one record of a producer with a given id and sequence.
func produceAs(t *testing.T, cl *kgo.Client, topic string, id int64, seq int32) (offset int64, err error) {
	t.Helper()
	var b record.Builder
	b.SetProducer(id, 0, seq)
	b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("v")})
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 5000
	rt, rp := kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
	rt.Topic, rp.Records = topic, batch
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	resp, err := cl.Broker(1).Request(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	got := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	return got.BaseOffset, kerr.ErrorForCode(got.ErrorCode)
}

// TestTopicMadeAnewKeepsItsProducers: a producer continues when its topic is deleted and created again. The client
// does not notice that, and librdkafka's producer fails permanently if the next record is refused.
func TestTopicMadeAnewKeepsItsProducers(t *testing.T) {
	cfg := testConfig(t, nil)
	standalone(t, cfg, vfs.NewCrashableMem())
	cl := client(t, cfg, kgo.MaxVersions(kversion.V3_9_0())) // topics by name
	adm := kadm.NewClient(cl)
	init, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(t.Context(), cl)
	if err != nil {
		t.Fatal(err)
	}
	seq := int32(0)
	for range 2 {
		if _, err := adm.CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
			t.Fatal(err)
		}
		for want := range int64(3) {
			eventually(t, "the topic has a leader", func() error {
				at, err := produceAs(t, cl, "t", init.ProducerID, seq)
				if err == nil && at != want {
					t.Fatalf("sequence %d has offset %d, want %d", seq, at, want)
				}
				if err != nil && !errors.Is(err, kerr.NotLeaderForPartition) &&
					!errors.Is(err, kerr.UnknownTopicOrPartition) {
					t.Fatalf("sequence %d: %v", seq, err)
				}
				return err
			})
			seq++
		}
		if _, err := adm.DeleteTopic(t.Context(), "t"); err != nil {
			t.Fatal(err)
		}
	}
}

// TestRestartedNodeTakesOlderProducers: after a restart, a node does not know which producers wrote to an earlier topic
// of the same name. It takes all that existed before, also if a release up to 0.4 created the topic.
func TestRestartedNodeTakesOlderProducers(t *testing.T) {
	cfg, fs := testConfig(t, nil), vfs.NewCrashableMem()
	b, err := Start(t.Context(), Options{Config: cfg, Log: slog.New(slog.DiscardHandler), Version: "test", FS: fs})
	if err != nil {
		t.Fatal(err)
	}
	cl := client(t, cfg, kgo.MaxVersions(kversion.V3_9_0()))
	if _, err := kadm.NewClient(cl).CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	init, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(t.Context(), cl)
	if err != nil {
		t.Fatal(err)
	}
	crashed := fs.CrashClone(vfs.CrashCloneCfg{}) // it must read the newest metadata from its log
	b.Stop()
	if err := b.Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	standalone(t, cfg, crashed)
	eventually(t, "the producer goes on", func() error {
		_, err := produceAs(t, cl, "t", init.ProducerID, 41)
		if errors.Is(err, kerr.OutOfOrderSequenceNumber) {
			t.Fatal(err)
		}
		return err
	})
}

// TestClustersHaveTheirOwnProducers: no two clusters give out the same producer ids (rule M13 in package partition). A
// new producer begins at sequence 0, and one of another cluster goes on at any.
func TestClustersHaveTheirOwnProducers(t *testing.T) {
	cfg := testConfig(t, nil)
	standalone(t, cfg, vfs.NewCrashableMem())
	cl := client(t, cfg, kgo.MaxVersions(kversion.V3_9_0())) // topics by name
	adm := kadm.NewClient(cl)
	_, err := adm.CreateTopic(t.Context(), 1, 1, nil, "t")
	cluster, metaErr := adm.Metadata(t.Context())
	if err = errors.Join(err, metaErr); err != nil {
		t.Fatal(err)
	}
	eventually(t, "a producer of Kafka goes on", func() error { _, err := produceAs(t, cl, "t", 7, 40); return err })
	from, to := metadata.ProducerRange(cluster.Cluster)
	for range 2 { // the first id of a block, and another one
		init, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(t.Context(), cl)
		if err != nil || init.ProducerID < from || init.ProducerID >= to {
			t.Fatalf("%+v, the cluster has the ids from %d to %d: %v", init, from, to, err)
		}
		if _, err := produceAs(t, cl, "t", init.ProducerID, 1); !errors.Is(err, kerr.OutOfOrderSequenceNumber) {
			t.Errorf("the second batch of a new producer comes first: %v", err)
		}
	}
	if _, err := produceAs(t, cl, "t", to, 40); err != nil {
		t.Errorf("a producer of a higher range: %v", err)
	}
}
