//go:build integration

package reference

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// source is the code of the admin API. Reflection lacks its comments, so the packages are read and type-checked.
type source struct {
	fset     *token.FileSet
	packages map[string]*types.Package // by name
	files    map[string][]*ast.File    // by the name of their package
	// comments has those of types and fields, by names such as api.Disk and api.Disk.State.
	comments map[string]string
}

// folders have the operations, and the types of their bodies and answers.
var folders = []string{
	"base/api", "schema", "client/adminapi", "client/search", "client/records",
}

func readSource(t *testing.T) *source {
	t.Helper()
	src, err := sourceOnce()
	if err != nil {
		t.Fatal(err)
	}
	return src
}

var sourceOnce = sync.OnceValues(func() (*source, error) {
	// The imported packages come from the build cache. Package records imports all the other folders.
	list := exec.Command("go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}",
		"chronik/internal/client/records")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	compiled := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		compiled[path] = file
	}
	fset := token.NewFileSet()
	open := func(path string) (io.ReadCloser, error) { return os.Open(compiled[path]) }
	checker := types.Config{Importer: importer.ForCompiler(fset, "gc", open)}
	src := &source{
		packages: map[string]*types.Package{}, files: map[string][]*ast.File{}, comments: map[string]string{},
		fset: fset,
	}
	for _, folder := range folders {
		name := filepath.Base(folder)
		if err := src.parse(fset, folder); err != nil {
			return nil, err
		}
		src.packages[name], err = checker.Check("chronik/internal/"+folder, fset, src.files[name], nil)
		if err != nil {
			return nil, err
		}
	}
	return src, nil
})

// parse reads the files of a folder without its tests.
func (s *source) parse(fset *token.FileSet, folder string) error {
	names, err := filepath.Glob(filepath.Join("..", "..", "..", "internal", folder, "*.go"))
	if err != nil {
		return err
	}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(fset, name, nil, parser.ParseComments)
		if err != nil {
			return err
		}
		pkg := file.Name.Name
		s.files[pkg] = append(s.files[pkg], file)
		for _, decl := range file.Decls {
			if d, ok := decl.(*ast.GenDecl); ok && d.Tok == token.TYPE {
				s.keepComments(pkg, d)
			}
		}
	}
	return nil
}

func (s *source) keepComments(pkg string, decl *ast.GenDecl) {
	for _, spec := range decl.Specs {
		spec := spec.(*ast.TypeSpec)
		name := pkg + "." + spec.Name.Name
		s.comments[name] = oneLine(decl.Doc.Text() + spec.Doc.Text())
		fields, isStruct := spec.Type.(*ast.StructType)
		if !isStruct {
			continue
		}
		for _, f := range fields.Fields.List {
			for _, id := range f.Names {
				s.comments[name+"."+id.Name] = oneLine(f.Doc.Text() + f.Comment.Text())
			}
		}
	}
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }
