//go:build long

package upgrade

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"chronik/test/lib/harness"
)

// This file has the tests with the releases from 0.6.0 on. A cluster can go back to them.

// rollingPatch uses the newest features while the nodes run different programs, and goes back in spite of them.
func rollingPatch(t *testing.T, from release) {
	older, newer := build(t, from.commit), harness.Binary(t)
	c, backups := startRelease(t, older)
	w := startWork(t, c)
	added := startNewcomers(t, c)
	added.wait()
	for round, exe := range []string{newer, older, newer} {
		for id := 1; id <= 3; id++ {
			if exe == older && !from.readsTheRaftlog() {
				convertLog(c, id)
			}
			w.swap(id, exe)
			added.goOn(fmt.Sprintf("after node %d in round %d", id, round))
			transact(t, c, fmt.Sprintf("transactions-%d-%d", round, id))
			if round == 0 && id == 1 {
				createMirror(t, c, true)
				useTiers(t, c, true)
				reassign(t, c, true)
			}
			if round == 0 && id == 3 {
				prepareDowngrade(c, from)
				w.restoreWith(older, backups)
			}
		}
	}
	newOperator(t, c, newer).await("", "cluster upgrade finalize")
	added.upgraded()
	w.finish()
	checkLogs(t, c)
}

// releaseRestored restores the kept store of release 0.6.0 with this build, and releases its topic. It returns
// the data directory.
func releaseRestored(t *testing.T) (dir string) {
	t.Helper()
	s := keptSite(t, filepath.Join("testdata", "stores", lastWithoutHolds.version+".tar.gz"))
	dir = filepath.Join(t.TempDir(), "restored")
	says := func(args []string, wanted ...string) {
		t.Helper()
		out, err := run(t, args...)
		for _, want := range wanted {
			if err != nil || !strings.Contains(out, want) {
				t.Fatalf("%v: %v: want %q in\n%s", args, err, want, out)
			}
		}
	}
	says([]string{"restore", "--from", s.url(), "--node-id", "1", "--data-dir", dir},
		"the backup is of 20", "retention is paused for 1 topic with 200 records", "chronik cluster resume-retention")
	p := start(t, dir, roomyLog...)
	defer p.Kill()
	on := func(args ...string) []string { return append(args, "--bootstrap", p.Kafka) }
	says(on("health", "--wait", "1m"), "healthy")
	says(on("cluster", "release", "--dry-run"), "would remove 0 of 200 records")
	says(on("status"), "retention is paused for 1 topic", savedTopic, "chronik cluster resume-retention")
	says(on("cluster", "release"), "resumed retention for 1 topic")
	says(on("cluster", "release", savedTopic), "nothing to resume")
	p.checkRecords(t, savedTopic, savedRecords, savedValue)
	says(on("cluster", "upgrade", "hold", "--release", "0.6.1"), "held at the formats of 0.6.1")
	says(on("snapshot", "create"), "__meta")
	return dir
}

func TestReleaseOfARestoredDataDir(t *testing.T) {
	t.Parallel()
	releaseRestored(t)
}

// TestGoingBackAfterARestore: release 0.6.0 knows no holds. It opens a restored directory after the release
// and a snapshot.
func TestGoingBackAfterARestore(t *testing.T) {
	p := startBuild(t, build(t, lastWithoutHolds.commit), releaseRestored(t), roomyLog...)
	p.checkRecords(t, savedTopic, savedRecords, savedValue)
	p.awaitOutput(t, "created", "topic", "create", "later")
}
