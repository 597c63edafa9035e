package csvinput

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"chronik/internal/base/hint"
)

const sumWords = `(?:grand |sub-?)?totals?|sums?|(?:gesamt|zwischen)?summe|gesamt(?:ergebnis)?|ergebnis|` +
	`total g[eé]n[eé]ral|totale|totaal|somme|suma|soma|summa|razem|итого|合計|合计|总计`

var (
	// sumLabel matches the label of a row of sums. sumInLabel also matches "Total 2026" and "East Total".
	sumLabel   = regexp.MustCompile(`^(?i)(?:` + sumWords + `) ?:?$`)
	sumInLabel = regexp.MustCompile(`(?i)(?:^| )(?:` + sumWords + `)(?:$|[ :])`)
)

// checkSums refuses a row of sums. It has numbers, empty cells and at most one label, which comes first.
func (r *Reader) checkSums() error {
	if r.sums == nil {
		r.sums = make([]float64, len(r.header))
	}
	numbers, texts, addsUp, column := 0, 0, r.rows > 1, 0
	for i := range r.sums {
		cell := strings.TrimSpace(r.cells[i])
		value, isNumber := r.numbers.value(cell)
		switch {
		case r.isRowNumber(i):
		case isNumber:
			numbers++
			addsUp = addsUp && value != 0 && math.Abs(value-r.sums[i]) <= 1e-9*math.Abs(value)
			r.sums[i] += value
		case texts == 1 && strings.ContainsAny(cell, "0123456789"): // such as an amount with its currency
			numbers++
			addsUp = false
		case cell != "" && numbers > 0:
			texts += 2 // a text after a number is no label
		case cell != "":
			texts++
			column = i
		}
	}
	if r.rows == 0 || numbers == 0 || texts > 1 {
		return nil
	}

	// Only a plain label is proof enough. "Total Recall" and an empty cell may be data.
	label := strings.TrimSpace(r.cells[column])
	mayBeLabel := label == "" || sumInLabel.MatchString(label)
	if !sumLabel.MatchString(label) && (!mayBeLabel || !addsUp) {
		return nil
	}

	const problem = "the row seems to have the sums of the rows above it"
	name := cmp.Or(r.header[column], r.indexName())
	if slices.Contains(r.typed, column) {
		r.warnings = append(r.warnings, problem+", and it is sent, because --column-type names its label's column")
		return nil
	}
	return hint.With(fmt.Errorf("line %d: %s", r.table.line(0), problem),
		fmt.Sprintf("remove the row; if it is data, give the column %.60q its type with --column-type", name))
}

// value returns the number in a cell. Unlike read, it decides nothing about the decimal mark.
func (n *numbers) value(cell string) (float64, bool) {
	usual, other := pointForm, commaForm
	if n.mark == ',' {
		usual, other = other, usual
	}
	number := readNumber(usual, cell)
	if number == "" {
		number = readNumber(other, cell)
	}
	value, err := strconv.ParseFloat(number, 64)
	return value, err == nil
}
