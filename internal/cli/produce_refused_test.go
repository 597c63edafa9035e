//go:build integration

package cli

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
)

func TestProduceNamesTheInvalidLine(t *testing.T) {
	o := newOperator(t)
	o.shows("topic create keyed --partitions 2 --config confluent.key.schema.validation=true")
	input := strings.Repeat("no key\n", 500) + "key:value\n" + strings.Repeat("no key\n", 10)
	for _, flags := range []string{"", "--acks 1", "--transactional-id t"} {
		text, code := o.run("produce keyed --quiet --key-separator : --partition 1 "+flags, input)
		if code != 1 || !strings.Contains(text, "501: INVALID_RECORD") {
			t.Errorf("with %q: exit code %d: %s", flags, code, text)
		}
		o.golden("produce "+flags, linesWith(text, "INVALID_RECORD"), testkit.MaskPattern(`; .*`, ""))
	}
}

// TestInvalidJobs: dead-letter records are not validated. A retry is, and leaves only the invalid jobs behind.
func TestInvalidJobs(t *testing.T) {
	o := withDeadLetters(t)
	o.produce(&kgo.Record{Topic: "orders", Key: []byte("text")})
	o.shows("topic alter orders --config confluent.key.schema.validation=true")
	o.shows("topic alter dlq.jobs --config confluent.key.schema.validation=true")
	o.work(6, kgo.AckReject)
	o.await("the dead-letter records", func() bool { return len(strings.Fields(o.waiting())) == 6 })
	out := o.check("group redrive jobs --all --yes", 1, nil)
	o.golden("group redrive", linesWith(out, "INVALID_RECORD"), testkit.MaskPattern(`^0:\d orders \d \d`, "<letter>"))
	if left := strings.Fields(o.waiting()); len(left) != 1 {
		t.Errorf("the dead-letter records %v wait", left)
	}
}
