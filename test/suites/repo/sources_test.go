//go:build integration

package repo

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
	"sync"
)

// positions has the positions in all results of parseSource.
var positions = token.NewFileSet()

var parsedSources sync.Map // of *ast.File, by absolute path

// parseSource returns the syntax of a file, without its comments. Most tests read all files, so they share
// the results, and must not change them.
func parseSource(path string) (*ast.File, error) {
	key, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	if f, ok := parsedSources.Load(key); ok {
		return f.(*ast.File), nil
	}

	f, err := parser.ParseFile(positions, path, nil, parser.SkipObjectResolution)
	if err == nil {
		parsedSources.Store(key, f)
	}
	return f, err
}

// packageOf returns the folder of the package that a file belongs to, or that it tests. Small packages share the test
// binary of the folder above them. There, an external test file begins with the name of its package, as in
// base/codec_json_test.go.
func packageOf(path string, f *ast.File) string {
	dir := filepath.Dir(path)
	word, _, _ := strings.Cut(filepath.Base(path), "_")
	if info, err := os.Stat(filepath.Join(dir, word)); err == nil && info.IsDir() &&
		strings.HasSuffix(f.Name.Name, "_test") {
		return filepath.Join(dir, word)
	}
	return dir
}
