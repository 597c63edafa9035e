package repo

import (
	"bytes"
	"go/ast"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const (
	maxFileLines = 800
	maxFuncLines = 80
	maxFields    = 40
)

// TestTidy limits the length of files, functions and structs, so that a reader can keep one in
// mind, and finds notes that must not stay in the code.
func TestTidy(t *testing.T) {
	t.Chdir(root)
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && strings.HasPrefix(d.Name(), ".") && d.Name() != "." {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(path, ".go") {
			return nil
		}
		src, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if n := bytes.Count(src, []byte("\n")); n > maxFileLines {
			t.Errorf("%s has %d lines, at most %d are allowed", path, n, maxFileLines)
		}
		for _, word := range []string{"TO" + "DO", "FIX" + "ME", "XX" + "X"} {
			if bytes.Contains(src, []byte(word)) {
				t.Errorf("%s contains %s", path, word)
			}
		}
		return checkSizes(t, path)
	})
	if err != nil {
		t.Fatal(err)
	}
}

func checkSizes(t *testing.T, path string) error {
	t.Helper()
	if strings.HasSuffix(path, "_test.go") {
		return nil
	}
	f, err := parseSource(path)
	if err != nil {
		return err
	}
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			if lines := positions.Position(n.End()).Line - positions.Position(n.Pos()).Line + 1; lines > maxFuncLines {
				t.Errorf("%s: %s has %d lines, at most %d are allowed", positions.Position(n.Pos()), n.Name.Name, lines,
					maxFuncLines)
			}
		case *ast.StructType:
			if fields := n.Fields.NumFields(); fields > maxFields {
				t.Errorf("%s: a struct has %d fields, at most %d are allowed", positions.Position(n.Pos()), fields,
					maxFields)
			}
		}
		return true
	})
	return nil
}
