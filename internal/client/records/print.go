package records

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/client/search"
)

// recordRow is a record in JSON. A text is null if the record has none, or if its bytes are not UTF-8.
// ParseRecord reads it.
type recordRow struct {
	Topic     string     `json:"topic"`
	Partition int32      `json:"partition"`
	Offset    int64      `json:"offset"`
	Timestamp *time.Time `json:"timestamp"`
	// TimestampMS is there only if Timestamp is null, because a year has more than four digits.
	TimestampMS *int64  `json:"timestamp_ms,omitempty"`
	Key         *string `json:"key"`
	KeyBase64   []byte  `json:"key_base64,omitempty"`
	Value       *string `json:"value"`
	ValueBase64 []byte  `json:"value_base64,omitempty"`
	// Tombstone is true if the record has no value, also none in base64.
	Tombstone bool        `json:"tombstone,omitempty"`
	Headers   []headerRow `json:"headers,omitempty"`
	DecodedParts
}

// DecodedParts are the fields that a schema registry adds. The others stay, so that the record can be produced again.
type DecodedParts struct {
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

// AppendJSON appends a record as one line of JSON.
func AppendJSON(b []byte, rec *kgo.Record, parts DecodedParts) []byte {
	row := recordRow{Topic: rec.Topic, Partition: rec.Partition, Offset: rec.Offset, Tombstone: rec.Value == nil}
	row.DecodedParts = parts
	if t := rec.Timestamp.UTC(); t.Year() >= 0 && t.Year() <= 9999 {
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
		row.DecodedParts = DecodedParts{}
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

// Export replaces the records of an answer by their text, as CSV if there is a table and otherwise as lines of JSON.
// The search must have had Whole.
func (out *Records) Export(ctx context.Context, q *Query, table *search.Table) {
	var b []byte
	if table != nil && q.Next == nil {
		b = table.AppendHeader(b)
	}
	for _, r := range out.Records {
		if table == nil {
			b = MarkOutcome(AppendJSON(b, r.Whole, decodeParts(ctx, q.Decoder, r.Whole)), r.Transaction)
			continue
		}
		b = table.AppendRow(ctx, b, r.Partition, new(Plain(r.Whole)), q.Decoder)
		warning := "The CSV has records of " + r.Transaction.Describe() + ". Only JSON marks them."
		if r.Transaction != OutcomeCommitted && !slices.Contains(out.Warnings, warning) {
			out.Warnings = append(out.Warnings, warning)
		}
	}
	if table != nil {
		out.Warnings = append(out.Warnings, table.Empty()...)
	}
	if err := q.Decoder.Err(); err != nil {
		out.Warnings = append(out.Warnings, "Keys or values that cannot be decoded are saved as bytes: "+err.Error())
	}
	out.Text, out.Exported, out.Records = string(b), len(out.Records), []Record{}
}

// MarkOutcome adds the field transaction to the last line of JSON, unless its record is committed.
func MarkOutcome(lines []byte, outcome Outcome) []byte {
	if outcome == OutcomeCommitted {
		return lines
	}
	return fmt.Appendf(bytes.TrimSuffix(lines, []byte("}\n")), ",\"transaction\":%q}\n", outcome)
}

// decodeParts returns the JSON of a record's key and value. It is valid until the decoder's next use.
func decodeParts(ctx context.Context, d *search.Decoder, rec *kgo.Record) (out DecodedParts) {
	out.KeyDecoded, out.KeySchemaID = d.JSON(ctx, search.PartKey, rec.Key)
	out.ValueDecoded, out.ValueSchemaID = d.JSON(ctx, search.PartValue, rec.Value)
	return out
}
