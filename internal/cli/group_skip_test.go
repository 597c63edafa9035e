package cli

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// onWrite calls a function at each write.
type onWrite func()

func (f onWrite) Write(b []byte) (int, error) {
	f()
	return len(b), nil
}

func TestSkipAndEmpty(t *testing.T) {
	o := newOperator(t)
	o.shows("topic create failed --partitions 1")
	o.shows("group reset billing --topic orders --create")
	o.shows("group list --topic orders --json", "billing")
	o.shows("group describe billing --json", "age_seconds")
	const skip = "group skip billing --topic orders --partition 0"
	o.shows(skip+" --dry-run", "would skip offset 0 of orders-0")
	member := o.client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	member.PollFetches(t.Context())
	o.refuses(skip, "it has 1 member", "--wait")
	var out strings.Builder
	args := strings.Fields(skip + " --copy-to failed --wait 1m")
	code := Run(t.Context(), args, strings.NewReader(""), &out, onWrite(func() { go member.Close() }))
	if code != 0 || !strings.Contains(out.String(), "offset 0 of failed-0\nskipped offset 0 of orders-0") {
		t.Errorf("after the member has stopped: exit code %d: %s", code, &out)
	}
	o.refuses(skip+" --offset 0", "it has committed 1")
	o.shows("topic empty orders --dry-run", "would remove 5 records of orders")
	o.shows("topic empty orders", "removed 5 records of orders")
	o.refuses(skip, "no record waits")
}
