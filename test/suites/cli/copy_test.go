//go:build long

package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/harness"
)

// copies checks that a topic can be copied through a pipe: 'consume --json' prints each record so that 'produce --input
// json' sends the same one, also to a compacted topic.
func copies(t *testing.T, c *harness.Cluster) {
	must(t, c, "", "topic", "create", "original", "--partitions", "3")
	must(t, c, "", "topic", "create", "copy", "--partitions", "3", "--config", "cleanup.policy=compact")
	bytes := make([]byte, 256)
	for i := range bytes {
		bytes[i] = byte(i)
	}
	at := time.Now().Add(-time.Hour).Truncate(time.Millisecond)
	var records []*kgo.Record
	for i, r := range []kgo.Record{
		{Key: []byte("text"), Value: []byte("ä \" \\ \u2028 <&> \ufffd 😀\r\n\x00")},
		{Key: bytes, Value: bytes},
		{Key: []byte("deleted"), Value: nil},
		{Key: []byte{}, Value: []byte{}},
		{
			Key:   []byte("headers"),
			Value: []byte("v"),
			Headers: []kgo.RecordHeader{
				{Key: "a", Value: []byte("1")}, {Key: "a"}, {Key: "a", Value: []byte{}}, {Key: "b", Value: bytes},
			},
		},
	} {
		r.Topic, r.Partition, r.Timestamp = "original", int32(i%3), at.Add(time.Duration(i)*time.Second)
		records = append(records, &r)
	}
	cl := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err := cl.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	printed := must(t, c, "", "consume", "original", "--json", "--from-beginning", "--exit-at-end")
	r := runCLI(t, c, strings.NewReader("\ufeff"+strings.ReplaceAll(printed, "\n", "\r\n\r\n")), "produce", "copy",
		"--input", "json", "--keep-partitions")
	if r.code != 0 || !strings.HasPrefix(r.errs, "records=5 ") {
		t.Fatalf("exit code %d: %s", r.code, r.errs)
	}
	equal(t, "the copy", strings.Join(recordsOf(t, c, "copy"), "\n"), strings.Join(recordsOf(t, c, "original"), "\n"))
	refuses(t, c, "produce", "copy", "--input", "json")
	copiesOnlyCommitted(t, c)
	copiesWithSchemas(t, c)
}

// copiesOnlyCommitted checks that the pipe turns no record of an aborted or open transaction into a committed one.
func copiesOnlyCommitted(t *testing.T, c *harness.Cluster) {
	must(t, c, "", "topic", "create", "mixed", "--partitions", "1")
	cl := c.Client(kgo.TransactionalID("mixed"), kgo.DefaultProduceTopic("mixed"))
	for _, value := range []string{"committed", "aborted", "open"} {
		if err := errors.Join(cl.BeginTransaction(),
			cl.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr()); err != nil {
			t.Fatal(err)
		}
		if value == "open" {
			break
		}
		if err := cl.EndTransaction(t.Context(), value == "committed"); err != nil {
			t.Fatal(err)
		}
	}
	printed := must(t, c, "", "consume", "mixed", "--from-beginning", "--exit-at-end", "--json")
	plain := runCLI(t, c, nil, "consume", "mixed", "--from-beginning", "--exit-at-end")
	if err := cl.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	golden(t, "consume without --json", plain.errs)
	r := complains(t, c, 1, printed, "produce", "mixed", "--input", "json")
	if !strings.Contains(r.errs, "records=1 ") {
		t.Error(r.errs)
	}
	r = runCLI(t, c, strings.NewReader(printed), "produce", "mixed", "--input", "json", "--uncommitted")
	if r.code != 0 || !strings.HasPrefix(r.errs, "records=3 ") {
		t.Errorf("with --uncommitted: exit code %d: %s", r.code, r.errs)
	}
}

// copiesWithSchemas checks that decoded records pass the pipe unchanged, and that a change is not lost.
func copiesWithSchemas(t *testing.T, c *harness.Cluster) {
	t.Helper()
	registry := "--registry=http://" + c.Node(1).Registry
	file := filepath.Join(t.TempDir(), "n.avsc")
	if err := os.WriteFile(file, []byte(`{"type":"record","name":"R","fields":[{"name":"n","type":"int"}]}`),
		0o600); err != nil {
		t.Fatal(err)
	}
	must(t, c, "", "topic", "create", "typed", "--partitions", "1")
	if out, err := c.CLI("schema", "register", "typed-value", file, registry); err != nil {
		t.Fatal(err, out)
	}
	must(t, c, "\x00\x00\x00\x00\x01T", "produce", "typed")
	printed := must(t, c, "", "consume", "typed", "--from-beginning", "--exit-at-end", "--json", registry)
	for _, step := range []struct {
		in      string
		code    int
		records string
	}{
		{printed, 0, "records=1 "},
		{strings.Replace(printed, `"n":42`, `"n":43`, 1), 1, "records=0 "},
		{`{"value":"{\"n\":43}"}`, 0, "records=1 "},
	} {
		r := complains(t, c, step.code, step.in, "produce", "typed", "--input", "json", registry)
		if !strings.Contains(r.errs, step.records) {
			t.Errorf("%s: %s", step.in, r.errs)
		}
	}
	complains(t, c, 0, "", "consume", "typed", "--from-beginning", "--exit-at-end", "--field", "n=42")
}

// recordsOf returns all fields of the topic's records in the order of partitions and offsets.
func recordsOf(t *testing.T, c *harness.Cluster, topic string) []string {
	t.Helper()
	cl := c.Client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	var all []string
	for len(all) < 5 {
		fetches := cl.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			all = append(all, fmt.Sprintf("%d %d %v %#v %#v %#v", r.Partition, r.Offset, r.Timestamp.UTC(), r.Key,
				r.Value, r.Headers))
		})
	}
	slices.Sort(all)
	return all
}

// fields checks the flags of produce for tombstones, headers, times and partitions.
func fields(t *testing.T, c *harness.Cluster) {
	must(t, c, "", "topic", "create", "fields", "--partitions", "2", "--config", "retention.ms=-1") // the time is old
	must(t, c, "a=1\nb=NULL\n", "produce", "fields", "--key-separator", "=", "--null-marker", "NULL", "--header",
		"from=test=1", "--header", "flag",
		"--timestamp", "2026-01-02T03:04:05Z", "--partition", "1")
	equal(t, "records", must(t, c, "", "consume", "fields", "--partition", "1", "--offset", "0", "--exit-at-end",
		"--json"), strings.ReplaceAll(
		`{"topic":"fields","partition":1,"offset":0,"timestamp":"2026-01-02T03:04:05Z","key":"a","value":"1",HEADERS}
{"topic":"fields","partition":1,"offset":1,"timestamp":"2026-01-02T03:04:05Z","key":"b","value":null,"tombstone":true,HEADERS}
`, "HEADERS", `"headers":[{"key":"from","value":"test=1"},{"key":"flag","value":null}]`))
	refuses(t, c, "produce", "fields", "--partition", "2")
	must(t, c, "", "topic", "alter", "fields", "--delete-config", "retention.ms")
	complains(t, c, 0, "a\nb\n", "produce", "fields", "--timestamp", "2020-01-01")
	r := complains(t, c, 0, "a=1\nb\n\n", "produce", "fields", "--key-separator", "=", "--json")
	if !strings.Contains(r.out, `"lines_without_separator":2`) {
		t.Error(r.out)
	}
	r = complains(t, c, 1, "a=1\nb\nc=2\n", "produce", "fields", "--key-separator", "=", "--require-key")
	if !strings.Contains(r.errs, "records=1 ") {
		t.Error(r.errs)
	}
}
