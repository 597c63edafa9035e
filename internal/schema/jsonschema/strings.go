package jsonschema

// This file has the formats of JSON Schema, and turns its patterns into those of Go.

import (
	"cmp"
	"fmt"
	"net/mail"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"time"

	"chronik/internal/schema/walk"
)

// formats has an example for each format, and a check for the common ones.
var formats = map[string]struct {
	example string
	valid   func(string) bool
}{
	"date-time": {walk.ExampleTime.Format(time.RFC3339), isDateTime},
	"date":      {walk.ExampleTime.Format(time.DateOnly), isDate},
	"time":      {walk.ExampleTime.Format("15:04:05Z07:00"), isClock},
	"uuid":      {walk.ExampleUUID, walk.UUIDForm.MatchString},
	"email":     {"name@example.com", isEmail},
	"uri":       {"https://example.com/", isURI},
	"ipv4":      {"192.0.2.1", func(s string) bool { a, _ := netip.ParseAddr(s); return a.Is4() }},
	"ipv6":      {"2001:db8::1", isIPv6},
	"hostname":  {example: "example.com"}, "duration": {example: "P1D"}, "json-pointer": {example: "/name"},
	"idn-email": {example: "name@example.com"}, "iri": {example: "https://example.com/"},
	"relative-json-pointer": {example: "0"},
}

// uriChar is a character that each part of a URI may have (RFC 3986).
const uriChar = `[-\w.~!$&'()*+,;=]|%[[:xdigit:]]{2}`

var (
	clockForm = regexp.MustCompile(`^(\d\d:\d\d):([0-5]\d|60)(?:\.\d+)?(Z|[-+](?:[01]\d|2[0-3]):[0-5]\d)$`)
	emailForm = regexp.MustCompile(`^(?:"[ -~]*"|[^\s<>():[:^ascii:]]+)@[^\s<>();[:^ascii:]]+$`)
	uriForm   = regexp.MustCompile(`^[[:alpha:]][-+.[:alnum:]]*:(?://([^/?#]*))?(?:` + uriChar + `|[:@/?])*` +
		`(?:#(?:` + uriChar + `|[:@/?])*)?$`)
	authorityForm = regexp.MustCompile(`^(?:(?:` + uriChar + `|:)*@)?` +
		`(?:\[[vV][[:xdigit:]]+\.(?:` + uriChar + `|:)+\]|\[(.+)\]|(?:` + uriChar + `)*)(?::\d*)?$`)
)

func isDateTime(s string) bool {
	date, clock, _ := strings.Cut(strings.ToUpper(s), "T")
	return isDate(date) && isClock(clock)
}

func isDate(s string) bool {
	_, err := time.Parse(time.DateOnly, s)
	return err == nil
}

// isClock allows a leap second only at the end of a day of UTC.
func isClock(s string) bool {
	parts := clockForm.FindStringSubmatch(strings.ToUpper(s))
	if parts == nil {
		return false
	}
	minute, err := time.Parse("15:04Z07:00", parts[1]+parts[3])
	return err == nil && (parts[2] != "60" || minute.UTC().Format("15:04") == "23:59")
}

// isEmail accepts only a bare address. Package mail also takes names, brackets and comments around it.
func isEmail(s string) bool {
	_, err := mail.ParseAddress(s)
	return err == nil && emailForm.MatchString(s)
}

func isURI(s string) bool {
	parts := uriForm.FindStringSubmatch(s)
	if parts != nil {
		parts = authorityForm.FindStringSubmatch(parts[1])
	}
	return parts != nil && (parts[1] == "" || isIPv6(parts[1]))
}

func isIPv6(s string) bool {
	a, _ := netip.ParseAddr(s)
	return a.Is6() && a.Zone() == ""
}

// spaceClasses has the characters of \s and \S in ECMAScript. Each ends with a range, so that a hyphen may follow.
var spaceClasses = map[string]string{
	`\s`: ` \xa0\x{1680}\x{2000}-\x{200a}\x{2028}\x{2029}\x{202f}\x{205f}\x{3000}\x{feff}\t-\r`,
	`\S`: `\x00-\x08\x0e-\x1f!-\x9f\xa1-\x{167f}\x{1681}-\x{1fff}\x{200b}-\x{2027}\x{202a}-\x{202e}\x{2030}-\x{205e}` +
		`\x{2060}-\x{2fff}\x{3001}-\x{fefe}\x{ff00}-\x{10ffff}`,
}

const (
	escapeSyntax = `\\(?:u[[:xdigit:]]{4}|x[[:xdigit:]]{2}|c[[:alpha:]]|[pPx]\{[\w=^]*\}|[pP]\w|.)`
	// maxRepeat is the highest count of a repetition in Go.
	maxRepeat = 1000
	// maxPatternText limits the text of a pattern in Go's syntax.
	maxPatternText = 1 << 16
)

var (
	patternEscape = regexp.MustCompile(escapeSyntax)
	// patternToken matches a quoted text, an escape, a class, a repetition with its counts, or another character.
	patternToken = regexp.MustCompile(`(?s)^(?:\\Q.*?(?:\\E|$)|` + escapeSyntax +
		`|\[(?:\[:\w+:\]|\\.|[^\]])*\]?|\{(\d{1,6})(,?)(\d{0,6})\}\??|.)`)
)

// goPattern returns a pattern of ECMAScript in Go's syntax. ok is false if it grows too much.
func goPattern(text string) (source string, ok bool) {
	var out []byte
	var groups []int // the beginnings of the open groups
	atom := 0        // the beginning of the part that a repetition would repeat
	for limit := len(text) + maxPatternText; text != ""; {
		parts, begin := patternToken.FindStringSubmatch(text), len(out)
		token := parts[0]
		text = text[len(token):]
		switch {
		case token == "(":
			groups = append(groups, begin)
		case token == ")" && len(groups) > 0:
			begin = groups[len(groups)-1]
			groups = groups[:len(groups)-1]
		case parts[1] != "":
			token = goRepetition(out[atom:], parts[1], parts[2], parts[3])
		case spaceClasses[token] != "":
			token = "[" + spaceClasses[token] + "]"
		case !strings.HasPrefix(token, `\Q`):
			token = patternEscape.ReplaceAllStringFunc(token, goEscape)
		}
		out = append(out, token...)
		atom = begin
		if len(out) > limit {
			return "", false
		}
	}
	return string(out), true
}

// goEscape returns an escape as Go writes it within a class.
func goEscape(escape string) string {
	switch {
	case escape[1] == 'u' && len(escape) > 2:
		return `\x{` + escape[2:] + `}`
	case escape[1] == 'c' && len(escape) > 2:
		return fmt.Sprintf(`\x%02x`, escape[2]%32)
	}
	return cmp.Or(spaceClasses[escape], escape)
}

// goRepetition returns the text that follows an atom. It divides high counts: a{1,1024} becomes a{1,1000}a{0,24}.
func goRepetition(atom []byte, from, comma, to string) string {
	least, _ := strconv.Atoi(from) // both have only a few digits
	most, _ := strconv.Atoi(cmp.Or(to, from))
	if most <= maxRepeat || most < least || (comma == "" && to != "") {
		return "{" + from + comma + to + "}"
	}
	var out []byte
	for ; most > maxRepeat && len(out) <= maxPatternText; most -= maxRepeat {
		out = fmt.Appendf(out, "{%d,%d}%s", min(least, maxRepeat), maxRepeat, atom)
		least = max(0, least-maxRepeat)
	}
	if comma != "" && to == "" {
		return fmt.Sprintf("%s{%d,}", out, least)
	}
	return fmt.Sprintf("%s{%d,%d}", out, least, most)
}
