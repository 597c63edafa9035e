//go:build integration

package integration

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/kafkaext"
	"chronik/internal/base/testkit"
	"chronik/internal/client/operate"
	"chronik/internal/security/acl"
	"chronik/test/lib/harness/testnode"
)

// The nodes name a dead node to clients for some seconds. Each command has a new client, which may choose that node.
func TestCommandsGoOnAfterANodeHasDied(t *testing.T) {
	withShareSite(t, 3, func(s *shareSite) {
		s.create(nil, deadLetterTopic, "dlq.work")
		s.createForDeadLetters("dlq.work")
		s.produce(s.client, 0, "a")
		s.reject(0)
		s.expectStart(1, 0)
		dead := int(s.describe().Coordinator)
		s.Crash(dead)
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
		defer cancel()
		alive := s.Running()[0]
		for i := range 20 {
			cl := s.r.Client([]string{s.Addr(alive)}, kgo.MaxVersions(kafkaext.Versions()),
				kgo.RetryBackoffFn(func(int) time.Duration { return repeatSoon }))
			if i%2 == 1 { // as the console does
				cl = testkit.Must(testnode.Broker(s.Cluster, alive).Source().Kafka(&acl.Client{User: "anna"}))
			}
			deadLetters := operate.New(cl, nil)
			again := operate.DeadLetterQuery{Group: "jobs", Handled: true}
			done, err := deadLetters.Retry(ctx, &operate.Retry{DeadLetterQuery: again, IDs: []string{"0:0"}})
			if err != nil || done.Records[0].NewOffset != int64(i+1) {
				s.t.Fatalf("command %d: %+v, %v", i, done, err)
			}
			testkit.Must(deadLetters.Group(ctx, "jobs"))
			cl.Close()
		}
	})
}

// repeatSoon lets many commands run in the seconds after a failure.
const repeatSoon = 10 * time.Millisecond

// onRedrive is a hook of a client that runs when a Redrive request is on its way.
type onRedrive func()

func (f onRedrive) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kafkaext.Redrive.Int16() {
		f()
	}
}

func TestInterruptedRetryNotesWhatItHasSent(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(nil, deadLetterTopic, "dlq.work")
		s.createForDeadLetters("dlq.work")
		large := strings.Repeat("k", 300_000) // two fill a request
		s.produce(s.Client(kgo.ProducerBatchCompression(kgo.GzipCompression())), 0, large, large, large)
		s.reject(2)
		s.expectStart(3, 0)
		ctx, interrupt := context.WithCancel(s.t.Context())
		defer interrupt()
		var requests atomic.Int32
		deadLetters := operate.New(s.Client(kgo.MaxVersions(kafkaext.Versions()), kgo.WithHooks(onRedrive(func() {
			if requests.Add(1) == 2 { // the first one only starts the run
				interrupt()
				time.Sleep(time.Millisecond) // the interruption comes before the answer
			}
		}))), nil)
		all := &operate.Retry{DeadLetterQuery: operate.DeadLetterQuery{Group: "jobs"}}
		_, err := deadLetters.Retry(ctx, all)
		testkit.GoldenErr(s.t, "interrupted", err)
		if rest := testkit.Must(deadLetters.Retry(s.t.Context(), all)).Records; len(rest) != 1 || rest[0].NewOffset != 5 {
			s.t.Errorf("the second command handles %d dead-letter records", len(rest))
		}
	})
}
