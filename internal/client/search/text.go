package search

import (
	"bytes"
	"encoding/hex"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"chronik/internal/base/rawjson"
)

// JSON has many spellings of the same content: "M\u00fcller" is "Müller", and blanks between its parts mean nothing.
// A search compares the stored bytes first. If that fails, it compares the plain spelling, which has no escapes and no
// such blanks. To keep the search fast, it makes that spelling only of texts that have the words of the condition.

// maxWords limits the words of a condition that are looked for.
const maxWords = 4

// isWordByte reports whether all encoders of JSON write a character as it is.
func isWordByte(r rune) bool {
	isAlpha := r|0x20 >= 'a' && r|0x20 <= 'z'
	return isAlpha || (r >= '0' && r <= '9') || strings.ContainsRune("_-.", r)
}

// wordsOf returns the longest parts of a literal that each spelling has.
func wordsOf(l literal) []literal {
	var words []literal
	for word := range bytes.FieldsFuncSeq(l.text, func(r rune) bool { return !isWordByte(r) }) {
		words = append(words, literal{word, l.anyCase})
	}
	slices.SortStableFunc(words, func(a, b literal) int { return len(b.text) - len(a.text) })
	return words[:min(len(words), maxWords)]
}

func hasAll(text []byte, words []literal) bool {
	return !slices.ContainsFunc(words, func(word literal) bool { return !word.in(text) })
}

// appendPlain appends the plain spelling of JSON, or of a part of it that may begin within a string. colon is the text
// after the name of a field.
func appendPlain(out, text []byte, inString bool, colon string) []byte {
	for len(text) > 0 {
		c, n := text[0], 1
		switch {
		case c == '\\':
			out, n = appendUnescaped(out, text)
		case c == '"':
			out = append(out, c)
			inString = !inString
		case inString || (c > ' ' && c != ':'):
			out = append(out, c)
		case c == ':':
			out = append(out, colon...)
		}
		text = text[n:]
	}
	return out
}

// appendUnescaped appends the character of the escape at the beginning of text, and returns the length of the escape.
func appendUnescaped(out, text []byte) (_ []byte, n int) {
	if r, ok := escapedUnit(text); ok {
		if low, ok := escapedUnit(text[6:]); ok && utf16.DecodeRune(r, low) != utf8.RuneError {
			return utf8.AppendRune(out, utf16.DecodeRune(r, low)), 12
		}
		return utf8.AppendRune(out, r), 6
	}
	if len(text) > 1 {
		if i := strings.IndexByte(`"\/bfnrt`, text[1]); i >= 0 {
			return append(out, "\"\\/\b\f\n\r\t"[i]), 2
		}
	}
	return append(out, '\\'), 1
}

// escapedUnit reads \u and four hex digits.
func escapedUnit(text []byte) (rune, bool) {
	if len(text) < 6 || text[0] != '\\' || text[1] != 'u' {
		return 0, false
	}
	var unit [2]byte
	_, err := hex.Decode(unit[:], text[2:6])
	return rune(unit[0])<<8 | rune(unit[1]), err == nil
}

// phrase is the condition that a record contains a text.
type phrase struct {
	text []byte
	// plain has the plain spellings that the text may mean. It is empty if each spelling of JSON has the text as it is.
	plain [][]byte
	words []literal
	// structured: the text has more of JSON than the content of one string, so blanks may differ.
	structured bool
	buffer     []byte
}

func newPhrase(text string) phrase {
	p := phrase{text: []byte(text), structured: strings.ContainsAny(text, `"[]{}`)}
	if !strings.ContainsFunc(text, func(r rune) bool { return !isWordByte(r) && r != ' ' }) {
		return p
	}
	p.plain = [][]byte{p.text, appendPlain(nil, p.text, true, ":")}
	if p.structured {
		p.plain = append(p.plain, appendPlain(nil, p.text, false, ":"))
	}
	// The letters of an escape in the text are no word.
	p.words = slices.DeleteFunc(wordsOf(literal{text: p.text}), func(word literal) bool {
		return !bytes.Contains(p.plain[1], word.text)
	})
	return p
}

func (p *phrase) in(text []byte) bool {
	if bytes.Contains(text, p.text) {
		return true
	}
	if len(p.plain) == 0 || !rawjson.LooksLikeJSON(text) {
		return false
	}
	differs := p.structured || len(p.plain[1]) != len(p.text) || bytes.IndexByte(text, '\\') >= 0
	if !differs || !hasAll(text, p.words) {
		return false
	}
	p.buffer = appendPlain(p.buffer[:0], text, false, ":")
	return slices.ContainsFunc(p.plain, func(plain []byte) bool { return bytes.Contains(p.buffer, plain) })
}
