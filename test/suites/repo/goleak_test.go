package repo

import (
	"go/ast"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
)

// noLeakTest are packages with goroutines but without tests of their own, and the package whose tests run them.
var noLeakTest = map[string]string{
	"internal/objstore/bucket/buckettest":   "internal/objstore/stores",
	"internal/base/fairshare/fairsharetest": "internal/server/wire",
	"test/lib/fakeleader":                   "internal/objstore/scheduler",
	"cmd/chronik":                           "none: a program, which ends",
	"test/tools/sim/guest":                  "none: a program, which ends",
	"test/tools/sim/machine/testdata/guest": "none: a program, which ends",
	"test/tools/compare/nats":               "none: a program, which ends",
}

// pkgFiles holds the facts about a package that this test needs.
type pkgFiles struct {
	tests   bool
	starts  string // where a goroutine is started; "": nowhere
	watched bool   // its TestMain checks for goroutines that still run
}

// TestGoroutinesAreWatched checks that each package which starts goroutines, or whose tests do, ends its
// tests with goleak, which names the goroutines that still run.
func TestGoroutinesAreWatched(t *testing.T) {
	t.Chdir(root)
	pkgs := map[string]*pkgFiles{}
	for _, root := range []string{"cmd", "internal", "test"} {
		err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") {
				return err
			}
			return lookForGoroutines(pkgs, path)
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	seen := 0
	for dir, p := range pkgs {
		if p.starts == "" {
			continue
		}
		seen++
		switch by := noLeakTest[dir]; {
		case p.tests && by != "":
			t.Errorf("%s is exempt and has tests", dir)
		case p.tests && !p.watched:
			t.Errorf("%s: a goroutine is started, and no TestMain of the package calls goleak.VerifyTestMain or "+
				"goleak.Find", p.starts)
		case !p.tests && by == "":
			t.Errorf("%s: a goroutine is started in a package without tests: say here whose tests run it", p.starts)
		}
	}
	for dir := range noLeakTest {
		if p := pkgs[dir]; p == nil || p.starts == "" {
			t.Errorf("%s is exempt and does not need it", dir)
		}
	}
	if seen < 20 {
		t.Errorf("only %d packages with goroutines found", seen)
	}
}

func lookForGoroutines(pkgs map[string]*pkgFiles, path string) error {
	f, err := parseSource(path)
	if err != nil {
		return err
	}
	dir := filepath.ToSlash(filepath.Dir(path))
	p := pkgs[dir]
	if p == nil {
		p = &pkgFiles{}
		pkgs[dir] = p
	}
	isTest := strings.HasSuffix(path, "_test.go")
	p.tests = p.tests || isTest
	for _, imp := range f.Imports {
		if imp.Path.Value == `"chronik/test/lib/harness"` { // its goroutines belong to the test
			p.starts = path
		}
	}
	ast.Inspect(f, func(n ast.Node) bool {
		if startsGoroutine(n) {
			p.starts = positions.Position(n.Pos()).String()
		}
		if fn, ok := n.(*ast.FuncDecl); ok && isTest && fn.Name.Name == "TestMain" {
			p.watched = callsGoleak(fn)
		}
		return true
	})
	return nil
}

// startsGoroutine recognises go statements, and methods and functions with the same effect.
func startsGoroutine(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GoStmt:
		return true
	case *ast.CallExpr:
		sel, ok := n.Fun.(*ast.SelectorExpr)
		return ok && (sel.Sel.Name == "AfterFunc" || (sel.Sel.Name == "Go" && len(n.Args) == 1))
	}
	return false
}

func callsGoleak(fn *ast.FuncDecl) (found bool) {
	ast.Inspect(fn, func(n ast.Node) bool {
		if sel, ok := n.(*ast.SelectorExpr); ok {
			if id, ok := sel.X.(*ast.Ident); ok && id.Name == "goleak" {
				found = true
			}
		}
		return true
	})
	return found
}
