package csvinput

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"chronik/internal/base/hint"
	"chronik/internal/client/records"
)

const (
	// maxRow bounds the memory for a quote that is never closed.
	maxRow = 8 << 20
	// maxColumns is the width of Excel's sheets.
	maxColumns = 16384
	delimiters = ",;\t|"
)

var errLongRow = fmt.Errorf("the row has more than %d MiB; a closing quote may be missing", maxRow>>20)

// table splits a text into rows of cells.
type table struct {
	// skippedCells: next has left out a row with delimiters and only empty cells.
	skippedCells bool

	in        *bufio.Reader
	delimiter rune
	// delimiterKnown: a flag or the file has shown the delimiter. Otherwise the first row has only one cell.
	delimiterKnown bool
	csv            *csv.Reader // nil before the first row
	// unparsed has the bytes that csv has read beyond the last row, which ends at the offset parsed.
	unparsed bytes.Buffer
	parsed   int64
	// quoted says for each cell of the last row whether it has quotes.
	quoted []bool
	// skipped is the number of lines that csv has not seen, and last is the last line in which a cell began.
	skipped, last int64
	// rowBytes were read since the last row.
	rowBytes int
	// endsWithCR: the lines end with CR alone, as in Excel's "CSV (Macintosh)".
	endsWithCR bool
}

func newTable(in io.Reader, delimiter rune) *table {
	return &table{in: bufio.NewReader(in), delimiter: delimiter}
}

// Read implements io.Reader for csv.
func (t *table) Read(b []byte) (int, error) {
	if t.rowBytes > maxRow {
		return 0, errLongRow
	}
	n, err := t.in.Read(b)
	t.rowBytes += n
	for i := 0; t.endsWithCR && i < n; i++ {
		if b[i] == '\r' {
			b[i] = '\n'
		}
	}
	return n, err
}

// rawRow returns the text of a row without its line end, and the delimiters outside its quotes.
func (t *table) rawRow() (row, found []byte, err error) {
	for quoted := false; len(row) <= maxRow; {
		c, err := t.in.ReadByte()
		switch {
		case errors.Is(err, io.EOF) && len(row) > 0:
			return row, found, nil
		case err != nil:
			return nil, nil, err
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '\n':
			return row, found, nil
		case c == '\r':
			if next, _ := t.in.Peek(1); string(next) == "\n" || string(next) == "\r" {
				continue
			}
			t.endsWithCR = true
			return row, found, nil
		case strings.IndexByte(delimiters, c) >= 0 && !slices.Contains(found, c):
			found = append(found, c)
		}
		row = append(row, c)
	}
	return nil, nil, errLongRow
}

// sepLine is the line with which a file tells Excel its delimiter.
var sepLine = regexp.MustCompile(`^(?i)"?sep=([^"])"?[,;\t ]*$`)

// begin reads up to the first row, which shows the delimiter.
func (t *table) begin() error {
	for ; ; t.skipped++ {
		row, found, err := t.rawRow()
		switch sep := sepLine.FindSubmatch(row); {
		case err != nil:
			return err
		case bytes.HasPrefix(row, []byte("PK\x03\x04")), bytes.HasPrefix(row, []byte("\xd0\xcf\x11\xe0")):
			return hint.With(errors.New("the input is a workbook or an archive"), "save the sheet as CSV")
		case sep != nil:
			named, _ := utf8.DecodeRune(sep[1])
			t.delimiter = cmp.Or(t.delimiter, named)
			continue
		case isBlank(string(row)):
			continue
		case t.delimiter == 0 && len(found) > 1:
			return hint.With(fmt.Errorf("the delimiter may be %q or %q", found[0], found[1]), "--delimiter chooses one")
		case t.delimiter == 0 && len(found) == 1:
			t.delimiter = rune(found[0])
		}
		t.delimiter, t.delimiterKnown = cmp.Or(t.delimiter, ','), t.delimiter != 0
		t.csv = csv.NewReader(io.TeeReader(io.MultiReader(bytes.NewReader(append(row, '\n')), t), &t.unparsed))
		t.csv.Comma = t.delimiter
		t.csv.FieldsPerRecord = -1
		t.csv.ReuseRecord = true
		return nil
	}
}

// line returns the line in which a cell of the last row begins.
func (t *table) line(column int) int64 {
	line, _ := t.csv.FieldPos(column)
	return t.skipped + int64(line)
}

// next returns the next row that is not empty. It is valid until the next call.
func (t *table) next() ([]string, error) {
	if t.csv == nil {
		if err := t.begin(); err != nil {
			return nil, t.explain(err, 0)
		}
	}
	for t.skippedCells = false; ; {
		t.rowBytes = 0
		cells, err := t.csv.Read()
		if err != nil {
			return nil, t.explain(err, len(cells))
		}
		t.last = t.line(len(cells) - 1)
		t.noteQuotes(cells)
		if slices.ContainsFunc(cells, func(cell string) bool { return !isBlank(cell) }) {
			return cells, t.check(cells)
		}
		t.skippedCells = t.skippedCells || len(cells) > 1
	}
}

// noteQuotes finds the cells with quotes in the text of the row that csv has just accepted.
func (t *table) noteQuotes(cells []string) {
	end := t.csv.InputOffset()
	text := bytes.TrimLeft(t.unparsed.Next(int(end-t.parsed)), "\r\n")
	t.parsed, t.quoted = end, t.quoted[:0]

	delimiter := []byte(string(t.delimiter))
	for _, cell := range cells {
		quoted := bytes.HasPrefix(text, []byte{'"'})
		t.quoted = append(t.quoted, quoted)
		if quoted {
			for range 2 + 2*strings.Count(cell, `"`) {
				_, text, _ = bytes.Cut(text, []byte{'"'})
			}
		}
		_, text, _ = bytes.Cut(text, delimiter)
	}
}

func (t *table) allQuoted() bool { return !slices.Contains(t.quoted, false) }

func (t *table) check(cells []string) error {
	if len(cells) > maxColumns {
		return fmt.Errorf("line %d has more than %d columns", t.line(0), maxColumns)
	}
	for i, cell := range cells {
		if advice := records.EncodingHint([]byte(cell)); advice != "" {
			return hint.With(fmt.Errorf("line %d, column %d: %.60q is not text in UTF-8", t.line(i), i+1, cell), advice)
		}
	}
	return nil
}

// explain adds the place to an error after some good cells of a row.
func (t *table) explain(err error, good int) error {
	if errors.Is(err, io.EOF) {
		return io.EOF
	}
	syntax, ok := errors.AsType[*csv.ParseError](err)
	if !ok {
		return fmt.Errorf("line %d: %w", max(t.last, t.skipped)+1, err)
	}
	cause := "the quotes around the cell do not end before a delimiter"
	if errors.Is(err, csv.ErrBareQuote) {
		cause = "the cell has a quote, but does not begin with one"
	}
	return hint.With(fmt.Errorf("line %d, column %d: %s", t.skipped+int64(syntax.StartLine), good+1, cause),
		`put the whole cell in quotes, and double those within it: "a 5"" disk". A backslash does not escape a quote`)
}
