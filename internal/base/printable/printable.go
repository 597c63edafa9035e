// Package printable escapes the characters with which a text could control a terminal or forge a line of output: C0 and
// C1 controls, DEL, line and paragraph separators, bidirectional controls, and bytes that are not UTF-8.
//
// Backslashes stay, so escaping twice changes nothing. Characters that JSON may contain literally get its form of escape,
// so escaped JSON has the same values.
package printable

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Line escapes a text that must stay on one line and in one column.
func Line(text string) string { return escape(text, false) }

// Text is Line, but keeps tabs and the line ends LF and CR LF.
func Text(text string) string { return escape(text, true) }

func escape(text string, keepLayout bool) string {
	var out strings.Builder
	copied := 0
	for i, size := 0, 0; i < len(text); i += size {
		var r rune
		r, size = utf8.DecodeRuneInString(text[i:])
		invalid := r == utf8.RuneError && size == 1
		isLayout := r == '\n' || r == '\t' || (r == '\r' && strings.HasPrefix(text[i:], "\r\n"))
		if (!invalid && !isControl(r)) || (keepLayout && isLayout) {
			continue
		}

		out.WriteString(text[copied:i])
		copied = i + size
		switch named := strings.IndexRune("\n\r\t", r); {
		case named >= 0:
			out.WriteString([]string{`\n`, `\r`, `\t`}[named])
		case invalid || r < ' ':
			fmt.Fprintf(&out, `\x%02x`, text[i])
		default:
			fmt.Fprintf(&out, `\u%04x`, r)
		}
	}
	if copied == 0 {
		return text
	}
	return out.String() + text[copied:]
}

func isControl(r rune) bool {
	return unicode.IsControl(r) || (r > unicode.MaxLatin1 && unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp))
}

// Message escapes text, which is the message of err. Only the line breaks that errors.Join has put there stay. Any
// other one is part of a name.
func Message(text string, err error) string { return restoreJoins(Line(text), err) }

func restoreJoins(text string, err error) string {
	for ; err != nil; err = errors.Unwrap(err) {
		joined, ok := err.(interface{ Unwrap() []error })
		if !ok {
			continue
		}

		var parts []string
		for _, part := range joined.Unwrap() {
			parts = append(parts, Line(part.Error()))
		}
		text = strings.Replace(text, strings.Join(parts, `\n`), strings.Join(parts, "\n"), 1)
		for _, part := range joined.Unwrap() {
			text = restoreJoins(text, part)
		}
	}
	return text
}

// MultilineError returns an error whose line breaks Message keeps, such as one with a table.
func MultilineError(text string) error {
	var lines []error
	for line := range strings.SplitSeq(text, "\n") {
		lines = append(lines, errors.New(line))
	}
	return errors.Join(lines...)
}
