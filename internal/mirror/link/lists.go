package link

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// List returns the first names, for a message.
func List(names []string) string {
	const shown = 5
	if more := len(names) - shown; more > 0 {
		return fmt.Sprintf("%s and %d more", List(names[:shown]), more)
	}
	return Printable(strings.Join(names, ", "))
}

// Printable replaces the characters that cannot be printed by question marks.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, text)
}

// Filter returns the names that meet a condition.
func Filter(names []string, cond func(string) bool) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !cond(name) })
}

// OrEmpty returns a copy that is never nil. In a question to the source, nil stands for all topics.
func OrEmpty(list []string) []string { return append([]string{}, list...) }

// NotEmpty is a condition for Filter.
func NotEmpty(text string) bool { return text != "" }
