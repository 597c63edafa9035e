package repo

import (
	"go/parser"
	"go/token"
	"path"
	"strings"
	"testing"
)

// TestNodeIsCompiledOnce keeps the integration tests cheap. A test file without the suffix _test in its package name
// changes that package. If a test in the same folder starts a node, Go compiles all packages between the two again.
func TestNodeIsCompiledOnce(t *testing.T) {
	t.Chdir(root)
	imports := map[string][]string{} // of the product, by folder
	startsNode := map[string]bool{}  // by folder
	testFiles := map[string]bool{}
	eachImport(t, "internal", func(file, imported string) {
		dir := path.Dir(file)
		if !isTest(file) {
			imports[dir] = append(imports[dir], strings.TrimPrefix(imported, "chronik/"))
			return
		}
		testFiles[file] = true
		if imported == "chronik/test/lib/harness/testnode" {
			startsNode[dir] = true
		}
	})
	inNode := map[string]bool{}
	markImported(inNode, imports, "internal/server/broker")
	if len(inNode) == 0 || len(startsNode) == 0 {
		t.Fatalf("the node imports %d packages, and the tests of %d start one", len(inNode), len(startsNode))
	}
	for file := range testFiles {
		dir := path.Dir(file)
		if !inNode[dir] || !startsNode[dir] {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.PackageClauseOnly)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(f.Name.Name, "_test") {
			t.Errorf("%s makes Go compile the node again: put it into the package %s_test, or move the tests with "+
				"clusters to a folder integration", file, f.Name.Name)
		}
	}
}

// markImported marks the packages that dir imports, also through others.
func markImported(marked map[string]bool, imports map[string][]string, dir string) {
	for _, imported := range imports[dir] {
		if !marked[imported] {
			marked[imported] = true
			markImported(marked, imports, imported)
		}
	}
}

// TestManualIsImportedLast keeps a change of a page cheap: only the program and one test are compiled again.
func TestManualIsImportedLast(t *testing.T) {
	t.Chdir(root)
	for _, dir := range []string{"internal", "test"} {
		eachImport(t, dir, func(file, imported string) {
			if imported == "chronik/docs" && file != "internal/server/console/manual/manual_test.go" {
				t.Errorf("%s imports the manual, which only cmd/chronik may", file)
			}
		})
	}
}
