//go:build integration

package restore_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/objstore/restore"
)

// The restored cluster writes the dead-letter records that waited in the backup, although no member comes again.
func TestRestoreKeepsWaitingDeadLetters(t *testing.T) {
	withSite(t, func(s *site) {
		s.create("orders")
		s.create("dlq.orders")
		s.produce(s.cl, "orders", "bad")
		req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "jobs",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
				{Name: "share.auto.offset.reset", Value: new("earliest")},
				{Name: "errors.deadletterqueue.topic.name", Value: new("dlq.orders")},
				{Name: "errors.deadletterqueue.copy.record.enable", Value: new("true")},
			},
		}}}
		testkit.NoErr(s.t, kerr.ErrorForCode(testkit.Must(req.RequestWith(s.ctx, s.cl)).Resources[0].ErrorCode))
		member := s.Client(kgo.ShareGroup("jobs"), kgo.ConsumeTopics("orders"))
		member.PollFetches(s.ctx).Records()[0].Ack(kgo.AckReject)
		testkit.NoErr(s.t, member.FlushAcks(s.ctx))
		member.Close()
		at := s.minute()

		s.replace(restore.Options{At: at})
		s.reads("dlq.orders")
		allow := []kadm.AlterConfig{{Name: "errors.deadletterqueue.group.enable", Value: new("true")}}
		testkit.NoErr(s.t, testkit.Must(s.adm.AlterTopicConfigs(s.ctx, allow, "dlq.orders"))[0].Err)
		time.Sleep(time.Minute)
		s.reads("dlq.orders", "bad")
	})
}
