package protobuf

import (
	"slices"
	"strings"
	"testing"

	"chronik/internal/schema"
)

// wantReason checks that there is one reason and that it contains want, or none if want is empty.
func wantReason(t *testing.T, reader, writer *parsedSchema, want string) {
	t.Helper()
	got := reader.Reads(writer, false)
	if len(got) != min(len(want), 1) || !strings.Contains(strings.Join(got, ""), want) {
		t.Errorf("got the reasons %q, want %q for the reader\n%.500s\nand the writer\n%.500s", got, want, reader.Text(),
			writer.Text())
	}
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
	for _, group := range groups {
		for _, reader := range group {
			for name, writer := range schemas {
				want := "A.a: field 1 is "
				if slices.Contains(group, name) {
					want = ""
				}
				wantReason(t, schemas[reader], writer, want)
			}
		}
	}
}

func TestChangesOfAMessage(t *testing.T) {
	const a, b, c = "int32 a = 1; ", "int32 b = 2; ", "int32 c = 3; "
	const both = "A.o: the writer can set both fields 1 and 2"
	for _, x := range []struct{ syntax, writer, reader, want string }{
		{proto3, a, a + b, ""},
		{proto3, a + b, b, ""},
		{proto3, a, "int32 renamed = 1;", ""},
		{proto3, a, "string a = 2;", ""},
		{proto3, a, "repeated " + a, "A.a: field 1 is repeated int32 for the reader, and int32 for the writer"},
		{proto3, "map<int32, A> m = 1;", "map<int32, A> renamed = 1;", ""},
		{proto3, "map<int32, A> m = 1;", "", ""},
		{proto3, "enum E { X = 0; Y = 1; }", "enum E { X = 0; }", ""},
		{proto3, "enum E { X = 0; }", "", ""},
		{proto3, "message B {} message C {}", "message D {} message C {} message B {}", ""},
		{proto3, "message B { message C {} }", "message B {}", "A.B.C: the reader does not have this message"},
		{proto3, "message B { " + a + "}", "message B { float a = 1; }", "A.B.a: field 1 is float"},

		{proto3, a + b, "optional " + a + "optional " + b, ""},
		{proto3, "optional " + a + "optional " + b, a, ""},
		{proto3, "optional " + a, "optional int32 a = 2;", ""},
		{proto3, a, "oneof o { " + a + b + "}", ""},
		{proto3, "oneof o { " + a + b + "}", "oneof renamed { " + a + b + c + "}", ""},
		{proto3, "oneof o { " + a + b + "}", "", ""},
		{proto3, "oneof o { " + a + b + "}", b + "oneof o { " + a + "}", ""},
		{proto3, "oneof o { " + a + b + "}", "oneof o { " + a + "}", "A.b: the reader does not have field 2 of the"},
		{proto3, "oneof o { " + a + b + "}", "oneof p { " + a + "}", "A.b: the reader does not have field 2 of the"},
		{proto3, "oneof o { " + a + "}", "oneof o { " + c + "}", "A.a: the reader does not have field 1 of the"},
		{proto3, a + b, "oneof o { " + a + b + "}", both},
		{proto3, "optional " + a + "optional " + b, "oneof o { " + a + b + "}", both},
		{proto3, "oneof o { " + a + "}" + b, "oneof o { " + a + b + "}", both},
		{proto3, "oneof o { " + a + "} oneof p { " + b + "}", "oneof o { " + a + b + "}", both},

		{"", "", "required " + a, "A.a: the reader requires field 1"},
		{"", "optional " + a, "required " + a, "A.a: the reader requires field 1"},
		{"", "required " + a, "", "A.a: the reader does not have the required field 1"},
		{"", "required " + a, "optional " + a, ""},
		{"", "optional group G = 1 {}", "optional G g = 1; message G {}", "is message A.G for the reader, and group"},
		{`edition = "2023";`, a, "int32 a = 1 [features.field_presence = LEGACY_REQUIRED];", "the reader requires"},
	} {
		wantReason(t, mustParse(t, x.syntax+"message A { "+x.reader+" }"),
			mustParse(t, x.syntax+"message A { "+x.writer+" }"), x.want)
	}
}

func TestChangedPackage(t *testing.T) {
	const body = "message A { optional A a = 1; }"
	wantReason(t, mustParse(t, "package b;"+body), mustParse(t, "package a;"+body),
		`package: the reader has "b", and the writer has "a"`)
}

func TestComparesImportedTypes(t *testing.T) {
	with := func(pkg, inner string) *parsedSchema {
		return mustParse(t, proto3+`import "b"; message A { map<string, B> b = 1; }`,
			importOf("b", proto3+`import "c"; message B { B next = 1; `+pkg+`.C c = 2; }`,
				importOf("c", proto3+"package "+pkg+";"+inner)))
	}
	writer := with("v1", "message C { int32 n = 1; } message Unused {}")
	wantReason(t, with("v2", "message C { int64 n = 1; }"), writer, "")
	wantReason(t, with("v1", "message C { string n = 1; }"), writer, "v1.C.n: field 1 is string for the reader")

	wrapper := func(inner string) *parsedSchema { return mustParse(t, `import public "a";`, importOf("a", inner)) }
	wantReason(t, wrapper("message B {}"), wrapper("message A {}"), "A: the reader does not have this message")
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
	wantReason(t, reader, reader, "")
	wantReason(t, reader, writer, "the comparison has ended after 100000 pairs")
}

func TestLimitsReasons(t *testing.T) {
	got := mustParse(t, "message B {}").Reads(mustParse(t, repeat(150, "message A# {}")), false)
	if len(got) != maxReasons {
		t.Errorf("got %d reasons", len(got))
	}
}
