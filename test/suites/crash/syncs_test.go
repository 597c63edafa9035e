//go:build integration

package crash

import (
	"fmt"
	"go/ast"
	"go/token"
	"path"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// syncs are the calls that make bytes or names durable.
var syncs = []string{"Sync", "SyncData", "SyncDir", "MkdirAllSync", "WriteFileSync"}

// notWalked are functions, files and packages with syncs that the walks of this package reach never or only by chance,
// with the test that cuts the power around them, or the reason why none is needed.
var notWalked = map[string]string{
	"cli/bench":           "a benchmark writes files that it removes again",
	"cli/user/outfile.go": "a command writes the password of its user, and no node runs it",
	"base/testkit":        "for tests only",
	"objstore/restore":    "objstore/restore: TestLongRecoverCrash",

	"objstore/layout/download.go":                  "objstore/layout: TestDownloadDies",
	"server/broker/storage.go renewDataDir":        "the store has a new id: no node needs the old log again",
	"raft/checkpoint/generation.go DiscardStaging": "raft/checkpoint: TestDiscardStagingCrash",
	"raft/checkpoint/write.go flush": "it only shortens the sync at the end of the file, which other syncs " +
		"wait for",
	"cluster/confirm":                              "cluster/confirm: TestNoteSurvivesAPowerCut",
	"cluster/losses":                               "cluster/losses: TestNotesSurviveAPowerCut",
	"cluster/identity/recover.go":                  "objstore/restore: TestLongRecoverCrash",
	"cluster/identity/logdir.go":                   "cluster/identity: TestLogDirPowerCut",
	"raft/raftgroup/life.go quarantinePermanently": "unmarked corruption is found again",
	"raft/raftgroup/places.go awaitLog":            "it syncs no file, and only waits for the raftlog's loops",
	"raft/raftgroup/repair.go storeRepairMark":     "server/integration: TestRepairContinuesAfterARestart",
	"raft/raftgroup/salvage":                       "objstore/restore: TestLongRecoverCrash",
	"storage/segment/log.go Open":                  "a node makes this directory with its first file",
	"storage/segment/part.go sync":                 "storage/segment: TestBackfillPowerCutInLargeSegment",
	"storage/segment/continuation.go keepOmitted":  "storage/segment: TestOmittedSegmentKeepsItsHead",
	"storage/segment/continuation.go removeOthers": "storage/segment: TestOldStagedFilesGoFirst",
	"storage/segment/tails.go":                     "storage/segment: TestClearedTailSurvivesAPowerCut",
	"storage/segment/mender.go":                    "storage/segment: TestRepairPowerCut",
	"storage/segment/append.go closeNew":           "storage/segment: TestBurstOfSegmentsKeepsFewFilesOpen",
	"raft/snapshot/transfer.go run":                "raftgroup creates a replica's directory before",
	"storage/partition/backfill.go listMissing":    "it only repeats a sync that may have failed",
	"storage/partition/load.go Load":               "it makes the same directory as the pass of compaction",
	"storage/partition/rebuild.go missingOutput":   "it makes the same directory as the pass of compaction",
	"objstore/backup/drills.go":                    "TestFailedDrillIsRepaired cuts the power after it",
	"raft/snapshot/prepared.go":                    "raft/snapshot: TestFetchFile",
	"raft/snapshot/batch_stage.go":                 "raft/raftgroup: TestRule13CrashAtEveryBatchPoint",
	"raft/snapshot/stage.go hashCandidate":         "raft/snapshot: TestDonorAfterAFailedSync",
	"raft/snapshot/chunks.go write":                "raft/snapshot: TestFetchCrashInLargeFile",

	"raft/raftgroup/scrub.go remakeDir":             "raft/raftgroup: TestRemovedCheckpointIsWrittenAgain",
	"raft/raftgroup/continuation.go syncedCapture":  "storage/segment: TestContinuationPowerCut",
	"raft/raftgroup/backfill.go keepStateBeforeGap": "server/broker: TestRecoverFromARestartedReplica",
	"storage/segment/continuation.go dropFetched":   "storage/segment: TestContinuationDropsBytesThatNobodyContinues",

	"cluster/identity/format.go":       "a command makes an empty directory, and a node refuses one that is lost again",
	"raft/raftlog/scrub.go CheckNames": "it only makes a removed directory again, whose files are lost until then",
}

// redundant are functions whose syncs the walk through a node's life does not need, with the reason.
var redundant = map[string]string{
	"cluster/demotion/measure.go write": "it only measures the disk, and its file is never read",
	"objstore/stores/dir.go Delete": "an object that reappears has no effect alone, and is collected again: cleaner: " +
		"TestIncompleteBackupsDoNotCount",
	"raft/raftgroup/options.go complete": "the store becomes a member after it, which syncs the same directory",
	"raft/raftgroup/open.go Remove": "the log no longer names the replica, and the next start removes a " +
		"directory that reappears",
	"raft/raftlog/open.go create":     "as raftgroup/options.go complete",
	"raft/raftlog/open.go list":       "needed after a kill: raftlog: TestSpareIsDurableBeforeItIsUsed",
	"raft/raftlog/recover.go recover": "a clone's bytes are durable; raftlog: TestWhatRecoveryReadIsSynced",
	"raft/raftlog/writer.go seal":     "the entries are synced; without its footer the file is scanned",
}

// TestLongEverySyncIsWalked checks that a walk reaches every sync in the product's sources, or that notWalked
// names it. So a new sync whose absence no test would notice fails here.
func TestLongEverySyncIsWalked(t *testing.T) {
	testkit.Long(t)
	passed := map[string]bool{}
	for name := range stories {
		for _, line := range walked(t, name).places.all() {
			passed[line] = true
		}
	}
	sites := syncSites(t)
	used := map[string]bool{}
	missed := 0
	for _, s := range sites {
		file, _, _ := strings.Cut(s.fn, " ")
		why := ""
		for _, key := range []string{s.fn, file, path.Dir(file)} {
			if notWalked[key] != "" {
				used[key], why = true, notWalked[key]
			}
		}
		if passed[s.line] {
			continue
		}
		missed++
		if why == "" {
			t.Errorf("internal/%s: no walk comes by this sync, in %s", s.line, s.fn)
		}
	}
	for key := range notWalked {
		if !used[key] {
			t.Errorf("%s stands in notWalked and has no sync", key)
		}
	}
	t.Logf("%d syncs, %d not walked by", len(sites), missed)
}

// site is a line of the sources that syncs: "package/file.go:line", and "package/file.go function".
type site struct{ line, fn string }

// syncSites reads the sources.
func syncSites(t *testing.T) (sites []site) {
	t.Helper()
	inspectSources(t, func(fset *token.FileSet, file string, node ast.Node) {
		fn, ok := node.(*ast.FuncDecl)
		if !ok || strings.HasPrefix(file, "base/vfs/") || strings.HasPrefix(file, "server/kafka/") {
			return // vfs provides the functions; SyncGroup is another kind
		}
		ast.Inspect(fn, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				return true
			}
			if sel, ok := call.Fun.(*ast.SelectorExpr); ok && slices.Contains(syncs, sel.Sel.Name) {
				s := site{fmt.Sprintf("%s:%d", file, fset.Position(sel.Sel.Pos()).Line), file + " " + fn.Name.Name}
				if !slices.Contains(sites, s) {
					sites = append(sites, s)
				}
			}
			return true
		})
	})
	return sites
}

// TestEverySyncIsNeeded leaves out the syncs of one line of the sources at a time during the life of a
// node, or while it places large batches. The walk must notice it.
func TestEverySyncIsNeeded(t *testing.T) {
	if !long {
		t.Skip("takes long: make crash")
	}
	names := []string{"life", "placed"}
	for _, s := range syncSites(t) {
		line := s.line
		first := slices.IndexFunc(names, func(name string) bool {
			return slices.Contains(walked(t, name).places.all(), line)
		})
		if first < 0 {
			continue
		}
		t.Run(s.fn, func(t *testing.T) {
			w := stories[names[first]](t, func(d *disk) {
				d.omit = func(lines []string) bool { return slices.Contains(lines, line) }
			})
			switch why := redundant[s.fn]; {
			case len(w.errs) > 0 && why != "":
				t.Errorf("%s stands in redundant and is missed: %v", s.fn, w.errs[0])
			case len(w.errs) > 0:
				t.Logf("noticed: %v", w.errs[0])
			case why == "":
				t.Errorf("internal/%s: this sync was left out and nothing was lost in %d cuts", line, w.cuts)
			}
		})
	}
}
