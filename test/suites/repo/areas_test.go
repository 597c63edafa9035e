// Package repo checks the repository as a whole: the order of the areas, the size of files and functions, the links in
// the documentation, and that decoders and goroutines have their tests.
package repo

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// root is the root of the repository. Each test changes into it: the cache of 'go test' does not see a change in
// TestMain, and would miss changed files.
const root = "../../.."

// areas are the folders of internal, from the lowest to the highest. docs/internals/architecture.md has a drawing.
var areas = []string{
	"base", "security", "raft", "cluster", "storage", "coordinator", "schema", "client", "objstore", "mirror",
	"server", "cli",
}

// soleImporters names the only folder that may import a module.
var soleImporters = map[string]string{
	"go.etcd.io/raft/":     "internal/raft/raftgroup/",
	"github.com/Azure/":    "internal/objstore/stores/",
	"github.com/minio/":    "internal/objstore/stores/",
	"github.com/go-jose/":  "internal/security/sasl/",
	"github.com/bufbuild/": "internal/schema/protobuf/",
	"github.com/yuin/":     "internal/server/console/manual/",

	"software.sslmate.com/":        "internal/security/clientconfig/",
	"github.com/pavlo-v-chernykh/": "internal/security/clientconfig/",
	"github.com/magiconair/":       "internal/security/clientconfig/",

	"chronik/internal/raft/raftgroup/etcdraft":    "internal/raft/raftgroup/",
	"chronik/internal/raft/raftgroup/flow":        "internal/raft/raftgroup/",
	"chronik/internal/raft/raftgroup/liveness":    "internal/raft/raftgroup/",
	"chronik/internal/raft/raftgroup/pending":     "internal/raft/raftgroup/",
	"chronik/internal/raft/raftgroup/raftwire":    "internal/raft/raftgroup/",
	"chronik/internal/raft/raftgroup/repairstate": "internal/raft/raftgroup/",
	"chronik/internal/raft/raftgroup/sched":       "internal/raft/raftgroup/",
	"chronik/internal/raft/raftgroup/snaprecv":    "internal/raft/raftgroup/",
	"chronik/internal/raft/raftgroup/snapsend":    "internal/raft/raftgroup/",
}

// TestAreas checks that each folder of internal is an area with a doc.go, and imports only areas below it. A test may
// import higher areas, to start a whole node.
func TestAreas(t *testing.T) {
	t.Chdir(root)
	entries, err := os.ReadDir("internal")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if !slices.Contains(areas, e.Name()) {
			t.Errorf("internal/%s is no area: put it into one", e.Name())
		} else if _, err := os.Stat(filepath.Join("internal", e.Name(), "doc.go")); err != nil {
			t.Error(err)
		}
	}
	level := func(path string) int { return slices.Index(areas, strings.Split(path, "/")[1]) }
	eachImport(t, "internal", func(file, imported string) {
		for module, sole := range soleImporters {
			if strings.HasPrefix(imported, module) && !strings.HasPrefix(file, sole) {
				t.Errorf("%s imports %s, which only %s may import", file, imported, sole)
			}
		}
		inner := strings.TrimPrefix(imported, "chronik/")
		if strings.HasPrefix(imported, "chronik/internal/") && !isTest(file) && level(inner) > level(file) {
			t.Errorf("%s imports %s: an area imports only areas below it", file, inner)
		}
	})
}

// TestProductStandsAlone checks that only tests import the packages of test/.
func TestProductStandsAlone(t *testing.T) {
	t.Chdir(root)
	for _, root := range []string{"internal", "cmd"} {
		eachImport(t, root, func(file, imported string) {
			if strings.HasPrefix(imported, "chronik/test/") && !isTest(file) {
				t.Errorf("%s imports %s: the product imports nothing of test/", file, imported)
			}
		})
	}
}

func isTest(file string) bool { return strings.HasSuffix(file, "_test.go") }

// eachImport calls fn for each import of each Go file below root. It parses the files in this process: the test cache
// would hide a new violation from a test that runs the go command.
func eachImport(t *testing.T, root string, fn func(file, imported string)) {
	t.Helper()
	seen := 0
	err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") {
			return err
		}
		f, err := parseSource(path)
		if err != nil {
			return err
		}
		for _, spec := range f.Imports {
			imported, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				return err
			}
			seen++
			fn(filepath.ToSlash(path), imported)
		}
		return nil
	})
	if err != nil || seen == 0 {
		t.Fatalf("%d imports below %s: %v", seen, root, err)
	}
}
