package repo

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"
)

const (
	maxColumns = 120 // a tab counts as four
	maxTerms   = 4   // of a condition
	maxValues  = 3   // that one assignment sets
)

// TestDense finds the places that a reader has to read twice:
//
//   - The first part of an if has another purpose than its condition. It may set variables from the result of a call,
//     if the condition uses one of them.
//   - An assignment sets more than three values.
//   - A condition has more than four terms.
//   - A line is longer than 120 columns. Raw strings and examples in comments may be longer.
func TestDense(t *testing.T) {
	err := filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") {
			return err
		}
		return findDense(path, func(line int, what string) { t.Errorf("%s:%d: %s", path, line, what) })
	})
	if err != nil {
		t.Fatal(err)
	}
}

// findDense calls found for each dense place of a file.
func findDense(path string, found func(line int, what string)) error {
	src, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	fset := token.NewFileSet()
	f, err := parser.ParseFile(fset, path, src, 0)
	if err != nil {
		return err
	}
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.IfStmt:
			if hidesStatement(n) {
				found(fset.Position(n.Pos()).Line,
					"the if hides a statement that its condition does not need")
			}
		case *ast.AssignStmt:
			if len(n.Lhs) > maxValues {
				found(fset.Position(n.Pos()).Line, fmt.Sprintf("%d values are set at once", len(n.Lhs)))
			}
		case *ast.BinaryExpr:
			if k := terms(n); k > maxTerms {
				found(fset.Position(n.Pos()).Line, fmt.Sprintf("a condition with %d terms", k))
				return false
			}
		}
		return true
	})
	raw := rawLines(src)
	for i, line := range bytes.Split(src, []byte("\n")) {
		n := utf8.RuneCount(line) + 3*bytes.Count(line, []byte("\t"))
		if n > maxColumns && !raw[i+1] && !bytes.HasPrefix(bytes.TrimSpace(line), []byte("//\t")) {
			found(i+1, fmt.Sprintf("%d columns", n))
		}
	}
	return nil
}

// hidesStatement reports whether the first part of an if has another purpose than the condition.
func hidesStatement(n *ast.IfStmt) bool {
	if n.Init == nil {
		return false
	}
	a, ok := n.Init.(*ast.AssignStmt)
	if !ok || a.Tok != token.ASSIGN && a.Tok != token.DEFINE {
		return true
	}
	if a.Tok == token.ASSIGN {
		switch a.Rhs[0].(type) {
		case *ast.CallExpr, *ast.IndexExpr, *ast.TypeAssertExpr:
		default:
			return true
		}
	}
	set := map[string]bool{}
	for _, l := range a.Lhs {
		set[nameOf(l)] = true
	}
	used := false
	ast.Inspect(n.Cond, func(n ast.Node) bool {
		if e, ok := n.(ast.Expr); ok && set[nameOf(e)] {
			used = true
		}
		return !used
	})
	return !used
}

// nameOf returns the text of a variable, a field or an element, and for other expressions one that equals no other.
func nameOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return nameOf(e.X) + "." + e.Sel.Name
	case *ast.IndexExpr:
		return nameOf(e.X) + "[" + nameOf(e.Index) + "]"
	}
	return fmt.Sprintf("%p", e)
}

// terms counts the terms that && and || connect.
func terms(e ast.Expr) int {
	switch e := e.(type) {
	case *ast.ParenExpr:
		return terms(e.X)
	case *ast.BinaryExpr:
		if e.Op == token.LAND || e.Op == token.LOR {
			return terms(e.X) + terms(e.Y)
		}
	}
	return 1
}

// rawLines returns the numbers of the lines with raw strings.
func rawLines(src []byte) map[int]bool {
	fset := token.NewFileSet()
	file := fset.AddFile("", fset.Base(), len(src))
	var s scanner.Scanner
	s.Init(file, src, nil, 0)
	lines := map[int]bool{}
	for {
		pos, tok, text := s.Scan()
		if tok == token.EOF {
			return lines
		}
		if tok == token.STRING && text[0] == '`' {
			first := file.Line(pos)
			for i := range strings.Count(text, "\n") + 1 {
				lines[first+i] = true
			}
		}
	}
}
