//go:build long

package chaos

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/test/lib/check"
)

// syncClasses have regular expressions for the functions whose syncs are omitted.
var syncClasses = []struct{ name, functions string }{
	{"raftlog", `raftlog\.\(\*Log\)\.write$`},
	{"data-loop", `raftlog\.\(\*fileWrite\)\.syncFile$`},
	{"segments", `segment\.\(\*Log\)\.syncSegment$`},
	{"checkpoint", `checkpoint\.writeTmp$`},
	{"directories", `vfs\.SyncDir$`},
}

// violationLine matches a finding of the checkers, but no timeout and no failure of the rack.
var violationLine = regexp.MustCompile(fmt.Sprintf(`_test\.go:\d+: (%s|%s|%s): .*`,
	check.Lost, check.Divergent, check.Trouble))

// TestFull_MissingSyncs checks that TestPowerCuts catches a program that omits one class of its syncs.
func TestFull_MissingSyncs(t *testing.T) {
	testkit.Full(t)
	exe := buildWithoutSyncs(t)
	_, s := seedValue(t)

	for _, class := range syncClasses {
		t.Run(class.name, func(t *testing.T) {
			t.Setenv("OMIT_SYNCS", class.functions)
			const clusters = 10
			for i := range uint64(clusters) {
				out, err := powerCuts(t, exe, s+i, cutsEach).CombinedOutput()
				if found := violationLine.FindAll(out, 3); found != nil {
					t.Logf("cluster %d: %.400q", i+1, found)
					return
				}
				if err != nil {
					t.Fatalf("%v without a violation:\n%s", err, out)
				}
			}
			t.Errorf("%d cuts lost nothing without the syncs of %s", clusters*cutsEach, class.functions)
		})
	}
}

// buildWithoutSyncs adds one file to the main package, so that no other package is compiled again.
func buildWithoutSyncs(t *testing.T) string {
	dir := t.TempDir()
	exe, overlay := filepath.Join(dir, "chronik"), filepath.Join(dir, "overlay.json")
	files := map[string]any{"Replace": map[string]string{"../../../cmd/chronik/nosync.go": "testdata/nosync/nosync.go"}}
	testkit.NoErr(t, os.WriteFile(overlay, testkit.Must(json.Marshal(files)), 0o600))

	build := exec.Command("go", "build", "-buildvcs=false", "-overlay", overlay, "-o", exe, "chronik/cmd/chronik")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return exe
}
