//go:build integration

package reference

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// TestConsoleTypes writes the answers and the queries of all routes as types of TypeScript.
func TestConsoleTypes(t *testing.T) {
	m := newModel(t)
	operations := readOperations(t, m)
	m.named("search.WhereError")
	var b strings.Builder
	b.WriteString("// The types of the admin API. test/suites/reference generates this file from the Go types: " +
		"change those, and run make docs.\n\n")
	for _, name := range slices.Sorted(maps.Keys(enums)) {
		fmt.Fprintf(&b, "export type %s = \"%s\";\n", name, strings.Join(enums[name].values, `" | "`))
	}
	for _, name := range slices.Sorted(maps.Keys(m.objects)) {
		fmt.Fprintf(&b, "\n/** %s */\nexport interface %s {\n", m.objects[name].comment, name)
		for _, f := range m.objects[name].fields {
			if f.comment != "" {
				fmt.Fprintf(&b, "  /** %s */\n", f.comment)
			}
			if f.optional {
				f.name += "?"
			}
			fmt.Fprintf(&b, "  %s: %s;\n", f.name, typeScript(f.shape))
		}
		b.WriteString("}\n")
	}
	b.WriteString("\n/** Queries has the parameters of each operation. A number may be the text of an input. */\n")
	b.WriteString("export interface Queries {\n")
	kinds := map[string]string{"array": "string | string[]", "integer": "number | string"}
	for _, op := range operations {
		var fields []string
		for _, p := range queryOf(op) {
			fields = append(fields, p.Name+"?: "+cmp.Or(kinds[kindOf(p)], kindOf(p)))
		}
		if len(fields) > 0 {
			fmt.Fprintf(&b, "  /** %s %s */\n  %s: { %s };\n", op.Method, op.Path, op.Name, strings.Join(fields, "; "))
		}
	}
	b.WriteString("}\n")
	upToDate(t, "console/src/types.ts", b.String())
}

func typeScript(s *shape) string {
	text := s.kind
	switch {
	case s.name != "":
		text = s.name
	case s.kind == "":
		text = "unknown"
	case s.kind == "integer":
		text = "number"
	case s.kind == "object":
		text = "Record<string, " + typeScript(s.element) + ">"
	case s.kind == "array" && s.element.nullable:
		text = "(" + typeScript(s.element) + ")[]"
	case s.kind == "array":
		text = typeScript(s.element) + "[]"
	}
	if s.nullable {
		text += " | null"
	}
	return text
}
