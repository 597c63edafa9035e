package schema

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// maxJSONOutput is the size of the largest JSON that Decode returns.
const maxJSONOutput = 64 << 20

// jsonStyle prints JSON values without spaces.
type jsonStyle struct {
	sorted bool                // sort the members of objects by their names
	number func(string) string // changes the spelling of a number; nil keeps it
}

func (s jsonStyle) append(b []byte, v *jsonValue) []byte {
	switch {
	case v.kind == jsonString:
		return appendJSONString(b, v.text)
	case v.kind == jsonArray:
		b = append(b, '[')
		for _, item := range v.items {
			b = s.append(appendComma(b), item)
		}
		return append(b, ']')
	case v.kind == jsonObject:
		return append(s.appendMembers(append(b, '{'), v.items), '}')
	case v.kind == jsonNumber && s.number != nil:
		return append(b, s.number(v.text)...)
	}
	return append(b, v.text...)
}

// appendMembers adds members to an object that has begun.
func (s jsonStyle) appendMembers(b []byte, members []*jsonValue) []byte {
	if s.sorted {
		members = slices.Clone(members)
		slices.SortFunc(members, func(x, y *jsonValue) int { return strings.Compare(x.key, y.key) })
	}
	for _, member := range members {
		b = s.append(appendJSONKey(b, member.key), member)
	}
	return b
}

// appendComma adds a comma unless an array or object has just begun.
func appendComma(b []byte) []byte {
	if last := b[len(b)-1]; last == '[' || last == '{' {
		return b
	}
	return append(b, ',')
}

// appendJSONKey begins the next member of an object.
func appendJSONKey(b []byte, key string) []byte {
	return append(appendJSONString(appendComma(b), key), ':')
}

// appendJSONString escapes the same characters as Java's JSON library. Invalid UTF-8 becomes U+FFFD.
func appendJSONString(b []byte, s string) []byte {
	const special, letters, digits = "\"\\\b\t\n\f\r", `"\btnfr`, "0123456789ABCDEF"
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
			b = append(b, '\\', letters[n])
		} else {
			b = append(b, '\\', 'u', '0', '0', digits[c>>4], digits[c&15])
		}
	}
	return append(append(b, s[done:]...), '"')
}
