package records

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/cli/ui"
	"chronik/internal/client/records"
	"chronik/internal/client/search"
)

// recordFormatter appends a record as 'chronik consume' prints it.
type recordFormatter interface {
	AppendRecord(b []byte, rec *kgo.Record) []byte
}

func (f *consumeFlags) formatter() (recordFormatter, error) {
	if f.json {
		return jsonFormatter{}, nil
	}
	if f.csv {
		table, err := search.NewTable(f.columns)
		if err != nil {
			return nil, ui.Usagef("%w", err)
		}
		return &csvFormatter{table: table}, nil
	}
	formatter, err := kgo.NewRecordFormatter(f.format + "\n")
	if err != nil {
		return nil, ui.Usagef("--format: %w", err)
	}
	return formatter, nil
}

// jsonFormatter writes one JSON object per line.
type jsonFormatter struct{}

// AppendRecord implements recordFormatter.
func (jsonFormatter) AppendRecord(b []byte, rec *kgo.Record) []byte {
	return records.AppendJSON(b, rec, records.DecodedParts{})
}

// csvFormatter writes one line of CSV for each record.
type csvFormatter struct {
	ctx   context.Context
	table *search.Table
	// decoder is nil without a registry.
	decoder *search.Decoder
}

// AppendRecord implements recordFormatter.
func (f *csvFormatter) AppendRecord(b []byte, rec *kgo.Record) []byte {
	return f.table.AppendRow(f.ctx, b, rec.Partition, new(records.Plain(rec)), f.decoder)
}

// explain names the cells that are empty or not decoded.
func (f *csvFormatter) explain(w *warnings) {
	if err := f.decoder.Err(); err != nil {
		w.once("keys or values that cannot be decoded are printed as bytes: " + err.Error())
	}
	for _, text := range f.table.Empty() {
		w.once(text + ui.Either(f.decoder == nil, " A value with a schema needs --decode.", ""))
	}
}
