package records

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/hint"
	"chronik/internal/server/operate"
)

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
		got := outcomeOfObject(t, object, operate.NewSchemaCheck("o", registry, nil), false)
		if !strings.Contains(got, want) || want == "sent" && got != want {
			t.Errorf("%s: %s, want %s", object, got, want)
		}
	}
	without := operate.NewSchemaCheck("o", nil, errors.New("no registry"))
	got := outcomeOfObject(t, `{"value":`+stored+`,"value_decoded":43,"transaction":"aborted"}`, without, true)
	if !strings.HasPrefix(got, "sent") || !strings.Contains(got, "cannot be compared: no registry") {
		t.Errorf("with --uncommitted, and without a registry: %s", got)
	}
}

// outcomeOfObject returns the result of produce for an object, with its warnings.
func outcomeOfObject(t *testing.T, object string, schemas *operate.SchemaCheck, uncommitted bool) string {
	t.Helper()
	var errs strings.Builder
	p := &producing{
		topic: "o", partitions: 3, schemas: schemas, warnings: newWarnings(&errs),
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
