package records

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/client/records"
)

func TestOrderOfAnExport(t *testing.T) {
	// A word is PARTITION:OFFSET, or - for an object without them. The result has the lines that are sent at once.
	for input, want := range map[string]string{
		"0:1 1:5 0:2 0:0": "1 2 3 4",
		"0:1 0:1":         "1 2",
		"0:1 - 0:0":       "1 2 3",
		"0:1 1:5":         "",
		"0:2 1:5 0:1 1:4": "backwards",
		"0:2 0:1 0:7":     "refused",
		"0:2 0:1 -":       "refused",
	} {
		var order inputOrder
		var got []string
		for i, word := range strings.Fields(input) {
			from := new(records.Origin)
			if _, err := fmt.Sscanf(word, "%d:%d", &from.Partition, &from.Offset); err != nil {
				from = nil
			}
			ready, err := []lineRecord{{int64(i + 1), &kgo.Record{}, from}}, error(nil)
			if order.state != asGiven {
				ready, err = order.add(ready[0])
			}
			for _, r := range ready {
				got = append(got, fmt.Sprint(r.line))
			}
			if err != nil {
				got = append(got, "refused")
			}
		}
		if order.state == newestFirst && got == nil {
			got = []string{"backwards"}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %q, want %s", input, got, want)
		}
	}
}

// TestPipeThatPauses: a single record does not wait for ever. If the order then turns out wrong, the command stops.
func TestPipeThatPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, w := io.Pipe()
		p := &producing{limit: 1000, fields: &fieldFlags{input: inputJSON, partition: -1}, order: inputOrder{live: true}}
		ended := make(chan error)
		go func() { ended <- p.produceLines(t.Context(), nil, in) }()

		fmt.Fprintln(w, `{"partition":0,"offset":5,"value":"new"}`)
		time.Sleep(orderWait)
		synctest.Wait()
		if p.sent.Load() != 1 {
			t.Error("the first record still waits")
		}
		fmt.Fprintln(w, `{"partition":0,"offset":4,"value":"old"}`)
		testkit.NoErr(t, w.Close())
		testkit.GoldenErr(t, "error", <-ended)
		if p.sent.Load() != 1 {
			t.Error("the older record follows the newer one")
		}
	})
}

// TestUnknownOutcomeIsNoRefusal: only a broker's answer shows that a record is not stored.
func TestUnknownOutcomeIsNoRefusal(t *testing.T) {
	p := &producing{topic: "t", failed: make(chan struct{})}
	outcomes := []error{
		nil, kgo.ErrRecordTimeout, context.Canceled, kerr.InvalidTimestamp, kerr.RequestTimedOut, kerr.UnknownServerError,
	}
	for i, err := range outcomes {
		p.rows.add(int64(i + 1))
		p.settle(int64(i+1), &kgo.Record{}, err, 0)
	}
	p.rows.add(7) // no answer arrives
	if got := p.result(); got.Records != 1 || got.Unknown != 5 {
		t.Errorf("%+v", got)
	}
	testkit.GoldenErr(t, "error", *p.failure.Load())
	testkit.Golden(t, "lines", p.rows.describe("record", false))
}
