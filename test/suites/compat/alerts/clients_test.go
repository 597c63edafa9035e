//go:build long

package alerts

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// repeat calls f with a pause between the calls, until stop is called or the test ends.
func repeat(t *testing.T, pause time.Duration, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			f(ctx)
			time.Sleep(pause)
		}
	})

	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func produce(c *harness.Cluster, topic string, records int) {
	c.TB.Helper()
	_, err := c.CLIInput(strings.Repeat("record\n", records), "produce", topic)
	testkit.NoErr(c.TB, err)
}

// commit commits an offset in the first partitions of a topic.
func commit(t *testing.T, cl *kgo.Client, group, topic string, partitions int32, offset int64) {
	var offsets kadm.Offsets
	for p := range partitions {
		offsets.AddOffset(topic, p, offset, -1)
	}
	testkit.NoErr(t, kadm.NewClient(cl).CommitAllOffsets(t.Context(), group, offsets))
}

// createQueue creates a topic with ten records, and a share group of the same name.
func createQueue(c *harness.Cluster, name string) {
	c.CreateTopic(name, 1)
	produce(c, name, 10)
	c.Must("group", "reset", name, "--topic", name, "--create", "--share", "--to", "earliest")
}

// work runs a worker that answers each record of a queue in the same way.
func work(t *testing.T, c *harness.Cluster, queue string, answer kgo.AckStatus) {
	cl := c.Client(kgo.ShareGroup(queue), kgo.ConsumeTopics(queue))
	repeat(t, time.Second, func(ctx context.Context) {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { r.Ack(answer) })
	})
}

// ordinaryClients runs a producer, and consumers with default settings: franz-go with all three protocols, and
// librdkafka, which begins at the end. Both partitions have records of two days ago, and only one gets new ones.
func ordinaryClients(t *testing.T, c *harness.Cluster, p *prometheus) {
	client := func(id string, opts ...kgo.Opt) *kgo.Client {
		cl := testkit.Must(kgo.NewClient(append(opts, kgo.SeedBrokers(c.Bootstrap()...), kgo.ClientID(id),
			kgo.WithContext(t.Context()))...))
		t.Cleanup(cl.Close)
		return cl
	}

	c.CreateTopic("orders", 2)
	producer := client("shop", kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for i := range int32(10) {
		old := &kgo.Record{Topic: "orders", Partition: i % 2, Timestamp: time.Now().Add(-48 * time.Hour)}
		testkit.NoErr(t, producer.ProduceSync(t.Context(), old).FirstErr())
	}
	repeat(t, time.Second, func(ctx context.Context) { producer.Produce(ctx, &kgo.Record{Topic: "orders"}, nil) })

	orders := kgo.ConsumeTopics("orders")
	for _, cl := range []*kgo.Client{
		client("classic", orders, kgo.ConsumerGroup("classic")),
		client("consumer", orders, kgo.ConsumerGroup("consumer"), kgo.ServerSideBalancer()),
		client("share", orders, kgo.ShareGroup("share")),
	} {
		repeat(t, 100*time.Millisecond, func(ctx context.Context) { cl.PollFetches(ctx) })
	}

	// Without -E, kcat exits when it loses its connections.
	brokers := strings.Join(c.Bootstrap(), ",")
	spawn(t, exec.CommandContext(t.Context(), "kcat", "-E", "-b", brokers, "-G", "kcat", "orders"))

	awaitOrdinaryGroups(p)
}

// awaitOrdinaryGroups makes sure that the rules are not silent for a lack of series.
func awaitOrdinaryGroups(p *prometheus) {
	p.eventually("four groups report their lag", func() bool {
		return len(p.query(`chronik_group_consumer_lag_seconds{topic="orders"}`)) == 4
	})
}

func faultyApplications(t *testing.T) *prometheus {
	c := harness.Start(t, harness.Options{Nodes: 1})
	p := watch(t, c.Nodes())
	cl := c.Client()

	// A consumer that starts again and again.
	c.CreateTopic("events", 1)
	repeat(t, time.Second, func(context.Context) {
		member := testkit.Must(kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...), kgo.ConsumerGroup("crashing"),
			kgo.ConsumeTopics("events")))
		time.Sleep(3 * time.Second)
		member.Close()
	})

	// More partitions of groups than a node has series for.
	c.CreateTopic("wide", 51)
	for i := range 100 {
		commit(t, cl, fmt.Sprint("abandoned-", i), "wide", 51, 0)
	}

	c.CreateTopic("validated", 1, "confluent.value.schema.validation=true")
	if cl.ProduceSync(t.Context(), &kgo.Record{Topic: "validated", Value: []byte("no schema")}).FirstErr() == nil {
		t.Error("a record without a schema is stored")
	}

	createQueue(c, "blocked")
	c.Must("group", "alter", "blocked", "--config", "errors.deadletterqueue.topic.name=dlq.missing")
	work(t, c, "blocked", kgo.AckReject)

	createQueue(c, "emptied")
	c.Must("group", "alter", "emptied", "--config", "share.delivery.delay.ms=15m")
	work(t, c, "emptied", kgo.AckAccept)
	p.awaitFired("DeadLettersBlocked")
	c.Must("topic", "empty", "emptied")
	return p
}

func failingAccess(t *testing.T) *prometheus {
	c := harness.Start(t, harness.Options{Nodes: 1})
	addr, dir := c.Node(1).Kafka, filepath.Join(c.Dir, "certs")
	c.Must("cert", "ca", "--out", dir)
	c.Must("cert", "node", "--ca", dir, "--node-id", "1", "--kafka-addr", addr, "--days", "20", "--out", dir+"/node")
	testkit.NoErr(t, os.WriteFile(dir+"/user", []byte("admin:"+rand.Text()), 0o600))
	c.Set(1, "tls.ca="+dir+"/ca.crt", "tls.cert="+dir+"/node/node.crt", "tls.key="+dir+"/node/node.key",
		"kafka.security=sasl_plaintext", "auth.first_user="+dir+"/user", "admin.security=open", "raft.tls=off")
	restart(c, 1)
	crowded := harness.Start(t, harness.Options{Nodes: 1, Set: []string{"kafka.max_connections=50"}})
	p := watch(t, c.Nodes(), crowded.Nodes())

	testkit.NoErr(t, os.WriteFile(dir+"/ca.crt", []byte("half a file"), 0o600))

	// Five instances of an application have an outdated password.
	for range 5 {
		cl := c.Client(kgo.SASL(scram.Auth{User: "admin", Pass: "outdated"}.AsSha256Mechanism()))
		repeat(t, time.Second, func(ctx context.Context) { _ = cl.Ping(ctx) })
	}

	// An application never closes its connections.
	repeat(t, 200*time.Millisecond, func(ctx context.Context) {
		if conn, err := net.Dial("tcp", crowded.Node(1).Kafka); err == nil {
			context.AfterFunc(ctx, func() { _ = conn.Close() })
		}
	})
	return p
}
