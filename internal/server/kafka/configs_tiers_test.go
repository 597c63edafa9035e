package kafka

import (
	"maps"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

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

func wantAnswer(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("the answer is %q, want %q", got, want)
	}
}

func TestRefusedTiers(t *testing.T) {
	h, f := newHandler(t)
	f.topic("orders", 1, nil)
	refused := func(want string, settings ...string) {
		t.Helper()
		wantAnswer(t, createWith(t, h, "new", settings...), want)
		wantAnswer(t, alterWith(t, h, "orders", settings...), want)
	}
	refused("INVALID_CONFIG: remote.storage.enable=true needs an object store", tiered)
	h.topics.config.ObjectStore = true
	refused("INVALID_CONFIG: a tiered topic cannot be compacted", tiered, "cleanup.policy=delete,compact")
	refused("local.retention.ms (604800001) must not be more than retention.ms", tiered, "local.retention.ms=604800001")
	refused("local.retention.ms must not be -1", tiered, "local.retention.ms=-1")
	refused("local.retention.bytes (6) must not be more", tiered, "local.retention.bytes=6", "retention.bytes=5")
	wantAnswer(t, createWith(t, h, "_schemas", tiered), "is internal")
	wantAnswer(t, alterWith(t, h, "", "log.cleanup.policy=compact"), "")
	refused("a tiered topic cannot be compacted", tiered)
	if f.Image().UsesTiers() {
		t.Error("a refused request has changed the metadata")
	}
}

// Tools that copy topics send these settings. An older release must still be able to read the metadata then.
func TestTierSettingsAreStoredFromTheFirstTieredTopic(t *testing.T) {
	h, f := newHandler(t)
	h.topics.config.ObjectStore = true
	wantAnswer(t, createWith(t, h, "plain", "remote.storage.enable=false", "local.retention.ms=5"), "")
	wantAnswer(t, alterWith(t, h, "plain", "local.retention.bytes=7", "retention.ms=3"), "")
	if f.Image().UsesTiers() {
		t.Errorf("the topic has %v", f.Image().Topic("plain").Configs)
	}
	wantAnswer(t, createWith(t, h, "first", "remote.storage.enable=True", "local.retention.ms=5"), "")
	wantAnswer(t, alterWith(t, h, "plain", "local.retention.ms=9"), "") // only tiered topics compare it
	for topic, want := range map[string]map[string]string{
		"first": {"remote.storage.enable": "true", "local.retention.ms": "5"},
		"plain": {"retention.ms": "3", "local.retention.ms": "9"},
	} {
		if got := f.Image().Topic(topic).Configs; !maps.Equal(got, want) {
			t.Errorf("%s has %v", topic, got)
		}
	}
	wantAnswer(t, alterWith(t, h, "plain", tiered), "local.retention.ms (9) must not be more than retention.ms (3)")
	wantAnswer(t, alterWith(t, h, "", "log.retention.ms=4"), "")
	wantAnswer(t, alterWith(t, h, "first", "segment.ms=1000"), "") // the new default does not block other changes
}

func TestRemoteTopicsAreNotCompacted(t *testing.T) {
	h, f := newHandler(t)
	f.topic("was-tiered", 1, nil)
	f.topic("plain", 1, nil)
	f.apply(&metadata.SetObjectStore{ID: "s"})
	f.remoteTopics = []string{"was-tiered"}
	const refusal = "INVALID_CONFIG: topic was-tiered cannot be compacted"
	wantAnswer(t, alterWith(t, h, "was-tiered", "cleanup.policy=compact"), refusal)
	wantAnswer(t, alterWith(t, h, "", "log.cleanup.policy=compact"), refusal)
	wantAnswer(t, alterWith(t, h, "plain", "cleanup.policy=compact"), "")
	f.remoteTopics = nil
	wantAnswer(t, alterWith(t, h, "was-tiered", "cleanup.policy=compact"), "")
}
