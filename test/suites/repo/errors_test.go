package repo

import (
	"go/ast"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// borders are the files that may search the text of an error, with the source that gives them nothing else.
var borders = map[string]string{
	"cli/apply/yaml.go":               "the YAML library",
	"client/kafkaerr/kafkaerr.go":     "franz-go",
	"objstore/stores/explain.go":      "minio-go",
	"raft/transport/method.go":        "released nodes",
	"schema/protobuf/load.go":         "protocompile",
	"security/certs/explain.go":       "crypto/tls",
	"security/clientconfig/keys.go":   "the library for encrypted keys",
	"security/clientconfig/stores.go": "the library for Java's key stores",
}

var searches = regexp.MustCompile(`^strings\.(Contains|Has|Index|CutPrefix|CutSuffix)|\.(Match|Find)\w*String\w*$`)

// TestErrorsHaveTypes finds code that decides by the text of an error. It would break silently after a change of words.
func TestErrorsHaveTypes(t *testing.T) {
	t.Chdir(filepath.Join(root, "internal"))
	unused := maps.Clone(borders)
	err := filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		f, err := parseSource(path)
		if err != nil {
			return err
		}
		for _, decl := range f.Decls {
			for _, at := range searchesInErrors(decl) {
				if borders[filepath.ToSlash(path)] == "" {
					t.Errorf("%s searches the text of an error: use errors.Is or errors.AsType", positions.Position(at))
				}
				delete(unused, filepath.ToSlash(path))
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for path := range unused {
		t.Errorf("%s searches no text of an error any more: remove it from the list", path)
	}
}

// searchesInErrors returns the searches whose argument is the result of Error, or a variable with it.
func searchesInErrors(decl ast.Decl) (found []token.Pos) {
	variables := map[string]bool{}
	isText := func(e ast.Expr) bool {
		code := types.ExprString(e)
		return strings.HasSuffix(code, ".Error()") || variables[code]
	}
	for n := range ast.Preorder(decl) {
		switch n := n.(type) {
		case *ast.AssignStmt:
			for i, value := range n.Rhs {
				if isText(value) {
					variables[types.ExprString(n.Lhs[i])] = true
				}
			}
		case *ast.CallExpr:
			if slices.ContainsFunc(n.Args, isText) && searches.MatchString(types.ExprString(n.Fun)) {
				found = append(found, n.Pos())
			}
		}
	}
	return found
}
