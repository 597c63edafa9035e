package textfile

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf8"

	"chronik/internal/base/testkit"
)

// utf16le returns ASCII text in UTF-16 without a mark.
func utf16le(text string) string { return strings.Join(strings.Split(text, ""), "\x00") + "\x00" }

// TestReader reads each input at once and byte by byte.
func TestReader(t *testing.T) {
	long := strings.Repeat("line\n", 100)
	for _, c := range []struct {
		name     string
		enc      Encoding
		in, want string
		fails    bool
	}{
		{"empty", Auto, "", "", false},
		{"no mark", Auto, "a\r\n\xff\x00é", "a\r\n\xff\x00é", false},
		{"UTF-8 mark", Auto, "\xef\xbb\xbfZoë\r\n", "Zoë\r\n", false},
		{"UTF-8 mark, binary", Binary, "\xef\xbb\xbfx", "\xef\xbb\xbfx", false},
		{"half a UTF-8 mark", Auto, "\xef\xbb", "\xef\xbb", false},
		{"UTF-16 little endian", Auto, "\xff\xfe" + utf16le(long), long, false},
		{"UTF-16 big endian", Auto, "\xfe\xff\x00a\x20\xac\xd8\x3d\xde\x00", "a€😀", false},
		{"only a UTF-16 mark", Auto, "\xff\xfe", "", false},
		{"UTF-32", Auto, "\xff\xfe\x00\x00a\x00\x00\x00", "", true},
		{"binary with the bytes of a mark", Auto, "\xff\xfe\x01\xdc\x02\xdc", "", true},
		{"binary with half a mark", Auto, "\xff\xd8\x00\xef\xbf\xbd", "\xff\xd8\x00\xef\xbf\xbd", false},
		{"UTF-16 mark, binary", Binary, "\xff\xfea\x00", "\xff\xfea\x00", false},
		{"corrupt later", Auto, "\xff\xfe" + utf16le(long) + "\x00\xdc", long, true},
		{"cut", Auto, "\xff\xfe" + utf16le(long) + "x", long, true},
		{"UTF-16 without a mark", UTF16LE, utf16le("ab"), "ab", false},
		{"Windows-1252", Windows1252, "Z\xfcrich \x80 5", "Zürich € 5", false},
		{"not Windows-1252", Windows1252, "a\x81", "a", true},
	} {
		for name, in := range map[string]io.Reader{
			"at once": strings.NewReader(c.in), "byte by byte": iotest.OneByteReader(strings.NewReader(c.in)),
		} {
			var out bytes.Buffer
			_, err := io.Copy(&out, iotest.OneByteReader(NewReader(in, c.enc)))
			if out.String() != c.want || (err != nil) != c.fails {
				t.Errorf("%s, %s: %q, %v; want %q", c.name, name, out.String(), err, c.want)
			}
			if c.fails {
				testkit.GoldenErr(t, c.name, err)
			}
		}
	}
}

// TestFirstLineArrives checks that a line is returned before the next one has come.
func TestFirstLineArrives(t *testing.T) {
	in, w := io.Pipe()
	defer func() { _ = w.Close() }()
	go func() { _, _ = io.WriteString(w, "a\n") }()
	b := make([]byte, 10)
	if n, err := NewReader(in, Auto).Read(b); err != nil || string(b[:n]) != "a\n" {
		t.Errorf("%q, %v", b[:n], err)
	}
}

func TestDecode(t *testing.T) {
	for in, want := range map[string]string{
		"":                                 "",
		"[node]\r\n":                       "[node]\r\n",
		"\xef\xbb\xbf[node]\ufffd":         "[node]\ufffd",
		"\xff\xfe" + utf16le("[node]"):     "[node]",
		"\xfe\xff\x00[\x00n":               "[n",
		utf16le("[node]"):                  "line 1: the text has zeros, as UTF-16 without a byte-order mark has",
		"# a\n\n# Z\xfcrich\n":             "line 3: byte 0xFC is not UTF-8",
		"\xff\xfe" + utf16le("a\nb") + "c": "line 2: a character is not text in utf-16",
	} {
		got, err := Decode([]byte(in))
		if at := (*LineError)(nil); errors.As(err, &at) {
			got = []byte(err.Error())
		}
		if string(got) != want {
			t.Errorf("%q: %q, want %q", in, got, want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte("\xff\xfea\x00"))
	f.Add([]byte("\xef\xbb\xbfa"))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b)+1<<17)()
		if text, err := io.ReadAll(NewReader(bytes.NewReader(b), Auto)); err == nil && len(text) > 2*len(b) {
			t.Fatalf("%d bytes became %d", len(b), len(text))
		}
		if text, err := Decode(b); err == nil && !utf8.Valid(text) {
			t.Fatalf("%q is not UTF-8", text)
		}
	})
}
