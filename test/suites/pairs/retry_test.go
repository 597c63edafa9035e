//go:build integration

package pairs

import (
	"strings"
	"testing"

	"chronik/internal/storage/record"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// TestRetryOfAStoredBatch checks that the retry gets the first offset, even if the topic would refuse a new batch.
func TestRetryOfAStoredBatch(t *testing.T) {
	inproc.Run(t, testnode.Start, func(env *inproc.Env) {
		c := startCluster(env, settings{})
		c.applySettings()
		log := newJobLog(c)
		log.produce(log.idempotent, 0, batch{jobs: strings.Repeat("accept:a ", 100), codec: record.Gzip, flaw: nullKey})

		for _, change := range [][2]string{
			{"compression.type", "uncompressed"},
			{"max.message.bytes", "1000"}, // enough only for the compressed batch
			{"message.timestamp.before.max.ms", "1"},
			{"cleanup.policy", "compact"},
			{"max.message.bytes", "0"},
		} {
			c.change(jobsTopic, change[0], change[1])
			log.repeatLastBatch()
		}
		log.audit()
	})
}
