package csvinput

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"chronik/internal/base/hint"
	"chronik/internal/schema"
	"chronik/internal/schema/jsontree"
)

// isEmpty reports whether no cell of a field has a value.
func (r *Reader) isEmpty(f *field) bool {
	if f.column == noColumn {
		return !slices.ContainsFunc(f.fields, func(inner *field) bool { return !r.isEmpty(inner) })
	}
	cell := r.cells[f.column]
	switch {
	case r.isNull(cell):
		return true
	case f.kinds.Has(schema.KindText):
		return cell == "" && r.opt.Null == nil && !r.isEmptyText(f)
	}
	return isBlank(cell)
}

func (r *Reader) object(f *field) ([]byte, error) {
	out := []byte{'{'}
	for _, inner := range f.fields {
		value, err := r.json(inner)
		if err != nil {
			return nil, err
		}
		if value != nil {
			out = append(jsontree.AppendKey(out, inner.name), value...)
		}
	}
	return append(out, '}'), nil
}

// json returns the value of a field in the present row, or nil if the field is left out.
func (r *Reader) json(f *field) ([]byte, error) {
	isCell := f.column != noColumn
	switch {
	case !r.isEmpty(f):
	case f.kinds.Has(schema.KindNull), isCell && r.isNull(r.cells[f.column]):
		if isCell {
			if err := r.checkNull(f); err != nil {
				return nil, r.cellError(f.column, err)
			}
		}
		return []byte("null"), nil
	case isCell && f.kinds.Has(schema.KindText):
	case !f.required:
		return nil, nil
	case isCell:
		return nil, r.cellError(f.column, errEmpty)
	}
	if !isCell {
		return r.object(f)
	}
	value, err := r.cell(f)
	if err != nil {
		return nil, r.valueError(f.column, err)
	}
	return value, nil
}

// booleans has the words of spreadsheets in some languages, and those of databases.
var booleans = map[string]string{
	"true": "true", "t": "true", "yes": "true", "y": "true", "1": "true",
	"false": "false", "f": "false", "no": "false", "n": "false", "0": "false",
	"wahr": "true", "vrai": "true", "verdadero": "true", "verdadeiro": "true", "vero": "true", "waar": "true",
	"falsch": "false", "faux": "false", "falso": "false", "onwaar": "false",
	"1.0": "true", "0.0": "false", // pandas, in a column with missing values
}

// kindOf returns the kinds other than strings that a text looks like.
func kindOf(text string) (kinds schema.Kinds) {
	if booleans[strings.ToLower(text)] != "" {
		kinds = schema.KindBoolean
	}
	if looksLikeNumber(text) {
		kinds |= schema.KindNumber
	}
	if strings.HasPrefix(text, "{") || strings.HasPrefix(text, "[") {
		kinds |= schema.KindNested
	}
	return kinds
}

// cell returns the JSON of a cell. An error continues a sentence that begins with the cell.
func (r *Reader) cell(f *field) ([]byte, error) {
	text := strings.TrimSpace(r.cells[f.column])
	var fits schema.Kinds
	if f.kinds.Has(schema.KindBoolean | schema.KindNumber | schema.KindNested) {
		fits = kindOf(text) & f.kinds
	}
	switch {
	case fits != 0 && f.kinds.Has(schema.KindText):
		return nil, hint.With(fmt.Errorf("may be a text or %s, and the field takes both", wanted(fits)),
			"--column-type NAME=TYPE chooses text, integer, number, boolean or json")
	case f.kinds.Has(schema.KindText):
		return jsontree.AppendString(nil, r.cells[f.column]), r.checkText(f)
	case f.kinds.Has(schema.KindFloat) && nonFinite[text] != "":
		if nonFinite[text] == "NaN" && f.kinds.Has(schema.KindNull) && r.opt.Null == nil {
			r.warn(f.column, fmt.Sprintf("%q, which is sent as the number NaN: %s", text, nullHint(text)))
		}
		return jsontree.AppendString(nil, nonFinite[text]), nil
	case nullWords[text] && !f.kinds.Has(schema.KindFormatted):
		return nil, hint.With(fmt.Errorf("is not %s", wanted(f.kinds)), nullHint(text))
	case fits.Has(schema.KindNumber):
		return r.number(f, text)
	case fits.Has(schema.KindBoolean):
		return []byte(booleans[strings.ToLower(text)]), nil
	case fits.Has(schema.KindNested), f.kinds&^schema.KindNull == schema.KindNested:
		var out bytes.Buffer
		if err := json.Compact(&out, []byte(text)); err != nil {
			return nil, fmt.Errorf("is not JSON: %w", err)
		}
		return out.Bytes(), nil
	case f.kinds.Has(schema.KindDate | schema.KindInstant):
		date, err := r.opt.date(text, f.kinds.Has(schema.KindInstant))
		return jsontree.AppendString(nil, date), err
	case f.kinds.Has(schema.KindFormatted):
		return jsontree.AppendString(nil, text), r.checkExportedText(f)
	case r.rows == 0 && !slices.ContainsFunc(r.cells, looksLikeData) && len(r.header) > 1:
		return nil, hint.With(fmt.Errorf("is not %s", wanted(f.kinds)), secondHeaderHint)
	}
	return nil, fmt.Errorf("is not %s", wanted(f.kinds))
}

func wanted(kinds schema.Kinds) string {
	switch {
	case kinds.Has(schema.KindDate | schema.KindInstant):
		return "a date or a time"
	case kinds.Has(schema.KindNumber):
		return "a number"
	case kinds.Has(schema.KindBoolean):
		return "a boolean, such as true"
	case kinds.Has(schema.KindNested):
		return "JSON"
	}
	return "empty"
}

var (
	// markedText matches a text that a spreadsheet would take for a number or a formula without its apostrophe.
	markedText = regexp.MustCompile(`^'[-+=@\d]`)
	// convertedTwice matches a letter in UTF-8 that was read as Windows-1252.
	convertedTwice = regexp.MustCompile(`Ã[\x{a0}-\x{bf}]`)
)

// checkText warns of a text that is sent as it is, but may not be meant so.
func (r *Reader) checkText(f *field) error {
	switch column, cell := f.column, r.cells[f.column]; {
	case isShortened(cell):
		r.warn(column, shortenedWarning)
	case markedText.MatchString(cell):
		r.warn(column, "an apostrophe in front, as 'consume --csv' writes it for spreadsheets, and it is sent")
	case strings.ContainsRune(cell, 'Ã') && convertedTwice.MatchString(cell):
		r.warn(column, "letters such as Ã¶: the file may be UTF-8, and need no --encoding")
	case cell != strings.TrimSpace(cell):
		r.warn(column, "whitespace around its text, which is sent")
	}
	return r.checkExportedText(f)
}
