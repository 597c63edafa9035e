// Package ui has the parts of the command line that all commands share: flags, usage errors, tables, JSON, progress
// lines, and questions at a terminal.
package ui

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/printable"
	"chronik/internal/base/task"
)

// Listing holds the flags that select a table or JSON.
type Listing struct {
	json   bool
	Output outputFormat
}

// outputFormat is the value of -o: wide or json.
type outputFormat string

func (o *outputFormat) String() string { return string(*o) }

func (o *outputFormat) Type() string { return "format" }

func (o *outputFormat) Set(s string) error {
	if s != "wide" && s != "json" {
		return fmt.Errorf("want wide or json")
	}
	*o = outputFormat(s)
	return nil
}

// Register adds --json and --output to c.
func (l *Listing) Register(c *cobra.Command) {
	c.Flags().BoolVar(&l.json, "json", false, "print JSON")
	c.Flags().VarP(&l.Output, "output", "o", "wide: more columns; json: the same as --json")
}

// Wide reports whether the user wants all columns.
func (l *Listing) Wide() bool { return l.Output == "wide" }

// AsJSON reports whether the user wants JSON.
func (l *Listing) AsJSON() bool { return l.json || l.Output == "json" }

// Print prints the value as JSON, or the rows as a table.
func (l *Listing) Print(w io.Writer, value any, header []string, rows [][]string) error {
	if l.AsJSON() {
		return PrintJSON(w, value)
	}
	return Table(w, header, rows)
}

// PrintWide is print with columns that only -o wide shows. They are the last ones of each row.
func (l *Listing) PrintWide(w io.Writer, value any, header, extra []string, rows [][]string) error {
	if l.AsJSON() {
		return PrintJSON(w, value)
	}
	return l.Table(w, header, extra, rows)
}

// Table prints the rows as a table. Only -o wide shows the extra columns.
func (l *Listing) Table(w io.Writer, header, extra []string, rows [][]string) error {
	if l.Wide() {
		return Table(w, slices.Concat(header, extra), rows)
	}
	for i := range rows {
		rows[i] = rows[i][:len(header)]
	}
	return Table(w, header, rows)
}

// Result is the --json flag of a command that changes something. Without it, the command prints a line of text.
type Result struct{ JSON bool }

// Register adds --json to c.
func (r *Result) Register(c *cobra.Command) {
	c.Flags().BoolVar(&r.JSON, "json", false, "print JSON")
}

// Print prints the value as JSON, or the text as Printf formats it, with a newline at its end. The format "%s" prints
// a finished text, which may have several lines.
func (r *Result) Print(w io.Writer, value any, format string, args ...any) error {
	if r.JSON {
		return PrintJSON(w, value)
	}
	text := Sprintf(format, args...)
	if format == "%s" {
		text = fmt.Sprintf(format, args...)
	}
	if text != "" && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	_, err := io.WriteString(w, text)
	return err
}

// PrintJSON prints a value as JSON with indentation.
func PrintJSON(w io.Writer, value any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	return enc.Encode(value)
}

// Table prints rows in aligned columns. It escapes the cells.
func Table(w io.Writer, header []string, rows [][]string) error {
	tw := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	for _, row := range slices.Concat([][]string{header}, rows) {
		cells := make([]string, len(row))
		for i, cell := range row {
			cells[i] = printable.Line(cell)
		}
		fmt.Fprintln(tw, strings.Join(cells, "\t"))
	}
	return tw.Flush()
}

// IsTerminal reports whether w is a terminal that understands control characters.
func IsTerminal(w io.Writer) bool {
	f, ok := fileOf(w)
	return ok && takesControls(f) && os.Getenv("TERM") != "dumb"
}

// fileOf returns the file behind an output of a command.
func fileOf(w io.Writer) (*os.File, bool) {
	w = Raw(w)
	if o, ok := w.(*Output); ok {
		w = o.W
	}
	f, ok := w.(*os.File)
	return f, ok
}

// Output remembers the first failed write, because most callers ignore it.
type Output struct {
	W   io.Writer
	Err error
}

func (o *Output) Write(b []byte) (int, error) {
	if o.Err != nil {
		return 0, o.Err
	}
	n, err := o.W.Write(b)
	if err != nil {
		o.Err = fmt.Errorf("standard output: %w", err)
	}
	return n, o.Err
}

// PrintError prints the line of an error. text is its message.
func PrintError(w io.Writer, text string, err error) {
	fmt.Fprintf(w, "chronik: error: %s\n", printable.Message(text, err))
}

// Warn prints each warning on a line.
func Warn(w io.Writer, warnings ...string) {
	for _, text := range warnings {
		Printf(w, "chronik: warning: %s\n", text)
	}
}

// Note prints each note on a line. A note is about something that may well be meant.
func Note(w io.Writer, notes ...string) {
	for _, text := range notes {
		Printf(w, "chronik: note: %s\n", text)
	}
}

// ProgressLine shows a text that changes: on a terminal in one line, elsewhere in new lines.
type ProgressLine struct {
	w     io.Writer
	live  bool
	Every time.Duration // the least time between two new lines
	open  bool          // the terminal's last line shows a text
	last  string
	shown time.Time
}

// NewProgressLine returns a line that prints to w.
func NewProgressLine(w io.Writer) *ProgressLine {
	return &ProgressLine{w: w, live: IsTerminal(w), Every: 2 * time.Second}
}

// Show shows a new text.
func (p *ProgressLine) Show(text string) {
	switch {
	case text == p.last:
		return
	case p.live:
		// without line wrap: the terminal cuts off a text that is too long
		Printf(Raw(p.w), "\r\x1b[?7l%s\x1b[K\x1b[?7h", text)
		p.open = true
	case time.Since(p.shown) < p.Every:
		return
	default:
		Printf(p.w, "%s\n", text)
	}
	p.last, p.shown = text, time.Now()
}

// End removes the text from a terminal.
func (p *ProgressLine) End() {
	if p.open {
		fmt.Fprint(Raw(p.w), "\r\x1b[K")
		p.open = false
	}
}

// ShowProgress shows a text every few seconds, until the returned function is called. So a short command shows none.
func ShowProgress(w io.Writer, text func() string) (stop func()) {
	line := NewProgressLine(w)
	stopRepeating := Repeat(3*time.Second, func() {
		if now := text(); now != "" {
			line.Show(now)
		}
	})
	return func() {
		stopRepeating()
		line.End()
	}
}

// Repeat calls f again and again until the returned function is called, which waits for the last call.
func Repeat(every time.Duration, f func()) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for range task.Every(ctx, every) {
			f()
		}
	})
	return func() { cancel(); wg.Wait() }
}
