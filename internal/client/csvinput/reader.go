// Package csvinput turns the rows of a CSV file into the JSON of keys and values, with the types of their schemas.
//
//	table.go    finds the delimiter, and splits the text into rows
//	columns.go  finds the field for each column, and builds the objects
//	cell.go     gives a cell its type; number.go and date.go read the spellings of spreadsheets
//
// A cell with two possible meanings is an error, which names the flag of 'chronik produce' that decides. A row depends
// only on the rows before it, so a pipe gives the same records as a file.
package csvinput

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/schema"
	"chronik/internal/schema/schemaclient"
)

// Options say how to read a file. All may be zero.
type Options struct {
	Delimiter rune
	// DecimalMark is '.' or ','.
	DecimalMark byte
	// DateOrder is DayFirst or MonthFirst.
	DateOrder string
	// Zone is that of times without one.
	Zone *time.Location
	// Null is the text that means null. Without it, an empty cell does.
	Null *string
	// KeyColumns has the names of the columns of the key. Only a key with fields can have several.
	KeyColumns []string
	// Types replace those of the schema, by the names of columns.
	Types map[string]schema.Kinds
	// Key and Value are the schemas. Without one, a key is the text of its cell, and a value is an object with texts.
	Key, Value *schemaclient.SchemaShape
}

// Skip is the type of a column that is no part of the value.
const Skip schema.Kinds = 0

// Row is a record.
type Row struct {
	// Line is the line in which the row begins.
	Line int64
	// Key is nil without a key column, and if its cell is empty.
	Key, Value []byte
	Warnings   []string
}

// Reader reads rows.
type Reader struct {
	opt     Options
	table   *table
	numbers numbers
	// header has the names of the columns. It is nil before the first row.
	header     []string
	key, value *field
	// cells and warnings are those of the present row.
	cells, warnings []string
}

// NewReader returns a reader of UTF-8. It reads nothing yet.
func NewReader(in io.Reader, opt Options) *Reader {
	return &Reader{opt: opt, table: newTable(in, opt.Delimiter), numbers: numbers{mark: opt.DecimalMark}}
}

// Next returns the next row that is not empty, or io.EOF. It must not be called after an error.
func (r *Reader) Next() (row Row, err error) {
	if r.header == nil {
		if err := r.readHeader(); err != nil {
			return row, err
		}
	}
	if r.cells, err = r.table.next(); err != nil {
		return row, err
	}
	if err := r.checkRow(); err != nil {
		return row, err
	}
	r.warnings = nil
	if row.Key, err = r.readKey(); err != nil {
		return row, err
	}
	row.Value, err = r.object(r.value)
	row.Line, row.Warnings = r.table.line(0), r.warnings
	return row, err
}

func (r *Reader) readHeader() error {
	cells, err := r.table.next()
	if err != nil {
		return err
	}
	for _, name := range cells {
		r.header = append(r.header, strings.TrimSpace(name))
	}
	for r.header[len(r.header)-1] == "" { // the row is not empty
		r.header = r.header[:len(r.header)-1]
	}
	r.numbers.pointByDefault = r.table.delimiter == ','
	if err := r.bind(); err != nil {
		return fmt.Errorf("line %d: %w", r.table.line(0), err)
	}
	return nil
}

const headerHint = "the first row must have the names of the columns"

// checkRow compares the form of a row with the header.
func (r *Reader) checkRow() error {
	if len(r.cells) < len(r.header) {
		return hint.With(fmt.Errorf("line %d: the row ends after column %d of %d", r.table.line(0), len(r.cells),
			len(r.header)), "each row needs all its delimiters, and a cell with a line break needs quotes")
	}
	for i, cell := range r.cells {
		if hasName := i < len(r.header) && r.header[i] != ""; !hasName && !isBlank(cell) {
			return hint.With(fmt.Errorf("line %d, column %d: %.60q is in a column without a name", r.table.line(i), i+1,
				cell), fmt.Sprintf("%s, and a cell with %q needs quotes", headerHint, r.table.delimiter))
		}
	}
	isName := func(name, cell string) bool { return name == strings.Trim(cell, " \ufeff") }
	if len(r.header) > 1 && slices.EqualFunc(r.header, r.cells[:len(r.header)], isName) {
		return fmt.Errorf("line %d repeats the names of the columns", r.table.line(0))
	}
	return nil
}

func (r *Reader) readKey() ([]byte, error) {
	switch {
	case r.key == nil:
		return nil, nil
	case r.isEmpty(r.key):
		r.warnings = append(r.warnings, "the key column is empty, so the record has no key")
		return nil, nil
	case r.opt.Key != nil:
		return r.json(r.key)
	}
	r.checkText(r.key.column)
	return []byte(r.cells[r.key.column]), nil
}

var errEmpty = errors.New("the cell is empty, but its field needs a value")

// cellError adds the place of a cell to an error.
func (r *Reader) cellError(column int, err error) error {
	return fmt.Errorf("line %d, column %d (%.60q): %w", r.table.line(column), column+1, r.header[column], err)
}

func (r *Reader) warn(column int, text string) {
	r.warnings = append(r.warnings, fmt.Sprintf("column %.60q has %s", r.header[column], text))
}

func isBlank(cell string) bool { return strings.TrimSpace(cell) == "" }
