package kafka

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
)

const tiered = "remote.storage.enable=true"

// answerOf returns the error in an answer, with its message.
func answerOf(code int16, message *string) string {
	if code == 0 {
		return ""
	}
	return kerr.TypedErrorForCode(code).Message + ": " + *message
}

// createWith creates a topic with settings of the form name=value.
func createWith(t *testing.T, h *Handler, topic string, settings ...string) string {
	t.Helper()
	rt := newTopicRequest(topic, 1, 1)
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		rt.Configs = append(rt.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	got := roundTrip[*kmsg.CreateTopicsResponse](t, h, createOf(rt)).Topics[0]
	return answerOf(got.ErrorCode, got.ErrorMessage)
}

// alterWith sets settings of a topic, or with "" those of the whole cluster.
func alterWith(t *testing.T, h *Handler, topic string, settings ...string) string {
	t.Helper()
	req := incremental(topic)
	r := &req.Resources[0]
	if topic == "" {
		r.ResourceType = kmsg.ConfigResourceTypeBroker
	}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		r.Configs = append(r.Configs, alterOp(name, kmsg.IncrementalAlterConfigOpSet, value))
	}
	got := roundTrip[*kmsg.IncrementalAlterConfigsResponse](t, h, req).Resources[0]
	return answerOf(got.ErrorCode, got.ErrorMessage)
}

func wantAccepted(t *testing.T, answer string) {
	t.Helper()
	if answer != "" {
		t.Errorf("the answer is %q", answer)
	}
}

func wantInvalidConfig(t *testing.T, name, answer string) {
	t.Helper()
	if !strings.HasPrefix(answer, "INVALID_CONFIG: ") {
		t.Errorf("%s: the answer is %q", name, answer)
	}
	testkit.GoldenStep(t, name, answer)
}

func TestRefusedTiers(t *testing.T) {
	h, f := newHandler(t)
	f.topic("orders", 1, nil)
	refused := func(settings ...string) {
		t.Helper()
		wantInvalidConfig(t, fmt.Sprint("create ", settings), createWith(t, h, "new", settings...))
		wantInvalidConfig(t, fmt.Sprint("alter ", settings), alterWith(t, h, "orders", settings...))
	}
	refused(tiered)
	h.topics.config.ObjectStore = true
	refused(tiered, "cleanup.policy=delete,compact")
	refused(tiered, "local.retention.ms=604800001")
	refused(tiered, "local.retention.ms=-1")
	refused(tiered, "local.retention.bytes=6", "retention.bytes=5")
	wantInvalidConfig(t, "internal topic", createWith(t, h, "_schemas", tiered))
	wantAccepted(t, alterWith(t, h, "", "log.cleanup.policy=compact"))
	refused(tiered)
	if f.Image().UsesTiers() {
		t.Error("a refused request has changed the metadata")
	}
}

// Tools that copy topics send these settings. An older release must still be able to read the metadata then.
func TestTierSettingsAreStoredFromTheFirstTieredTopic(t *testing.T) {
	h, f := newHandler(t)
	h.topics.config.ObjectStore = true
	wantAccepted(t, createWith(t, h, "plain", "remote.storage.enable=false", "local.retention.ms=5"))
	wantAccepted(t, alterWith(t, h, "plain", "local.retention.bytes=7", "retention.ms=3"))
	if f.Image().UsesTiers() {
		t.Errorf("the topic has %v", f.Image().Topic("plain").Configs)
	}
	wantAccepted(t, createWith(t, h, "first", "remote.storage.enable=True", "local.retention.ms=5"))
	wantAccepted(t, alterWith(t, h, "plain", "local.retention.ms=9")) // only tiered topics compare it
	for topic, want := range map[string]map[string]string{
		"first": {"remote.storage.enable": "true", "local.retention.ms": "5"},
		"plain": {"retention.ms": "3", "local.retention.ms": "9"},
	} {
		if got := f.Image().Topic(topic).Configs; !maps.Equal(got, want) {
			t.Errorf("%s has %v", topic, got)
		}
	}
	wantInvalidConfig(t, "longer local retention", alterWith(t, h, "plain", tiered))
	wantAccepted(t, alterWith(t, h, "", "log.retention.ms=4"))
	wantAccepted(t, alterWith(t, h, "first", "segment.ms=1000")) // the new default does not block other changes
}

func TestRemoteTopicsAreNotCompacted(t *testing.T) {
	h, f := newHandler(t)
	f.topic("was-tiered", 1, nil)
	f.topic("plain", 1, nil)
	f.apply(&metadata.SetObjectStore{ID: "s"})
	f.remoteTopics = []string{"was-tiered"}
	wantInvalidConfig(t, "topic", alterWith(t, h, "was-tiered", "cleanup.policy=compact"))
	wantInvalidConfig(t, "default", alterWith(t, h, "", "log.cleanup.policy=compact"))
	wantAccepted(t, alterWith(t, h, "plain", "cleanup.policy=compact"))
	f.remoteTopics = nil
	wantAccepted(t, alterWith(t, h, "was-tiered", "cleanup.policy=compact"))
}
