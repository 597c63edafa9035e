package records

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // for --time-zone on Windows and in the image

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/cli/ui"
	"chronik/internal/client/csvinput"
	"chronik/internal/client/records"
	"chronik/internal/schema"
)

// csvFlags are the flags of produce for --input csv.
type csvFlags struct {
	delimiter, decimalMark, zone string
	types                        []string
	opt                          csvinput.Options
}

var csvFlagNames = []string{"key-column", "column-type", "delimiter", "decimal-mark", "date-order", "time-zone"}

func (f *csvFlags) register(c *cobra.Command) {
	c.Flags().StringArrayVar(&f.opt.KeyColumns, "key-column", nil,
		"CSV: the column with the keys; repeatable if their schema has several fields")
	c.Flags().StringArrayVar(&f.types, "column-type", nil,
		"CSV: NAME=TYPE with "+columnTypeNames+", repeatable (default: from the schema, or text)")
	c.Flags().StringVar(&f.delimiter, "delimiter", "",
		`CSV: the character between cells; \t is a tab (default: that of the first row)`)
	c.Flags().StringVar(&f.decimalMark, "decimal-mark", "", "CSV: point or comma, for numbers such as 1,234")
	c.Flags().StringVar(&f.opt.DateOrder, "date-order", "", "CSV: dmy or mdy, for dates such as 01/02/2026")
	c.Flags().StringVar(&f.zone, "time-zone", "", "CSV: the zone of times without one: UTC, Local or Europe/Berlin")
}

const columnTypeNames = "text, integer, number, boolean, json or skip"

var (
	columnTypes = map[string]schema.Kinds{
		"text": schema.KindText, "integer": schema.KindInteger, "number": schema.KindFloat,
		"boolean": schema.KindBoolean, "json": schema.KindNested, "skip": csvinput.Skip,
	}
	decimalMarks = map[string]byte{"point": '.', ".": '.', "comma": ',', ",": ','}
)

// check checks the flags, and completes opt except for the schemas.
func (f *csvFlags) check(c *cobra.Command, isCSV bool) (err error) {
	given := c.Flags().Changed
	if i := slices.IndexFunc(csvFlagNames, given); i >= 0 && !isCSV {
		return ui.Usagef("--%s needs --input csv", csvFlagNames[i])
	}
	f.opt.DecimalMark = decimalMarks[f.decimalMark]
	switch {
	case isCSV && given("key-separator"):
		return ui.Usagef("--input csv takes its keys from --key-column, not from --key-separator")
	case given("decimal-mark") && f.opt.DecimalMark == 0:
		return ui.Usagef("--decimal-mark %q: want point or comma", f.decimalMark)
	case given("date-order") && f.opt.DateOrder != csvinput.DayFirst && f.opt.DateOrder != csvinput.MonthFirst:
		return ui.Usagef("--date-order %q: want dmy or mdy", f.opt.DateOrder)
	}
	if given("delimiter") {
		runes := []rune(string(separator(f.delimiter)))
		if len(runes) != 1 || strings.ContainsRune("\"\r\n\x00\ufffd", runes[0]) {
			return ui.Usagef(`--delimiter %q: want one character, such as ';' or '\t'`, f.delimiter)
		}
		f.opt.Delimiter = runes[0]
	}
	if f.zone != "" {
		if f.opt.Zone, err = time.LoadLocation(f.zone); err != nil {
			return ui.Usagef("--time-zone %q: want UTC, Local, or a name such as Europe/Berlin", f.zone)
		}
	}
	f.opt.Types = map[string]schema.Kinds{}
	for _, pair := range f.types {
		i := strings.LastIndexByte(pair, '=')
		kinds, known := columnTypes[pair[i+1:]]
		if i < 1 || !known {
			return ui.Usagef("--column-type %q: want NAME=TYPE with %s", pair, columnTypeNames)
		}
		f.opt.Types[pair[:i]] = kinds
	}
	return nil
}

func (p *producing) readRows(in io.Reader, chunks chan<- chunk, done <-chan struct{}) {
	for r := csvinput.NewReader(in, p.fields.csv.opt); ; {
		row, err := r.Next()
		ch := chunk{err: err}
		if err == nil {
			ch.row = &row
		}
		select {
		case chunks <- ch:
		case <-done:
			return
		}
		if err != nil {
			return
		}
	}
}

func (p *producing) produceRow(ctx context.Context, row *csvinput.Row) error {
	given := records.Input{Record: &kgo.Record{Key: row.Key, Value: row.Value}, Warnings: row.Warnings}
	rec, err := p.completed(ctx, row.Line, given)
	if err != nil {
		return fmt.Errorf("line %d: %w", row.Line, err)
	}
	return p.send(ctx, row.Line, rec)
}
