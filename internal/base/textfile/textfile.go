// Package textfile reads text files as editors, Windows programs and spreadsheets save them. Its results are UTF-8.
//
// A byte-order mark at the beginning names the encoding. Without one, the bytes stay as they are: nothing is guessed
// from the content of records.
package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// Encoding is the encoding of an input.
type Encoding string

// The encodings that Reader converts.
const (
	Auto        Encoding = "auto"   // a byte-order mark decides
	Binary      Encoding = "binary" // every byte stays as it is, also a mark
	UTF16LE     Encoding = "utf-16le"
	UTF16BE     Encoding = "utf-16be"
	Windows1252 Encoding = "windows-1252"
)

// Encodings returns the names of all encodings.
func Encodings() []string {
	return []string{string(Auto), string(Binary), string(UTF16LE), string(UTF16BE), string(Windows1252)}
}

const (
	mark   = '\ufeff'
	sample = 64 // bytes in which binary data with the bytes of a UTF-16 mark is recognized
)

// Reader converts an input to UTF-8 while it reads.
type Reader struct {
	src   *bufio.Reader
	enc   Encoding
	begun bool
	rest  []byte // the end of a character for which the last Read had no room
}

// NewReader returns a reader of in. It reads nothing yet.
func NewReader(in io.Reader, enc Encoding) *Reader {
	return &Reader{src: bufio.NewReaderSize(in, 1<<16), enc: enc}
}

// Read implements io.Reader. It returns an error instead of a replacement character if the input is not in its
// encoding.
func (r *Reader) Read(p []byte) (int, error) {
	if !r.begun {
		r.begin()
	}
	if r.enc == Binary || len(p) == 0 {
		return r.src.Read(p)
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	for n < len(p) && (n == 0 || r.src.Buffered() >= 4) {
		c, err := r.next()
		if err != nil {
			return n, err
		}
		text := utf8.AppendRune(nil, c)
		size := copy(p[n:], text)
		n, r.rest = n+size, text[size:]
	}
	return n, nil
}

// begin determines the encoding and removes the mark.
func (r *Reader) begin() {
	r.begun = true
	if r.enc == Auto {
		r.enc = r.detect()
	}
	if r.enc != UTF16LE && r.enc != UTF16BE {
		return
	}
	if b, _ := r.src.Peek(2); len(b) == 2 && r.unit(b) == mark {
		_, _ = r.src.Discard(2) // these bytes are buffered
	}
}

// detect reads no more than it needs: the next line may come much later.
func (r *Reader) detect() Encoding {
	first, _ := r.src.Peek(1)
	switch string(first) {
	case "\xef":
		if b, _ := r.src.Peek(3); string(b) == string(mark) {
			_, _ = r.src.Discard(3) // these bytes are buffered
		}
	case "\xff", "\xfe":
		b, _ := r.src.Peek(sample)
		for _, enc := range []Encoding{UTF16LE, UTF16BE} {
			if try := (&Reader{src: bufio.NewReader(bytes.NewReader(b)), enc: enc}); len(b) > 1 &&
				try.unit(b) == mark && try.isText(len(b) < sample) {
				return enc
			}
		}
	}
	return Binary
}

// isText reports whether the input is UTF-16 without zeros. The end may be cut, unless it is the whole input.
func (r *Reader) isText(whole bool) bool {
	for {
		c, err := r.next()
		switch {
		case errors.Is(err, io.EOF):
			return true
		case err != nil:
			left, _ := r.src.Peek(1)
			return !whole && len(left) == 0
		case c == 0:
			return false
		}
	}
}

func (r *Reader) unit(b []byte) rune {
	if r.enc == UTF16BE {
		return rune(b[0])<<8 | rune(b[1])
	}
	return rune(b[1])<<8 | rune(b[0])
}

// next returns the next character.
func (r *Reader) next() (rune, error) {
	if r.enc == Windows1252 {
		b, err := r.src.ReadByte()
		c := charmap.Windows1252.DecodeByte(b)
		if err == nil && c == utf8.RuneError {
			err = fmt.Errorf("byte 0x%02X is no character of %s", b, r.enc)
		}
		return c, err
	}
	var b [2]byte
	if _, err := io.ReadFull(r.src, b[:]); err != nil {
		if errors.Is(err, io.ErrUnexpectedEOF) {
			err = fmt.Errorf("not %s: half a character at the end", r.enc)
		}
		return 0, err
	}
	c := r.unit(b[:])
	if !utf16.IsSurrogate(c) {
		return c, nil
	}
	if _, err := io.ReadFull(r.src, b[:]); err != nil && !errors.Is(err, io.EOF) &&
		!errors.Is(err, io.ErrUnexpectedEOF) {
		return 0, err
	}
	if c = utf16.DecodeRune(c, r.unit(b[:])); c == utf8.RuneError {
		return 0, fmt.Errorf("not %s: half a surrogate pair", r.enc)
	}
	return c, nil
}

// Decode returns a document that must be text, such as a configuration, as UTF-8. Its first character must be ASCII, so
// that UTF-16 is recognized without a mark, too. An error has the number of the line.
func Decode(data []byte) ([]byte, error) {
	enc := Auto
	switch {
	case len(data) < 2 || (data[0] == 0 && data[1] == 0):
	case data[1] == 0:
		enc = UTF16LE
	case data[0] == 0:
		enc = UTF16BE
	}
	text, err := io.ReadAll(NewReader(bytes.NewReader(data), enc))
	if err != nil {
		return nil, &LineError{1 + bytes.Count(text, []byte("\n")), err}
	}
	for i, c := range string(text) {
		if c != utf8.RuneError {
			continue
		}
		if _, size := utf8.DecodeRune(text[i:]); size == 1 {
			return nil, &LineError{
				1 + bytes.Count(text[:i], []byte("\n")), fmt.Errorf("byte 0x%02X is not UTF-8", text[i]),
			}
		}
	}
	return text, nil
}

// LineError is an error in a line of a document.
type LineError struct {
	Line int
	Err  error
}

// Error implements error.
func (e *LineError) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

// Unwrap returns the cause.
func (e *LineError) Unwrap() error { return e.Err }
