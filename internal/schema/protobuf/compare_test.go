package protobuf

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/schema"
)

// wantReasons checks the number of reasons why the reader cannot read the writer's data, and returns their text.
func wantReasons(t *testing.T, reader, writer *parsedSchema, want int) string {
	t.Helper()
	got := reader.Reads(writer, false)
	if len(got) != want {
		t.Errorf("got the reasons %q, want %d for the reader\n%.500s\nand the writer\n%.500s", got, want, reader.Text(),
			writer.Text())
	}
	return strings.Join(got, "\n")
}

func TestGroupsOfTypes(t *testing.T) {
	groups := [][]string{
		{"int32", "int64", "uint32", "uint64", "bool", "E", "F"},
		{"sint32", "sint64"},
		{"fixed32", "sfixed32"},
		{"fixed64", "sfixed64"},
		{"string", "bytes", "repeated string"},
		{"float"},
		{"double"},
		{"B", "repeated B"},
		{"C"},
		{"repeated int32", "repeated E"},
		{"map<int32, string>", "map<bool, bytes>"},
		{"map<string, string>"},
		{"map<int32, B>"},
	}
	schemas := map[string]*parsedSchema{}
	for _, name := range slices.Concat(groups...) {
		schemas[name] = mustParse(t, proto3+"message A { "+name+` a = 1; } message B {} message C {}
			enum E { X = 0; } enum F { Y = 0; }`)
	}
	types := testkit.MaskPattern(`(repeated )?(map<.*?>|(message|enum) \w+|\w+(32|64)|bool|string|bytes|float|double)`,
		"<type>")
	for _, group := range groups {
		for _, reader := range group {
			for name, writer := range schemas {
				if slices.Contains(group, name) {
					wantReasons(t, schemas[reader], writer, 0)
				} else {
					testkit.Golden(t, "another group", wantReasons(t, schemas[reader], writer, 1), types)
				}
			}
		}
	}
}

func TestChangesOfAMessage(t *testing.T) {
	const a, b, c = "int32 a = 1; ", "int32 b = 2; ", "int32 c = 3; "
	for _, x := range []struct {
		syntax, writer, reader string
		reasons                int
	}{
		{proto3, a, a + b, 0},
		{proto3, a + b, b, 0},
		{proto3, a, "int32 renamed = 1;", 0},
		{proto3, a, "string a = 2;", 0},
		{proto3, a, "repeated " + a, 1},
		{proto3, "map<int32, A> m = 1;", "map<int32, A> renamed = 1;", 0},
		{proto3, "map<int32, A> m = 1;", "", 0},
		{proto3, "enum E { X = 0; Y = 1; }", "enum E { X = 0; }", 0},
		{proto3, "enum E { X = 0; }", "", 0},
		{proto3, "message B {} message C {}", "message D {} message C {} message B {}", 0},
		{proto3, "message B { message C {} }", "message B {}", 1},
		{proto3, "message B { " + a + "}", "message B { float a = 1; }", 1},

		{proto3, a + b, "optional " + a + "optional " + b, 0},
		{proto3, "optional " + a + "optional " + b, a, 0},
		{proto3, "optional " + a, "optional int32 a = 2;", 0},
		{proto3, a, "oneof o { " + a + b + "}", 0},
		{proto3, "oneof o { " + a + b + "}", "oneof renamed { " + a + b + c + "}", 0},
		{proto3, "oneof o { " + a + b + "}", "", 0},
		{proto3, "oneof o { " + a + b + "}", b + "oneof o { " + a + "}", 0},
		{proto3, "oneof o { " + a + b + "}", "oneof o { " + a + "}", 1},
		{proto3, "oneof o { " + a + b + "}", "oneof p { " + a + "}", 1},
		{proto3, "oneof o { " + a + "}", "oneof o { " + c + "}", 1},
		{proto3, a + b, "oneof o { " + a + b + "}", 1},
		{proto3, "optional " + a + "optional " + b, "oneof o { " + a + b + "}", 1},
		{proto3, "oneof o { " + a + "}" + b, "oneof o { " + a + b + "}", 1},
		{proto3, "oneof o { " + a + "} oneof p { " + b + "}", "oneof o { " + a + b + "}", 1},

		{"", "", "required " + a, 1},
		{"", "optional " + a, "required " + a, 1},
		{"", "required " + a, "", 1},
		{"", "required " + a, "optional " + a, 0},
		{"", "optional group G = 1 {}", "optional G g = 1; message G {}", 1},
		{`edition = "2023";`, a, "int32 a = 1 [features.field_presence = LEGACY_REQUIRED];", 1},
	} {
		got := wantReasons(t, mustParse(t, x.syntax+"message A { "+x.reader+" }"),
			mustParse(t, x.syntax+"message A { "+x.writer+" }"), x.reasons)
		if x.reasons > 0 {
			testkit.Golden(t, fmt.Sprintf("%q reads %q", x.reader, x.writer), got)
		}
	}
}

func TestChangedPackage(t *testing.T) {
	const body = "message A { optional A a = 1; }"
	testkit.Golden(t, "reason", wantReasons(t, mustParse(t, "package b;"+body), mustParse(t, "package a;"+body), 1))
}

func TestComparesImportedTypes(t *testing.T) {
	with := func(pkg, inner string) *parsedSchema {
		return mustParse(t, proto3+`import "b"; message A { map<string, B> b = 1; }`,
			importOf("b", proto3+`import "c"; message B { B next = 1; `+pkg+`.C c = 2; }`,
				importOf("c", proto3+"package "+pkg+";"+inner)))
	}
	writer := with("v1", "message C { int32 n = 1; } message Unused {}")
	wantReasons(t, with("v2", "message C { int64 n = 1; }"), writer, 0)
	testkit.Golden(t, "another type", wantReasons(t, with("v1", "message C { string n = 1; }"), writer, 1))

	wrapper := func(inner string) *parsedSchema { return mustParse(t, `import public "a";`, importOf("a", inner)) }
	testkit.Golden(t, "another message", wantReasons(t, wrapper("message B {}"), wrapper("message A {}"), 1))
}

// TestComparisonEnds checks rule G14. Each of the reader's 20 messages meets each of the writer's.
func TestComparisonEnds(t *testing.T) {
	var imports []schema.Import
	var head string
	for name := range strings.FieldsSeq(repeat(20, "p# ")) {
		imports = append(imports, importOf(name, proto3+"package "+name+"; message M {"+
			repeat(250, "bool f# = #;")+"}"))
		head += `import "` + name + `";`
	}
	reader := mustParse(t, proto3+head+repeat(20, "message A# {"+repeat(20, "p#.M f# = #;")+"}"), imports...)
	body := strings.ReplaceAll(repeat(20, "@.M f# = #;"), "@", "p#")
	writer := mustParse(t, proto3+head+repeat(20, "message A# {"+body+"}"), imports...)
	wantReasons(t, reader, reader, 0)
	testkit.Golden(t, "reason", wantReasons(t, reader, writer, 1))
}

func TestLimitsReasons(t *testing.T) {
	got := mustParse(t, "message B {}").Reads(mustParse(t, repeat(150, "message A# {}")), false)
	if len(got) != maxReasons {
		t.Errorf("got %d reasons", len(got))
	}
}
