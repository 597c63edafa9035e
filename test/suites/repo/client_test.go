package repo

import (
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
)

// nodeParts are the folders that only a node needs.
var nodeParts = []string{
	"internal/raft", "internal/coordinator", "internal/cluster/metadata", "internal/storage/partition",
	"internal/server",
}

// TestClientImportsNoNode checks that no package of the area client imports a part of a node, also through others.
func TestClientImportsNoNode(t *testing.T) {
	t.Chdir(root)
	imports := productImports(t)

	checked := 0
	for _, dir := range slices.Sorted(maps.Keys(imports)) {
		if !isWithin(dir, "internal/client") {
			continue
		}
		checked++
		for _, imported := range dependencies(imports, dir) {
			isPart := func(part string) bool { return isWithin(imported, part) }
			if slices.ContainsFunc(nodeParts, isPart) {
				t.Errorf("%s depends on %s: move what both need to a lower package", dir, imported)
			}
		}
	}
	if checked == 0 {
		t.Fatal("internal/client has no packages")
	}
}

// TestCommandToolsImportNoRaft checks that the packages of all commands import no Raft, also through others.
func TestCommandToolsImportNoRaft(t *testing.T) {
	t.Chdir(root)
	imports := productImports(t)

	for _, dir := range []string{"internal/cli/ui", "internal/cli/connect"} {
		all := dependencies(imports, dir)
		if len(all) == 0 {
			t.Errorf("%s has no imports", dir)
		}
		for _, imported := range all {
			if isWithin(imported, "internal/raft") {
				t.Errorf("%s depends on %s: move what both need to a lower package", dir, imported)
			}
		}
	}
}

// adminAPIDependencies are all that package adminapi may depend on, besides the standard library.
var adminAPIDependencies = []string{
	"internal/base/api", "internal/base/hint",

	// It has the names of formats and fields, but no format.
	"internal/schema",

	// Package param has the offsets of a search, and imports the others.
	"internal/base/param", "internal/base/config", "internal/base/ident", "internal/base/textfile",
	"github.com/pelletier/go-toml/v2/unstable", "github.com/dustin/go-humanize", "golang.org/x/text/transform",
	"golang.org/x/text/encoding", "golang.org/x/text/encoding/charmap", "golang.org/x/text/encoding/unicode",
}

// TestAdminAPIIsLight checks that a client of the admin API needs no Kafka client and no schema format.
func TestAdminAPIIsLight(t *testing.T) {
	t.Chdir(root)
	all := dependencies(productImports(t), "internal/client/adminapi")
	if len(all) == 0 {
		t.Fatal("package adminapi has no imports")
	}

	for _, imported := range all {
		if !slices.Contains(adminAPIDependencies, imported) {
			t.Errorf("package adminapi depends on %s: declare the types of an answer in adminapi", imported)
		}
	}
}

// TestAdminAPIHasFewImporters keeps a change of an operation cheap: Go compiles each importer again, and runs its tests.
func TestAdminAPIHasFewImporters(t *testing.T) {
	t.Chdir(root)
	imports := productImports(t)

	for _, dir := range slices.Sorted(maps.Keys(imports)) {
		mayImport := isWithin(dir, "internal/client") || isWithin(dir, "internal/server") ||
			isWithin(dir, "internal/cli")
		if !mayImport && slices.Contains(dependencies(imports, dir), "internal/client/adminapi") {
			t.Errorf("%s depends on package adminapi: put the types that it fills in into package api", dir)
		}
	}
}

// productImports returns the imports of each folder of internal, without its tests and the standard library.
func productImports(t *testing.T) map[string][]string {
	t.Helper()
	imports := map[string][]string{}
	eachImport(t, "internal", func(file, imported string) {
		folder, isOurs := strings.CutPrefix(imported, "chronik/")
		host, _, _ := strings.Cut(imported, "/")
		if !isTest(file) && (isOurs || strings.Contains(host, ".")) {
			imports[path.Dir(file)] = append(imports[path.Dir(file)], folder)
		}
	})
	return imports
}

// dependencies returns the packages that dir imports, also through others, sorted.
func dependencies(imports map[string][]string, dir string) []string {
	marked := map[string]bool{}
	markImported(marked, imports, dir)
	return slices.Sorted(maps.Keys(marked))
}

func isWithin(dir, folder string) bool { return dir == folder || strings.HasPrefix(dir, folder+"/") }
