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
		mentions(t, s.plan(old.Addrs()).Skipped, "Topic:b Reason:node 1 would have 4 replicas")
		fits.AddPartitions(5)
		time.Sleep(time.Minute)
		status, err := s.status()
		must(t, err)
		mentions(t, status.Skipped, "node.max_replicas")
		mentions(t, status.Problems, "the new partitions of a are not copied")
	})
}
