package ui

import (
	"fmt"
	"io"
	"slices"

	"chronik/internal/base/printable"
)

// Clients choose names such as group ids, and may put any bytes into them. Two layers keep them from the terminal:
//
//   - Both outputs of each command pass through Escaping, so no escape sequence gets out, however it is printed.
//   - That writer cannot tell a name's line break from the command's own. So Table, Printf, Warn, Result.Print and
//     Consent also escape line breaks and tabs in the values that they are given.

// Escaping returns a writer that escapes all control characters except for tabs and line ends. A character must not be
// split between two writes.
func Escaping(w io.Writer) io.Writer { return escapingWriter{w} }

type escapingWriter struct{ raw io.Writer }

func (w escapingWriter) Write(b []byte) (int, error) {
	if _, err := io.WriteString(w.raw, printable.Text(string(b))); err != nil {
		return 0, err
	}
	return len(b), nil
}

// Raw returns w without its escaping, for the command's own control sequences and for binary output.
func Raw(w io.Writer) io.Writer {
	if escaping, ok := w.(escapingWriter); ok {
		return escaping.raw
	}
	return w
}

// Data returns the writer for output that another program reads back. It escapes only at a terminal.
func Data(w io.Writer) io.Writer { return Either(IsScreen(w), w, Raw(w)) }

// Lines is an argument of Printf that keeps its line breaks. The names in it must be escaped already.
type Lines string

// Printf is fmt.Fprintf for a line with names. Only the format and arguments of the type Lines can break the line.
func Printf(w io.Writer, format string, args ...any) { fmt.Fprint(w, Sprintf(format, args...)) }

// Sprintf returns the text that Printf prints.
func Sprintf(format string, args ...any) string {
	if false {
		_ = fmt.Sprintf(format, args...) // makes go vet check the callers' formats
	}
	escaped := slices.Clone(args)
	for i, arg := range args {
		if _, ok := arg.(Lines); !ok {
			escaped[i] = escapedArg{arg}
		}
	}
	return fmt.Sprintf(format, escaped...)
}

type escapedArg struct{ value any }

// Format implements fmt.Formatter.
func (a escapedArg) Format(f fmt.State, verb rune) {
	fmt.Fprint(f, printable.Line(fmt.Sprintf(fmt.FormatString(f, verb), a.value)))
}

// Completions leaves out the names with control characters. A shell would print them, and once escaped they name
// nothing.
func Completions(names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return printable.Line(name) != name })
}
