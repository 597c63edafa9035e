package membership

import (
	"bytes"
	"encoding/json"
	"os"
	"testing"
)

// TestKnownEntries: the Hello of this release promises that the node applies every metadata command.
func TestKnownEntries(t *testing.T) {
	lines, err := os.ReadFile("../metadata/testdata/commands.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	for line := range bytes.Lines(lines) {
		var kept struct{ Entries int }
		if err := json.Unmarshal(line, &kept); err != nil {
			t.Fatal(err)
		}
		if kept.Entries > KnownEntries {
			t.Errorf("KnownEntries is %d, and this command has generation %d: %s", KnownEntries, kept.Entries, line)
		}
	}
}
