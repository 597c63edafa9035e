package share_test

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/security/acl"
	"chronik/internal/server/operate"
	"chronik/test/harness/testnode"
)

// The nodes name a dead node to clients for some seconds. Each command has a new client, which may choose that node.
func TestCommandsGoOnAfterANodeHasDied(t *testing.T) {
	run(t, 3, func(s *site) {
		s.create(nil, letterTopic, "dlq.work")
		s.createForLetters("dlq.work")
		s.produce(s.client, 0, "a")
		s.reject(0)
		s.expectStart(1, 0)
		dead := int(s.describe().Coordinator)
		s.Crash(dead)
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
		defer cancel()
		alive := s.Running()[0]
		for i := range 20 {
			cl := s.r.Client([]string{s.Addr(alive)}, kgo.RetryBackoffFn(func(int) time.Duration { return repeatSoon }))
			if i%2 == 1 { // as the console does
				cl = testkit.Must(testnode.Broker(s.Cluster, alive).Source().Kafka(&acl.Client{User: "anna"}))
			}
			letters := operate.Letters{Cluster: operate.New(cl, nil)}
			retry := &operate.Retry{LetterQuery: operate.LetterQuery{Group: "jobs", Handled: true}, IDs: []string{"0:0"}}
			done, err := letters.Retry(ctx, retry)
			if err != nil || done.Letters[0].NewOffset != int64(i+1) {
				s.t.Fatalf("command %d: %+v, %v", i, done, err)
			}
			testkit.Must(letters.Group(ctx, "jobs"))
			cl.Close()
		}
	})
}

// repeatSoon lets many commands run in the seconds after a failure.
const repeatSoon = 10 * time.Millisecond
