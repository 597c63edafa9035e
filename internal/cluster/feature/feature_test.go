package feature

import (
	"os"
	"strings"
	"testing"
)

func TestEachRowHasANameAndADowngrade(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/downgrades.md")
	if err != nil {
		t.Fatal(err)
	}
	_, conditions, _ := strings.Cut(strings.Join(strings.Fields(string(page)), " "), "## Downgrade without a hold")

	taken := map[string]bool{"": true}
	for _, f := range table {
		if taken[f.name] {
			t.Errorf("the name %q is empty or taken", f)
		}
		taken[f.name] = true

		d := f.downgrade
		if acts := d.check != nil || d.undo != nil || d.condition != ""; acts == d.harmless {
			t.Errorf("%s needs a check, an undo or a condition, or else nothingToUndo", f)
		}
		if !strings.Contains(conditions, d.condition) {
			t.Errorf("%s: no condition in downgrades.md says %q", f, d.condition)
		}
		if f.since > Latest || (f.since <= Base.since && f != Base) {
			t.Errorf("%s has the version %d, so it is never or always on", f, f.since)
		}
	}
}
