//go:build integration

package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// producerSite is a cluster of three nodes with the partition orders-0.
type producerSite struct {
	*inproc.Cluster
	env    *inproc.Env
	admin  *kadm.Client
	leader int
	lastID int64
}

func withProducerSite(t *testing.T, limit int, test func(*testing.T, *producerSite)) {
	inproc.Run(t, testnode.Start, func(env *inproc.Env) {
		settings := map[string]string{"node.max_producer_ids": fmt.Sprint(limit), "cluster.balance_leaders": "false"}
		s := &producerSite{Cluster: env.Cluster("site", 3, settings), env: env, lastID: 100}
		s.admin = kadm.NewClient(s.Client())
		testkit.Must(s.admin.CreateTopic(env.T.Context(), 1, 3, nil, "orders"))
		s.settle()
		test(env.T, s)
	})
}

func (s *producerSite) settle() {
	time.Sleep(15 * time.Second)
	s.env.Eventually(time.Minute, "a leader", func() (err error) {
		s.leader, err = s.Leader("orders", 0)
		return err
	})
}

// write sends one batch, and returns its offset.
func (s *producerSite) write(cl *kgo.Client, id int64, sequence int32) (int64, error) {
	var b record.Builder
	b.SetProducer(id, 0, sequence)
	b.Append(record.Record{Timestamp: time.Now().UnixMilli()})
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 10_000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: "orders", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: testkit.Must(b.Build())}},
	}}}
	resp, err := req.RequestWith(s.env.T.Context(), cl.Broker(s.leader))
	testkit.NoErr(s.env.T, err)
	p := resp.Topics[0].Partitions[0]
	return p.BaseOffset, kerr.ErrorForCode(p.ErrorCode)
}

func (s *producerSite) client(id string) *kgo.Client {
	return s.Client(kgo.ClientID(id), kgo.MaxVersions(kversion.V3_5_0()))
}

// flood writes with n new producers, until one is refused.
func (s *producerSite) flood(n int) error {
	cl := s.client("careless")
	defer cl.Close()
	for range n {
		s.lastID++
		if _, err := s.write(cl, s.lastID, 0); err != nil {
			return err
		}
	}
	return nil
}

// awaitUsed waits until the gauge of each node is in a range.
func (s *producerSite) awaitUsed(limit time.Duration, least, most int) {
	s.env.T.Helper()
	s.env.Eventually(limit, "the number of producer ids", func() error {
		for _, node := range s.Running() {
			var text string
			testkit.NoErr(s.env.T, s.Get(node, "/metrics", &text))
			_, rest, _ := strings.Cut(text, `chronik_broker_client_state_used{kind="producer_ids"}`)
			var used int
			if _, err := fmt.Sscan(rest, &used); err != nil || used < least || used > most {
				time.Sleep(10 * time.Second)
				return fmt.Errorf("node %d has %d", node, used)
			}
		}
		return nil
	})
}

// explainsProblems compares the problems of clients with the golden file.
func (s *producerSite) explainsProblems() {
	s.env.T.Helper()
	var h api.Health
	testkit.NoErr(s.env.T, s.Get(1, "/v1/health", &h))
	problems := slices.DeleteFunc(h.Problems, func(p api.Problem) bool { return !strings.HasPrefix(p.Kind, "client_") })
	if len(problems) == 0 {
		s.env.T.Error("health names no client")
	}
	for _, p := range problems {
		testkit.GoldenStep(s.env.T, p.Kind, p.Text, testkit.MaskPattern(`\d[\d,.]*`, "<n>"))
	}
}

func TestFloodIsNamedSlowedAndForgotten(t *testing.T) {
	withProducerSite(t, 10_000, func(t *testing.T, s *producerSite) {
		first := testkit.Must(s.write(s.client("steady"), 1, 0))
		testkit.NoErr(t, s.flood(1300))
		s.explainsProblems()
		began := time.Now()
		for range 10 {
			testkit.NoErr(t, s.flood(1))
		}
		if took := time.Since(began); took < time.Second {
			t.Errorf("with new connections, ten producers take %v", took)
		}
		testkit.Must(s.write(s.client("newcomer"), 2, 0))
		old := s.leader
		s.Crash(old)
		s.settle()
		s.Start(old)
		s.AwaitReady()
		s.awaitUsed(time.Minute, 1312, 1312)
		s.awaitUsed(2*partition.ShortExpiration, 1002, 1150)
		s.settle()
		if again := testkit.Must(s.write(s.client("steady"), 1, 0)); again != first {
			t.Errorf("the batch at %d is stored again at %d", first, again)
		}
	})
}

func TestLowerExpirationFreesAnIdlePartition(t *testing.T) {
	withProducerSite(t, 10_000, func(t *testing.T, s *producerSite) {
		testkit.NoErr(t, s.flood(50))
		set := func(value string) error {
			change := []kadm.AlterConfig{{Name: "producer.id.expiration.ms", Value: &value}}
			return testkit.Must(s.admin.AlterBrokerConfigs(t.Context(), change))[0].Err
		}
		if set("59999") == nil {
			t.Error("less than a minute is accepted")
		}
		testkit.NoErr(t, set("60000"))
		s.awaitUsed(time.Minute, 50, 50)
		s.awaitUsed(3*time.Minute, 0, 0)
		testkit.Must(s.write(s.client("careless"), s.lastID, 1))
	})
}

func TestFullFollowerStopsItsLeader(t *testing.T) {
	withProducerSite(t, 10_000, func(t *testing.T, s *producerSite) {
		small := s.leader%3 + 1
		s.Stop(small)
		s.Node(small).Config.Node.MaxProducerIDs = 200
		s.Start(small)
		s.AwaitReady()
		s.settle()
		testkit.NoErr(t, s.flood(200))
		s.settle()
		if err := s.flood(1); !kerr.IsRetriable(err) {
			t.Errorf("beyond the limit of the follower: %v", err)
		}
		s.explainsProblems()
		s.awaitUsed(2*partition.ShortExpiration, 0, 179)
	})
}
