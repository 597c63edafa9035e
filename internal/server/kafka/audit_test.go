package kafka

import (
	"bytes"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/security/audit"
)

func TestAuditOfValuesAndOffsets(t *testing.T) {
	f := newFakeCluster(t)
	prepare(t, f)
	var lines bytes.Buffer
	h := handlerOver(f, Options{Audit: audit.New(slog.New(slog.NewTextHandler(&lines, nil)))})
	commit := &kmsg.OffsetCommitRequest{
		Version: 8, Group: "billing", Generation: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 7}, {Partition: 99}},
		}},
	}
	alter := calls[kmsg.AlterConfigs].req(0)
	create := &kmsg.CreateTopicsRequest{Version: 5, TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: "brief", NumPartitions: 1, ReplicationFactor: -1,
		Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "retention.ms", Value: ptr("1")}},
	}}}
	for _, c := range []struct {
		req      kmsg.Request
		clientID string
		section  string // of the golden file, or empty if nothing is logged
	}{
		{alter, "a", "alter"},
		{alter, "a", "alter again"},
		{create, "a", "create"},
		{commit, "a", ""},
		{commit, "chronik-cli", "commit"},
	} {
		lines.Reset()
		r, done := request(t, c.req), make(chan struct{})
		r.ClientID = c.clientID
		r.SetClient(userClient)
		h.Serve(t.Context(), nil, r, func(kmsg.Response) { close(done) })
		<-done
		if c.section != "" {
			testkit.Golden(t, c.section, lines.String(), testkit.MaskTimes)
		} else if lines.Len() > 0 {
			t.Errorf("the log has %s", &lines)
		}
	}
}
