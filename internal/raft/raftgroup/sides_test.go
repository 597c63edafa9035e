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
// And only open.go and load.go, before the workers know a replica, may reach the sides through the Replica.
func TestSidesStayOnTheirWorkers(t *testing.T) {
	fset, files := productFiles(t, ".")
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
		name := filepath.Base(fset.Position(f.Pos()).Filename)
		opens := name == "open.go" || name == "load.go"
		ast.Inspect(f, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.SelectorExpr:
				if sides[info.Uses[n.Sel]] && !opens {
					t.Errorf("%s: only open.go and load.go may reach a side through the Replica", fset.Position(n.Pos()))
				}
			case *ast.CallExpr:
				if calls(n, elsewhere...) {
					for _, lit := range literalsIn(n) {
						check(lit)
					}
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

// TestPartsStayOnTheirWorker is the same check for the parts of a replica that live in other packages and start work on
// other goroutines. Such work may use only the listed fields and methods of a part, until it is back on the raft
// worker.
func TestPartsStayOnTheirWorker(t *testing.T) {
	for dir, parts := range map[string]map[string][]string{
		"snapsend": {"Offers": {"queue", "leader", "cfg"}, "Leader": {"RunOnWorker", "Capture"}, "offering": nil},
		"snaprecv": {"Installer": {"stager", "replica", "target"}, "Replica": {"RunOnWorker"}},
	} {
		fset, files := productFiles(t, dir)
		pkg, info := resolve(fset, files)
		owned := map[types.Object]bool{}
		for name, shared := range parts {
			typ := pkg.Scope().Lookup(name).Type()
			for _, use := range info.Uses {
				member, _, _ := types.LookupFieldOrMethod(typ, true, pkg, use.Name())
				owned[use] = owned[use] || (member == use && !slices.Contains(shared, use.Name()))
			}
		}

		found := 0
		check := func(n ast.Node) bool {
			if id, ok := n.(*ast.Ident); ok && owned[info.Uses[id]] {
				t.Errorf("%s: %s is used on another goroutine", fset.Position(id.Pos()), id.Name)
			}
			return !calls(n, "RunOnWorker", "continueWith")
		}
		for _, f := range files {
			for n := range ast.Preorder(f) {
				if calls(n, "Go", "Run", "After", "Capture", "TakeCheckpoint") {
					for _, lit := range literalsIn(n.(*ast.CallExpr)) {
						found++
						ast.Inspect(lit, check)
					}
				}
			}
		}
		if found < 4 {
			t.Errorf("%s: only %d functions found: the test sees too little", dir, found)
		}
	}
}

// calls reports whether n is a call of a method with one of the names.
func calls(n ast.Node, names ...string) bool {
	call, ok := n.(*ast.CallExpr)
	if !ok {
		return false
	}
	f, ok := call.Fun.(*ast.SelectorExpr)
	return ok && slices.Contains(names, f.Sel.Name)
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
		if !ok || (st.NumFields() > 0 && owned[st.Field(0)]) {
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

// literalsIn returns the functions among the arguments of a call.
func literalsIn(call *ast.CallExpr) (lits []*ast.FuncLit) {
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

// productFiles parses a package without its tests and doc.go.
func productFiles(t *testing.T, dir string) (fset *token.FileSet, files []*ast.File) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	fset = token.NewFileSet()
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") || filepath.Base(path) == "doc.go" {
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
