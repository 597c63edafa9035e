package config

import (
	"maps"
	"strings"
	"testing"
)

func TestSettingsOfGroupsInEachSource(t *testing.T) {
	c,
		err := load(t,
		"[group.share]\nmax.record.lock.duration.ms = 600000\n[errors]\ndeadletterqueue.topic.name.prefix = ''",
		[]string{"CHRONIK_GROUP_CONSUMER_HEARTBEAT_INTERVAL_MS=5000"}, map[string]string{RackAwareTags: "zone, rack"})
	if err != nil {
		t.Fatal(err)
	}
	all, set := c.GroupValues()
	want := map[string]string{
		"group.share.max.record.lock.duration.ms": "600000", "group.consumer.heartbeat.interval.ms": "5000",
		DeadLetterPrefix: "", RackAwareTags: "zone,rack",
	}
	if !maps.Equal(set, want) || all["group.share.min.record.lock.duration.ms"] != "15000" {
		t.Errorf("%v are set, and all values are %v", set, all)
	}
}

func TestWrongSettingsOfGroups(t *testing.T) {
	for settings, want := range map[string]string{
		"group.share.max.record.lock.duration.ms=3600001": "outside 30000 to 3600000",
		"group.share.max.delivery.count.limit=26":         "outside 5 to 25",
		"group.share.record.lock.duration.ms=60001":       "more than group.share.max.record.lock.duration.ms",
		"group.share.record.lock.duration.ms=14999":       "group.share.min.record.lock.duration.ms is 15000, more",
		"group.streams.num.standby.replicas=3":            "more than group.streams.max.standby.replicas, which is 2",
		"group.max.session.timeout.ms=5999":               "group.min.session.timeout.ms is 6000, more than",
		RackAwareTags + "=a,b,a":                          "the same key twice",

		"group.consumer.min.session.timeout.ms=1 group.consumer.session.timeout.ms=5000": "must be less than",
	} {
		flags := map[string]string{}
		for setting := range strings.FieldsSeq(settings) {
			name, value, _ := strings.Cut(setting, "=")
			flags[name] = value
		}
		if _, err := load(t, "", nil, flags); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", settings, err, want)
		}
	}
}
