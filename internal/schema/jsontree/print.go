package jsontree

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// MaxOutput is the size of the largest JSON that Decode returns.
const MaxOutput = 64 << 20

// Style prints JSON values without spaces.
type Style struct {
	Sorted bool                // sort the members of objects by their names
	Number func(string) string // changes the spelling of a number; nil keeps it
}

// Append prints a value behind b.
func (s Style) Append(b []byte, v *Value) []byte {
	switch {
	case v.Kind == String:
		return AppendString(b, v.Text)
	case v.Kind == Array:
		b = append(b, '[')
		for _, item := range v.Items {
			b = s.Append(AppendComma(b), item)
		}
		return append(b, ']')
	case v.Kind == Object:
		return append(s.AppendMembers(append(b, '{'), v.Items), '}')
	case v.Kind == Number && s.Number != nil:
		return append(b, s.Number(v.Text)...)
	}
	return append(b, v.Text...)
}

// AppendMembers adds members to an object that has begun.
func (s Style) AppendMembers(b []byte, members []*Value) []byte {
	if s.Sorted {
		members = slices.Clone(members)
		slices.SortFunc(members, func(x, y *Value) int { return strings.Compare(x.Key, y.Key) })
	}
	for _, member := range members {
		b = s.Append(AppendKey(b, member.Key), member)
	}
	return b
}

// AppendComma adds a comma unless an array or object has just begun.
func AppendComma(b []byte) []byte {
	if last := b[len(b)-1]; last == '[' || last == '{' {
		return b
	}
	return append(b, ',')
}

// AppendKey begins the next member of an object.
func AppendKey(b []byte, key string) []byte {
	return append(AppendString(AppendComma(b), key), ':')
}

// AppendString escapes the same characters as Java's JSON library. Invalid UTF-8 becomes U+FFFD.
func AppendString(b []byte, s string) []byte {
	const special, escapes, digits = "\"\\\b\t\n\f\r", `"\btnfr`, "0123456789ABCDEF"
	if !utf8.ValidString(s) {
		s = strings.ToValidUTF8(s, "\ufffd")
	}
	b = append(b, '"')
	done := 0
	for i := range len(s) {
		c := s[i]
		if c >= ' ' && c != '"' && c != '\\' {
			continue
		}
		b = append(b, s[done:i]...)
		done = i + 1
		if n := strings.IndexByte(special, c); n >= 0 {
			b = append(b, '\\', escapes[n])
		} else {
			b = append(b, '\\', 'u', '0', '0', digits[c>>4], digits[c&15])
		}
	}
	return append(append(b, s[done:]...), '"')
}
