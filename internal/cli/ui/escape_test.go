package ui

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"chronik/internal/base/printable"
)

func TestOnlyTheCommandBreaksLines(t *testing.T) {
	var b strings.Builder
	w := Escaping(&b)
	fmt.Fprint(w, "ä\u200d\t\x7f\u2028\u2066\r\r\n")
	Printf(w, "%q %-3s|%v %s\n", "a\n", "b", errors.New("c\n"), Lines("d\ne"))
	Warn(w, "f\ng")
	err := fmt.Errorf("h: %w", errors.Join(errors.New("i\nj"), printable.MultilineError("k\nl")))
	PrintError(w, err.Error(), err)

	want := "ä\u200d\t" + `\u007f\u2028\u2066\r` + "\r\n" + `"a\n" b  |c\n d
e
chronik: warning: f\ng
chronik: error: h: i\nj
k
l
`
	if b.String() != want {
		t.Errorf("got %q, want %q", &b, want)
	}
}
