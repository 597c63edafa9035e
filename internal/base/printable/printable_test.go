package printable

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"chronik/internal/base/testkit"
)

func TestEscapes(t *testing.T) {
	const harmless = "ä 日本 \u200d \ufffd \\n"
	for _, tc := range []struct{ name, in, line, text string }{
		{"no control", harmless, harmless, harmless},
		{"layout", "a\tb\nc\r\nd", `a\tb\nc\r\nd`, "a\tb\nc\r\nd"},
		{"a carriage return alone", "a\rb\r\r\n", `a\rb\r\r\n`, `a\rb\r` + "\r\n"},
		{"C0", "\x1b[2J\x00", `\x1b[2J\x00`, `\x1b[2J\x00`},
		{"DEL and C1", "\x7f\u009b", `\u007f\u009b`, `\u007f\u009b`},
		{"separators", "\u2028\u2029", `\u2028\u2029`, `\u2028\u2029`},
		{"bidirectional controls", "a\u202eb\u2066", `a\u202eb\u2066`, `a\u202eb\u2066`},
		{"invalid UTF-8", "\x9bä\xe2\x80", `\x9bä\xe2\x80`, `\x9bä\xe2\x80`},
	} {
		line, text := Line(tc.in), Text(tc.in)
		if line != tc.line || text != tc.text {
			t.Errorf("%s: %q and %q, want %q and %q", tc.name, line, text, tc.line, tc.text)
		}
		if Line(line) != line || Text(text) != text {
			t.Errorf("%s: escaping twice gives %q and %q", tc.name, Line(line), Text(text))
		}
	}
}

func TestEscapedJSONHasTheSameValues(t *testing.T) {
	const value = "a\x7f\u0085\u2028\u202eb"

	var got []string
	testkit.NoErr(t, json.Unmarshal([]byte(Text("[\n\t\""+value+"\"\r\n]")), &got))
	if len(got) != 1 || got[0] != value {
		t.Errorf("%q, want %q", got, value)
	}
}

func TestMessageKeepsOnlyTheLineBreaksOfJoins(t *testing.T) {
	a, b, forged := errors.New("a"), errors.New("b"), errors.New("x\ny")
	for _, tc := range []struct {
		name string
		err  error
		want string
	}{
		{"no join", forged, `x\ny`},
		{"a join", errors.Join(a, forged), "a\n" + `x\ny`},
		{"a wrapped join", fmt.Errorf("p\nq: %w", errors.Join(a, b)), `p\nq: a` + "\nb"},
		{"a join in a join", errors.Join(forged, fmt.Errorf("c: %w", errors.Join(a, b))), `x\ny` + "\nc: a\nb"},
		{"two errors on one line", fmt.Errorf("%w: %w", a, forged), `a: x\ny`},
		{"a table", MultilineError("a\x1b\n\nb"), `a\x1b` + "\n\nb"},
	} {
		if got := Message(tc.err.Error(), tc.err); got != tc.want {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}
