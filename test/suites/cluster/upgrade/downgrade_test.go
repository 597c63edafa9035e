//go:build long

package upgrade

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
)

// This file has the downgrades of a stopped node to releases that are no peers. Each compiles its release.

// TestFull_DowngradeTo060 opens a restored directory with the last release that does not pause retention.
func TestFull_DowngradeTo060(t *testing.T) {
	testkit.Full(t)
	p := startBuild(t, programOf(t, "0.6.0"), releaseRestored(t), roomyLog...)
	p.checkRecords(t, savedTopic, savedRecords, savedValue)
	p.awaitOutput(t, "created", "topic", "create", "later")
}

// TestFull_DowngradeTo05 goes back to release 0.5 after a kill. That release refuses the directory and
// changes only its boot counter, until a start has converted the raftlog. Then it serves every record.
func TestFull_DowngradeTo05(t *testing.T) {
	testkit.Full(t)
	older := programOf(t, "0.5.0")
	dir := filepath.Join(t.TempDir(), "data")
	p := startBuild(t, older, dir, roomyLog...) // so the log has files of both versions
	_, _, err := p.client(t).ProducerID(t.Context())
	testkit.NoErr(t, err)
	p.Kill()
	writePlaced(t, dir)
	before := sums(t, dir)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, older, nodeOf(t, older, dir, roomyLog...).Argv[1:]...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != 1 || !strings.Contains(string(out), "a newer release wrote it") {
		t.Fatalf("the older release on a log with references: %v\n%s", err, out)
	}
	after := sums(t, dir)
	for name := range after {
		if after[name] != before[name] {
			t.Errorf("the older release has written %s", name)
		}
	}
	for name := range before {
		if after[name] == "" {
			t.Errorf("the older release has removed %s", name)
		}
	}
	p = start(t, dir, append([]string{"--set", "raftlog.write_once_bytes=0"}, roomyLog...)...)
	p.awaitLine(t, "converted the raftlog")
	p.awaitOutput(t, "held at", "cluster", "upgrade", "hold", "--release", "0.6.1")
	p.awaitOutput(t, "__meta", "snapshot", "create")
	testkit.NoErr(t, p.Stop())
	startBuild(t, older, dir, roomyLog...).checkPlaced(t)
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

// bootCounter matches the counter in store.id and the checksum that covers it. Each start raises it before it opens
// the raftlog (docs/internals/formats/identity.md).
var bootCounter = regexp.MustCompile(`"boot":\d+| [0-9a-f]{8}\n`)

// sums returns a hash of each file below dir, without the boot counter. Of the large ballast only the size counts.
func sums(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	testkit.NoErr(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil || !info.Mode().IsRegular() {
			return err
		}
		if strings.HasPrefix(info.Name(), "ballast") {
			all[path] = fmt.Sprint(info.Size())
			return nil
		}
		b, err := os.ReadFile(path)
		if info.Name() == "store.id" {
			b = bootCounter.ReplaceAll(b, nil)
		}
		all[path] = fmt.Sprint(sha256.Sum256(b))
		return err
	}))
	return all
}
