package search

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"unicode/utf8"

	"chronik/internal/base/rawjson"
	"chronik/internal/client/adminapi"
	"chronik/internal/schema"
	"chronik/internal/schema/avro"
	"chronik/internal/schema/schemaclient"
	"chronik/internal/storage/record"
)

// The parts of a record that can have a schema.
const (
	PartKey = iota
	PartValue
)

// IDHeaders are the headers in which newer serializers can put the id of a schema, instead of before the data.
var IDHeaders = [2]string{PartKey: "__key_schema_id", PartValue: "__value_schema_id"}

// PartOf returns the key or the value of a record, with its header of IDHeaders. The last one counts, as in Kafka's
// clients.
func PartOf(r *record.Record, part int) schemaclient.Encoded {
	e := schemaclient.Encoded{Data: r.Value}
	if part == PartKey {
		e.Data = r.Key
	}
	for _, h := range r.Headers {
		if h.Key == IDHeaders[part] {
			e.Header = h.Value
		}
	}
	return e
}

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
func (d *Decoder) textOf(ctx context.Context, part int, e schemaclient.Encoded, fields *avro.Fields,
) ([]byte, *schemaclient.Loaded, obstacle) {
	b := e.Data
	// With JSON Schema and an id in a header, the bytes are the text.
	isText := func() bool { return e.Header != nil && (len(b) == 0 || (rawjson.LooksLikeJSON(b) && json.Valid(b))) }
	switch id, _, ok := schema.Split(b); {
	case b == nil, e.Header == nil && (!ok || id < 0):
		return b, nil, noObstacle
	case d == nil && (isText() || (e.Header == nil && id == 0 && len(b) == longBytes)): // or a small integer
		return b, nil, noObstacle
	case d == nil:
		return b, nil, noDecoder
	}
	d.busy = true
	buffer := &d.texts[part]
	if fields != nil {
		buffer = &d.fields[part]
	}
	text, loaded, err := d.decoder.DecodeInto(ctx, *buffer, d.subjects[part], e, fields)
	if err == nil {
		d.used, *buffer = true, text
		return text, loaded, noObstacle
	}
	if !isText() && d.NoteError(ctx, e, err) {
		return b, nil, undecodable
	}
	return b, nil, noObstacle
}

// NoteError keeps an error of Decode for Err. It returns false for an error that does not count, because the bytes
// probably have no schema, or because the context has ended.
func (d *Decoder) NoteError(ctx context.Context, e schemaclient.Encoded, err error) bool {
	isInteger := e.Header == nil && len(e.Data) == longBytes && schemaclient.HasCode(err, schemaclient.CodeNoSchema)
	if isInteger || errors.Is(err, schemaclient.ErrNoID) || ctx.Err() != nil {
		return false
	}
	d.err = cmp.Or(d.err, err)
	return true
}

// Decode returns a key or value as JSON. It also returns the id of the schema, unless the error is
// schemaclient.ErrNoID.
func (d *Decoder) Decode(ctx context.Context, part int, e schemaclient.Encoded,
) (text []byte, id schemaclient.Origin, err error) {
	if d == nil {
		return nil, id, schemaclient.ErrNoID
	}
	text, id, err = d.decoder.Decode(ctx, d.subjects[part], e)
	d.used = d.used || err == nil
	return text, id, err
}

// Preview returns a key or value with at most so many bytes of JSON; nil if it has no id of a schema.
func (d *Decoder) Preview(ctx context.Context, part int, e schemaclient.Encoded, most int) *adminapi.Decoded {
	text, id, err := d.Decode(ctx, part, e)
	if errors.Is(err, schemaclient.ErrNoID) {
		return nil
	}
	out := &adminapi.Decoded{SchemaID: id.Number, InHeader: id.InHeader}
	if id.IsGUID {
		out.SchemaGUID = id.String()
	}
	if err != nil {
		out.Error = err.Error()
		return out
	}

	n := min(len(text), most)
	for n > 0 && n < len(text) && !utf8.RuneStart(text[n]) {
		n--
	}
	out.JSON, out.JSONBytes = string(text[:n]), len(text)
	return out
}

// Used reports whether at least one key or value was decoded.
func (d *Decoder) Used() bool { return d != nil && d.used }
