package csvinput

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"chronik/internal/base/hint"
	"chronik/internal/schema/walk"
)

const headerHint = "the first row must have the names of the columns"

var (
	// ruleLine matches a horizontal line of a table that is drawn for the screen.
	ruleLine = regexp.MustCompile(`^[-+=:| \x{2500}-\x{257f}]*[-─]{3}[-+=:| \x{2500}-\x{257f}]*$`)
	// rowCount matches the last line of psql and sqlcmd.
	rowCount = regexp.MustCompile(`^\(\d+ rows?(?: affected)?\)$`)
	isoDate  = regexp.MustCompile(`^\d{4}-\d\d-\d\d`)
	year     = regexp.MustCompile(`^(?:19|20)\d\d$`)
)

func looksLikeData(cell string) bool {
	return looksLikeNumber(cell) || isoDate.MatchString(cell) || walk.UUIDForm.MatchString(cell) || cell == `\N`
}

// checkNotDrawn refuses the output of a database client that is meant for the screen.
func (r *Reader) checkNotDrawn(cells []string) error {
	if !ruleLine.MatchString(strings.Join(cells, "")) {
		return nil
	}
	return hint.With(fmt.Errorf("line %d is a ruled line: the table is formatted for the screen", r.table.line(0)),
		"export CSV: psql --csv, sqlite3 -csv -header, or mysql --batch")
}

// headerIsConfirmed reports whether a schema or a flag names columns, so that a wrong header would be an error.
func (r *Reader) headerIsConfirmed() bool {
	return (r.opt.Value != nil && len(r.opt.Value.Fields) > 0) || len(r.opt.Types)+len(r.opt.KeyColumns) > 0
}

// checkHeader looks for signs that the first row is data. Wide tables do have years and numbers as names, but their
// first column has a word, unless all are numbered.
func (r *Reader) checkHeader() error {
	i := slices.IndexFunc(r.header, looksLikeData)
	if i < 0 || r.headerIsConfirmed() {
		return nil
	}

	const advice = "add a row of names, for example with sqlite3 -header or COPY's option HEADER; if these are the " +
		"names, --column-type NAME=text for one of them confirms that"
	problem := fmt.Sprintf("column %d is named %.60q, so the first row may be data", i+1, r.header[i])
	numbered := true
	for n, name := range r.header {
		numbered = numbered && (name == strconv.Itoa(n) || year.MatchString(name))
	}
	if i == 0 && !numbered {
		return hint.With(errors.New(problem), advice)
	}
	r.warnings = append(r.warnings, problem+", and it is not sent: "+advice)
	return nil
}

// checkRow compares the form of a row with the header.
func (r *Reader) checkRow() error {
	line := r.table.line(0)
	if len(r.cells) == 1 && !r.table.quoted[0] && rowCount.MatchString(r.cells[0]) {
		return hint.With(fmt.Errorf("line %d: %q is the footer of a database client", line, r.cells[0]),
			"psql --csv writes none, and also puts quotes around the cells that need them")
	}
	if r.rows == 0 {
		if err := cmp.Or(r.checkNotDrawn(r.cells), r.readIndex()); err != nil {
			return err
		}
	}

	if len(r.cells) < len(r.header) {
		return hint.With(fmt.Errorf("line %d: the row ends after column %d of %d", line, len(r.cells), len(r.header)),
			"each row needs all its delimiters, and a cell with a line break needs quotes")
	}
	for i, cell := range r.cells {
		if hasName := i < len(r.header) && r.header[i] != ""; !hasName && !isBlank(cell) && !r.isRowNumber(i) {
			return hint.With(fmt.Errorf("line %d, column %d: %.60q is in a column without a name", r.table.line(i), i+1,
				cell), r.unnamedHint(i))
		}
	}
	isName := func(name, cell string) bool { return name == strings.Trim(cell, " \ufeff") }
	if len(r.header) > 1 && slices.EqualFunc(r.header, r.cells[:len(r.header)], isName) {
		return fmt.Errorf("line %d repeats the names of the columns", line)
	}

	r.checkSecondHeader()
	return cmp.Or(r.checkTitle(), r.checkSums())
}

func (r *Reader) unnamedHint(column int) string {
	if column == 0 {
		return fmt.Sprintf("--column-type %[1]s=text sends the first column, and %[1]s=skip leaves it out", r.indexName())
	}
	advice := fmt.Sprintf("%s, and a cell with %q needs quotes", headerHint, r.table.delimiter)
	if r.rows == 0 && len(r.header) == 1 {
		advice = "if the first row is a title, remove it; " + advice
	}
	if r.rows == 0 && len(r.cells) == len(r.header)+1 && r.table.quoted[0] && r.headerQuoted {
		advice += "; R's write.table needs row.names=FALSE"
	}
	return advice
}

// checkTitle looks for a table below a title. A title has no delimiter, so all that follows seems to be one column.
func (r *Reader) checkTitle() error {
	if r.table.delimiterKnown || r.headerIsConfirmed() || r.table.quoted[0] {
		return nil
	}
	i := strings.IndexAny(r.cells[0], delimiters)
	if i < 0 {
		return nil
	}

	const advice = "remove the lines above the names of the columns; for a table of one column, add --delimiter ,"
	problem := fmt.Sprintf("the row has the delimiter %q, but the first row has none, and may be a title", r.cells[0][i])
	if r.rows == 0 {
		return hint.With(fmt.Errorf("line %d: %s", r.table.line(0), problem), advice)
	}
	r.warnings = append(r.warnings, problem+": "+advice)
	return nil
}

const secondHeaderHint = "a header must have one row: join its levels into one name, and remove a row of units"

// checkSecondHeader warns if the first row of data has only words where the second one has numbers.
func (r *Reader) checkSecondHeader() {
	if r.rows == 0 {
		r.firstRow, r.firstLine = slices.Clone(r.cells), r.table.line(0)
	}
	if r.rows != 1 || slices.ContainsFunc(r.firstRow, looksLikeData) {
		return
	}
	for i := range r.header {
		above := strings.TrimSpace(r.firstRow[i])
		if above != "" && !r.isNull(above) && !nullWords[above] && looksLikeNumber(r.cells[i]) {
			r.warnings = append(r.warnings, fmt.Sprintf("line %d has no numbers, unlike this one, so it may belong to "+
				"the header, and it is sent: %s", r.firstLine, secondHeaderHint))
			return
		}
	}
}
