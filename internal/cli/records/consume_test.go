package records

import (
	"bufio"
	"bytes"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/records"
)

// TestConsumeAMarkerAtTheEnd: the marker of a transaction is not printed, but with --exit-at-end it can be the last
// offset.
func TestConsumeAMarkerAtTheEnd(t *testing.T) {
	printer := testkit.Must((&consumeFlags{format: "%v"}).newPrinter(io.Discard))
	var out strings.Builder
	r := &reading{
		consumeFlags: &consumeFlags{}, printer: printer, out: bufio.NewWriter(&out),
		left: map[topicPartition]span{{}: {0, 3}},
	}
	marker := &kgo.Record{
		Offset: 2,
		Value:  []byte("marker"),
		Attrs:  kgo.NewRecordAttrs(kgo.RecordAttrsOpts{Transactional: true, Control: true}),
	}
	records := []*kgo.Record{{Value: []byte("a")}, {Offset: 1, Value: []byte("b")}, marker}
	topic := kgo.FetchTopic{Partitions: []kgo.FetchPartition{{Records: records}}}
	if _, err := r.print(t.Context(), kgo.Fetches{{Topics: []kgo.FetchTopic{topic}}}); err != nil {
		t.Fatal(err)
	}
	if err := r.flush(); err != nil || out.String() != "a\nb\n" || len(r.left) != 0 {
		t.Errorf("printed %q, left %v, %v", out.String(), r.left, err)
	}
}

func TestJSONRecord(t *testing.T) {
	at := time.UnixMilli(1_700_000_000_123)
	for want, rec := range map[string]*kgo.Record{
		`{"topic":"t","partition":1,"offset":2,"timestamp":"2023-11-14T22:13:20.123Z","key":null,"value":"<é>"}`:                                                     {Value: []byte("<é>")},
		`{"topic":"t","partition":1,"offset":2,"timestamp":"2023-11-14T22:13:20.123Z","key":"","value":null,"value_base64":"/w=="}`:                                  {Key: []byte{}, Value: []byte("\xff")},
		`{"topic":"t","partition":1,"offset":2,"timestamp":"2023-11-14T22:13:20.123Z","key":null,"value":null,"tombstone":true,"headers":[{"key":"h","value":"v"}]}`: {Headers: []kgo.RecordHeader{{Key: "h", Value: []byte("v")}}},
	} {
		rec.Topic = "t"
		rec.Partition = 1
		rec.Offset = 2
		rec.Timestamp = at
		line := new(records.Printer).Append(t.Context(), []byte("before "), rec, adminapi.OutcomeCommitted)
		if got := string(line); got != "before "+want+"\n" {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

// TestExitAtEndStops checks that no records after the end or beyond --max are printed.
func TestExitAtEndStops(t *testing.T) {
	printer := testkit.Must((&consumeFlags{format: "%v"}).newPrinter(io.Discard))
	fetch := kgo.Fetches{{Topics: []kgo.FetchTopic{{
		Topic: "t",
		Partitions: []kgo.FetchPartition{{Partition: 0, Records: []*kgo.Record{
			{Value: []byte("a"), Offset: 5}, {Value: []byte("b"), Offset: 6}, {Value: []byte("c"), Offset: 7},
		}}},
	}}}}
	for _, c := range []struct {
		left map[int32]span
		max  int64
		want string
		open int
	}{
		{map[int32]span{0: {5, 7}}, 0, "a\nb\n", 0},
		{map[int32]span{0: {5, 9}}, 0, "a\nb\nc\n", 1},
		{map[int32]span{1: {0, 1}}, 0, "", 1},
		{map[int32]span{0: {0, 3}}, 0, "", 0}, // retention has deleted all records before the end
		{nil, 1, "a\n", 0},
	} {
		var left map[topicPartition]span
		for p, s := range c.left {
			left = map[topicPartition]span{{partition: p}: s}
		}
		var b bytes.Buffer
		r := &reading{
			consumeFlags: &consumeFlags{max: c.max}, left: left, printer: printer, out: bufio.NewWriter(&b),
		}
		if _, err := r.print(t.Context(), fetch); err != nil || r.flush() != nil || b.String() != c.want ||
			len(r.left) != c.open {
			t.Errorf("%+v: %q, left %v, %v", c, b.String(), r.left, err)
		}
	}
}
