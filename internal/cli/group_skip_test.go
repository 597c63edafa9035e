//go:build integration

package cli

import (
	"net/http"
	"strings"
	"testing"
	"time"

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
	o.shows("group reset billing --topic orders --create --to earliest")
	o.shows("group list --topic orders --json", "billing")
	o.shows("group describe billing --json", "age_seconds", "lag_seconds")
	o.shows("group describe billing", "LAG MEMBER TIME-LAG\n")
	const unnamed = "group skip billing --topic orders --partition 0"
	const skip = unnamed + " --offset 0"
	o.says(unnamed + " --dry-run")
	o.refuses(unnamed+" --yes", "--offset")
	o.says(skip + " --dry-run")
	member := o.client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	member.PollFetches(t.Context())
	o.refuses(skip, "--wait")
	began := time.Now()
	out := o.check(skip+" --wait 600ms", 1, nil)
	o.golden(skip+" --wait 600ms", linesWith(out, "chronik: error: ")+linesWith(out, "chronik: hint: "))
	if waited := time.Since(began); waited < 600*time.Millisecond {
		t.Errorf("the command has waited for only %v", waited)
	}
	o.refuses(skip + " --copy-to faild --dry-run")
	var done strings.Builder
	args := o.args(skip + " --copy-to failed --wait 1m")
	code := Run(t.Context(), args, strings.NewReader(""), &done, onWrite(func() { go member.Close() }))
	if code != 0 {
		t.Errorf("after the member has stopped: exit code %d: %s", code, &done)
	}
	o.golden("after the member has stopped", done.String())
	o.refuses(skip)

	// The consumer has committed 1, and fails at 3.
	o.refuses(unnamed+" --offset 3 --yes", "--pass-over 2")
	o.refuses(unnamed+" --offset 3 --pass-over 1", "--pass-over 2")
	o.says(unnamed + " --offset 3 --pass-over 2 --copy-to failed")

	// The group has not committed an offset in the topic of the copy.
	const first = "group skip billing --topic failed --partition "
	o.refuses(first+"0", "--offset")
	o.refuses(first + "0 --offset 1")
	o.refuses(first + "7 --offset 0")
	o.says(first + "0 --offset 0")

	o.shows("topic create _schemas --partitions 1")
	o.refuses("topic empty _schemas")
	for _, query := range []string{"partition=1", "dry-run=true"} {
		if status := o.post("/v1/topics/orders/empty?"+query, new(any)); status != http.StatusBadRequest {
			t.Errorf("%s: status %d", query, status)
		}
	}
	o.says("topic empty orders --dry-run")
	o.says("topic empty orders")
	o.refuses(unnamed)
}
