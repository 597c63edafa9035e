package main

import (
	"io"

	"chronik/internal/schema/schemaclient"
)

// maxWarnings limits the different warnings about the records of one command.
const maxWarnings = 20

// warnings prints each warning about records once. Consume and produce use it.
type warnings struct {
	w    io.Writer
	seen map[string]bool
}

func newWarnings(w io.Writer) *warnings { return &warnings{w, map[string]bool{}} }

func (w *warnings) once(text string) { w.onceAt("", text) }

// onceAt begins the warning with the place of its first record.
func (w *warnings) onceAt(place, text string) {
	if !w.seen[text] && len(w.seen) < maxWarnings {
		w.seen[text] = true
		warn(w.w, []string{place + schemaclient.Printable(text)})
	}
}
