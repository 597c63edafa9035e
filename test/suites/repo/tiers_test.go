package repo

import (
	"go/ast"
	"go/build"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// nodePackage is the package that puts a whole node together.
const nodePackage = "internal/server/broker"

// TestQuickTestsLinkNoNode keeps 'go test ./...' quick. A test binary with a whole node takes seconds to link, and
// runs again after nearly each change.
func TestQuickTestsLinkNoNode(t *testing.T) {
	t.Chdir(root)
	files := builtFiles(t)
	linksNode := nodeLinkers(t, files)

	for _, file := range slices.Sorted(maps.Keys(files)) {
		if !isTest(file) {
			continue
		}

		if linksNode(file) {
			t.Errorf("%s links a whole node: give it the build tag integration", file)
		}
		if strings.Contains(readFile(t, file), "harness"+".Binary(") && path.Dir(file) != "test/suites/cluster" {
			t.Errorf("%s builds the program: give it the build tag integration or long", file)
		}
	}
}

// withoutQuickTests has the reasons for the packages that have no quick test, although they link no node.
var withoutQuickTests = map[string]string{
	"internal/base/proxyproto":          "the tests of the listeners cover its few lines",
	"internal/cli/devcluster/guardwait": "it only runs in a process of its own",
	"internal/mirror":                   "it puts the parts together, so its tests need whole nodes",

	"internal/base/fairshare/fairsharetest": "only tests use it",
	"internal/mirror/mirrortest":            "only tests use it",
	"internal/objstore/bucket/buckettest":   "only tests use it",
	"internal/security/certs/certstest":     "only tests use it",
	"internal/security/oidc/oidctest":       "only tests use it",
}

// TestPackagesHaveQuickTests keeps 'go test' in a package from printing "no test files", which looks like a pass.
// A package that links a whole node cannot have quick tests.
func TestPackagesHaveQuickTests(t *testing.T) {
	t.Chdir(root)
	files := builtFiles(t)
	linksNode := nodeLinkers(t, files)
	tested, needsTests := map[string]bool{}, map[string]bool{}
	for file := range files {
		switch dir := path.Dir(file); {
		case isTest(file):
			tested[dir] = true
		case strings.HasPrefix(dir, "internal/") && hasFunctions(t, file) && !linksNode(file):
			needsTests[dir] = true
		}
	}

	for _, dir := range slices.Sorted(maps.Keys(needsTests)) {
		switch isExempt := withoutQuickTests[dir] != ""; {
		case !tested[dir] && !isExempt:
			t.Errorf("%s needs a quick test, which has no build tag, or its reason in withoutQuickTests", dir)
		case tested[dir] && isExempt:
			t.Errorf("%s is in withoutQuickTests, and has quick tests", dir)
		}
	}
}

func hasFunctions(t *testing.T, file string) bool {
	t.Helper()
	f, err := parseSource(file)
	if err != nil {
		t.Fatal(err)
	}
	return slices.ContainsFunc(f.Decls, func(d ast.Decl) bool {
		_, isFunction := d.(*ast.FuncDecl)
		return isFunction
	})
}

// taggedWithoutNode has the reasons for the build tag integration in the folders whose tests link no node.
var taggedWithoutNode = map[string]string{
	"deploy":                             "they start processes",
	"internal/coordinator/group/nextgen": "the search is slow",
	"internal/storage/partition":         "the model is slow",
	"test/lib/harness/apache":            "they start processes",
	"test/lib/harness/hosts":             "they start processes",
	"test/suites/reference":              "they start a process",
	"test/suites/repo":                   "it starts processes",
	"test/tools/mutation":                "it starts a process",
}

// TestTagsHaveAReason checks that a build tag hides only tests that link a whole node, start a process or are slow.
func TestTagsHaveAReason(t *testing.T) {
	t.Chdir(root)
	quick, all := builtFiles(t), builtFiles(t, "integration")
	linksNode := nodeLinkers(t, all)
	hasNode := map[string]bool{} // of the folders with the tag
	for file := range all {
		if _, isQuick := quick[file]; !isQuick {
			hasNode[path.Dir(file)] = hasNode[path.Dir(file)] || linksNode(file)
		}
	}

	for dir, links := range hasNode {
		if !links && taggedWithoutNode[dir] == "" {
			t.Errorf("the tests of %s link no node: remove the build tag, or give its reason in taggedWithoutNode", dir)
		}
	}
	for dir := range taggedWithoutNode {
		if links, isTagged := hasNode[dir]; links || !isTagged {
			t.Errorf("%s is in taggedWithoutNode, and does not need it", dir)
		}
	}
}

// nodeLinkers returns a function that reports whether a file or the package of its folder links a whole node.
func nodeLinkers(t *testing.T, files map[string][]string) func(file string) bool {
	t.Helper()
	imports := map[string][]string{} // without tests, by folder
	for file, imported := range files {
		if dir := path.Dir(file); !isTest(file) {
			imports[dir] = append(imports[dir], imported...)
		}
	}
	if !slices.Contains(dependencies(imports, "cmd/chronik"), nodePackage) {
		t.Fatalf("the program does not import %s", nodePackage)
	}

	return func(file string) bool {
		imports[file] = append(files[file], path.Dir(file))
		return slices.Contains(dependencies(imports, file), nodePackage)
	}
}

// TestMainIsInEachTier checks that a TestMain with a build tag does not leave the quick tests of its package without
// the check for goroutines.
func TestMainIsInEachTier(t *testing.T) {
	t.Chdir(root)
	quick := builtFiles(t)
	hasQuickTests := map[string]bool{}
	for file := range quick {
		if isTest(file) {
			hasQuickTests[path.Dir(file)] = true
		}
	}

	for file := range builtFiles(t, "integration") {
		if _, isQuick := quick[file]; isQuick || !hasQuickTests[path.Dir(file)] {
			continue
		}
		if strings.Contains(readFile(t, file), "\nfunc TestMain(") {
			t.Errorf("%s has the TestMain of quick tests: move it to a file without a build tag", file)
		}
	}
}

// builtFiles returns the imports of each Go file that is compiled on Linux with these build tags.
func builtFiles(t *testing.T, tags ...string) map[string][]string {
	t.Helper()
	files := map[string][]string{}
	for _, dir := range []string{"cmd", "deploy", "internal", "test"} {
		for _, file := range filesBelow(t, dir) {
			if path.Ext(file) == ".go" {
				files[file] = nil // it may have no imports
			}
		}
		eachImport(t, dir, func(file, imported string) {
			files[file] = append(files[file], strings.TrimPrefix(imported, "chronik/"))
		})
	}

	linux := build.Default
	linux.GOOS = "linux"
	linux.BuildTags = tags
	maps.DeleteFunc(files, func(file string, _ []string) bool {
		isBuilt, err := linux.MatchFile(path.Split(file))
		if err != nil {
			t.Fatal(err)
		}
		return !isBuilt
	})
	return files
}

func readFile(t *testing.T, file string) string {
	t.Helper()
	src, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(src)
}
