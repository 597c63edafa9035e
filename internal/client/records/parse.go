package records

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/codec"
	"chronik/internal/base/hint"
	"chronik/internal/base/param"
	"chronik/internal/base/rawjson"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/search"
	"chronik/internal/schema/schemaclient"
)

// givenRecord is a record as 'chronik consume --json' prints it. It needs Value or ValueBase64.
type givenRecord struct {
	// A raw field is nil if it is missing, and "null" if it is null.

	// Topic, Offset and Partition describe the original record. They do not choose the place of the new one.
	Topic     json.RawMessage `json:"topic"`
	Offset    json.RawMessage `json:"offset"`
	Partition *int32          `json:"partition"`
	// Timestamp is a time such as 2026-12-24T18:00:00Z, or milliseconds since 1970. TimestampMS takes precedence.
	Timestamp   json.RawMessage `json:"timestamp"`
	TimestampMS *int64          `json:"timestamp_ms"`
	// Key is the key as text. KeyBase64 is for other bytes.
	Key       json.RawMessage `json:"key"`
	KeyBase64 []byte          `json:"key_base64"`
	// Value is the value as text, or null for a tombstone. ValueBase64 is for other bytes. A key or value that is to be
	// encoded may have both: the text is its JSON, and the bytes are the original.
	Value       json.RawMessage `json:"value"`
	ValueBase64 []byte          `json:"value_base64"`
	Tombstone   *bool           `json:"tombstone"`
	Headers     []givenHeader   `json:"headers"`
	// KeyDecoded and ValueDecoded are the JSON of a part with a schema. If the part is to be encoded, they are sent,
	// and its bytes are the original. Otherwise they and the ids are only compared with the bytes.
	KeyDecoded    json.RawMessage `json:"key_decoded"`
	ValueDecoded  json.RawMessage `json:"value_decoded"`
	KeySchemaID   *int32          `json:"key_schema_id"`
	ValueSchemaID *int32          `json:"value_schema_id"`
	// KeySubject, KeyVersion, ValueSubject and ValueVersion choose the schema of a part that is encoded. They take
	// precedence over its id.
	KeySubject   string `json:"key_subject"`
	KeyVersion   int32  `json:"key_version"`
	ValueSubject string `json:"value_subject"`
	ValueVersion int32  `json:"value_version"`
	// KeyMessage and ValueMessage name the Protobuf message of a part that is encoded.
	KeyMessage   string `json:"key_message"`
	ValueMessage string `json:"value_message"`
	// Transaction is the outcome of the original's transaction, unless that is committed.
	Transaction adminapi.Outcome `json:"transaction"`
}

// givenHeader is a header of a record. Its key and its value are text, or other bytes in base64.
type givenHeader struct {
	Key         json.RawMessage `json:"key"`
	KeyBase64   []byte          `json:"key_base64"`
	Value       json.RawMessage `json:"value"`
	ValueBase64 []byte          `json:"value_base64"`
}

// Input is a record of the input, with the fields of its object that are not sent.
type Input struct {
	*kgo.Record
	// Transaction is the outcome of the transaction in which the original was written.
	Transaction adminapi.Outcome
	// Warnings name the fields that have no effect.
	Warnings []string
	// Origin is the place of the original, or nil if the object does not have its partition and its offset.
	Origin *Origin

	// stored: the object has an offset, so its topic and partition are those of the original.
	stored       bool
	isObject     bool
	topic        string
	hasPartition bool
	// decoded has the fields of the key and the value that a schema has added. SchemaCheck compares them.
	decoded [2]inputSchema
}

// Origin is the place from which a record was exported.
type Origin struct {
	Topic     string
	Partition int32
	Offset    int64
}

type inputSchema struct {
	id   *int32
	json json.RawMessage
	// choice has the subject, the version and the message.
	choice schemaclient.Choice
	// text is the JSON to encode, if the object has it as a text beside the bytes of the original.
	text []byte
}

const formHint = "'chronik consume --json' prints the right form"

// ParseRecord reads an object as 'chronik consume --json' prints it. An unknown field is an error, because a
// misspelled one would be lost. local is the zone of a time that names none; nil refuses such a time.
func ParseRecord(object []byte, local *time.Location) (*Input, error) {
	return Encoding{}.ParseRecord(object, local)
}

// ParseRecord also reads the JSON of the parts that are to be encoded. SchemaCheck encodes them.
func (e Encoding) ParseRecord(object []byte, local *time.Location) (*Input, error) {
	given, err := parseObject(object)
	if err != nil {
		return nil, err
	}
	g := &Input{
		Record: &kgo.Record{}, Transaction: given.Transaction, stored: given.Offset != nil,
		topic: rawjson.Unquote(string(given.Topic)), hasPartition: given.Partition != nil,
		isObject: true,
	}
	g.decoded[search.PartKey] = inputSchema{
		id: given.KeySchemaID, json: given.KeyDecoded,
		choice: schemaclient.Choice{Subject: given.KeySubject, Version: given.KeyVersion, Message: given.KeyMessage},
	}
	g.decoded[search.PartValue] = inputSchema{
		id: given.ValueSchemaID, json: given.ValueDecoded,
		choice: schemaclient.Choice{
			Subject: given.ValueSubject, Version: given.ValueVersion, Message: given.ValueMessage,
		},
	}
	if g.hasPartition {
		g.Partition = *given.Partition
	}
	if offset, err := strconv.ParseInt(string(given.Offset), 10, 64); err == nil && g.hasPartition {
		g.Origin = &Origin{g.topic, g.Partition, offset}
	}
	var keyErr, valueErr error
	g.Key, keyErr = g.decoded[search.PartKey].take("key", given.Key, given.KeyBase64, e[search.PartKey] != nil)
	g.Value, valueErr = g.decoded[search.PartValue].take("value", given.Value, given.ValueBase64, e[search.PartValue] != nil)
	err = cmp.Or(keyErr, valueErr, g.check(given), g.takeTime(given, local), g.takeHeaders(given.Headers))
	if err != nil {
		return nil, err
	}
	if name := repeatedName(object); name != "" {
		g.warn("the field %s is there twice, and only the last one counts", name)
	}
	return g, nil
}

func parseObject(object []byte) (*givenRecord, error) {
	if err := codec.CheckJSON(object); err != nil {
		return nil, err
	}
	if !utf8.Valid(object) {
		return nil, hint.With(errors.New("the object is not UTF-8"),
			"--encoding windows-1252 converts text of that kind")
	}
	if rawjson.FirstByte(object) == '[' {
		return nil, hint.With(errors.New("this is an array, and each record must be an object of its own"),
			"jq -c '.[]' prints the elements of an array")
	}
	var given givenRecord
	dec := json.NewDecoder(bytes.NewReader(object))
	dec.DisallowUnknownFields()
	switch err := dec.Decode(&given); {
	case err != nil && isListed(object):
		return nil, errors.New("this is a record from GET /v1/topics/TOPIC/records, whose key and value are in " +
			"base64 and may be cut: send whole ones as key_base64 and value_base64, without the other fields")
	case err != nil:
		return nil, hint.With(PlainJSONError(err), formHint)
	}
	if rawjson.FirstByte(object[dec.InputOffset():]) != 0 {
		return nil, errors.New("there is more text after the object")
	}
	return &given, nil
}

// isListed reports whether an object has a field that only a Record has.
func isListed(object []byte) bool {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(object, &fields) // other JSON has no fields
	return fields["key_bytes"] != nil || fields["value_bytes"] != nil || fields["header_count"] != nil
}

// wantedTypes has the content of the fields of a record whose type can be wrong.
var wantedTypes = map[string]string{
	"partition": "a whole number from 0", "timestamp_ms": "a whole number", "tombstone": "true or false",
	"key_schema_id": "a whole number", "value_schema_id": "a whole number", "transaction": "a text",
	"key_version": "a whole number", "key_subject": "a text", "key_message": "a text",
	"value_version": "a whole number", "value_subject": "a text", "value_message": "a text",
	"headers": `a list such as [{"key":"trace","value":"abc"}]`,
}

// PlainJSONError returns an error about the JSON of a record without the names of Go's types and functions.
func PlainJSONError(err error) error {
	wrongType, isType := errors.AsType[*json.UnmarshalTypeError](err)
	_, isBase64 := errors.AsType[base64.CorruptInputError](err)
	switch {
	case isBase64:
		return errors.New("key_base64 or value_base64 is not valid base64, such as YQ==")
	case isType && wrongType.Field == "":
		return errors.New(`this is no object: want a record such as {"key":"a","value":"b"}`)
	case isType:
		return fmt.Errorf("the field %s has the wrong type: want %s", wrongType.Field,
			cmp.Or(wantedTypes[wrongType.Field], "a text in base64"))
	case errors.Is(err, io.EOF):
		return errors.New("there is no object")
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("the input ends within the object")
	}
	return api.Errorf(err, "%s", strings.TrimPrefix(err.Error(), "json: "))
}

func (g *Input) warn(format string, args ...any) {
	g.Warnings = append(g.Warnings, fmt.Sprintf(format, args...))
}

// check refuses fields that are missing or contradict each other.
func (g *Input) check(given *givenRecord) error {
	hasJSON := g.decoded[search.PartValue].hasJSON()
	switch {
	case given.Value == nil && given.ValueBase64 == nil && !hasJSON:
		return errors.New("the field value is missing; with null, the record is a tombstone")
	case g.Partition < 0:
		return fmt.Errorf("partition %d: want 0 or higher", g.Partition)
	case !slices.Contains(knownOutcomes, g.Transaction):
		return fmt.Errorf("transaction %q: want aborted, open or unknown, or no such field", g.Transaction)
	case given.Tombstone == nil:
	case *given.Tombstone && (g.Value != nil || hasJSON):
		return errors.New("tombstone is true, and there is a value")
	case !*given.Tombstone && g.Value == nil && !hasJSON:
		g.warn("tombstone is false, but the value is null, so the record is a tombstone")
	}
	return nil
}

func (d *inputSchema) hasJSON() bool { return d.json != nil && string(d.json) != "null" }

// take returns the bytes of a key or value, and refuses the fields about its schema that would have no effect.
func (d *inputSchema) take(name string, text json.RawMessage, inBase64 []byte, encode bool) (b []byte, err error) {
	if encode && inBase64 != nil && d.json == nil {
		d.text, err = fieldBytes(name, text, nil)
		return inBase64, err
	}
	switch b, err = fieldBytes(name, text, inBase64); {
	case err != nil:
		return nil, err
	case encode && (d.choice.Version < 0 || (d.id != nil && *d.id < 1)):
		return nil, fmt.Errorf("%[1]s_version and %[1]s_schema_id must be 1 or higher", name)
	case encode:
	case d.choice != schemaclient.Choice{}:
		return nil, withEncodeHint(name, "%[1]s_subject, %[1]s_version and %[1]s_message need a %[1]s that is encoded",
			name)
	case len(b) == 0 && d.hasJSON(): // It would be sent as null or empty.
		return nil, withEncodeHint(name, "there is only %[1]s_decoded without the bytes of the %[1]s", name)
	}
	return b, nil
}

func (g *Input) takeTime(given *givenRecord, local *time.Location) error {
	if given.Timestamp != nil && string(given.Timestamp) != "null" {
		var ok bool
		if g.Timestamp, ok = param.ParseTime(rawjson.Unquote(string(given.Timestamp)), local); !ok {
			return fmt.Errorf("timestamp %.60s: want a time such as 2026-12-24T18:00:00Z, or milliseconds since 1970",
				given.Timestamp)
		}
	}
	if given.TimestampMS == nil {
		return nil
	}
	if !g.Timestamp.IsZero() && g.Timestamp.UnixMilli() != *given.TimestampMS {
		g.warn("timestamp has no effect, because timestamp_ms has another time")
	}
	g.Timestamp = time.UnixMilli(*given.TimestampMS)
	return nil
}

func (g *Input) takeHeaders(headers []givenHeader) error {
	for _, h := range headers {
		if h.KeyBase64 != nil {
			// The text has other characters in place of the bytes that are not UTF-8.
			text := string(h.Key)
			if text != "" && text != "null" && rawjson.Unquote(text) != string(bytes.Runes(h.KeyBase64)) {
				g.warn("the key of a header has no effect, because its key_base64 has other bytes")
			}
			h.Key = nil
		}
		name, keyErr := fieldBytes("the key of a header", h.Key, h.KeyBase64)
		value, valueErr := fieldBytes("the value of a header", h.Value, h.ValueBase64)
		if name == nil {
			keyErr = cmp.Or(keyErr, errors.New("a header has no key"))
		}
		if err := cmp.Or(keyErr, valueErr); err != nil {
			return err
		}
		g.Headers = append(g.Headers, kgo.RecordHeader{Key: string(name), Value: value})
	}
	return nil
}

// repeatedName returns a name that a valid object has twice, or "". Package json ignores the case of names.
func repeatedName(object []byte) string {
	w := rawjson.Scanner{Rest: object}
	w.Take('{')
	for names := make([][]byte, 0, 16); w.Peek() == '"'; w.Take(',') {
		name := w.Text()
		if slices.ContainsFunc(names, func(other []byte) bool { return bytes.EqualFold(name, other) }) {
			return string(name)
		}
		names = append(names, name)
		w.Take(':')
		w.Skip()
	}
	return ""
}

// Misplaced returns a warning for each field that names another place than that of the record. partition is -1 if the
// key chooses it. In an object with an offset, these fields describe the original, and are no wish.
func (g *Input) Misplaced(topic string, partition int32, keepPartition bool) (warnings []string) {
	switch {
	case keepPartition && !g.hasPartition:
		warnings = append(warnings, "the field partition is missing, so the record goes to partition 0")
	case keepPartition || g.stored:
	case g.hasPartition && g.Partition != partition:
		warnings = append(warnings, "the field partition has no effect")
	}
	if !g.stored && !slices.Contains([]string{"", "null", topic}, g.topic) {
		warnings = append(warnings, "the field topic has no effect: the record goes to "+topic)
	}
	return warnings
}

// fieldBytes returns the bytes of a field, which has a text, null, or no text but base64.
func fieldBytes(name string, text json.RawMessage, inBase64 []byte) ([]byte, error) {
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
