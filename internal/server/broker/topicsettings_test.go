package broker

import (
	"fmt"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/vfs"
	"chronik/internal/cluster/topicconfig"
)

// TestTopicSettings: the configuration sets the defaults of topics, and 0 means no limit.
func TestTopicSettings(t *testing.T) {
	if got := topicSettings(testConfig(t, nil)); !maps.Equal(got, map[string]string{"min.insync.replicas": "2"}) {
		t.Errorf("without settings: %v", got)
	}
	set := topicSettings(testConfig(t, map[string]string{
		"topic.retention": "36h", "topic.retention_bytes": "10GiB", "topic.segment_bytes": "16MiB",
		"topic.max_message_bytes":     "48MiB",
		"cluster.min_insync_replicas": "1",
	}))
	v := topicconfig.Effective(set, nil, nil)
	want := v
	want.RetentionMs = 129600000
	want.RetentionBytes = 10 << 30
	want.SegmentBytes = 16 << 20
	want.MaxMessageBytes = topicconfig.MaxMessageBytes
	want.MinInsyncReplicas = 1
	if v != want {
		t.Errorf("%+v, want %+v", v, want)
	}
	set = topicSettings(testConfig(t, map[string]string{"topic.retention": "0s", "topic.retention_bytes": "0"}))
	if v := topicconfig.Effective(set, nil, nil); v.RetentionMs != -1 || v.RetentionBytes != -1 {
		t.Errorf("without a limit: %+v", v)
	}
	for name, value := range set {
		if _, err := topicconfig.Find(name).Normalize(value); err != nil {
			t.Error(err)
		}
	}
}

// TestDefaultsReachPartitions: a partition follows the node's configuration, and changes of the settings for the whole
// cluster.
func TestDefaultsReachPartitions(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, map[string]string{"topic.segment_bytes": "2MiB"})
	b := standalone(t, cfg, vfs.NewCrashableMem())
	cl := client(t, cfg)
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("v")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	segmentsOf := func(want int64) {
		t.Helper()
		eventually(t, "the size of segments", func() error {
			s := b.session()
			p := s.served.partitions.Get(s.meta.Image().TopicPartition("t", 0).RaftGroup)
			if got := p.Config().SegmentBytes; got != want {
				return fmt.Errorf("%d bytes, want %d", got, want)
			}
			return nil
		})
	}
	segmentsOf(2 << 20)
	value := "3000000"
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker,
		Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "log.segment.bytes", Value: &value}},
	}}
	resp, err := req.RequestWith(t.Context(), cl)
	if err != nil || resp.Resources[0].ErrorCode != 0 {
		t.Fatal(err, kerr.ErrorForCode(resp.Resources[0].ErrorCode))
	}
	segmentsOf(3000000)
}
