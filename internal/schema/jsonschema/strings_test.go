package jsonschema

import (
	"strings"
	"testing"

	"chronik/internal/schema"
	"chronik/internal/schema/jsontree"
)

func TestFormatsAndPatterns(t *testing.T) {
	long := func(n int) string { return strings.Repeat("a", n) }
	// The valid and the invalid strings have | between them.
	for _, c := range []struct{ rule, valid, invalid string }{
		{
			`"format":"date-time"`, "2026-03-01t09:30:00.5z|2016-12-31T18:59:60-05:00",
			"2026-03-01T9:30:00Z|2026-03-01T09:30:00,5Z|2026-02-30T09:30:00Z|2026-03-01T09:59:60Z",
		},
		{`"format":"time"`, "05:29:60+05:30", "09:30:00+24:00|09:30:00+01:60|09:30:00"},
		{`"format":"email"`, `a+b@example.com|"a b"@example.com`, "<a@example.com>| a@example.com|a..b@example.com"},
		{`"format":"uri"`, "urn:a:b|http://[::1]:80/a%20b?c#d", "https://example.com/a b|a:ü|a:%zz|a:b#c#d|/a"},
		{`"format":"ipv6"`, "::1", "fe80::1%lo"},
		{`"pattern":"^\\s[\\s]$"`, "\u00a0\u2003|\v\ufeff", "a |\u200b "},
		{`"pattern":"^\\S[\\S][^\\s]$"`, "aü😀", "\u00a0aa|a\u00a0a|aa\u00a0"},
		{`"pattern":"^[\\s-x]\\\\s$"`, `-\s`, `a\s`},
		{`"pattern":"^.{1,1024}$"`, "a|" + long(1024), "|" + long(1025)},
		{`"pattern":"^b(a|[)]){1001,}?$"`, "b)" + long(1000) + "|b" + long(2500), "b" + long(1000)},
		{`"pattern":"^\\u0061{2001}$"`, long(2001), long(2000) + "|" + long(2002)},
	} {
		s := tested.MustParse(t, "{"+c.rule+"}")
		for want, texts := range map[bool]string{true: c.valid, false: c.invalid} {
			for text := range strings.SplitSeq(texts, "|") {
				_, warnings, err := s.Encode(jsontree.AppendString(nil, text), schema.EncodeOptions{})
				if (err == nil) != want || len(warnings) > 0 {
					t.Errorf("%s with %.40q: %v, %q", c.rule, text, err, warnings)
				}
			}
		}
	}
}
