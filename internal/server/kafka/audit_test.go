package kafka

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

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
		req            kmsg.Request
		clientID, want string
	}{
		{alter, "a", "retention.ms=1; before: "},
		{alter, "a", `retention.ms=1; before: retention.ms=1"`},
		{create, "a", "create topic brief with 1 partitions, retention.ms=1"},
		{commit, "a", ""},
		{commit, "chronik-cli", `set offsets of group billing: orders-0=7"`},
	} {
		lines.Reset()
		r, done := request(t, c.req), make(chan struct{})
		r.ClientID = c.clientID
		r.SetClient(userClient)
		h.Serve(t.Context(), nil, r, func(kmsg.Response) { close(done) })
		<-done
		if got := lines.String(); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
}
