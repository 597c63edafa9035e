//go:build integration

package mirror_test

import (
	"testing"
	"time"

	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/kafkamodel"
	"chronik/test/lib/harness/testnode"
)

func TestMirrorNamesWhatExceedsTheLimit(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		t, s := r.T, newSite(r, 1, map[string]string{"node.max_replicas": "3"})
		old := r.Kafka("old", kafkamodel.Options{})
		fits := old.CreateTopic("a", 2)
		old.CreateTopic("b", 2)
		goldenPlan(t, "plan", s.plan(old.Addrs()))
		fits.AddPartitions(5)
		time.Sleep(time.Minute)
		status, err := s.status()
		must(t, err)
		mentions(t, status.Skipped, "node.max_replicas")
		golden(t, "problems", status.Problems...)
	})
}
