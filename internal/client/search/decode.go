package search

import (
	"cmp"
	"context"
	"errors"
	"unicode/utf8"

	"chronik/internal/client/adminapi"
	"chronik/internal/schema"
	"chronik/internal/schema/avro"
	"chronik/internal/schema/schemaclient"
)

// The parts of a record that can have a schema.
const (
	PartKey = iota
	PartValue
)

// IDHeaders are the headers in which newer serializers can put the id of a schema, instead of before the data.
var IDHeaders = [2]string{PartKey: "__key_schema_id", PartValue: "__value_schema_id"}

// Decoder decodes the keys and values of a topic. A nil Decoder decodes nothing. Only one goroutine may use it.
type Decoder struct {
	decoder  *schemaclient.Decoder
	subjects [2]string
	// texts and fields are the last results of textOf without and with fields, whose memory the next ones get.
	texts, fields [2][]byte
	// used: at least one key or value was decoded.
	used bool
	// busy: textOf has used a schema since the last call of worked.
	busy bool
	// err is the first reason why a filter got the bytes of a key or value that may have a schema.
	err error
}

// NewDecoder returns a decoder that gets its schemas from finder.
func NewDecoder(finder schemaclient.Finder, topic string) *Decoder {
	return &Decoder{decoder: schemaclient.NewDecoder(finder), subjects: [2]string{topic + "-key", topic + "-value"}}
}

// Err returns the first reason why a filter has compared bytes in place of JSON.
func (d *Decoder) Err() error {
	if d == nil {
		return nil
	}
	return d.err
}

// worked reports whether a filter has decoded something since the last call.
func (d *Decoder) worked() bool {
	if d == nil || !d.busy {
		return false
	}
	d.busy = false
	return true
}

// longBytes is the size of an integer of Kafka's serializers. Most of them begin like a value with a schema.
const longBytes = 8

// textOf returns a key or value as JSON with its schema, or else its bytes. The JSON is valid until the next call for
// the same part. Unless fields is nil, it may lack the other fields.
func (d *Decoder) textOf(ctx context.Context, part int, b []byte, fields *avro.Fields,
) ([]byte, *schemaclient.Loaded, obstacle) {
	id, _, ok := schema.Split(b)
	switch {
	case !ok || id < 0:
		return b, nil, noObstacle
	case d == nil && id == 0 && len(b) == longBytes: // a small integer
		return b, nil, noObstacle
	case d == nil:
		return b, nil, noDecoder
	}
	d.busy = true
	buffer := &d.texts[part]
	if fields != nil {
		buffer = &d.fields[part]
	}
	text, loaded, err := d.decoder.DecodeInto(ctx, *buffer, d.subjects[part], b, fields)
	if err == nil {
		d.used, *buffer = true, text
		return text, loaded, noObstacle
	}
	if d.NoteError(ctx, b, err) {
		return b, nil, undecodable
	}
	return b, nil, noObstacle
}

// NoteError keeps an error of Decode for Err. It returns false for an error that does not count, because the bytes
// probably have no schema, or because the context has ended.
func (d *Decoder) NoteError(ctx context.Context, b []byte, err error) bool {
	isInteger := len(b) == longBytes && schemaclient.HasCode(err, schemaclient.CodeNoSchema)
	if isInteger || errors.Is(err, schemaclient.ErrNoID) || ctx.Err() != nil {
		return false
	}
	d.err = cmp.Or(d.err, err)
	return true
}

// Decode returns a key or value as JSON. It also returns the id of the schema, unless the error is
// schemaclient.ErrNoID.
func (d *Decoder) Decode(ctx context.Context, part int, b []byte) (text []byte, id int32, err error) {
	if d == nil {
		return nil, 0, schemaclient.ErrNoID
	}
	text, id, err = d.decoder.Decode(ctx, d.subjects[part], b)
	d.used = d.used || err == nil
	return text, id, err
}

// Preview returns a key or value with at most so many bytes of JSON; nil if it has no id of a schema.
func (d *Decoder) Preview(ctx context.Context, part int, b []byte, most int) *adminapi.Decoded {
	text, id, err := d.Decode(ctx, part, b)
	if errors.Is(err, schemaclient.ErrNoID) {
		return nil
	}
	if err != nil {
		return &adminapi.Decoded{SchemaID: id, Error: err.Error()}
	}
	n := min(len(text), most)
	for n > 0 && n < len(text) && !utf8.RuneStart(text[n]) {
		n--
	}
	return &adminapi.Decoded{SchemaID: id, JSON: string(text[:n]), JSONBytes: len(text)}
}

// Used reports whether at least one key or value was decoded.
func (d *Decoder) Used() bool { return d != nil && d.used }
