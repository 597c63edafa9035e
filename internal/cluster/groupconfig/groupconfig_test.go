package groupconfig

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestDefaults(t *testing.T) {
	want := Settings{
		ConsumerSession: 45 * time.Second, ShareSession: 45 * time.Second,
		ConsumerAssignmentInterval: time.Second, ShareAssignmentInterval: time.Second,
		LockDuration: 30 * time.Second, DeliveryLimit: 5, MaxLocks: 2000, RenewAllowed: true, ReadCommitted: true,
		DeadLetterPrefix: "dlq.", StreamsSession: 45 * time.Second, StreamsAssignmentInterval: time.Second,
		StreamsInitialDelay: -1, ConsumerMaxSize: math.MaxInt32, ShareMaxSize: math.MaxInt32,
		StreamsMaxSize: math.MaxInt32, Backoff: 2 * time.Second, MaxBackoff: time.Minute,
	}
	if Default() != want || DefaultNode.Effective(nil) != want {
		t.Errorf("the defaults are %+v and %+v, want %+v", Default(), DefaultNode.Effective(nil), want)
	}
	if !slices.IsSortedFunc(Table, func(a, b Setting) int { return strings.Compare(a.Name, b.Name) }) {
		t.Error("the table is not sorted")
	}
	for _, s := range Table {
		if got, err := s.Normalize(s.Default); err != nil || got != s.Default || s.Doc == "" {
			t.Errorf("%s: the default becomes %q, %v; documentation %q", s.Name, got, err, s.Doc)
		}
	}
}

func TestEachSettingHasItsField(t *testing.T) {
	got := DefaultNode.Effective(map[string]string{
		"consumer.session.timeout.ms": "46000", "share.session.timeout.ms": "47000",
		"consumer.heartbeat.interval.ms": "5000", "share.heartbeat.interval.ms": "7000",
		"consumer.assignment.interval.ms": "0", "share.assignment.interval.ms": "2000",
		"share.record.lock.duration.ms": "15000", "share.delivery.count.limit": "2",
		"share.partition.max.record.locks": "100", "share.auto.offset.reset": "earliest",
		"share.isolation.level": "read_uncommitted", "share.renew.acknowledge.enable": "false",
		"errors.deadletterqueue.topic.name": "dlq.a", "errors.deadletterqueue.copy.record.enable": "true",
		"streams.session.timeout.ms": "48000", "streams.heartbeat.interval.ms": "8000",
		"streams.assignment.interval.ms": "3000", "streams.initial.rebalance.delay.ms": "4000",
		"streams.num.standby.replicas": "2", "streams.rack.aware.assignment.tags": "zone, rack",
		"share.release.backoff.mode": "fixed", "share.release.backoff.ms": "1000", "share.delivery.order": "key",
		"share.release.backoff.max.ms": "3600000", "share.delivery.delay.ms": "2592000000",
	})
	want := Settings{
		BackoffMode: BackoffFixed, Backoff: time.Second, MaxBackoff: time.Hour, Delay: 30 * day, OrderByKey: true,
		ConsumerSession: 46 * time.Second, ShareSession: 47 * time.Second,
		ConsumerHeartbeat: 5 * time.Second, ShareHeartbeat: 7 * time.Second, ShareAssignmentInterval: 2 * time.Second,
		LockDuration: 15 * time.Second, DeliveryLimit: 2, MaxLocks: 100,
		Reset:           Reset{To: Earliest},
		DeadLetterTopic: "dlq.a", DeadLetterCopy: true, DeadLetterPrefix: "dlq.",
		StreamsSession: 48 * time.Second, StreamsHeartbeat: 8 * time.Second, StreamsAssignmentInterval: 3 * time.Second,
		StreamsInitialDelay: 4 * time.Second, StandbyReplicas: 2, RackAwareTags: "zone,rack",
		ConsumerMaxSize: math.MaxInt32, ShareMaxSize: math.MaxInt32, StreamsMaxSize: math.MaxInt32,
	}
	if got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// TestIgnored: a setting is marked as ignored exactly if it changes no value.
func TestIgnored(t *testing.T) {
	for _, s := range Table {
		changes := false
		for _, value := range strings.Fields("2 100 15000 60000 earliest read_uncommitted true false key fixed") {
			changes = changes || DefaultNode.Effective(map[string]string{s.Name: value}) != Default()
		}
		if s.Ignored == changes {
			t.Errorf("%s changes a value: %v; its documentation: %s", s.Name, changes, s.Doc)
		}
	}
}

func TestValuesOfLaterReleasesAreIgnored(t *testing.T) {
	got := DefaultNode.Effective(map[string]string{
		"new": "1", "share.delivery.count.limit": "a",
		"share.auto.offset.reset": "x",
	})
	if got != Default() {
		t.Errorf("got %+v, want the defaults", got)
	}
}

func TestNormalize(t *testing.T) {
	const refused = ""
	for name, cases := range map[string]map[string]string{
		"consumer.session.timeout.ms": {
			"0": refused, "1": "1", " +060000\n": "60000", "2147483648": refused, "45s": refused, "": refused,
		},
		"share.heartbeat.interval.ms":      {"0": refused, "15000": "15000"},
		"share.assignment.interval.ms":     {"-1": refused, "0": "0"},
		"share.record.lock.duration.ms":    {"999": refused, "3600000": "3600000", "3600001": refused},
		"share.delivery.count.limit":       {"1": refused, "25": "25", "26": refused},
		"share.partition.max.record.locks": {"99": refused, "10000": "10000", "10001": refused},
		"streams.assignor.name":            {"sticky": "sticky", "other": refused},
		recoveryLag:                        {"-1": refused, "0": "0", "9223372036854775807": "9223372036854775807"},
		warmUpReplicas:                     {"-1": refused, "0": "0", "20": "20", "21": refused},
		offsetInterval:                     {"14999": refused, "15000": "15000", "2147483648": refused},
		DeadLetterTopic:                    {"007": "007", "__a": refused},
		"share.assignor.offload.enable":    {"FALSE": "false", "no": refused},
		"share.isolation.level":            {"read_committed": "read_committed", "READ_COMMITTED": refused},
		"share.auto.offset.reset": {
			"none": refused, "by_duration": refused, "by_duration:pt1h": "by_duration:pt1h",
			"by_duration:P" + strings.Repeat("1", maxValue) + "D": refused,
		},
	} {
		for value, want := range cases {
			got, err := Find(name).Normalize(value)
			if got != want || (err != nil) != (want == refused) || (err != nil && !strings.Contains(err.Error(), name)) {
				t.Errorf("%s=%q: got %q, %v, want %q", name, value, got, err, want)
			}
		}
	}
}

func TestDurations(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"PT1H": time.Hour, "P2D": 48 * time.Hour, "p1dt2h3m4s": 26*time.Hour + 3*time.Minute + 4*time.Second,
		"PT0S": 0, "PT0,25S": 250 * time.Millisecond, "PT90M": 90 * time.Minute, "P999999D": math.MaxInt64,
	} {
		got := DefaultNode.Effective(map[string]string{"share.auto.offset.reset": "by_duration:" + text}).Reset
		if got != (Reset{ByDuration, want}) {
			t.Errorf("%s: got %+v, want %v", text, got, want)
		}
	}
	for _, text := range []string{"", "P", "PT", "P1DT", "1h", "P1M", "P1H", "-PT1H", "PT-1H", "PT1S1H", "PT1.5H"} {
		if got, ok := isoDuration(text); ok {
			t.Errorf("%q is read as %v", text, got)
		}
	}
}
