//go:build long

package upgrade

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestDowngradeNeedsTheHold checks that the last release refuses the metadata until the cluster version is lowered.
func TestDowngradeNeedsTheHold(t *testing.T) {
	t.Parallel()
	older, dir := programOf(t, lastRelease().version), filepath.Join(t.TempDir(), "data")
	p := start(t, dir, roomyLog...)
	p.operator(t).await("", "topic create "+savedTopic+" --partitions 1")
	p.save(t, savedTopic, 0, 10)
	testkit.NoErr(t, p.Stop())

	p = &process{harness.Exec(t, nodeOf(t, older, dir, roomyLog...))}
	p.awaitLine(t, "a newer release wrote it")
	p.Kill()

	p = start(t, dir, roomyLog...)
	prepareDowngrade(p.operator(t), lastRelease())
	p.Kill()

	p = startBuild(t, older, dir, roomyLog...)
	p.checkRecords(t, savedTopic, 10, savedValue)
}

// awaitLine waits until the node has logged a text.
func (p *process) awaitLine(t *testing.T, text string) {
	t.Helper()
	for began := time.Now(); !strings.Contains(p.Log(), text); <-time.After(5 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatalf("the node has not logged %q", text)
		}
	}
}
