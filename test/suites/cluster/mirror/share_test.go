//go:build long

package mirror

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
	"chronik/test/lib/harness/apache"
)

// work lets a member of the share group "workers" accept exactly these values of the topic "jobs", and leave.
func (s *site) work(want ...string) {
	s.t.Helper()
	cl := s.client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), waitTimeout)
	defer cancel()

	var got []string
	for len(got) < len(want) && ctx.Err() == nil {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if !slices.Equal(got, want) {
		s.t.Fatalf("the worker has got %q, want %q", got, want)
	}
	cl.MarkAcks(kgo.AckAccept)
	testkit.NoErr(s.t, cl.FlushAcks(ctx))
}

// TestShareGroupOfKafka moves a share group with a backlog from Apache Kafka, and back.
func TestShareGroupOfKafka(t *testing.T) {
	needKafka(t)
	k := startKafka(t, apache.Options{Nodes: 1})
	k.create("jobs", 1)
	testkit.NoErr(t, k.write("jobs", "old-", 4))
	cl := k.client()
	defer cl.Close()
	eventually(t, "the group has a start offset", func() error { // Kafka first creates its topics for groups
		req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "workers", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
			Topic: "jobs", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 2}},
		}}}
		resp, err := req.RequestWith(t.Context(), cl)
		if err == nil && (resp.ErrorCode != 0 || resp.Topics[0].Partitions[0].ErrorCode != 0) {
			err = fmt.Errorf("%+v: %w", resp, kerr.ErrorForCode(resp.ErrorCode))
		}
		return err
	})

	old := &mirror{startChronik(t, harness.Options{Nodes: 1}), "old"}
	old.run("create", "--from", k.bootstrap())
	old.await(api.MirrorStateMirroring)
	old.run("promote", "jobs", "--keep-source", "1h")
	old.work("old-2", "old-3")

	testkit.NoErr(t, old.write("jobs", "new-", 1))
	old.run("revert", "jobs")
	k.work("new-0")
}
