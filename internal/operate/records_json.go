package operate

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/codec"
	"chronik/internal/hint"
)

// givenRecord is a record of the input. A raw field is nil if it is missing, and "null" if it is null.
type givenRecord struct {
	Topic       json.RawMessage `json:"topic"`
	Offset      json.RawMessage `json:"offset"`
	Partition   int32           `json:"partition"`
	Timestamp   *time.Time      `json:"timestamp"`
	TimestampMS *int64          `json:"timestamp_ms"`
	Key         json.RawMessage `json:"key"`
	KeyBase64   []byte          `json:"key_base64"`
	Value       json.RawMessage `json:"value"`
	ValueBase64 []byte          `json:"value_base64"`
	Tombstone   bool            `json:"tombstone"`
	Headers     []givenHeader   `json:"headers"`
	// These fields are ignored: the record gets the bytes of the others.
	KeySchemaID   *int32          `json:"key_schema_id"`
	KeyDecoded    json.RawMessage `json:"key_decoded"`
	ValueSchemaID *int32          `json:"value_schema_id"`
	ValueDecoded  json.RawMessage `json:"value_decoded"`
}

type givenHeader struct {
	Key         json.RawMessage `json:"key"`
	KeyBase64   []byte          `json:"key_base64"`
	Value       json.RawMessage `json:"value"`
	ValueBase64 []byte          `json:"value_base64"`
}

// ParseRecord reads an object as 'chronik consume --json' prints it. An unknown field is an error, because a
// misspelled one would be lost.
func ParseRecord(object []byte) (*kgo.Record, error) {
	if err := codec.CheckJSON(object); err != nil {
		return nil, err
	}
	if !utf8.Valid(object) {
		return nil, hint.With(errors.New("the object is not UTF-8"),
			"--encoding windows-1252 converts text of that kind")
	}
	var given givenRecord
	dec := json.NewDecoder(bytes.NewReader(object))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&given); err != nil {
		return nil, hint.With(err, "'chronik consume --json' prints the right form")
	}
	rec := &kgo.Record{Partition: given.Partition}
	var err1, err2 error
	rec.Key, err1 = givenBytes("key", given.Key, given.KeyBase64)
	rec.Value, err2 = givenBytes("value", given.Value, given.ValueBase64)
	switch {
	case err1 != nil || err2 != nil:
		return nil, firstError(err1, err2)
	case given.Value == nil && given.ValueBase64 == nil:
		return nil, errors.New("the field value is missing; with null, the record is a tombstone")
	case given.Tombstone && rec.Value != nil:
		return nil, errors.New("tombstone is true, and there is a value")
	case given.Partition < 0:
		return nil, fmt.Errorf("partition %d: want 0 or higher", given.Partition)
	case given.TimestampMS != nil:
		rec.Timestamp = time.UnixMilli(*given.TimestampMS)
	case given.Timestamp != nil:
		rec.Timestamp = *given.Timestamp
	}
	for _, h := range given.Headers {
		if h.KeyBase64 != nil {
			h.Key = nil // it has other characters in place of the bytes that are not UTF-8
		}
		name, err1 := givenBytes("the key of a header", h.Key, h.KeyBase64)
		value, err2 := givenBytes("the value of a header", h.Value, h.ValueBase64)
		if name == nil {
			err1 = firstError(err1, errors.New("a header has no key"))
		}
		if err := firstError(err1, err2); err != nil {
			return nil, err
		}
		rec.Headers = append(rec.Headers, kgo.RecordHeader{Key: string(name), Value: value})
	}
	return rec, nil
}

// givenBytes returns the bytes of a field, which has a text, null, or no text but base64.
func givenBytes(name string, text json.RawMessage, inBase64 []byte) ([]byte, error) {
	if text == nil || string(text) == "null" {
		return inBase64, nil
	}
	var s string
	if err := json.Unmarshal(text, &s); err != nil {
		return nil, hint.With(fmt.Errorf("%s is neither a text nor null", name),
			"in a text, quotes are written as \\\"; jq's tojson makes a text of an object")
	}
	if inBase64 != nil {
		return nil, fmt.Errorf("%s is there twice, as text and in base64", name)
	}
	// The decoder replaces half a surrogate pair.
	const replacement = "\ufffd"
	if bytes.Contains([]byte(s), []byte(replacement)) && !bytes.Contains(text, []byte(replacement)) &&
		!bytes.Contains(bytes.ToLower(text), []byte(`\ufffd`)) {
		return nil, fmt.Errorf("%s has half a surrogate pair", name)
	}
	return []byte(s), nil
}
