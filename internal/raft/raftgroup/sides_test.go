package raftgroup

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// elsewhere are the functions that run a function which they are given later, on another goroutine.
var elsewhere = []string{"onRaftWorker", "onApplyWorker", "post", "Go", "Run", "After", "AfterFunc"}

// TestSidesStayOnTheirWorkers completes the work of the compiler, which lets a function use the variables around it,
// also if it runs on another goroutine. Such a function may use only the shared part of a side that it was not given.
// And only open.go, before the workers know a replica, may reach the sides through the Replica.
func TestSidesStayOnTheirWorkers(t *testing.T) {
	fset, files := productFiles(t)
	pkg, info := resolve(fset, files)
	owned, sides := ownedBySides(pkg)
	found := 0
	check := func(lit *ast.FuncLit) {
		found++
		ast.Inspect(lit.Body, func(n ast.Node) bool {
			sel, ok := n.(*ast.SelectorExpr)
			if !ok {
				return true
			}
			v, ok := sel.X.(*ast.Ident)
			if !ok || info.Uses[v] == nil || !owned[info.Uses[sel.Sel]] {
				return true
			}
			if at := info.Uses[v].Pos(); at < lit.Pos() || at > lit.End() {
				t.Errorf("%s: %s.%s is used on another goroutine", fset.Position(sel.Pos()), v.Name, sel.Sel.Name)
			}
			return true
		})
	}
	for _, f := range files {
		opens := filepath.Base(fset.Position(f.Pos()).Filename) == "open.go"
		ast.Inspect(f, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.SelectorExpr:
				if sides[info.Uses[n.Sel]] && !opens {
					t.Errorf("%s: only open.go may reach a side through the Replica", fset.Position(n.Pos()))
				}
			case *ast.CallExpr:
				for _, lit := range literals(n) {
					check(lit)
				}
			case *ast.GoStmt:
				if lit, ok := n.Call.Fun.(*ast.FuncLit); ok {
					check(lit)
				}
			case *ast.AssignStmt: // a callback, for example raftlog.Append.Done
				if lit, ok := n.Rhs[0].(*ast.FuncLit); ok {
					if _, ok := n.Lhs[0].(*ast.SelectorExpr); ok {
						check(lit)
					}
				}
			}
			return true
		})
	}
	if found < 30 {
		t.Errorf("only %d functions found: the test sees too little", found)
	}
}

// ownedBySides returns the fields and methods of the two sides and their parts, without those of shared, and the fields
// of Replica that are the sides.
func ownedBySides(pkg *types.Package) (owned, sides map[types.Object]bool) {
	owned, sides = map[types.Object]bool{}, map[types.Object]bool{}
	var add func(t types.Type)
	add = func(t types.Type) {
		if p, ok := t.(*types.Pointer); ok {
			t = p.Elem()
		}
		n, ok := t.(*types.Named)
		if !ok || n.Obj().Pkg() != pkg || n.Obj().Name() == "shared" {
			return
		}
		st, ok := n.Underlying().(*types.Struct)
		if !ok || st.NumFields() > 0 && owned[st.Field(0)] {
			return
		}
		for m := range n.Methods() {
			owned[m] = true
		}
		for f := range st.Fields() {
			if f.Name() == "shared" {
				continue
			}
			owned[f] = true
			if f.Embedded() {
				add(f.Type())
			}
		}
	}
	for _, name := range []string{"raft", "apply"} {
		f, _, _ := types.LookupFieldOrMethod(pkg.Scope().Lookup("Replica").Type(), true, pkg, name)
		sides[f] = true
		add(f.Type())
		for part := range f.Type().Underlying().(*types.Struct).Fields() {
			add(part.Type())
		}
	}
	return owned, sides
}

// literals returns the functions in a call that run elsewhere.
func literals(call *ast.CallExpr) (lits []*ast.FuncLit) {
	f, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || !slices.Contains(elsewhere, f.Sel.Name) {
		return nil
	}
	for _, arg := range call.Args {
		ast.Inspect(arg, func(n ast.Node) bool {
			lit, ok := n.(*ast.FuncLit)
			if ok {
				lits = append(lits, lit)
			}
			return !ok
		})
	}
	return lits
}

// productFiles parses the package without its tests and doc.go.
func productFiles(t *testing.T) (fset *token.FileSet, files []*ast.File) {
	t.Helper()
	paths, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	fset = token.NewFileSet()
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") || path == "doc.go" {
			continue
		}
		f, err := parser.ParseFile(fset, path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}
	return fset, files
}

// resolve finds the types without the imported packages: that takes milliseconds, and misses only fields of values
// whose type an imported function returns.
func resolve(fset *token.FileSet, files []*ast.File) (*types.Package, *types.Info) {
	info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
	conf := types.Config{Importer: noImports{}, Error: func(error) {}}
	pkg, _ := conf.Check("raftgroup", fset, files, info) // the errors are those of the missing imports
	return pkg, info
}

type noImports struct{}

func (noImports) Import(string) (*types.Package, error) { return nil, errors.New("not needed") }
