package internal

import (
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// rings gives each package its place between the innermost ring and the outermost. Imports go strictly inward
// (docs/architecture.md, "Packages"). Every package may import those of ring -1.
var rings = map[string]int{
	"api": -1, "bytepool": -1, "codec": -1, "crc": -1, "hint": -1, "ident": -1, "invariant": -1,
	"metric": -1, "task": -1, "testkit": -1, "textfile": -1,
	"vfs": -2, // testkit uses it
	"acl": -1, "certs": 0, "sasl": 0, "record": 0, "topicconfig": 0, "wire": 0, "transport": 0, "config": 0, "bucket": 0,
	"checkpoint": 0, "leaders": 0, "ticket": 0, "console": 0, "groupconfig": 0, "assign": 0, "sharing": 0,
	"schema": 0, "schemaclient": 1,
	"members": 1, "audit": 1, "clientfile": 1, "quota": 1, "raftlog": 1, "segment": 1, "transfer": 1, "identity": 1,
	"raftgroup": 2, "archive": 2,
	"cold": 3, "partition": 3, "metadata": 3, "shard": 3,
	"delivery": 4, "group": 4, "peers": 4, "txn": 4, "rebalance": 4, "schemaregistry": 4,
	"controller": 5, "kafka": 5, "serving": 5,
	"backup": 6, "consumerlag": 6, "diskguard": 6, "gossip": 6, "membership": 6,
	"mirror": 6, "sharelink": 6, "txnlink": 6, "upkeep": 6, "tiering": 6, "schemalink": 6, "clone": 6,
	"operate": 7, "admin": 8, "access": 9, "traffic": 6, "health": 5, "observe": 10, "recovery": 11,
	"broker": 11,
}

// soleImporters names the only package that may import a module.
var soleImporters = map[string]string{
	"go.etcd.io/raft/":    "raftgroup",
	"github.com/minio/":   "bucket",
	"github.com/go-jose/": "sasl",

	"github.com/bufbuild/": "schema",
}

// TestRings parses the imports in this process: the test cache would hide a new violation from a test that runs
// the go command.
func TestRings(t *testing.T) {
	seen := 0
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || filepath.Dir(path) == "." {
			return err
		}
		pkg, _, _ := strings.Cut(filepath.ToSlash(path), "/")
		ring, ok := rings[pkg]
		if !ok {
			t.Errorf("%s: package %s has no ring: give it one here and in docs/architecture.md", path, pkg)
			return nil
		}
		seen++
		imports, err := importsOf(path)
		for _, imp := range imports {
			checkImport(t, path, pkg, ring, imp)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if seen == 0 {
		t.Fatal("no Go file seen")
	}
}

// importsOf returns the paths that a Go file imports.
func importsOf(path string) (all []string, err error) {
	f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
	if err != nil {
		return nil, err
	}
	for _, spec := range f.Imports {
		imp, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			return nil, err
		}
		all = append(all, imp)
	}
	return all, nil
}

// TestProductStandsAlone checks that the product imports nothing of test/.
func TestProductStandsAlone(t *testing.T) {
	for _, root := range []string{".", "../cmd"} {
		err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") {
				return err
			}
			imports, err := importsOf(path)
			for _, imp := range imports {
				if strings.HasPrefix(imp, "chronik/test/") {
					t.Errorf("%s imports %s: the product imports nothing of test/", path, imp)
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func checkImport(t *testing.T, path, pkg string, ring int, imp string) {
	t.Helper()
	for module, sole := range soleImporters {
		if strings.HasPrefix(imp, module) && pkg != sole {
			t.Errorf("%s imports %s, which is %s's alone", path, imp, sole)
		}
	}
	inner, ok := strings.CutPrefix(imp, "chronik/internal/")
	if !ok {
		return
	}
	inner, _, _ = strings.Cut(inner, "/")
	to, ok := rings[inner]
	switch {
	case !ok:
		t.Errorf("%s imports %s, which has no ring", path, imp)
	case inner == pkg || to == -1 && ring != -1:
	case to >= ring && strings.HasSuffix(path, "_test.go") && to <= ring:
		// A test may use another package of its own ring, but never one further out.
	case to >= ring:
		t.Errorf("%s (ring %d) imports %s (ring %d): imports go inward only", path, ring, inner, to)
	}
}
