package records

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/hint"
	"chronik/internal/base/testkit"
	"chronik/internal/base/textfile"
	"chronik/internal/server/operate"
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
		line := jsonFormatter{}.AppendRecord(nil, want)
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

// FuzzParseRecord reads objects with any content.
func FuzzParseRecord(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte(`{"topic":"t","partition":0,"offset":1,"timestamp":"2026-12-24T18:00:00Z","key":null,"value":"a","headers":[{"key":"a","value":null}]}`))
	f.Add([]byte(`{"value":null,"value_base64":"/w==","timestamp_ms":1}`))
	f.Fuzz(func(t *testing.T, object []byte) {
		defer testkit.Bound(t, len(object))()
		_, _ = parseTimestamp(string(object)) // --timestamp must not panic either
		rec, err := operate.ParseRecord(object, time.UTC)
		if err != nil {
			return
		}
		again, err := operate.ParseRecord(jsonFormatter{}.AppendRecord(nil, rec.Record), nil)
		if err != nil || !bytes.Equal(again.Key, rec.Key) || !bytes.Equal(again.Value, rec.Value) ||
			len(again.Headers) != len(rec.Headers) {
			t.Fatalf("%q: %+v, %+v, %v", object, rec, again, err)
		}
	})
}
