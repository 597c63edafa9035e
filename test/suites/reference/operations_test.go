//go:build integration

package reference

import (
	"cmp"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chronik/internal/client/adminapi"
)

// operation is a declaration of package adminapi, with the parts that only its source has.
type operation struct {
	*adminapi.Operation
	request types.Object
	file    string
	// The comment has these. permission is empty if the tag says all.
	summary, description, permission string
	// answers are the forms of JSON that the operation answers with.
	answers []*shape
}

// readOperations returns the operations in the order of their declarations, and adds their answers to the model.
func readOperations(t *testing.T, m *model) []*operation {
	t.Helper()
	served := map[string]*adminapi.Operation{}
	for _, op := range adminapi.Operations() {
		served[op.Name] = op
	}
	var all []*operation
	scope := m.src.packages["adminapi"].Scope()
	for _, name := range scope.Names() {
		request := scope.Lookup(name)
		fields, isStruct := request.Type().Underlying().(*types.Struct)
		if !isStruct || fields.NumFields() == 0 || nameOf(fields.Field(0).Type()) != "adminapi.Op" {
			continue
		}
		comment, hasComment := strings.CutPrefix(m.src.comments["adminapi."+name], name+" ")
		if served[name] == nil {
			t.Fatalf("adminapi.%s has no handler: add one to a table of routes in server/admin", name)
		}
		if !hasComment {
			t.Fatalf("adminapi.%s needs a comment that begins with its name", name)
		}
		checkTags(t, name, fields)
		op := &operation{Operation: served[name], request: request, file: m.src.fset.File(request.Pos()).Name()}
		comment, op.permission, _ = strings.Cut(comment, " Permission: ")
		op.summary, op.description, _ = strings.Cut(strings.ToUpper(comment[:1])+comment[1:]+" ", ". ")
		op.answers = m.answersOf(fields.Field(0).Type().(*types.Named).TypeArgs().At(0))
		all = append(all, op)
	}
	slices.SortFunc(all, func(a, b *operation) int { return cmp.Compare(a.request.Pos(), b.request.Pos()) })
	return all
}

var validTag = regexp.MustCompile(`^(route:"(GET|POST) /\S*" needs:"\S+"` +
	`( audit:"(true|none|summed)"| majority:"optional"| repeatable:"true"| nodes:"true")*|body:"true"|` +
	`(path|query):"\w+"( (min|max|default|required|subpath):"[^"]*")*)`)

// tagError says what is wrong with the tag of a field. It returns "" for a valid one.
func tagError(tag string) string {
	rest := strings.TrimPrefix(tag, validTag.FindString(tag))
	switch {
	case rest == tag:
		return "the tag must begin with route and needs, or with path, query or body"
	case rest != "":
		return "the tag is not valid from here on: " + strings.TrimSpace(rest)
	case strings.Contains(tag, `required:"true"`):
		return "the value of required is the error message for users"
	}
	return ""
}

func TestInvalidTags(t *testing.T) {
	for tag, want := range map[string]string{
		``:                          "must begin",
		`qeury:"n"`:                 "must begin",
		`query:"n" min:"1" mx:"9"`:  `from here on: mx:"9"`,
		`query:"n" required:"true"`: "error message",
	} {
		if got := tagError(tag); !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q", tag, got, want)
		}
	}
}

// checkTags finds misspelled tags, which the compiler accepts.
func checkTags(t *testing.T, name string, fields *types.Struct) {
	t.Helper()
	for i := range fields.NumFields() {
		if field := fields.Field(i); field.Embedded() && fields.Tag(i) == "" {
			checkTags(t, field.Name(), embedded(field))
		} else if problem := tagError(fields.Tag(i)); problem != "" {
			t.Errorf("adminapi.%s.%s: %s (see adminapi/doc.go)", name, field.Name(), problem)
		}
	}
}

func (m *model) answersOf(typ types.Type) []*shape {
	switch nameOf(typ) {
	case "adminapi.Raw":
		return nil
	case "adminapi.NewCheckpoints":
		return []*shape{m.named("api.TakenCheckpoints"), m.named("api.RequestedCheckpoints")}
	}
	if pointer, isPointer := typ.(*types.Pointer); isPointer {
		typ = pointer.Elem() // a handler returns nil only with an error
	}
	return []*shape{m.shapeOf(typ)}
}

// commentOf returns the comment of a parameter's field, which may be one of an embedded struct.
func (m *model) commentOf(op *operation, p adminapi.Param) (comment string) {
	owner := op.request.Type()
	for _, i := range p.Index {
		field := owner.Underlying().(*types.Struct).Field(i)
		comment = m.src.comments[nameOf(owner)+"."+field.Name()]
		owner = field.Type()
	}
	return comment
}

// kindOf returns the type of a parameter in JSON Schema.
func kindOf(p adminapi.Param) string {
	kinds := map[string]string{"[]string": "array", "string": "string", "bool": "boolean"}
	return cmp.Or(kinds[strings.TrimPrefix(p.Type.String(), "*")], "integer")
}
