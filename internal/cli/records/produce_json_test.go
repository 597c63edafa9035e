//go:build integration

package records

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/hint"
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
		whole := len(got) == 0 || string(got[0].Key) == "ä" && string(got[1].Value) == "2"
		if err != nil || !whole || !reflect.DeepEqual(at, c.want) {
			t.Errorf("%s: %v, lines %v, %v", name, got, at, err)
		}
	}
}

// TestObjectErrors checks that a wrong object stops the input with its line and the cause, before a part of it is lost.
func TestObjectErrors(t *testing.T) {
	const good = "{\"value\":\"a\"}\n"
	for in, want := range map[string]string{
		good + "plain text":             "line 2: invalid character 'p'",
		good + "\n{\"value\":\n\"a\",}": "line 4: invalid character '}'",
		good + `{"value":"a"`:           "line 2: the input ends within the object",
		good + `{"value":"` + strings.Repeat("a",
			1<<20): "line 2: the object is longer than a record that topic t takes",
		`[{"value":"a"}]`:                         "this is an array",
		`7`:                                       "this is no object",
		`{"value":"a","partition":"1"}`:           "the field partition has the wrong type: want a whole number",
		`{"value":"a","timestamp":"today"}`:       `timestamp "today": want a time such as`,
		`{"vaule":"a"}`:                           `unknown field "vaule"`,
		`{"key":"a"}`:                             "the field value is missing",
		`{"value":{"a":1}}`:                       "value is neither a text nor null",
		`{"value":"a","value_base64":"YQ=="}`:     "value is there twice",
		`{"value_base64":"a"}`:                    "not valid base64",
		`{"value":"\ud800"}`:                      "half a surrogate pair",
		`{"value":"a","tombstone":true}`:          "tombstone is true, and there is a value",
		`{"value":"a","headers":[{"value":"b"}]}`: "a header has no key",
		`{"value":"a","partition":-1}`:            "partition -1",
		"{\"value\":\"Z\xfcrich\"}":               "not UTF-8",
		`{"value":"a","headers":[` + strings.Repeat("{},", 2000) + "{}]}": "more objects",
	} {
		if _, _, err := objects(in, 1000); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60q: %v, want %q", in, err, want)
		}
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

		`{"value":` + stored + `,"value_decoded":43}`:         "error: value_decoded differs",
		`{"value":null,"key":` + stored + `,"key_decoded":4}`: "error: key_decoded differs",
		`{"value":` + stored + `,"value_schema_id":8}`:        "error: value_schema_id is 8",
		`{"value_decoded":43}`:                                "error: there is only value_decoded",
		`{"value":null,"value_decoded":43}`:                   "error: there is only value_decoded",
		`{"value":"a","key":null,"key_decoded":4}`:            "error: there is only key_decoded",
		`{"value":"a","transaction":"open"}`:                  "error: the record belongs to an open transaction",
		`{"value":"a","transaction":"unknown"}`:               "error: the record belongs to a transaction whose",
		`{"value":"a","transaction":"aborted"}`:               "left out",

		`{` + long + `,"value_decoded":{"other":1}}`:                "has other fields",
		`{"value":"a","value_decoded":{"n":1}}`:                     "value_decoded has no effect",
		`{"value":"a","value_schema_id":7}`:                         "value_schema_id has no effect",
		`{"value":"{\"n\":1}"}`:                                     "the topic has the subject o-value",
		`{"value":"a"}`:                                             "the topic has the subject o-value",
		`{"key":"a","value":null}`:                                  "the topic has the subject o-key",
		`{` + long + `,"value_decoded":{"n":9007199254740992}}`:     "in the last digits of a number",
		`{"value":"a","partition":2}`:                               "partition has no effect",
		`{"value":"a","topic":"b"}`:                                 "topic has no effect",
		`{"value":"a","Value":"b"}`:                                 "Value is there twice",
		`{"value":null,"tombstone":false}`:                          "tombstone is false",
		`{"value":"a","timestamp":1,"timestamp_ms":2}`:              "timestamp has no effect",
		`{"value":"a","headers":[{"key":"b","key_base64":"/w=="}]}`: "the key of a header has no effect",
	} {
		got := outcomeOfObject(t, object, records.NewSchemaCheck("o", registry, nil), false)
		if !strings.Contains(got, want) || want == "sent" && got != want {
			t.Errorf("%s: %s, want %s", object, got, want)
		}
	}
	without := records.NewSchemaCheck("o", nil, errors.New("no registry"))
	got := outcomeOfObject(t, `{"value":`+stored+`,"value_decoded":43,"transaction":"aborted"}`, without, true)
	if !strings.HasPrefix(got, "sent") || !strings.Contains(got, "cannot be compared: no registry") {
		t.Errorf("with --uncommitted, and without a registry: %s", got)
	}
}

// outcomeOfObject returns the result of produce for an object, with its warnings.
func outcomeOfObject(t *testing.T, object string, schemas *records.SchemaCheck, uncommitted bool) string {
	t.Helper()
	var errs strings.Builder
	p := &producing{
		topic: "o", to: receiver{partitions: 3}, schemas: schemas, warnings: newWarnings(&errs),
		fields: &fieldFlags{input: inputJSON, partition: -1, uncommitted: uncommitted},
	}
	switch rec, err := p.checked(t.Context(), 1, []byte(object)); {
	case err != nil:
		return "error: " + err.Error()
	case rec == nil:
		return strings.Join(p.doubts(), " ")
	}
	return "sent" + errs.String()
}

// TestHintOfARefusedForward: the error is the same with and without forwarding.
func TestHintOfARefusedForward(t *testing.T) {
	if got := hint.Of(explainRefusal(kerr.PolicyViolation)); !strings.Contains(got, "may write to the source") {
		t.Error(got)
	}
}

// lineOf returns a record as 'chronik consume --json' prints it.
func lineOf(t *testing.T, rec *kgo.Record) []byte {
	return new(records.Printer).Append(t.Context(), nil, rec, adminapi.OutcomeCommitted)
}
