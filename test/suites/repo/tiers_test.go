package repo

import (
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
	imports := map[string][]string{} // without tests, by folder
	for file, imported := range files {
		if dir := path.Dir(file); !isTest(file) {
			imports[dir] = append(imports[dir], imported...)
		}
	}
	if !slices.Contains(dependencies(imports, "cmd/chronik"), nodePackage) {
		t.Fatalf("the program does not import %s", nodePackage)
	}

	for _, file := range slices.Sorted(maps.Keys(files)) {
		if !isTest(file) {
			continue
		}

		// A test binary has the package of its folder, too.
		imports[file] = append(files[file], path.Dir(file))
		if slices.Contains(dependencies(imports, file), nodePackage) {
			t.Errorf("%s links a whole node: give it the build tag integration", file)
		}
		if strings.Contains(readFile(t, file), "harness"+".Binary(") && path.Dir(file) != "test/suites/cluster" {
			t.Errorf("%s builds the program: give it the build tag integration or long", file)
		}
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
