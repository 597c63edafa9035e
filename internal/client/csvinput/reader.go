// Package csvinput turns the rows of a CSV file into the JSON of keys and values, with the types of their schemas.
//
//	table.go    finds the delimiter, and splits the text into rows
//	layout.go   recognizes titles, footers, and a missing or second header
//	sums.go     recognizes a row of sums
//	index.go    recognizes the index of a data frame
//	columns.go  finds the field for each column, and builds the objects
//	cell.go     gives a cell its type; number.go and date.go read the spellings of spreadsheets
//	null.go     tells null from text in the exports of databases and data frames
//
// A cell with two possible meanings is an error, which names the flag of 'chronik produce' that decides. A row depends
// only on the rows before it, so a pipe gives the same records as a file.
package csvinput

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"chronik/internal/schema"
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
	Key, Value *schema.Shape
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
	header       []string
	headerQuoted bool
	key, value   *field
	// hasRowNumbers: the first column has no name, and is left out.
	hasRowNumbers bool
	// rows is the number of rows of data before the present one. firstRow is the first of them.
	rows      int64
	firstRow  []string
	firstLine int64
	// sums has the sum of each column so far. typed has the columns that Options.Types names.
	sums  []float64
	typed []int
	// cells and warnings are those of the present row.
	cells, warnings []string
}

// NewReader returns a reader of UTF-8. It reads nothing yet.
func NewReader(in io.Reader, opt Options) *Reader {
	return &Reader{
		opt: opt, table: newTable(in, opt.Delimiter),
		numbers: numbers{mark: opt.DecimalMark, shown: opt.DecimalMark != 0},
	}
}

// Next returns the next row that is not empty, or io.EOF. It must not be called after an error.
func (r *Reader) Next() (row Row, err error) {
	r.warnings = nil
	if r.header == nil {
		if err := r.readHeader(); err != nil {
			return row, err
		}
	}
	previous := r.table.last
	if r.cells, err = r.table.next(); err != nil {
		return row, err
	}
	// A database writes a row of nulls like a spreadsheet's empty row. In a table of one column, it is a blank line.
	if r.table.skippedCells || (len(r.header) == 1 && r.table.line(0) > previous+1) {
		r.warnings = append(r.warnings, "an empty row before this one is left out; if it is a row of nulls, "+
			"export a column that is never null")
	}
	if err := r.checkRow(); err != nil {
		return row, err
	}
	if row.Key, err = r.readKey(); err != nil {
		return row, err
	}
	row.Value, err = r.object(r.value)
	row.Line, row.Warnings = r.table.line(0), r.warnings
	r.rows++
	return row, err
}

func (r *Reader) readHeader() error {
	cells, err := r.table.next()
	if err != nil {
		return err
	}
	if err := r.checkNotDrawn(cells); err != nil {
		return err
	}

	r.headerQuoted = r.table.allQuoted()
	for _, name := range cells {
		r.header = append(r.header, strings.TrimSpace(name))
	}
	for r.header[len(r.header)-1] == "" { // the row is not empty
		r.header = r.header[:len(r.header)-1]
	}
	r.nameIndexForFlags()
	r.numbers.pointByDefault = r.table.delimiter == ',' && r.table.delimiterKnown
	if err := cmp.Or(r.checkHeader(), r.bind()); err != nil {
		return fmt.Errorf("line %d: %w", r.table.line(0), err)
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
	if err := r.checkText(r.key); err != nil {
		return nil, r.valueError(r.key.column, err)
	}
	return []byte(r.cells[r.key.column]), nil
}

var errEmpty = errors.New("the cell is empty, but its field needs a value")

// cellError adds the place of a cell to an error.
func (r *Reader) cellError(column int, err error) error {
	return fmt.Errorf("line %d, column %d (%.60q): %w", r.table.line(column), column+1, r.header[column], err)
}

// valueError is cellError for an error that continues a sentence which begins with the cell.
func (r *Reader) valueError(column int, err error) error {
	return r.cellError(column, fmt.Errorf("%.60q %w", r.cells[column], err))
}

func (r *Reader) warn(column int, text string) {
	r.warnings = append(r.warnings, fmt.Sprintf("column %.60q has %s", r.header[column], text))
}

func isBlank(cell string) bool { return strings.TrimSpace(cell) == "" }
