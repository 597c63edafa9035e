package repo

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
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
