package csvinput

import (
	"errors"
	"fmt"
	"regexp"

	"chronik/internal/base/hint"
	"chronik/internal/schema"
)

// nullWords are the ways in which databases and data frames write a missing value. The text None is too common to
// count.
var nullWords = map[string]bool{
	`\N`: true, "NULL": true, "null": true, "NA": true, "<NA>": true, "#N/A": true, "NaN": true, "nan": true, "NaT": true,
}

func (r *Reader) isNull(cell string) bool { return r.opt.Null != nil && cell == *r.opt.Null }

func nullHint(word string) string { return fmt.Sprintf("--null-marker '%s' reads it as null", word) }

// isEmptyText reports whether an empty cell is a text although its field takes null. PostgreSQL, SQLite and polars
// write that as "", and null as nothing. A writer that quotes the names may quote all cells, and one with a single
// column must quote an empty row.
func (r *Reader) isEmptyText(f *field) bool {
	return f.kinds.Has(schema.KindNull) && r.table.quoted[f.column] && !r.headerQuoted && len(r.header) > 1
}

// checkNull is called for a cell that is read as null. Quotes around it may mean that it is a text.
func (r *Reader) checkNull(f *field) error {
	cell, quoted := r.cells[f.column], r.table.quoted[f.column]
	if !f.kinds.Has(schema.KindText) || r.isNull("") {
		return nil
	}

	f.nullQuoted, f.nullBare = f.nullQuoted || quoted, f.nullBare || !quoted
	switch {
	case cell != "" && f.nullQuoted && f.nullBare:
		return hint.With(fmt.Errorf("%.60q occurs with and without quotes, so it is both a text and null", cell),
			`export null as a word that no text equals, such as na="NULL" in R, and name that with --null-marker`)
	case quoted && !r.table.allQuoted():
		r.warn(f.column, fmt.Sprintf("%.60q in quotes, which is sent as null; if it is a text, export null as "+
			"another word, and name that with --null-marker", cell))
	}
	return nil
}

// backslashEscape matches the escapes of PostgreSQL's text format and of MySQL.
var backslashEscape = regexp.MustCompile(`\\[\\ntr]`)

// checkExportedText looks for the conventions of a database in a cell that would be sent as a text.
func (r *Reader) checkExportedText(f *field) error {
	cell, quoted := r.cells[f.column], r.table.quoted[f.column]
	if f.chosen {
		return nil
	}

	const asText = "--column-type NAME=text sends it as it is"
	if r.opt.Null == nil && nullWords[cell] {
		// NA is also Namibia. But a writer that quotes its names would have quoted that text.
		neverText := cell == `\N` || cell == "NULL"
		switch {
		case !quoted && (neverText || r.headerQuoted):
			return hint.With(errors.New("may mean null"), nullHint(cell)+"; "+asText)
		case !quoted || neverText:
			r.warn(f.column, fmt.Sprintf("%q, which is sent as a text: %s", cell, nullHint(cell)))
		}
	}

	tabs, marker := r.table.delimiter == '\t', r.isNull(`\N`)
	if (!tabs && !marker) || !backslashEscape.MatchString(cell) {
		return nil
	}
	const advice = "CSV has no escapes: export with COPY's FORMAT csv, or with MySQL's ESCAPED BY ''; " + asText
	if tabs && marker {
		return hint.With(errors.New("has an escape with a backslash"), advice)
	}
	r.warn(f.column, "a backslash that may be an escape, and it is sent. "+advice)
	return nil
}
