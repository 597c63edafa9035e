package walk

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/schema/jsontree"
)

func valueOf(text string) *jsontree.Value { return testkit.Must(jsontree.ParseInput([]byte(text))) }

func TestLargeValuesUseUpABudget(t *testing.T) {
	for text, want := range map[string]error{
		`[1,2]`:   nil,
		`[1,2,3]`: ErrTooMuchWork,
		`"` + strings.Repeat("a", 3*BytesPerStep) + `"`: ErrTooMuchWork,
	} {
		if err := new(Budget(StepsPerValue+2)).Spend(valueOf(text), 0); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", text, err, want)
		}
	}
}

// Field and Rule are shown to users who must not read the payload. The keys of a map are a part of it.
func TestAViolationHasOnlyNamesFromTheSchema(t *testing.T) {
	cards := &jsontree.Path{Mark: ".", Name: "cards", Declared: true}
	mismatch := Unexpected(cards.Field("secret").Index(3), "a number", valueOf(`"x"`))

	got, ok := errors.AsType[*Violation](AsViolation(WithRule(WithRule(mismatch, "type"), "items")))
	if !ok || got.Field != "cards.*[*]" || got.Rule != "type" {
		t.Errorf("%#v", got)
	}
	if err := AsViolation(WithRule(io.EOF, "type")); errors.As(err, &got) || !errors.Is(err, io.EOF) {
		t.Errorf("an error without a path has become %#v", err)
	}
}

func TestFloatOf(t *testing.T) {
	for text, want := range map[string]string{ // An empty text stands for a refusal.
		`-1.5`: "-1.5", `"NaN"`: "NaN", `"Infinity"`: "+Inf", `"-Infinity"`: "-Inf",
		`1e39`: "", `"1.5"`: "", `"inf"`: "", `null`: "",
	} {
		if f, ok := FloatOf(valueOf(text), 32); ok != (want != "") || (ok && fmt.Sprint(f) != want) {
			t.Errorf("%s: %v, %v", text, f, ok)
		}
	}
}

func TestBytesOf(t *testing.T) {
	for _, text := range []string{`"+/8="`, `"+/8"`, `"-_8="`, `"-_8"`} {
		if b, ok := BytesOf(valueOf(text)); !ok || string(b) != "\xfb\xff" {
			t.Errorf("%s: %x, %v", text, b, ok)
		}
	}

	for name, text := range map[string]string{"two alphabets": `"+_8"`, "spare bits": `"+/9"`, "a number": `1234`} {
		if b, ok := BytesOf(valueOf(text)); ok {
			t.Errorf("%s: %x", name, b)
		}
	}
}

func TestStandardTime(t *testing.T) {
	for text, want := range map[string]string{
		"2026-01-15 12:30":             "2026-01-15T12:30:00",
		"2026-01-15 12:30:45.123 UTC":  "2026-01-15T12:30:45.123Z",
		"2026-01-15t12:30:45z":         "2026-01-15T12:30:45Z",
		"2026-01-15 12:30:45,5+01":     "2026-01-15T12:30:45.5+01:00",
		"2026-01-15 12:30:45+01":       "2026-01-15T12:30:45+01:00",
		"2026-01-15 12:30:45 -0530":    "2026-01-15T12:30:45-05:30",
		"2026-01-15":                   "2026-01-15",
		"2026-01-15 12:30:45 CET":      "2026-01-15 12:30:45 CET",
		"since 2026-01-15 12:30:45+01": "since 2026-01-15 12:30:45+01",
	} {
		if got := StandardTime(text); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}
