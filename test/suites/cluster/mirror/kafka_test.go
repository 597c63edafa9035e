//go:build long

package mirror

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	saslplain "github.com/twmb/franz-go/pkg/sasl/plain"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
	"chronik/test/lib/harness/apache"
)

// kafka is a cluster of Apache Kafka.
type kafka struct {
	*site
	*apache.Cluster
}

func startKafka(t *testing.T, o apache.Options) *kafka {
	t.Helper()
	harness.Binary(t)
	harness.Slot(t) // so that Kafka does not run while the test waits for its turn
	o.Settings = map[string]string{"auto.create.topics.enable": "false", "log.cleaner.backoff.ms": "2000"}
	c := apache.Start(t, o)
	var login []kgo.Opt
	if o.Users != nil {
		login = append(login, kgo.SASL(saslplain.Auth{User: apache.Admin, Pass: apache.AdminPassword}.AsMechanism()))
	}
	return &kafka{newSite(t, c.Bootstrap(), login...), c}
}

func eachVersion(t *testing.T, f func(*testing.T, apache.Version)) {
	needKafka(t)
	for _, v := range apache.Versions() {
		t.Run(string(v), func(t *testing.T) { f(t, v) })
	}
}

// TestTakeover takes over Apache Kafka under load, while both sides and their connections fail.
func TestTakeover(t *testing.T) {
	eachVersion(t, func(t *testing.T, v apache.Version) {
		k := startKafka(t, apache.Options{Version: v, SeparateController: true})
		for _, topic := range []string{"trimmed", "renewed", "bulk"} {
			k.create(topic, 1)
		}
		k.createUnclean()
		s := newScene(t, k.site)
		s.addPartition()
		s.renew()
		s.moveFirst()
		s.trim()
		k.throttle(s)
		s.killCopier()
		s.cutConnections()
		s.moveBackAndAgain()
		s.repair("renewed", 50)
		k.electUncleanly(s)
		s.repair("unclean", 60)
		k.Freeze(3)
		s.progress()
		k.awaitInSync("orders", 1, 2)
		k.Thaw(3)
		k.awaitInSync("orders", 1, 2, 3)
		s.takeOver()
	})
}

// TestFailover kills all nodes of Apache Kafka under load.
func TestFailover(t *testing.T) {
	eachVersion(t, func(t *testing.T, v apache.Version) {
		k := startKafka(t, apache.Options{Version: v})
		s := newScene(t, k.site)
		ends := s.failOver(k.KillAll)
		s.judge(s.site)
		k.StartAll()
		k.awaitEnds(ends)
		sameRecords(k.site, s.site, ends, "orders", "payments")
		s.run("verify", "orders", "prices") // the failover may have aborted a transaction that Kafka has committed
		s.run("status")
	})
}

// awaitEnds waits until the high watermarks have reached the offsets. After a crash, Kafka begins with older ones.
func (k *kafka) awaitEnds(ends map[part]int64) {
	k.t.Helper()
	eventually(k.t, "Kafka has its records again", func() error {
		got, err := byPart(k.admin.ListEndOffsets(k.t.Context(), loaded...))
		for p, end := range ends {
			if got[p] < end {
				return errors.Join(err, fmt.Errorf("%v ends at %d, want %d", p, got[p], end))
			}
		}
		return nil
	})
}

// createUnclean creates a topic on the brokers 1 and 2 whose leader may lack records.
func (k *kafka) createUnclean() {
	k.t.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: "unclean", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2}}},
		Configs: []kmsg.CreateTopicsRequestTopicConfig{
			{Name: "min.insync.replicas", Value: new("1")},
			{Name: "unclean.leader.election.enable", Value: new("true")},
		},
	}}
	resp, err := req.RequestWith(k.t.Context(), k.Client())
	testkit.NoErr(k.t, err)
	testkit.NoErr(k.t, kerr.ErrorForCode(resp.Topics[0].ErrorCode))
}

// electUncleanly lets the source lose records that the copy has, and write more others at their offsets.
func (k *kafka) electUncleanly(s *scene) {
	k.t.Helper()
	testkit.NoErr(k.t, k.write("unclean", "old-", 30))
	k.awaitInSync("unclean", 1, 2)
	k.Kill(2)
	testkit.NoErr(k.t, k.write("unclean", "old-and-lost-", 30))
	k.awaitInSync("unclean", 1)
	s.catchUp("unclean")
	s.progress()
	k.Kill(1)
	k.Start(2)
	k.awaitInSync("unclean", 2)
	testkit.NoErr(k.t, k.write("unclean", "new-", 50))
	k.Start(1)
	k.awaitInSync("orders", 1, 2, 3)
	s.progress()
}

// awaitInSync waits until exactly these brokers are in sync in all partitions of a topic.
func (k *kafka) awaitInSync(topic string, brokers ...int32) {
	k.t.Helper()
	eventually(k.t, fmt.Sprintf("%s is in sync on %v", topic, brokers), func() error {
		cl := k.client(kgo.SeedBrokers(k.Addr(int(brokers[0]))))
		defer cl.Close()
		req := kmsg.NewPtrMetadataRequest()
		req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
		resp, err := req.RequestWith(k.t.Context(), cl.SeedBrokers()[0])
		if err != nil {
			return err
		}
		for _, p := range resp.Topics[0].Partitions {
			if !slices.Equal(slices.Sorted(slices.Values(p.ISR)), brokers) || !slices.Contains(brokers, p.Leader) {
				return fmt.Errorf("partition %d has the leader %d, and %v in sync", p.Partition, p.Leader, p.ISR)
			}
		}
		return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	})
}

// throttle gives the mirror a quota, and writes more than that. Kafka then answers fetches without partitions.
func (k *kafka) throttle(s *scene) {
	k.t.Helper()
	const rate = 20_000
	k.setQuota("chronik-mirror-"+s.name, rate)
	for range 5 {
		testkit.NoErr(k.t, k.write("bulk", strings.Repeat("x", rate/10), 25,
			kgo.ProducerBatchCompression(kgo.NoCompression())))
		progress(k.t, s.late...)
	}
	s.run("status")
	k.setQuota("chronik-mirror-"+s.name, 1e9)
	s.catchUp("bulk")
	sameRecords(k.site, s.site, nil, "bulk")
}

func (k *kafka) setQuota(clientID string, rate int) {
	k.t.Helper()
	if addr := k.ZooKeeper(); addr != "" {
		_, err := k.Tool("kafka.admin.ConfigCommand", "--zookeeper", addr, "--alter", "--entity-type", "clients",
			"--entity-name", clientID, "--add-config", fmt.Sprint("consumer_byte_rate=", rate))
		testkit.NoErr(k.t, err)
		return
	}
	k.alterQuota("client-id", clientID, "consumer_byte_rate", float64(rate))
}

func (k *kafka) alterQuota(entity, name, limit string, value float64) {
	k.t.Helper()
	altered, err := k.admin.AlterClientQuotas(k.t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: entity, Name: &name}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: limit, Value: value}},
	}})
	for _, a := range altered {
		err = errors.Join(err, a.Err)
	}
	testkit.NoErr(k.t, err)
}

// TestRightsInOldKafka checks that the permissions in docs/migrate/from-kafka.md are enough in Kafka 2.2.
func TestRightsInOldKafka(t *testing.T) {
	needKafka(t)
	k := startKafka(t, apache.Options{Version: apache.V2, Nodes: 1, Users: map[string]string{"mirror": "secret"}})
	k.create("orders", 1)
	testkit.NoErr(t, k.write("orders", "direct-", 3))
	k.createACLs(
		allow("mirror", kadm.OpRead, kadm.OpDescribeConfigs, kadm.OpWrite, kadm.OpAlterConfigs).Topics("*"),
		allow("mirror", kadm.OpRead).Groups("*"),
		allow("mirror", kadm.OpDescribe, kadm.OpDescribeConfigs, kadm.OpIdempotentWrite).Clusters(),
	)
	clients := t.TempDir()
	login := []byte(clientFile("mirror", "secret"))
	testkit.NoErr(t, os.WriteFile(filepath.Join(clients, "old.properties"), login, 0o600))
	old := &mirror{startChronik(t, harness.Options{Nodes: 1, Set: []string{"mirror.clients=" + clients}}), "old"}
	old.awaitPlan(k, "would copy 1 topic", "--open")
	old.run("create", "--from", k.bootstrap(), "--open")
	old.await(api.MirrorStateMirroring)
	old.run("forward", "on")
	testkit.NoErr(t, old.write("orders", "forwarded-", 3))
	old.run("promote", "orders", "--close-source")
	sameRecords(k.site, old.site, nil, "orders")
	if n := len(k.read(kgo.ReadUncommitted(), "orders")[part{"orders", 0}]); n != 6 {
		t.Errorf("the source has %d records, want 6", n)
	}
}

func clientFile(user, password string) string {
	return fmt.Sprintf("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config="+
		"org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q;\n", user, password)
}

func allow(user string, ops ...kadm.ACLOperation) *kadm.ACLBuilder {
	return kadm.NewACLs().Allow("User:" + user).ResourcePatternType(kadm.ACLPatternLiteral).Operations(ops...)
}

func (k *kafka) createACLs(all ...*kadm.ACLBuilder) {
	k.t.Helper()
	for _, acls := range all {
		created, err := k.admin.CreateACLs(k.t.Context(), acls)
		for _, c := range created {
			err = errors.Join(err, c.Err)
		}
		testkit.NoErr(k.t, err)
	}
}
