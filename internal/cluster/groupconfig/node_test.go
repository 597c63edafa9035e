package groupconfig

import (
	"os"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
)

const lockSetting = "share.record.lock.duration.ms"

func nodeWith(flags map[string]string) *Node {
	return NewNode(testkit.Must(config.ClusterValues(flags).Parse()))
}

// TestDefaultsAreKafkas compares with the output of kafka-configs --describe --all for a broker of Kafka 4.4.
func TestDefaultsAreKafkas(t *testing.T) {
	kafka := map[string]string{}
	for line := range strings.Lines(string(testkit.Must(os.ReadFile("testdata/kafka-4.4.txt")))) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		kafka[name] = value
	}
	kafka["group.share.max.size"] = "2147483647" // not 200, because release 0.6 allowed more members
	for name, value := range DefaultNode.Values {
		if want, known := kafka[name]; !known || value != want {
			t.Errorf("%s is %q, and in Kafka %q", name, value, want)
		}
	}
}

func TestNodeGivesTheDefaults(t *testing.T) {
	n := nodeWith(map[string]string{
		"group.share.record.lock.duration.ms": "20000", "group.share.heartbeat.interval.ms": "5000",
		"group.streams.initial.rebalance.delay.ms": "0", config.RackAwareTags: "zone",
		"group.consumer.max.size": "1", "group.share.max.size": "2", "group.streams.max.size": "3",
		"group.max.size": "4", "group.min.session.timeout.ms": "5", "group.max.session.timeout.ms": "6",
		config.DeadLetterPrefix: "dead-", config.DeadLetterAutoCreate: "true",
	})
	want := Default()
	want.LockDuration, want.ShareHeartbeat = 20*time.Second, 5*time.Second
	want.StreamsInitialDelay, want.RackAwareTags = 0, "zone"
	want.ConsumerMaxSize, want.ShareMaxSize, want.StreamsMaxSize = 1, 2, 3
	want.DeadLetterPrefix, want.DeadLetterAutoCreate = "dead-", true
	if got := n.Effective(nil); got != want || n.Classic != (Classic{5 * time.Millisecond, 6 * time.Millisecond, 4}) {
		t.Errorf("got %+v and %+v, want %+v", got, n.Classic, want)
	}
	if got := n.Effective(map[string]string{lockSetting: "40000"}).LockDuration; got != 40*time.Second {
		t.Errorf("the group's own value does not win: %v", got)
	}
}

func TestBounds(t *testing.T) {
	wide := nodeWith(map[string]string{
		"group.share.min.record.lock.duration.ms": "1000", "group.share.max.record.lock.duration.ms": "600000",
	})
	for _, c := range []struct {
		node    *Node
		value   string
		refused bool
		holds   time.Duration
	}{
		{DefaultNode, "15000", false, 15 * time.Second},
		{DefaultNode, "60000", false, time.Minute},
		{DefaultNode, "14999", true, 15 * time.Second},
		{DefaultNode, "600000", true, time.Minute},
		{wide, "1000", false, time.Second},
		{wide, "600000", false, 10 * time.Minute},
		{wide, "600001", true, 10 * time.Minute},
	} {
		own := map[string]string{lockSetting: c.value}
		err, told := c.node.CheckBounds(Find(lockSetting), c.value), strings.Join(c.node.OutOfBounds(own), "")
		if (err != nil) != c.refused || (told != "") != c.refused {
			t.Errorf("%s: the error is %v, and the report %q", c.value, err, told)
		} else if c.refused {
			testkit.Golden(t, c.value, told)
		}
		if got := c.node.Effective(own).LockDuration; got != c.holds {
			t.Errorf("%s counts as %v, want %v", c.value, got, c.holds)
		}
	}
}
