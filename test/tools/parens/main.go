// Parens finds conditions that mix && and || without parentheses. 'make lint' runs it, because golangci-lint has no such
// check. With -w, as in 'make fmt', it adds the parentheses that Go's precedence implies.
//
//	go run ./test/tools/parens [-w] FOLDER
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

func main() {
	write := flag.Bool("w", false, "add the parentheses to the files")
	flag.Parse()
	if flag.NArg() != 1 {
		fmt.Fprintln(os.Stderr, "usage: parens [-w] FOLDER")
		os.Exit(2)
	}

	if err := checkTree(flag.Arg(0), *write); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// checkTree calls checkFile for each Go file below root, in all modules and with all build tags.
func checkTree(root string, write bool) error {
	var all []error
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != root && (d.Name() == "node_modules" || strings.HasPrefix(d.Name(), ".")):
			return filepath.SkipDir
		case !d.IsDir() && filepath.Ext(path) == ".go":
			all = append(all, checkFile(path, write))
		}
		return nil
	})
	return errors.Join(append(all, err)...)
}

// checkFile returns an error that names each && without parentheses. With write, it repairs the file instead.
func checkFile(path string, write bool) error {
	src, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	spans, err := bareOperands(path, src)
	if err != nil || len(spans) == 0 {
		return err
	}
	if write {
		return os.WriteFile(path, enclose(src, spans), 0o644)
	}

	var all []error
	for _, s := range spans {
		all = append(all, fmt.Errorf("%s: && is mixed with || without parentheses: run 'make fmt'", s.from))
	}
	return errors.Join(all...)
}

// span is the source text of an expression.
type span struct{ from, to token.Position }

// bareOperands returns the && expressions that are direct operands of a ||.
func bareOperands(path string, src []byte) (spans []span, err error) {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, path, src, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}

	for node := range ast.Preorder(file) {
		or, ok := node.(*ast.BinaryExpr)
		if !ok || or.Op != token.LOR {
			continue
		}
		for _, operand := range []ast.Expr{or.X, or.Y} {
			if and, ok := operand.(*ast.BinaryExpr); ok && and.Op == token.LAND {
				spans = append(spans, span{positions.Position(and.Pos()), positions.Position(and.End())})
			}
		}
	}
	return spans, nil
}

// enclose puts each span into parentheses. Spans may be nested.
func enclose(src []byte, spans []span) []byte {
	type insertion struct {
		offset int
		char   byte
	}
	var all []insertion
	for _, s := range spans {
		all = append(all, insertion{s.from.Offset, '('}, insertion{s.to.Offset, ')'})
	}

	// The last one goes first, so the other offsets stay valid.
	slices.SortFunc(all, func(a, b insertion) int { return cmp.Compare(b.offset, a.offset) })
	for _, in := range all {
		src = slices.Insert(src, in.offset, in.char)
	}
	return src
}
