//go:build integration

package crash

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// elsewhere are the points that the walks of this package pass never or only by chance, with the test in their own
// package that cuts the power there.
var elsewhere = map[string]string{
	"identity.adopted":            "objstore/restore: TestLongRecoverCrash",
	"recovery.seed":               "objstore/restore: TestLongRecoverCrash",
	"recovery.announce":           "objstore/restore: TestLongRecoverCrash",
	"recovery.announced":          "objstore/restore: TestLongRecoverCrash",
	"recovery.aside":              "objstore/restore: TestLongRecoverCrash",
	"recovery.swap":               "objstore/restore: TestLongRecoverCrash",
	"recovery.swapped":            "objstore/restore: TestLongRecoverCrash",
	"recovery.adopt":              "objstore/restore: TestLongRecoverCrash",
	"recovery.adopted":            "objstore/restore: TestLongRecoverCrash",
	"archive.download.files":      "objstore/layout: TestDownloadDies",
	"archive.download.synced":     "objstore/layout: TestDownloadDies",
	"snapshot.generation.unstage": "raft/checkpoint: TestRemoveOthersCrash",
	"snapshot.staging.discard":    "raft/checkpoint: TestDiscardStagingCrash",
	"snapshot.staging.discarded":  "raft/checkpoint: TestDiscardStagingCrash",
	"snapshot.stage.part-sync":    "raft/snapshot: TestFetchCrashInLargeFile",
	"snapshot.stage.part-synced":  "raft/snapshot: TestFetchCrashInLargeFile",
	"snapshot.batch.write":        "raft/raftgroup: TestRule13CrashAtEveryBatchPoint",
	"snapshot.batch.written":      "raft/raftgroup: TestRule13CrashAtEveryBatchPoint",
	"snapshot.batch.synced":       "raft/raftgroup: TestRule13CrashAtEveryBatchPoint",
	"snapshot.batch.renamed":      "raft/raftgroup: TestRule13CrashAtEveryBatchPoint",
	"snapshot.batch.durable":      "raft/raftgroup: TestRule13CrashAtEveryBatchPoint",
	"segment.continuation.head":   "storage/segment: TestPowerCutBeforeAHeadIsDurable",
	"segment.continuation.link":   "storage/segment: TestContinuationPowerCut",
	"segment.continuation.rename": "storage/segment: TestContinuationPowerCut",
	"snapshot.stage.link":         "raft/snapshot: TestFetchCrash",
	"snapshot.stage.linked":       "raft/snapshot: TestFetchCrash",
	"snapshot.stage.keep-names":   "raft/snapshot: TestFetchCrash",
}

var (
	aTest   = regexp.MustCompile(`^([a-z/]+): (Test\w+)$`)
	subject = regexp.MustCompile(`invariant\.SetPointHook|diesAt\(`)
)

// TestLongEveryPointIsCutAt checks that a test cuts the power at every named point of the product: a walk
// of this package, or the test named in elsewhere.
func TestLongEveryPointIsCutAt(t *testing.T) {
	testkit.Long(t)
	passed := map[string]bool{}
	for name := range stories {
		for p := range walked(t, name).points {
			passed[p] = true
		}
	}
	names := points(t)
	for name, where := range names {
		by := elsewhere[name]
		switch {
		case by != "": // on a slow machine, a walk may pass it, too
			if err := hooks(by); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		case !passed[name]:
			t.Errorf("%s: %s: no crash test passes this point", where, name)
		}
	}
	for name := range elsewhere {
		if names[name] == "" {
			t.Errorf("%s stands in elsewhere and is no point", name)
		}
	}
	t.Logf("%d points: %d in walks of this package, %d in their packages' tests", len(names), len(names)-len(elsewhere),
		len(elsewhere))
}

// points reads the names of all points, and their places, from the sources.
func points(t *testing.T) map[string]string {
	t.Helper()
	names := map[string]string{}
	inspectSources(t, func(fset *token.FileSet, _ string, n ast.Node) {
		call, ok := n.(*ast.CallExpr)
		if !ok || len(call.Args) != 1 {
			return
		}
		sel, ok := call.Fun.(*ast.SelectorExpr)
		if !ok || sel.Sel.Name != "Point" {
			return
		}
		if id, ok := sel.X.(*ast.Ident); !ok || id.Name != "invariant" {
			return
		}
		lit, ok := call.Args[0].(*ast.BasicLit)
		if !ok {
			t.Errorf("%s: a point's name is not written out", fset.Position(call.Pos()))
			return
		}
		name, err := strconv.Unquote(lit.Value)
		must(t, err)
		if was := names[name]; was != "" {
			t.Errorf("%s: point %s stands at %s already", fset.Position(call.Pos()), name, was)
		}
		names[name] = fset.Position(call.Pos()).String()
	})
	return names
}

// inspectSources calls a function for every node of the product's syntax trees, with the file's path below internal.
func inspectSources(t *testing.T, fn func(fset *token.FileSet, file string, n ast.Node)) {
	t.Helper()
	root := filepath.Join("..", "..", "..", "internal")
	must(t, filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}
		fset := token.NewFileSet()
		f, err := parser.ParseFile(fset, name, nil, 0)
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, name)
		if err != nil {
			return err
		}
		ast.Inspect(f, func(n ast.Node) bool { fn(fset, filepath.ToSlash(rel), n); return true })
		return nil
	}))
}

// hooks reports whether a test exists, in a file that sets the points' hook.
func hooks(test string) error {
	m := aTest.FindStringSubmatch(test)
	if m == nil {
		return fmt.Errorf("%q names no test", test)
	}
	files, err := filepath.Glob(filepath.Join("..", "..", "..", "internal", m[1], "*_test.go"))
	if err != nil {
		return err
	}
	for _, name := range files {
		src, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		if strings.Contains(string(src), "func "+m[2]+"(") {
			if !subject.Match(src) {
				return fmt.Errorf("%s: the file of %s sets no hook", name, m[2])
			}
			return nil
		}
	}
	return fmt.Errorf("there is no %s", test)
}
