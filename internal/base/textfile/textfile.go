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
	"sync"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Encoding is the encoding of an input.
type Encoding string

// The encodings that NewReader converts.
const (
	Auto        Encoding = "auto"   // a byte-order mark decides
	Binary      Encoding = "binary" // every byte stays as it is, also a mark
	UTF16LE     Encoding = "utf-16le"
	UTF16BE     Encoding = "utf-16be"
	Windows1252 Encoding = "windows-1252"
)

var decoders = map[Encoding]encoding.Encoding{
	UTF16LE:     unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
	UTF16BE:     unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	Windows1252: charmap.Windows1252,
}

// Encodings returns the names of all encodings.
func Encodings() []string {
	return []string{string(Auto), string(Binary), string(UTF16LE), string(UTF16BE), string(Windows1252)}
}

// NewReader returns a reader that converts in to UTF-8. It reads nothing yet.
func NewReader(in io.Reader, enc Encoding) io.Reader {
	return lazyReader(sync.OnceValue(func() io.Reader { return converted(bufio.NewReaderSize(in, 1<<16), enc) }))
}

type lazyReader func() io.Reader

func (open lazyReader) Read(p []byte) (int, error) { return open().Read(p) }

// converted does not use unicode.BOMOverride, which waits for three bytes and so holds back a short first line.
func converted(in *bufio.Reader, enc Encoding) io.Reader {
	const utf8Mark, replacement = "\ufeff", "\ufffd"
	decoder, refused := decoders[enc], replacement
	switch {
	case enc != Auto:
	case begins(in, utf8Mark):
		_, _ = in.Discard(len(utf8Mark)) // these bytes are buffered
	case begins(in, "\xff\xfe"), begins(in, "\xfe\xff"):
		// The decoder takes the byte order from the mark. UTF-32 and binary data may begin alike, but have zeros.
		decoder, enc, refused = decoders[UTF16LE], "utf-16", replacement+"\x00"
	}
	if decoder == nil {
		return in
	}
	return transform.NewReader(in, strict{decoder.NewDecoder(), enc, refused})
}

// begins waits for more than one byte only if that one fits.
func begins(in *bufio.Reader, mark string) bool {
	if first, _ := in.Peek(1); string(first) != mark[:1] {
		return false
	}
	head, _ := in.Peek(len(mark))
	return string(head) == mark
}

// strict ends a conversion at a refused character. The decoders replace invalid input with U+FFFD, without an error.
type strict struct {
	transform.Transformer
	enc     Encoding
	refused string
}

func (s strict) Transform(dst, src []byte, atEOF bool) (written, read int, err error) {
	written, read, err = s.Transformer.Transform(dst, src, atEOF)
	if valid := bytes.IndexAny(dst[:written], s.refused); valid >= 0 {
		return valid, read, fmt.Errorf("a character is not text in %s", s.enc)
	}
	return written, read, err
}

// Decode returns a document that must be text, such as a configuration, as UTF-8. An error has the number of the line.
func Decode(data []byte) ([]byte, error) {
	text, err := io.ReadAll(NewReader(bytes.NewReader(data), Auto))
	if err != nil {
		return nil, &LineError{1 + bytes.Count(text, []byte("\n")), err}
	}

	line := 1
	for i, c := range string(text) {
		switch {
		case c == '\n':
			line++
		case c == 0:
			return nil, &LineError{line, errors.New("the text has zeros, as UTF-16 without a byte-order mark has")}
		case c == utf8.RuneError && !bytes.HasPrefix(text[i:], []byte("\ufffd")):
			return nil, &LineError{line, fmt.Errorf("byte 0x%02X is not UTF-8", text[i])}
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
