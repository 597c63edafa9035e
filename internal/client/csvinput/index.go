package csvinput

import (
	"fmt"
	"regexp"
	"slices"
)

// pandas and R write the index of a data frame as a first column without a name. Row numbers are no data, so they are
// left out unless a flag or the schema asks for them. Other labels, such as dates, are data.

var rowNumber = regexp.MustCompile(`^\d{1,9}$`)

// indexName returns the name that pandas' reset_index would give to the index.
func (r *Reader) indexName() string {
	if slices.ContainsFunc(r.header, func(name string) bool { return fold(name) == "index" }) {
		return "level_0"
	}
	return "index"
}

// nameIndexForFlags names the index if a flag refers to it.
func (r *Reader) nameIndexForFlags() {
	name := r.indexName()
	if _, typed := r.opt.Types[name]; r.header[0] == "" && (typed || slices.Contains(r.opt.KeyColumns, name)) {
		r.header[0] = name
	}
}

// readIndex decides by the first row what a first column without a name is.
func (r *Reader) readIndex() error {
	if r.header[0] != "" || isBlank(r.cells[0]) {
		return nil
	}

	name := r.indexName()
	if rowNumber.MatchString(r.cells[0]) && !slices.Contains(newBinder(r.opt.Value).paths, name) {
		r.hasRowNumbers = true
		r.warnings = append(r.warnings, fmt.Sprintf("the first column has no name and seems to have row numbers, so it "+
			"is left out; --column-type %s=integer sends it", name))
		return nil
	}

	r.header[0] = name
	if err := r.bind(); err != nil {
		return fmt.Errorf("the first column has no name, and counts as %q: %w", name, err)
	}
	r.warnings = append(r.warnings, fmt.Sprintf("the first column has no name, and is sent as %q; "+
		"--column-type %s=skip leaves it out", name, name))
	return nil
}

func (r *Reader) isRowNumber(column int) bool {
	return column == 0 && r.hasRowNumbers && rowNumber.MatchString(r.cells[0])
}
