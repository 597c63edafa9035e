//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"slices"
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
// Each redrives a record of its own: the balancer may move the coordinator once more, and that would stop --again.
func TestCommandsGoOnAfterANodeHasDied(t *testing.T) {
	withShareSite(t, 3, func(s *shareSite) {
		s.create(nil, deadLetterTopic, "dlq.work")
		s.createForDeadLetters("dlq.work")
		const commands = 20
		s.produce(s.client, 0, slices.Repeat([]string{"a"}, commands)...)
		s.reject(commands - 1)
		s.expectStart(commands, 0)
		dead := int(s.describe().Coordinator)
		s.Crash(dead)
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
		defer cancel()
		alive := s.Running()[0]
		for i := range commands {
			cl := s.r.Client([]string{s.Addr(alive)}, kgo.MaxVersions(kafkaext.Versions()),
				kgo.RetryBackoffFn(func(int) time.Duration { return repeatSoon }))
			if i%2 == 1 { // as the console does
				cl = testkit.Must(testnode.Broker(s.Cluster, alive).Source().Kafka(&acl.Client{User: "anna"}))
			}
			deadLetters := operate.New(cl, nil)
			jobs := operate.DeadLetterQuery{Group: "jobs"}
			done, err := deadLetters.Retry(ctx, &operate.Retry{DeadLetterQuery: jobs, IDs: []string{fmt.Sprint("0:", i)}})
			_, groupErr := deadLetters.Group(ctx, "jobs")
			cl.Close()
			if err := errors.Join(err, groupErr); err != nil {
				s.t.Fatalf("command %d: %+v, %v", i, done, err)
			}

			// A command that has lost its coordinator may lack the result, and then warns.
			reported := len(done.Records) == 1 && done.Records[0].NewOffset == int64(commands+i)
			if !reported && (len(done.Records) > 0 || len(done.Warnings) == 0) {
				s.t.Fatalf("command %d: %+v", i, done)
			}
		}
		s.client = s.Client()             // the old one keeps the dead coordinator
		s.expectStart(commands, commands) // each record was sent once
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
