package reference

import (
	"go/ast"
	"go/types"
	"slices"
	"strings"
	"testing"
)

// route is a row of a table of routes in package admin, with what its handler does.
type route struct {
	pattern string
	// accepts are the parameters that the row names after its path.
	accepts string
	need    string // the name of the constant
	// parameters are those of the query that the handler reads.
	parameters map[string]*parameter
	readsBody  bool
	// answers are the forms of JSON that the handler can write.
	answers []*shape
}

// parameter is the form in which a handler reads a parameter.
type parameter struct {
	kind     string // string, integer or boolean
	repeated bool
	// The numbers are those of an integer. They are nil if the code computes them.
	fallback, lowest, highest *int64
}

// readRoutes finds all routes, and follows each handler through the functions of package admin.
func readRoutes(t *testing.T, m *model) []*route {
	t.Helper()
	code := map[types.Object]ast.Node{} // of functions, and of variables that hold one
	var rows []*ast.CompositeLit
	for _, file := range m.src.files["admin"] {
		for node := range ast.Preorder(file) {
			switch n := node.(type) {
			case *ast.FuncDecl:
				code[m.src.info.Defs[n.Name]] = n
			case *ast.AssignStmt:
				id, isName := n.Lhs[0].(*ast.Ident)
				if _, isFunc := m.src.info.TypeOf(n.Rhs[0]).(*types.Signature); isName && isFunc {
					code[m.src.info.Defs[id]] = n.Rhs[0]
				}
			case *ast.CompositeLit:
				if nameOf(m.src.info.TypeOf(n)) == "admin.route" {
					rows = append(rows, n)
				}
			}
		}
	}
	var routes []*route
	for _, row := range rows {
		pattern, isConstant := m.src.text(row.Elts[0])
		if !isConstant {
			t.Fatalf("the pattern %s is no constant", types.ExprString(row.Elts[0]))
		}
		r := &route{need: types.ExprString(row.Elts[1]), parameters: map[string]*parameter{}}
		r.pattern, r.accepts, _ = strings.Cut(pattern, "?")
		w := walk{t: t, m: m, code: code, seen: map[types.Object]bool{}, route: r}
		w.visit(row.Elts[2], false)
		routes = append(routes, r)
	}
	return routes
}

// TestAcceptedParameters: the row of a POST route accepts exactly what has an effect in its handler.
func TestAcceptedParameters(t *testing.T) {
	ignored := map[string][]string{}
	for _, section := range readWords(t).Sections {
		for _, d := range section.Routes {
			ignored[d.Route] = d.Ignored
		}
	}
	for _, r := range readRoutes(t, newModel(t)) {
		if !strings.HasPrefix(r.pattern, "POST ") || r.pattern == "POST /v1/registry/" {
			continue
		}
		var read []string
		for name, p := range r.parameters {
			switch {
			case slices.Contains(ignored[r.pattern], name) && name != "dry_run": // the path of a dry run accepts it
			case p.repeated:
				read = append(read, name+"[]")
			default:
				read = append(read, name)
			}
		}
		if r.readsBody {
			read = append(read, "{body}")
		}
		slices.Sort(read)
		accepted := slices.Sorted(strings.SplitSeq(r.accepts, "&"))
		if strings.Join(accepted, "&") != strings.Join(read, "&") {
			t.Errorf("%s accepts %v, and its handler reads %v", r.pattern, accepted, read)
		}
	}
}

// walk fills in a route from the code that its handler reaches.
type walk struct {
	t     *testing.T
	m     *model
	code  map[types.Object]ast.Node
	seen  map[types.Object]bool
	route *route
}

// notEntered are the functions whose calls walk.call understands, and those that look at a request for other reasons.
var notEntered = []string{
	"intParam", "boolParam", "listParam", "writeJSON", "lists", "listed", "usable", "unusedParams", "lacks",
}

// visit reads a piece of code. With answers, the first result of its function is the answer of the route.
func (w *walk) visit(root ast.Node, answers bool) {
	info := &w.m.src.info
	ast.Inspect(root, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.FuncDecl:
			w.visit(n.Body, returnsAny(info.TypeOf(n.Name)))
			return false
		case *ast.FuncLit:
			w.visit(n.Body, returnsAny(info.TypeOf(n)))
			return false
		case *ast.Ident:
			used := info.Uses[n]
			if used != nil && w.code[used] != nil && !w.seen[used] && !slices.Contains(notEntered, n.Name) {
				w.seen[used] = true
				w.visit(w.code[used], false)
			}
		case *ast.ReturnStmt:
			if answers {
				w.answer(n.Results[0])
			}
		case *ast.CallExpr:
			w.call(n)
		case *ast.IndexExpr:
			if nameOf(info.TypeOf(n.X)) == "url.Values" {
				w.parameter(n.Index, parameter{kind: "string", repeated: true})
			}
		case *ast.SelectorExpr:
			if n.Sel.Name == "Body" && nameOf(info.TypeOf(n.X)) == "http.Request" {
				w.route.readsBody = true
			}
		}
		return true
	})
}

func returnsAny(function types.Type) bool {
	results := function.(*types.Signature).Results()
	return results.Len() > 0 && results.At(0).Type().String() == "any"
}

func (w *walk) call(c *ast.CallExpr) {
	src := w.m.src
	if method, isMethod := c.Fun.(*ast.SelectorExpr); isMethod {
		switch nameOf(src.info.TypeOf(method.X)) + "." + method.Sel.Name {
		case "url.Values.Get", "url.Values.Has", "http.Request.FormValue":
			w.parameter(c.Args[0], parameter{kind: "string"})
		}
		return
	}
	switch types.ExprString(c.Fun) {
	case "intParam":
		w.parameter(c.Args[1], parameter{
			kind: "integer", fallback: src.number(c.Args[2]), lowest: src.number(c.Args[3]),
			highest: src.number(c.Args[4]),
		})
	case "boolParam":
		w.parameter(c.Args[1], parameter{kind: "boolean"})
	case "listParam":
		w.parameter(c.Args[1], parameter{kind: "string", repeated: true})
	case "writeJSON":
		w.answer(c.Args[1])
	case "usable":
		w.answer(c.Args[0])
	case "lists", "listed":
		name, _ := src.text(c.Args[0])
		w.add(w.m.list(name, src.info.Instances[c.Fun.(*ast.Ident)].TypeArgs.At(0)))
	}
}

// parameter records that the handler reads a parameter. Reading it as plain text says least about its form.
func (w *walk) parameter(nameExpr ast.Expr, p parameter) {
	name, isConstant := w.m.src.text(nameExpr)
	if !isConstant {
		w.t.Errorf("%s: the name of the parameter %s is no constant", w.route.pattern, types.ExprString(nameExpr))
	}
	if w.route.parameters[name] == nil || p.kind != "string" || p.repeated {
		w.route.parameters[name] = &p
	}
}

// answer records the type of a value that becomes the answer. A value of the type any comes from another function,
// which the walk reads, too.
func (w *walk) answer(e ast.Expr) {
	typ := w.m.src.info.TypeOf(e)
	if results, several := typ.(*types.Tuple); several {
		typ = results.At(0).Type()
	}
	if pointer, isPointer := typ.(*types.Pointer); isPointer {
		typ = pointer.Elem() // a handler returns nil only with an error
	}
	if !types.IsInterface(typ) && !w.m.src.info.Types[e].IsNil() {
		w.add(w.m.shapeOf(typ))
	}
}

func (w *walk) add(answer *shape) {
	if !slices.ContainsFunc(w.route.answers, func(s *shape) bool { return s.name == answer.name }) {
		w.route.answers = append(w.route.answers, answer)
	}
}

// nameOf returns a name such as api.Disk for a declared type or a pointer to it, and "" for other types.
func nameOf(typ types.Type) string {
	if pointer, isPointer := typ.(*types.Pointer); isPointer {
		typ = pointer.Elem()
	}
	declared, isDeclared := typ.(interface{ Obj() *types.TypeName })
	if !isDeclared || declared.Obj().Pkg() == nil {
		return ""
	}
	return declared.Obj().Pkg().Name() + "." + declared.Obj().Name()
}
