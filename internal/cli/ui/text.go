package ui

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"chronik/internal/base/param"
)

// OrDash returns s, or a dash if s is empty.
func OrDash(s string) string { return cmp.Or(s, "-") }

// Either returns one of two texts.
func Either[T any](first bool, a, b T) T {
	if first {
		return a
	}
	return b
}

// Size formats a number of bytes.
func Size(n int64) string {
	if n < 1000 {
		return fmt.Sprintf("%d B", n)
	}
	value, prefix := humanize.ComputeSI(float64(n))
	return fmt.Sprintf("%.1f %sB", value, prefix)
}

// Counted returns a number with its noun: "1 topic", "2 topics".
func Counted[N int | int32 | int64](n N, noun string) string {
	return fmt.Sprintf("%d %s%s", n, noun, Either(n == 1, "", "s"))
}

// SomeOf returns the first names, for a message.
func SomeOf(names []string) string {
	const shown = 8
	if more := len(names) - shown; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), more)
	}
	return strings.Join(names, ", ")
}

var plainWord = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.:=,@/-]*$`)

// ShellWord returns text as one word of a shell, on one line.
func ShellWord(text string) string {
	switch {
	case plainWord.MatchString(text):
		return text
	case !strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) }):
		return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
	}
	var w strings.Builder
	for _, b := range []byte(text) {
		fmt.Fprintf(&w, `\x%02x`, b)
	}
	return "$'" + w.String() + "'"
}

// NodeList returns the ids of nodes in the form 1,2,3.
func NodeList[ID ~int32](nodes []ID) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(nodes), "[]"), " ", ",")
}

// RecoveryPointText returns a time as --at reads it, and a dash for an unknown one.
func RecoveryPointText(t time.Time) string { return Either(t.IsZero(), "-", param.TimeText(t)) }

// OffsetText returns an offset as text, and a dash for an unknown one.
func OffsetText(o int64) string { return Either(o < 0, "-", strconv.FormatInt(o, 10)) }

// Ranges returns sorted numbers in the form 1-3,5.
func Ranges(numbers []int32) string {
	var parts []string
	for i := 0; i < len(numbers); i++ {
		first := numbers[i]
		for i+1 < len(numbers) && numbers[i+1] == numbers[i]+1 {
			i++
		}
		parts = append(parts, Either(first == numbers[i], fmt.Sprint(first), fmt.Sprintf("%d-%d", first, numbers[i])))
	}
	return OrDash(strings.Join(parts, ","))
}

// ShortTime writes seconds as 4s, 3m5s or 2h0m0s.
func ShortTime(seconds float64) string {
	return time.Duration(seconds * float64(time.Second)).Round(time.Second).String()
}

// MillisAt returns a quantile of sorted durations in milliseconds, or 0 if there are none.
func MillisAt(sorted []time.Duration, q float64) float64 {
	if len(sorted) == 0 {
		return 0
	}
	return float64(sorted[int(q*float64(len(sorted)-1))].Microseconds()) / 1e3
}
