package records

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/printable"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/search"
	"chronik/internal/schema/schemaclient"
)

// Printer turns records into lines, for 'chronik consume' and for the exports of the web console. The zero value
// prints JSON. Only one goroutine may use it.
type Printer struct {
	// Table selects CSV. It may be nil.
	Table *search.Table
	// Decoder may be nil.
	Decoder *search.Decoder
	// OnError is called for a "key" or "value" that cannot be decoded, and is printed as it is. Without it, and for
	// CSV, Decoder.Err has the first cause.
	OnError func(rec *kgo.Record, part string, id schemaclient.Origin, err error)
	// Escape escapes control characters, for a terminal. It must be set before SetLayout.
	Escape bool

	layout *kgo.RecordFormatter
	// ownControls, unless nil, puts the layout's own control characters back into an escaped line.
	ownControls *strings.Replacer
	// omitted has the parts that the layout does not print.
	omitted [2]bool
}

// SetLayout selects lines in a layout of franz-go, such as "%k %v".
func (p *Printer) SetLayout(layout string) (err error) {
	lower := strings.ToLower(layout) // %K and %V are the lengths
	p.omitted[search.PartKey] = !strings.Contains(lower, "%k")
	p.omitted[search.PartValue] = !strings.Contains(lower, "%v")
	if p.Escape {
		layout, p.ownControls = hideControls(layout)
	}
	p.layout, err = kgo.NewRecordFormatter(layout + "\n")
	return err
}

// layoutLiteral matches the ways in which a layout can spell a control character, and an escaped backslash.
var layoutLiteral = regexp.MustCompile(`\\[\\r]|\\x[[:xdigit:]]{2}|\pC`)

// hideControls replaces the control characters of a layout, such as its colors, by markers that no record can guess.
// The replacer reverses that.
func hideControls(layout string) (string, *strings.Replacer) {
	var pairs []string
	layout = layoutLiteral.ReplaceAllStringFunc(layout, func(literal string) string {
		text, marker := literal, rand.Text()
		if unquoted, err := strconv.Unquote(`"` + literal + `"`); err == nil {
			text = unquoted
		}
		pairs = append(pairs, marker, text)
		return marker
	})
	return layout, strings.NewReplacer(pairs...)
}

// Append appends the line of a record. Only JSON shows the outcome of its transaction.
func (p *Printer) Append(ctx context.Context, b []byte, rec *kgo.Record, outcome adminapi.Outcome) []byte {
	if !p.Escape {
		return p.appendRaw(ctx, b, rec, outcome)
	}
	line := printable.Text(string(p.appendRaw(ctx, nil, rec, outcome)))
	if p.ownControls != nil {
		line = p.ownControls.Replace(line)
	}
	return append(b, line...)
}

func (p *Printer) appendRaw(ctx context.Context, b []byte, rec *kgo.Record, outcome adminapi.Outcome) []byte {
	switch {
	case p.Table != nil:
		return p.Table.AppendRow(ctx, b, rec.Partition, new(Plain(rec)), p.Decoder)
	case p.layout != nil && p.Decoder == nil:
		return p.layout.AppendRecord(b, rec)
	}
	var parts decodedParts
	parts.KeyDecoded, parts.KeySchemaID = p.decode(ctx, rec, search.PartKey)
	parts.ValueDecoded, parts.ValueSchemaID = p.decode(ctx, rec, search.PartValue)
	if p.layout == nil {
		return appendJSON(b, rec, parts, outcome)
	}
	decoded := *rec
	if parts.KeyDecoded != nil {
		decoded.Key = parts.KeyDecoded
	}
	if parts.ValueDecoded != nil {
		decoded.Value = parts.ValueDecoded
	}
	return p.layout.AppendRecord(b, &decoded)
}

// decode returns the key or the value of a record as JSON with the id of its schema, or nil. A guid is no such id.
func (p *Printer) decode(ctx context.Context, rec *kgo.Record, part int) ([]byte, *int32) {
	if p.Decoder == nil || p.omitted[part] {
		return nil, nil
	}
	e := partOf(rec, part)
	if e.Data == nil || (len(e.Data) == 0 && e.Header == nil) { // a Protobuf message can be empty
		return nil, nil
	}
	text, id, err := p.Decoder.Decode(ctx, part, e)
	switch {
	case err == nil && id.IsGUID:
		return text, nil
	case err == nil:
		return text, new(id.Number)
	case p.OnError == nil:
		p.Decoder.NoteError(ctx, e, err)
	case ctx.Err() == nil:
		p.OnError(rec, partNames[part], id, err)
	}
	return nil, nil
}

func partOf(rec *kgo.Record, part int) schemaclient.Encoded {
	return search.PartOf(new(Plain(rec)), part)
}

// recordRow is a record in JSON. A text is null if the record has none, or if its bytes are not UTF-8.
// ParseRecord reads it.
type recordRow struct {
	Topic     string     `json:"topic"`
	Partition int32      `json:"partition"`
	Offset    int64      `json:"offset"`
	Timestamp *time.Time `json:"timestamp"`
	// TimestampMS is there only if Timestamp is null, because the record has none (-1), or its year has more than four
	// digits.
	TimestampMS *int64  `json:"timestamp_ms,omitempty"`
	Key         *string `json:"key"`
	KeyBase64   []byte  `json:"key_base64,omitempty"`
	Value       *string `json:"value"`
	ValueBase64 []byte  `json:"value_base64,omitempty"`
	// Tombstone is true if the record has no value, also none in base64.
	Tombstone bool        `json:"tombstone,omitempty"`
	Headers   []headerRow `json:"headers,omitempty"`
	decodedParts
	Transaction adminapi.Outcome `json:"transaction,omitempty"`
}

// decodedParts are the fields that a schema registry adds. The others stay, so that the record can be produced again.
type decodedParts struct {
	KeySchemaID   *int32          `json:"key_schema_id,omitempty"`
	KeyDecoded    json.RawMessage `json:"key_decoded,omitempty"`
	ValueSchemaID *int32          `json:"value_schema_id,omitempty"`
	ValueDecoded  json.RawMessage `json:"value_decoded,omitempty"`
}

type headerRow struct {
	Key string `json:"key"`
	// KeyBase64 is there only if the bytes are not UTF-8. Key then has other characters in their place.
	KeyBase64   []byte  `json:"key_base64,omitempty"`
	Value       *string `json:"value"`
	ValueBase64 []byte  `json:"value_base64,omitempty"`
}

// appendJSON appends a record as one line of JSON.
func appendJSON(b []byte, rec *kgo.Record, parts decodedParts, outcome adminapi.Outcome) []byte {
	row := recordRow{Topic: rec.Topic, Partition: rec.Partition, Offset: rec.Offset, Tombstone: rec.Value == nil}
	row.decodedParts = parts
	row.Transaction = outcome
	if t := rec.Timestamp.UTC(); t.UnixMilli() != -1 && t.Year() >= 0 && t.Year() <= 9999 {
		row.Timestamp = &t
	} else {
		row.TimestampMS = new(t.UnixMilli())
	}
	row.Key, row.KeyBase64 = textOrBytes(rec.Key)
	row.Value, row.ValueBase64 = textOrBytes(rec.Value)
	for _, h := range rec.Headers {
		header := headerRow{Key: h.Key}
		if !utf8.ValidString(h.Key) {
			header.KeyBase64 = []byte(h.Key)
		}
		header.Value, header.ValueBase64 = textOrBytes(h.Value)
		row.Headers = append(row.Headers, header)
	}
	out := bytes.NewBuffer(b)
	enc := json.NewEncoder(out)
	enc.SetEscapeHTML(false)
	if enc.Encode(row) != nil { // only a decoded part can fail, for example if it is nested too deeply
		row.decodedParts = decodedParts{}
		_ = enc.Encode(row)
	}
	return out.Bytes()
}

func textOrBytes(b []byte) (*string, []byte) {
	if b == nil || !utf8.Valid(b) {
		return nil, b
	}
	return new(string(b)), nil
}

// maxExport bounds the text of a page. Decoding and columns may make it many times as large as its records.
const maxExport = 2 * maxKept

// export returns an answer with the text of the matches, as CSV if there is a table and otherwise as lines of JSON.
// The query must have had Whole.
func (p *Page) export(ctx context.Context, q *Query) (*adminapi.Records, error) {
	out := p.Summary
	table := q.Table

	var b []byte
	if table != nil && q.Next == nil {
		b = table.AppendHeader(b)
	}
	printer := Printer{Table: table, Decoder: q.Decoder}
	for i, r := range p.Matches {
		if len(b) > maxExport {
			return nil, api.Errorf(api.ErrInput, "the text of these records has more than %d MiB: set limit to %d or "+
				"less, or use 'chronik consume'", maxExport>>20, i)
		}
		b = printer.Append(ctx, b, r.Whole, r.Transaction)
		warning := "The CSV has records of " + r.Transaction.Describe() + ". Only JSON marks them."
		if table != nil && r.Transaction != adminapi.OutcomeCommitted && !slices.Contains(out.Warnings, warning) {
			out.Warnings = append(out.Warnings, warning)
		}
	}
	if table != nil {
		out.Warnings = append(out.Warnings, table.Empty()...)
	}
	if err := q.Decoder.Err(); err != nil {
		out.Warnings = append(out.Warnings, "Keys or values that cannot be decoded are saved as bytes: "+err.Error())
	}

	out.Text = string(b)
	out.Exported = len(p.Matches)
	return &out, nil
}
