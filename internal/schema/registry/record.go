package registry

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"chronik/internal/base/codec"
	"chronik/internal/base/invariant"
	"chronik/internal/schema"
)

// This file has the keys and values of the topic (docs/internals/formats/schemas.md).

// The types of keys.
const (
	keySchema  = "SCHEMA"
	keyConfig  = "CONFIG"
	keyMode    = "MODE"
	keyDelete  = "DELETE_SUBJECT"
	keyClear   = "CLEAR_SUBJECT"
	keyContext = "CONTEXT"
	keyNoop    = "NOOP"
)

// key is the meaning of a record's key. Several spellings have the same one.
type key struct {
	Type    string `json:"keytype"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
	// Chronik is the version of Chronik's own record, which other registries take for a NOOP.
	Chronik int32 `json:"chronik"`
}

var (
	ownKey  = key{Type: keyNoop, Chronik: 1}
	noopKey = key{Type: keyNoop}
)

// spelling returns the key as Confluent 5.5 writes it (rule G10).
func (k key) spelling() []byte {
	subject := []byte("null")
	if k.Subject != "" {
		subject = marshal(k.Subject)
	}
	switch {
	case k.Type == keySchema:
		return fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%s,"version":%d,"magic":1}`, subject, k.Version)
	case k.Type == keyContext:
		return fmt.Appendf(nil, `{"keytype":"CONTEXT","tenant":"default","context":%s,"magic":0}`, subject)
	case k == ownKey:
		return []byte(`{"keytype":"NOOP","magic":0,"chronik":1}`)
	case k == noopKey:
		return []byte(`{"keytype":"NOOP","magic":0}`)
	}
	return fmt.Appendf(nil, `{"keytype":%q,"subject":%s,"magic":0}`, k.Type, subject)
}

// change is a record that Chronik writes. A tombstone has no value.
type change struct{ key, value []byte }

func put(k key, value any) change { return change{k.spelling(), marshal(value)} }

// reference names a schema that another one imports.
type reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// definition has the fields that make two schemas equal. They have the same names in records, requests and answers.
type definition struct {
	Type       schema.Format   `json:"schemaType,omitempty"` // empty for Avro
	References []reference     `json:"references,omitempty"`
	Metadata   json.RawMessage `json:"metadata,omitempty"`
	RuleSet    json.RawMessage `json:"ruleSet,omitempty"`
	Schema     string          `json:"schema"`
}

func (d *definition) format() schema.Format { return cmp.Or(d.Type, schema.Avro) }

// dropEmpty removes the fields that have their default, because old Java clients fail on them.
func (d *definition) dropEmpty() {
	if d.Type == schema.Avro {
		d.Type = ""
	}
	if essence(d.Metadata) == nil {
		d.Metadata = nil
	}
	if essence(d.RuleSet) == nil {
		d.RuleSet = nil
	}
}

// hash identifies a definition.
type hash [16]byte

func (d *definition) hash() hash {
	h := sha256.New()
	fmt.Fprintf(h, "%q %q %q", d.format(), essence(d.Metadata), essence(d.RuleSet))
	for _, r := range d.References {
		fmt.Fprintf(h, " %q %q %d", r.Name, r.Subject, r.Version)
	}
	h.Write([]byte("\n" + d.Schema))
	return hash(h.Sum(nil))
}

// essence returns a JSON value with sorted fields, and without those that are null, false or empty. Clients differ in
// these. It returns nil if no field is left.
func essence(raw json.RawMessage) []byte {
	var v any
	if len(raw) == 0 || json.Unmarshal(raw, &v) != nil || prune(v) {
		return nil
	}
	return marshal(v)
}

// prune removes the empty fields of all objects in v, and reports whether v is empty.
func prune(v any) bool {
	switch v := v.(type) {
	case map[string]any:
		maps.DeleteFunc(v, func(_ string, field any) bool { return prune(field) })
		return len(v) == 0
	case []any:
		for _, item := range v {
			prune(item)
		}
		return len(v) == 0
	}
	return v == nil || v == false
}

// registered is a version of a subject, as clients get it.
type registered struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
	ID      int32  `json:"id"`
	definition
}

// schemaValue is the value of a SCHEMA record.
type schemaValue struct {
	registered
	// MD5 is the guid in base64, if that is not the hash of the fields above.
	MD5     string `json:"md5,omitempty"`
	Deleted bool   `json:"deleted"`
}

// deleteValue is the value of a DELETE_SUBJECT record: all versions up to this one are deleted softly.
type deleteValue struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// ownValue is the value of Chronik's own record.
type ownValue struct {
	// Topic is the id of the topic that Chronik has taken over. It is empty after the takeover was undone.
	Topic string `json:"topic"`
	// IDs has the highest id that each context has ever had (rule G6).
	IDs map[string]int32 `json:"ids"`
	acceptedLoss
}

// fields is the value of a CONFIG or MODE record. It never changes: a new one takes its place.
type fields map[string]json.RawMessage

// text returns a field that is a string, or "".
func (f fields) text(name string) (s string) {
	if raw := f[name]; raw != nil {
		_ = json.Unmarshal(raw, &s) // a field of another type counts as absent
	}
	return s
}

// entry is a decoded record.
type entry struct {
	key
	offset int64
	// otherSpelling is the key's bytes if Chronik would write other ones.
	otherSpelling string
	// value is nil for a tombstone. Otherwise it is a *version, fields, deleteValue, ownValue or struct{}.
	value any
	err   error
}

// decodeEntry decodes a record. It never parses the text of a schema (rule G5).
func decodeEntry(offset int64, rawKey, rawValue []byte) entry {
	e := entry{offset: offset}
	if err := json.Unmarshal(rawKey, &e.key); err != nil {
		e.err = fmt.Errorf("its key is not understood: %w", err)
		return e
	}
	if !bytes.Equal(rawKey, e.spelling()) {
		e.otherSpelling = string(rawKey)
	}
	if len(rawValue) > 0 { // the tombstones of Karapace are empty, not null
		e.value, e.err = decodeValue(e.key, offset, rawValue)
	}
	return e
}

func decodeValue(k key, offset int64, b []byte) (any, error) {
	switch {
	case k.Type == keySchema:
		v, err := decodeAs[schemaValue](b)
		if err != nil {
			return nil, err
		}
		if k.Subject == "" || k.Version < 1 {
			return nil, errors.New("its key lacks the subject or the version")
		}
		g := v.storedGUID() // empty metadata counts in it
		v.dropEmpty()
		return &version{
			slot: slot{k.Subject, k.Version}, id: v.ID, offset: offset, deleted: v.Deleted,
			content: &content{
				hash: v.hash(), guid: g, format: v.format(), references: v.References, contract: v.hasContract(),
			},
		}, nil
	case k.Type == keyConfig || k.Type == keyMode:
		f, err := decodeAs[fields](b)
		maps.DeleteFunc(f, func(name string, raw json.RawMessage) bool {
			return name == "subject" || name == "offset" || name == "ts" || string(raw) == "null"
		})
		return f, err
	case k.Type == keyDelete:
		return decodeAs[deleteValue](b)
	case k == ownKey:
		return decodeAs[ownValue](b)
	case slices.Contains([]string{keyClear, keyContext, keyNoop}, k.Type):
		return struct{}{}, nil
	}
	return nil, fmt.Errorf("its key has the unknown type %q", k.Type)
}

func decodeAs[T any](b []byte) (v T, err error) {
	err = codec.UnmarshalJSON(b, &v)
	return v, err
}

func decodeSchema(b []byte) (*schemaValue, error) {
	v, err := decodeAs[schemaValue](b)
	v.dropEmpty()
	return &v, err
}

// marshal returns the JSON of a value. Like other registries, it leaves <, > and & as they are.
func marshal(v any) []byte {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	err := enc.Encode(v)
	invariant.Check(err == nil, "schema registry: %T has no JSON: %v", v, err)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}
