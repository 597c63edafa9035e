package avro

import (
	"errors"
	"strings"
	"testing"

	"chronik/internal/schema"
	"chronik/internal/schema/walk"
	"chronik/test/lib/harness/schematest"
)

// compareCheck wants the same verdict from Check and Decode, apart from their limits.
func compareCheck(t *testing.T, s schema.Schema, payload []byte) {
	t.Helper()
	got := s.(walk.Checker).Check(payload, new(walk.BudgetFor(payload)))
	_, want := s.Decode(payload)
	switch {
	case errors.Is(got, errNotUTF8), errors.Is(got, walk.ErrTooMuchWork):
	case want != nil && strings.Contains(want.Error(), "as JSON"):
	case (got == nil) != (want == nil):
		t.Errorf("%.100x: Check says %v, and Decode %v", payload, got, want)
	}
}

func TestCheck(t *testing.T) {
	s := tested.MustParse(t, `["null",{"type":"record","name":"a.R","fields":[
		{"name":"m","type":{"type":"map","values":"string"}}]}]`).(walk.Checker)
	valid, work := []byte("\x02\x02\x02k\x02v\x00"), walk.BudgetFor(nil)
	var err error
	if n := testing.AllocsPerRun(100, func() { err = s.Check(valid, &work) }); n > 0 || err != nil {
		t.Errorf("%v allocations: %v", n, err)
	}
	if name := s.AppendName(nil, valid); string(name) != "a.R" {
		t.Errorf("the name is %q", name)
	}
	if err := s.Check([]byte("\x02\x02\x02k\x02\xff\x00"), &work); !errors.Is(err, errNotUTF8) {
		t.Errorf("a string of other bytes: %v", err)
	}
	schematest.EachCase(t, "values.txt", func(c map[string]string) {
		s, payload := tested.MustParse(t, c["schema"]), payloadOf(t, c)
		compareCheck(t, s, payload[:len(payload)/2])
		compareCheck(t, s, append(payload, 0))
	})
}
