package config

import (
	"maps"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

func TestSettingsOfGroupsInEachSource(t *testing.T) {
	c,
		err := load(t,
		"[group.share]\nmax.record.lock.duration.ms = 600000\n[errors]\ndeadletterqueue.topic.name.prefix = ''",
		[]string{"CHRONIK_GROUP_CONSUMER_HEARTBEAT_INTERVAL_MS=5000"}, map[string]string{RackAwareTags: "zone, rack"})
	if err != nil {
		t.Fatal(err)
	}
	all, set := testkit.Must(c.ClusterValues().Parse()).GroupValues()
	want := map[string]string{
		"group.share.max.record.lock.duration.ms": "600000", "group.consumer.heartbeat.interval.ms": "5000",
		DeadLetterPrefix: "", RackAwareTags: "zone,rack",
	}
	if !maps.Equal(set, want) || all["group.share.min.record.lock.duration.ms"] != "15000" {
		t.Errorf("%v are set, and all values are %v", set, all)
	}
}

func TestWrongSettingsOfGroups(t *testing.T) {
	for _, settings := range []string{
		"group.share.max.record.lock.duration.ms=3600001",
		"group.share.max.delivery.count.limit=26",
		"group.share.record.lock.duration.ms=60001",
		"group.share.record.lock.duration.ms=14999",
		"group.streams.num.standby.replicas=3",
		"group.max.session.timeout.ms=5999",
		RackAwareTags + "=a,b,a",
		"group.consumer.min.session.timeout.ms=1 group.consumer.session.timeout.ms=5000",
	} {
		flags := map[string]string{}
		for setting := range strings.FieldsSeq(settings) {
			name, value, _ := strings.Cut(setting, "=")
			flags[name] = value
		}
		_, err := load(t, "", nil, flags)
		testkit.GoldenErr(t, settings, err)
	}
}
