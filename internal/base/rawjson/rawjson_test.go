package rawjson

import "testing"

func TestLooksLikeJSON(t *testing.T) {
	for text, want := range map[string]bool{
		`{`: true, `[1]`: true, `"a"`: true, " \t\r\n{}": true, "\ufeff {}": true,
		"": false, " ": false, "12": false, "null": false, "a{}": false, "\x00{}": false,
	} {
		if got := LooksLikeJSON([]byte(text)); got != want {
			t.Errorf("%q: %v", text, got)
		}
	}
}

func TestUnquote(t *testing.T) {
	for text, want := range map[string]string{`"a\n\u00e4"`: "a\nä", `'a\n'`: `a\n`, `""`: "", `''`: ""} {
		if got := Unquote(text); got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}

	for _, text := range []string{"", `'`, `"`, `'a"`, `aba`, `"a"b"`, `"\x"`} {
		if got := Unquote(text); got != text {
			t.Errorf("%s is no string, but has the content %q", text, got)
		}
	}
}

func TestEqual(t *testing.T) {
	for _, tc := range []struct {
		a, b string
		want bool
	}{
		{`{"a":1,"b":[true,null]}`, ` { "b": [true, null], "a": 1 }`, true},
		{`"ä"`, `"\u00e4"`, true},
		{`{"a":[12.30]}`, `{"a":[12.3]}`, true},
		{`100`, `1e2`, true},
		{`[1e999]`, `[ 1e999 ]`, true},
		{`{invalid`, `{invalid`, true},

		{`9007199254740993`, `9007199254740992`, false}, // the same float64
		{`1e999`, `2e999`, false},
		{`[1,2]`, `[2,1]`, false},
		{`{"a":1}`, `{"a":1,"b":null}`, false},
		{`1`, `"1"`, false},
		{`{}`, `[]`, false},
		{`{}`, `null`, false},
		{`{} trailing`, `{}`, false},
		{`{invalid`, `null`, false},
	} {
		a, b := []byte(tc.a), []byte(tc.b)
		if Equal(a, b) != tc.want || Equal(b, a) != tc.want {
			t.Errorf("%s and %s: want %v in both directions", a, b, tc.want)
		}
	}
}

func TestValueEndsWithItsValue(t *testing.T) {
	for _, value := range []string{
		`-1.5e3`, `null`, `""`, `"a,]}"`, `"a\"b"`, `"a\\"`, `[]`, `[[1],{"a":[2]}]`, `{"}":"\"]","b":{}}`,
	} {
		for _, rest := range []string{"", `,"next"`, "]", "}", "\n1"} {
			s := Scanner{Rest: []byte(value + rest)}
			if got := s.Value(); string(got) != value || string(s.Rest) != rest {
				t.Errorf("%q is divided into %q and %q", value+rest, got, s.Rest)
			}
		}
	}
}

func TestScannerReadsAnObject(t *testing.T) {
	s := Scanner{Rest: []byte(" {\n\t\"a\\u00e4\" : \"b\" } ")}
	expect := func(c byte) {
		t.Helper()
		if s.Take('?') || !s.Take(c) {
			t.Fatalf("want %c at %q", c, s.Rest)
		}
	}
	expectText := func(want string) {
		t.Helper()
		if s.Peek() != '"' || string(s.Text()) != want {
			t.Fatalf("want %q before %q", want, s.Rest)
		}
	}

	expect('{')
	expectText("aä")
	expect(':')
	expectText("b")
	expect('}')
	if c := s.Peek(); c != 0 {
		t.Errorf("%q follows the end", c)
	}
}

func TestATruncatedValueEndsTheScan(t *testing.T) {
	const whole = `{"a\"":["b\\",{"c":"d"}]}`
	for n := range len(whole) {
		s := Scanner{Rest: []byte(whole[:n])}
		if s.Skip(); len(s.Rest) > 0 {
			t.Errorf("%s leaves %q", whole[:n], s.Rest)
		}
	}
}

// A filter for the empty string must not match a malformed one.
func TestAMalformedStringIsNotEmpty(t *testing.T) {
	for _, text := range []string{`"`, `"a`, `"a\`, `"a\"`, `"\x",1`} {
		s := Scanner{Rest: []byte(text)}
		if got := s.Text(); len(got) == 0 || len(s.Rest) > 0 {
			t.Errorf("%s has the content %q, and leaves %q", text, got, s.Rest)
		}
	}
}
