package archive

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/admin"
	"chronik/internal/archive"
	"chronik/test/harness"
)

// manualCommands returns the commands of docs/operating.md from the section about the object store on.
func manualCommands(t *testing.T) (lines []string) {
	t.Helper()
	page, err := os.ReadFile(filepath.Join("..", "..", "..", "docs", "operating.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(page), "\n## Snapshots in an object store\n")
	for _, block := range regexp.MustCompile("(?ms)^```sh\n(.*?)\n```$").FindAllStringSubmatch(text, -1) {
		for line := range strings.SplitSeq(block[1], "\n") {
			command, _, _ := strings.Cut(line, "#")
			lines = append(lines, strings.TrimSpace(strings.TrimPrefix(command, "chronik ")))
		}
	}
	return lines
}

// awaitMoment returns a complete moment that is later than the call.
func awaitMoment(t *testing.T, c *harness.Cluster) (at time.Time) {
	t.Helper()
	after := time.Now()
	c.Eventually(time.Minute, "a complete moment", func() error {
		var ms admin.Moments
		out, err := c.CLI("snapshot", "list", "--moments", "--json")
		if err := errors.Join(err, json.Unmarshal([]byte(out), &ms)); err != nil {
			return err
		}
		for _, r := range ms.Moments {
			if r.MissingGroups == 0 && r.To.After(after) {
				at = r.To
				return nil
			}
		}
		return errors.New(out)
	})
	return at
}

// TestLongManual runs the commands of the manual for tiers, clones and moments.
func TestLongManual(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	url := "file://" + filepath.Join(t.TempDir(), "store")
	c := harness.Start(t, harness.Options{Set: []string{"object_store.url=" + url, "object_store.upload_interval=1s"}})
	c.CreateTopic("orders", 2)
	out, err := c.CLIInput(records(1, 100), "produce", "orders")
	must(t, out, err)
	actual := strings.NewReplacer("'2026-12-22 14:29'", archive.MomentText(awaitMoment(t, c)), "URL", url,
		"DIR", filepath.Join(t.TempDir(), "restored"))
	left := manualCommands(t)
	run := func(start, want string, more ...string) {
		t.Helper()
		k := slices.IndexFunc(left, func(line string) bool { return strings.HasPrefix(line, start) })
		if k < 0 {
			t.Fatalf("the manual has no command %q among %q", start, left)
		}
		out, err := c.CLI(append(strings.Fields(actual.Replace(left[k])), more...)...)
		t.Logf("chronik %s\n%s", left[k], out)
		if !strings.Contains(must(t, out, err), want) {
			t.Errorf("want %q", want)
		}
		left = slices.Delete(left, k, k+1)
	}
	run("topic alter", "")
	run("topic describe", "remote.storage.enable=true")
	run("topic clone", "100 records", "--wait")
	run("topic restore", "orders")
	run("topic restore orders --at", "100 records", "--wait")
	run("restore", "orders-1")
	run("snapshot forget", "removed the past")
	awaitMoment(t, c)
	out, err = c.CLI("topic", "delete", "orders")
	must(t, out, err)
	run("topic restore orders", "100 records")
	if len(left) > 0 {
		t.Errorf("no test runs these commands of docs/operating.md: %q", left)
	}
}
