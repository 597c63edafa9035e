package schema_test

import (
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/schema"
)

func TestQualify(t *testing.T) {
	for _, c := range [][3]string{
		{".", "a", "a"}, {".x", "a", ":.x:a"}, {".x", ":.y:a", ":.y:a"}, {".x", ":.:a", "a"}, {".x", "", ":.x:"},
	} {
		if got := schema.Qualify(c[0], c[1]); got != c[2] {
			t.Errorf("%q in the context %q: %q, want %q", c[1], c[0], got, c[2])
		}
	}
}

// FuzzSubject: a full name can be split and put together again, and so can a value.
func FuzzSubject(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add("\x00\x01\x02\x03\x04payload")
	f.Fuzz(func(t *testing.T, subject string) {
		defer testkit.Bound(t, len(subject))()
		if id, payload, ok := schema.Split([]byte(subject)); ok && string(schema.Join(id, payload)) != subject {
			t.Errorf("the value %q becomes %q", subject, schema.Join(id, payload))
		}
		full := schema.Qualify(schema.DefaultContext, subject)
		context, name := schema.SplitSubject(full)
		if again := schema.Qualify(context, "") + name; again != full {
			t.Errorf("%q becomes %q", full, again)
		}
	})
}
