package records

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/hint"
	"chronik/internal/base/testkit"
	"chronik/internal/base/textfile"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/records"
)

// everyByte has all values of a byte.
func everyByte() []byte {
	b := make([]byte, 256)
	for i := range b {
		b[i] = byte(i)
	}
	return b
}

// objects returns the records of an input with JSON objects.
func objects(in string, limit int) (records []*kgo.Record, lines []int64, err error) {
	p := &producing{limit: limit, topic: "t", fields: &fieldFlags{input: inputJSON, partition: -1}}
	chunks, done := make(chan chunk), make(chan struct{})
	defer close(done)
	go p.readObjects(textfile.NewReader(strings.NewReader(in), textfile.Auto), chunks, done)
	for ch := range chunks {
		for _, object := range ch.lines {
			rec, err := p.given(ch.first, object)
			if err != nil {
				return records, lines, err
			}
			records, lines = append(records, rec.Record), append(lines, ch.first)
		}
		if errors.Is(ch.err, io.EOF) {
			return records, lines, nil
		}
		if ch.err != nil {
			return records, lines, ch.err
		}
	}
	return records, lines, nil
}

// TestRecordsThroughJSON checks that produce reads each record as consume has printed it.
func TestRecordsThroughJSON(t *testing.T) {
	at := time.UnixMilli(1_700_000_000_123).UTC()
	for name, want := range map[string]*kgo.Record{
		"text": {
			Key: []byte("k"), Value: []byte("ä \" \\ \x00 \u2028 <&> \ufffd 😀"), Timestamp: at, Partition: 7,
		},
		"bytes":       {Key: everyByte(), Value: everyByte(), Timestamp: at},
		"a tombstone": {Key: []byte("k"), Timestamp: at},
		"no key":      {Value: []byte("v"), Timestamp: at},
		"empty":       {Key: []byte{}, Value: []byte{}, Timestamp: at},
		"a late time": {Value: []byte("v"), Timestamp: time.UnixMicro(1_700_000_000_123_000_000).UTC()},
		"before 1970": {Value: []byte("v"), Timestamp: time.UnixMilli(-1).UTC()},
		"headers": {
			Value:     []byte("v"),
			Timestamp: at,
			Headers: []kgo.RecordHeader{
				{Key: "a", Value: []byte("1")},
				{Key: "a"},
				{Key: "a", Value: []byte{}},
				{Key: "", Value: []byte("\xff")},
			},
		},
		"a header's \xff": {
			Value: []byte("v"), Timestamp: at, Headers: []kgo.RecordHeader{{Key: "b\xffc", Value: []byte("1")}},
		},
	} {
		line := lineOf(t, want)
		got, _, err := objects(string(line), 1000)
		if err != nil || len(got) != 1 {
			t.Errorf("%s: %s: %v", name, line, err)
			continue
		}
		got[0].Timestamp = got[0].Timestamp.UTC()
		if !reflect.DeepEqual(got[0], want) {
			t.Errorf("%s: %s: got %+v, want %+v", name, line, got[0], want)
		}
		if isTombstone := bytes.Contains(line, []byte(`"tombstone":true`)); isTombstone != (want.Value == nil) {
			t.Errorf("%s: %s", name, line)
		}
	}
}

// TestObjectsAsSaved checks the forms in which people save the output of consume --json.
func TestObjectsAsSaved(t *testing.T) {
	const lines = "{\"key\":\"ä\",\"value\":\"1\"}\n{\"key\":null,\"value\":\"2\"}\n"
	for name, c := range map[string]struct {
		in   string
		want []int64
	}{
		"lines":             {lines, []int64{1, 2}},
		"Windows":           {"\ufeff" + strings.ReplaceAll(lines, "\n", "\r\n"), []int64{1, 2}},
		"blank lines":       {"\n" + strings.ReplaceAll(lines, "\n", "\n\n"), []int64{2, 4}},
		"no end":            {strings.TrimSpace(lines), []int64{1, 2}},
		"over several ones": {strings.ReplaceAll(strings.ReplaceAll(lines, ",", ",\n  "), "}", "\n}"), []int64{1, 4}},
		"nothing":           {"", nil},
	} {
		got, at, err := objects(c.in, 1000)
		whole := len(got) == 0 || (string(got[0].Key) == "ä" && string(got[1].Value) == "2")
		if err != nil || !whole || !reflect.DeepEqual(at, c.want) {
			t.Errorf("%s: %v, lines %v, %v", name, got, at, err)
		}
	}
}

// TestObjectErrors checks that a wrong object stops the input with its line and the cause, before a part of it is lost.
func TestObjectErrors(t *testing.T) {
	const good = "{\"value\":\"a\"}\n"
	for _, in := range []string{
		good + "plain text",
		good + "\n{\"value\":\n\"a\",}",
		good + `{"value":"a"`,
		good + `{"value":"` + strings.Repeat("a",
			1<<20),
		`[{"value":"a"}]`,
		`7`,
		`{"value":"a","partition":"1"}`,
		`{"value":"a","timestamp":"today"}`,
		`{"vaule":"a"}`,
		`{"key":"a"}`,
		`{"value":{"a":1}}`,
		`{"value":"a","value_base64":"YQ=="}`,
		`{"value_base64":"a"}`,
		`{"value":"\ud800"}`,
		`{"value":"a","tombstone":true}`,
		`{"value":"a","headers":[{"value":"b"}]}`,
		`{"value":"a","partition":-1}`,
		"{\"value\":\"Z\xfcrich\"}",
		`{"value":"a","headers":[` + strings.Repeat("{},", 2000) + "{}]}",
	} {
		_, _, err := objects(in, 1000)
		testkit.GoldenErr(t, fmt.Sprintf("%#.60q", in), err)
	}
	if _, _, err := objects("text", 1000); !strings.Contains(hint.Of(err), "--input json") {
		t.Errorf("hint %q", hint.Of(err))
	}
}

// TestNoFieldIsDropped: each field of an object has its effect, or gets an error or a warning.
func TestNoFieldIsDropped(t *testing.T) {
	registry := registryAt(startRegistry(t).URL)
	defer registry.Close()
	const (
		stored = `"\u0000\u0000\u0000\u0000\u0007T"`     // 42
		long   = `"value_base64":"AAAAAAmCgICAgICAIA=="` // {"n":9007199254740993}
	)
	for object, want := range map[string]string{
		`{"value":` + stored + `,"value_schema_id":7,"value_decoded":42}`:     "sent",
		`{` + long + `,"value_decoded":{ "n": 9007199254740993 }}`:            "sent",
		`{"topic":"a","partition":2,"offset":0,"value":""}`:                   "sent",
		`{"value":null,"value_decoded":null,"timestamp":"2026-12-24 18:00Z"}`: "sent",

		`{"value":` + stored + `,"value_decoded":43}`:         "error",
		`{"value":null,"key":` + stored + `,"key_decoded":4}`: "error",
		`{"value":` + stored + `,"value_schema_id":8}`:        "error",
		`{"value_decoded":43}`:                                "error",
		`{"value":null,"value_decoded":43}`:                   "error",
		`{"value":"a","key":null,"key_decoded":4}`:            "error",
		`{"value":"a","transaction":"open"}`:                  "error",
		`{"value":"a","transaction":"unknown"}`:               "error",
		`{"value":"a","transaction":"aborted"}`:               "skipped",

		// An edit may be lost.
		`{` + long + `,"value_decoded":{"other":1}}`:            "error",
		`{"value":"a","value_decoded":{"n":1}}`:                 "error",
		`{` + long + `,"value_decoded":{"n":9007199254740992}}`: "error",

		`{"value":"a","value_schema_id":7}`:                         "warned",
		`{"value":"{\"n\":1}"}`:                                     "warned",
		`{"value":"a"}`:                                             "warned",
		`{"key":"a","value":null}`:                                  "warned",
		`{"value":"a","partition":2}`:                               "warned",
		`{"value":"a","topic":"b"}`:                                 "warned",
		`{"value":"a","Value":"b"}`:                                 "warned",
		`{"value":null,"tombstone":false}`:                          "warned",
		`{"value":"a","timestamp":1,"timestamp_ms":2}`:              "warned",
		`{"value":"a","headers":[{"key":"b","key_base64":"/w=="}]}`: "warned",
	} {
		got := outcomeOfObject(t, object, records.NewSchemaCheck("o", registry, nil), false)
		outcome, message, _ := strings.Cut(got, ": ")
		if outcome != want {
			t.Errorf("%s: %s, want %s", object, got, want)
		}
		testkit.Golden(t, object, message)
	}
	without := records.NewSchemaCheck("o", nil, errors.New("no registry"))
	got := outcomeOfObject(t, `{"value":`+stored+`,"value_decoded":43,"transaction":"aborted"}`, without, true)
	message, refused := strings.CutPrefix(got, "error: ")
	if !refused {
		t.Errorf("with --uncommitted, and without a registry: %s", got)
	}
	testkit.Golden(t, "with --uncommitted, and without a registry", message)
}

// outcomeOfObject returns the result of produce for an object, with its message. "warned" means sent with a warning.
func outcomeOfObject(t *testing.T, object string, schemas *records.SchemaCheck, uncommitted bool) string {
	t.Helper()
	var errs strings.Builder
	p := &producing{
		topic: "o", to: receiver{partitions: 3}, schemas: schemas, warnings: newWarnings(&errs),
		fields: &fieldFlags{input: inputJSON, partition: -1, uncommitted: uncommitted},
	}
	switch given, err := p.checked(t.Context(), 1, []byte(object)); {
	case err != nil:
		return "error: " + err.Error()
	case given.Record == nil:
		return "skipped: " + strings.Join(p.inputWarnings(), " ")
	case errs.Len() > 0:
		return "warned: " + errs.String()
	}
	return "sent"
}

// TestHintOfARefusedForward: the error is the same with and without forwarding.
func TestHintOfARefusedForward(t *testing.T) {
	testkit.Golden(t, "hint", hint.Of(explainRefusal(kerr.PolicyViolation)))
}

// lineOf returns a record as 'chronik consume --json' prints it.
func lineOf(t *testing.T, rec *kgo.Record) []byte {
	return new(records.Printer).Append(t.Context(), nil, rec, adminapi.OutcomeCommitted)
}
