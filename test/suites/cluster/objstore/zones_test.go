//go:build long

package objstore

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

const zonePartitions = 6

// zoneNodes has the nodes of each zone. The lowest five, which found the metadata group, are in only two of them.
var zoneNodes = [][]int{{1, 2, 3}, {4, 5, 6}, {7, 8, 9}}

// TestEachZoneIsLost kills each zone of nine nodes in turn, and again after a restore. No command repairs anything.
func TestEachZoneIsLost(t *testing.T) {
	url := "file://" + filepath.Join(t.TempDir(), "store")
	c := harness.Start(t, harness.Options{
		Nodes: 9, Set: []string{"object_store.url=" + url, "raftlog.file_bytes=4MiB"},
		SetFor: func(id int) []string { return []string{fmt.Sprint("node.rack=zone-", (id-1)/3)} },
	})
	c.CreateTopic("orders", zonePartitions)
	load := &zoneLoad{t: t, c: c, read: map[string]bool{}}
	before := load.loseEachZone()

	c.Must("backup", "now")
	c.KillAll()
	for _, id := range slices.Concat(zoneNodes...) {
		c.Wipe(id)
	}
	c.Must("backup", "restore", "--from", url, "--node-id", "1", "--data-dir", c.Node(1).Dir)
	for _, id := range slices.Concat(zoneNodes...) {
		c.Restart(id)
	}
	if after := load.loseEachZone(); !slices.EqualFunc(before, after, slices.Equal) {
		t.Errorf("the replicas were on %v, and are on %v after the restore", before, after)
	}
}

// zoneLoad is a producer, a transactional producer, a member of a consumer group and an administrator.
type zoneLoad struct {
	t                     *testing.T
	c                     *harness.Cluster
	producer, txn, member *kgo.Client
	rounds                int
	read                  map[string]bool
}

// loseEachZone uses the same clients throughout. It returns the nodes of each partition of the topic.
func (l *zoneLoad) loseEachZone() [][]int32 {
	l.awaitSpread()
	toOrders := []kgo.Opt{
		kgo.DefaultProduceTopic("orders"), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.Dialer(dialRetriably),
	}
	l.producer = l.c.Client(toOrders...)
	l.txn = l.c.Client(append(toOrders, kgo.TransactionalID("writer"), kgo.TransactionTimeout(2*time.Minute))...)
	l.member = l.c.Client(kgo.ConsumerGroup("readers"), kgo.ConsumeTopics("orders"), kgo.InstanceID("reader"),
		kgo.DisableAutoCommit(), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(200*time.Millisecond),
		kgo.Dialer(dialRetriably))
	defer l.producer.Close()
	defer l.txn.Close()
	defer l.member.Close()
	l.round(nil)

	for i, zone := range zoneNodes {
		l.awaitSpread()
		l.c.Must("cluster", "may-stop", "--zone", fmt.Sprint("zone-", i), "--wait", "30s")
		var status api.Health
		if l.c.MustJSON(&status, "status"); status.Survival == nil || !status.Survival.AnyZone {
			l.t.Errorf("the cluster would not survive the loss of a zone: %+v", status.Survival)
		}
		l.round(zone)
		for _, id := range zone {
			l.c.Restart(id)
		}
	}
	return l.awaitSpread()
}

// dialRetriably lets franz-go retry after a refused connection. Without it, a request to a coordinator fails when two
// consecutive FindCoordinator requests go to dead nodes. The client chooses these nodes, so no broker can prevent that.
// The limit of 20 retries stays, so a cluster that names a dead coordinator for a second still fails the test.
func dialRetriably(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: 2 * time.Second}).DialContext(ctx, network, addr)
	if errors.Is(err, syscall.ECONNREFUSED) {
		err = &net.OpError{Op: "dial", Net: network, Err: fmt.Errorf("%s refuses: %w", addr, net.ErrClosed)}
	}
	return conn, err
}

// round has each client do its work once, in each partition. The nodes die while a transaction is open.
func (l *zoneLoad) round(dying []int) {
	ctx, cancel := context.WithTimeout(l.t.Context(), 2*time.Minute)
	defer cancel()
	l.rounds++
	var written []string
	write := func(cl *kgo.Client) {
		var records []*kgo.Record
		for p := range int32(zonePartitions) {
			written = append(written, fmt.Sprint(l.rounds, "-", len(written)))
			records = append(records, &kgo.Record{Partition: p, Value: []byte(written[len(written)-1])})
		}
		testkit.NoErr(l.t, cl.ProduceSync(ctx, records...).FirstErr())
	}
	testkit.NoErr(l.t, l.txn.BeginTransaction())
	write(l.txn)
	for _, id := range dying {
		l.c.Kill(id)
	}
	write(l.producer)
	write(l.txn)
	testkit.NoErr(l.t, l.txn.EndTransaction(ctx, kgo.TryCommit))

	for slices.ContainsFunc(written, func(value string) bool { return !l.read[value] }) {
		l.member.PollFetches(ctx).EachRecord(func(r *kgo.Record) { l.read[string(r.Value)] = true })
		testkit.NoErr(l.t, ctx.Err())
	}
	testkit.NoErr(l.t, l.member.CommitUncommittedOffsets(ctx))

	// The topic is deleted again, because it has no replica in the lost zone. A request that meets the election of the
	// metadata's leader has an unknown outcome.
	adm, topic := kadm.NewClient(l.producer), fmt.Sprint("round-", l.rounds)
	l.c.Eventually(10*time.Second, "a topic is created", func() error {
		if _, err := adm.CreateTopic(ctx, 1, 3, nil, topic); !errors.Is(err, kerr.TopicAlreadyExists) {
			return err
		}
		return nil
	})
	testkit.Must(adm.DeleteTopic(ctx, topic))
}

// awaitSpread waits until the cluster is healthy, nothing moves, and each group has voters in all zones. It returns the
// nodes of each partition of the topic.
func (l *zoneLoad) awaitSpread() (orders [][]int32) {
	took := l.c.Eventually(time.Minute, "all groups are spread", func() error {
		var cl api.Cluster
		if err := l.c.Get(1, "/v1/cluster", &cl); err != nil {
			return err
		}
		if cl.Topic("orders") == nil {
			return errors.New("node 1 does not know the topic yet")
		}
		orders = nil
		for i, p := range slices.Concat(cl.Topic("orders").Partitions, cl.Internal) {
			var voters []int32
			inZone := make([]int, len(zoneNodes))
			for _, r := range p.Replicas {
				if !r.Learner {
					voters = append(voters, r.Node)
					inZone[(r.Node-1)/3]++
				}
			}
			if p.Move != nil || len(voters)%2 == 0 || 2*slices.Max(inZone) > len(voters) {
				return fmt.Errorf("%s has %+v, and moves %+v", p.RaftGroup, p.Replicas, p.Move)
			}
			if i < zonePartitions {
				orders = append(orders, slices.Sorted(slices.Values(voters)))
			}
		}
		_, err := l.c.CLI("health")
		return err
	})
	l.t.Logf("healthy and spread after %v", took)
	return orders
}
