package protobuf

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"chronik/internal/base/testkit"
	"chronik/internal/schema"
)

const proto3 = `syntax = "proto3"; `

// examples are the files in testdata. For each, NAME.base64 is the descriptor that protoc has made.
var examples = []string{"order", "legacy", "edition"}

func testFile(tb testing.TB, name string) string {
	tb.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		tb.Fatal(err)
	}
	return string(text)
}

func importOf(name, text string, imports ...schema.Import) schema.Import {
	return schema.Import{Name: name, Source: &schema.Source{Format: schema.Protobuf, Text: text, Imports: imports}}
}

func moneyImport(tb testing.TB) schema.Import {
	return importOf("money.proto", testFile(tb, "money.proto"))
}

func mustParse(tb testing.TB, text string, imports ...schema.Import) *parsedSchema {
	tb.Helper()
	s, err := Parse(&schema.Source{Format: schema.Protobuf, Text: text, Imports: imports})
	if err != nil {
		tb.Fatalf("%v\n%.2000s", err, text)
	}
	return s.(*parsedSchema)
}

// wantRefusal compares the error of Parse with the golden file.
func wantRefusal(t *testing.T, name, text string, imports ...schema.Import) {
	t.Helper()
	_, err := Parse(&schema.Source{Format: schema.Protobuf, Text: text, Imports: imports})
	if err == nil {
		t.Errorf("%s: got no error for\n%.200s", name, text)
		return
	}
	testkit.GoldenStep(t, name, err.Error())
}

func encode(tb testing.TB, file *descriptorpb.FileDescriptorProto) string {
	tb.Helper()
	binary, err := proto.Marshal(file)
	if err != nil {
		tb.Fatal(err)
	}
	return base64.StdEncoding.EncodeToString(binary)
}

// meaning returns the descriptor of a schema without the orders and empty options that the text may change.
func meaning(tb testing.TB, s *parsedSchema, types *parsedSchema) *descriptorpb.FileDescriptorProto {
	tb.Helper()
	binary, err := base64.StdEncoding.DecodeString(s.Serialized())
	if err != nil {
		tb.Fatal(err)
	}
	file := new(descriptorpb.FileDescriptorProto)
	if err := (proto.UnmarshalOptions{AllowPartial: true, Resolver: types.types}).Unmarshal(binary, file); err != nil {
		tb.Fatal(err)
	}
	for i, name := range file.Dependency {
		file.Dependency[i] = importKind(file, i) + name
	}
	slices.Sort(file.Dependency)
	file.PublicDependency, file.WeakDependency = nil, nil
	byName := func(a, b *descriptorpb.FieldDescriptorProto) int { return strings.Compare(a.GetName(), b.GetName()) }
	slices.SortFunc(file.Extension, byName)
	for queue := slices.Clone(file.MessageType); len(queue) > 0; queue = append(queue[1:], queue[0].NestedType...) {
		slices.SortFunc(queue[0].Field, byName)
		slices.SortFunc(queue[0].Extension, byName)
		for i, nested := range queue[0].NestedType {
			if nested.GetOptions().GetMapEntry() { // Reads compares its types
				queue[0].NestedType[i] = new(descriptorpb.DescriptorProto)
			}
		}
	}
	for _, service := range file.Service {
		for _, method := range service.Method {
			if proto.Size(method.Options) == 0 {
				method.Options = nil
			}
		}
	}
	return file
}

// positions returns the messages with their indexes.
func positions(messages []*descriptorpb.DescriptorProto) string {
	var names []string
	for _, m := range messages {
		if m.GetOptions().GetMapEntry() {
			names = append(names, "map")
		} else {
			names = append(names, m.GetName()+positions(m.NestedType))
		}
	}
	return "(" + strings.Join(names, " ") + ")"
}

// checkForms checks that all three forms of a schema are that schema again.
func checkForms(t *testing.T, s *parsedSchema, imports ...schema.Import) {
	t.Helper()
	again := mustParse(t, s.Text(), imports...)
	if again.Text() != s.Text() {
		t.Errorf("the text\n%s\nbecomes\n%s", s.Text(), again.Text())
	}
	if got, want := meaning(t, again, s), meaning(t, s, s); !proto.Equal(got, want) {
		t.Errorf("the text has the descriptor\n%v\nwant\n%v", got, want)
	}
	for _, form := range []string{s.Text(), s.Normalized(), s.Serialized()} {
		other := mustParse(t, form, imports...)
		if other.Normalized() != s.Normalized() {
			t.Errorf("the normalized text\n%s\nbecomes\n%s", s.Normalized(), other.Normalized())
		}
		if got, want := positions(other.proto.MessageType), positions(s.proto.MessageType); got != want {
			t.Errorf("the messages %s move to %s in\n%s", want, got, form)
		}
		if reasons := slices.Concat(s.Reads(other, false), other.Reads(s, false)); len(reasons) > 0 {
			t.Errorf("the schema does not read itself: %q", reasons)
		}
	}
}

// TestTexts compares with NAME.text and NAME.normalized. CHRONIK_TEST_UPDATE=1 writes them.
func TestTexts(t *testing.T) {
	for _, name := range examples {
		s := mustParse(t, testFile(t, name+".proto"), moneyImport(t))
		for file, got := range map[string]string{name + ".text": s.Text(), name + ".normalized": s.Normalized()} {
			if os.Getenv("CHRONIK_TEST_UPDATE") != "" {
				if err := os.WriteFile(filepath.Join("testdata", file), []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			if got != testFile(t, file) {
				t.Errorf("%s differs from\n%s", file, got)
			}
		}
		checkForms(t, s, moneyImport(t))
	}
}

func TestDescriptorOfProtocHasTheSameText(t *testing.T) {
	money := importOf("money.proto", testFile(t, "money.base64"))
	for _, name := range examples {
		if got := mustParse(t, testFile(t, name+".base64"), money).Text(); got != testFile(t, name+".text") {
			t.Errorf("%s has the text\n%s", name, got)
		}
	}
}

func TestSpellingsHaveOneText(t *testing.T) {
	const head = proto3 + "package p; "
	for name, texts := range map[string][]string{
		"Windows": {head + "message A {}", "\ufeff" + head + "\r\n// a comment\r\nmessage A {\r\n};\r\n"},
		"JSON":    {head + "message A { int32 a_b = 1; }", head + `message A { int32 a_b = 1 [json_name="aB"]; }`},
		"map of Java": {
			head + "message A { map<string, A> my_map = 1; }",
			head + `message A { repeated .p.A.MyMapEntry my_map = 1;
				message MyMapEntry { option map_entry = true; string key = 1; .p.A value = 2; } }`,
			head + `message A { repeated myMapEntry my_map = 1;
				message myMapEntry { option map_entry = true; string key = 1; A value = 2; } }`,
		},
		"option of Flink": {
			`package io.confluent.x; import "confluent/meta.proto";
				message A { optional int32 a = 1 [(.confluent.field_meta).doc = "d"]; }`,
			`package io.confluent.x; message A { optional int32 a = 1 [(confluent.field_meta) = { doc: "d" }]; }`,
		},
	} {
		want := mustParse(t, texts[0])
		checkForms(t, want)
		for _, text := range texts[1:] {
			if got := mustParse(t, text).Text(); got != want.Text() {
				t.Errorf("%s: got\n%s\nwant\n%s", name, got, want.Text())
			}
		}
	}
}

func TestNormalizedHasOneOrder(t *testing.T) {
	a := mustParse(t, `import "google/type/date.proto"; import "google/type/money.proto";
		message A { optional int32 a = 1; map<int32, A> m = 2; map<bool, A> n = 3; reserved 8, 9; reserved "x", "y";
			oneof o { E b = 4; E c = 5; } oneof p { E d = 6; } } enum E { X = 5; Y = 1; Z = 2; }`)
	b := mustParse(t, `import "google/type/money.proto"; import "google/type/date.proto";
		enum E { X = 5; Z = 2; Y = 1; } message A { reserved 9, 8; reserved "y", "x"; oneof p { E d = 6; }
			oneof o { E c = 5; E b = 4; } map<bool, A> n = 3; map<int32, A> m = 2; optional int32 a = 1; }`)
	if a.Text() == b.Text() || a.Normalized() != b.Normalized() {
		t.Errorf("want two texts and one normalized text:\n%s\n%s", a.Normalized(), b.Normalized())
	}
}

func TestMessagesKeepTheirPositions(t *testing.T) {
	const text = proto3 + `message A { message B {} map<int32, B> late = 9; message C {} map<int32, B> early = 1;
		message D {} }`
	s := mustParse(t, text)
	if got := positions(s.proto.MessageType); got != "(A(B() map C() map D()))" {
		t.Errorf("the positions are %s", got)
	}
	checkForms(t, s)

	// The deserializer for Java finds C at the position 2 only if it sees the entry before C.
	sent := mustParse(t, s.Serialized())
	if !strings.Contains(sent.Text(), "message LateEntry {\n    option map_entry = true;") {
		t.Errorf("the entry is hidden in\n%s", sent.Text())
	}
	checkForms(t, sent)
}

func TestHiddenNamesGetADot(t *testing.T) {
	s := mustParse(t, proto3+`package x.google; import "google/protobuf/empty.proto";
		message A {} message string {} message map {}
		message B { message A {} .x.google.A outer = 1; A inner = 2; .google.protobuf.Empty empty = 3;
			.x.google.string keyword = 4; }`)
	for _, want := range []string{
		" .x.google.A outer", "  A inner", " .google.protobuf.Empty empty", " .x.google.string keyword",
	} {
		if !strings.Contains(s.Text(), want) {
			t.Errorf("%q is not in\n%s", want, s.Text())
		}
	}
	checkForms(t, s)
}

func TestBuiltinFiles(t *testing.T) {
	text := proto3
	for name := range builtins {
		text += `import "` + name + `";`
	}
	text += `message A { google.type.Interval a = 1; confluent.type.Decimal b = 2; google.protobuf.Struct c = 3
		[(confluent.field_meta).doc = "d"]; }`
	var wg sync.WaitGroup
	for range 4 { // all schemas share these files
		wg.Go(func() {
			if _, err := Parse(&schema.Source{Format: schema.Protobuf, Text: text}); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
}

func TestImports(t *testing.T) {
	inner := importOf("inner.proto", proto3+"message Inner {}")
	outer := importOf("outer.proto", proto3+`import public "inner.proto";`, inner)
	newer := importOf("inner.proto", proto3+"message Inner {} message Newer {}")
	mustParse(t, proto3+`import "outer.proto"; message A { Inner a = 1; }`, outer)
	mustParse(t, proto3+`import "inner.proto"; message A { Inner a = 1; }`, outer)
	mustParse(t, proto3+`import "outer.proto"; message A { Newer a = 1; }`, outer, outer, newer)
	mustParse(t, proto3+`import "google/protobuf/empty.proto"; message A { google.protobuf.Empty a = 1; }`,
		importOf("google/protobuf/empty.proto", "a copy that is not read"))
	mustParse(t, proto3+`import "google/type/date.proto"; message A { google.type.Newer a = 1; }`,
		importOf("google/type/date.proto", "package google.type; message Newer {}"))

	wantRefusal(t, "malformed import", `import "a";`,
		importOf("a", `import "b";`, importOf("b", "message {")))
	wantRefusal(t, "Avro import", `import "a";`,
		schema.Import{Name: "a", Source: &schema.Source{Format: schema.Avro, Text: `"int"`}})
	wantRefusal(t, "cycle", `import "a";`, importOf("a", `import "a";`))
	wantRefusal(t, "two names", `import "inner.proto"; import "b";`, inner,
		schema.Import{Name: "b", Source: inner.Source})
}

// TestReadsNoFiles checks rule G13.
func TestReadsNoFiles(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	if err := os.WriteFile("local.proto", []byte("message Local {}"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"local.proto", filepath.ToSlash(filepath.Join(dir, "local.proto"))} {
		wantRefusal(t, "text", `import "`+name+`";`)
		wantRefusal(t, "descriptor", encode(t, &descriptorpb.FileDescriptorProto{Dependency: []string{name}}))
	}
}

func TestErrorsNameTheCause(t *testing.T) {
	changed := func(change func(*descriptorpb.FileDescriptorProto)) string {
		file := proto.CloneOf(mustParse(t, "message A { optional group G = 1 {} optional group H = 2 {} }").proto)
		change(file)
		return encode(t, file)
	}
	long := strings.Repeat("/* ä */ ", 500) + "message A { B b = 1; }"
	for _, c := range []struct{ text, name string }{
		{" \n", "empty"},
		{proto3 + "\nmessage A {\n  B b = 1;\n}", "several lines"},
		{proto3 + "\n" + long, "long line"},
		{proto3 + "message A { int32 a = 1; int32 b = 1; }", "repeated tag"},
		{proto3 + "message A { int32 a = 1 [packed = true]; }", "packed scalar"},
		{proto3 + "option (mine) = 1;", "unknown option"},
		{`{"type":"string"}`, "JSON"},
		{`edition = "2024";`, "newer edition"},
		{proto3 + "message A { repeated E e = 1; message E { option map_entry = true; } }", "empty map entry"},
		{"message", "one word"},
		{"+AEB", "one unknown field"},
		{changed(func(f *descriptorpb.FileDescriptorProto) {
			f.MessageType[0].Name = new("A {} message B")
		}), "descriptor with syntax in a name"},
		{changed(func(f *descriptorpb.FileDescriptorProto) {
			f.Syntax, f.Edition = new("editions"), descriptorpb.Edition_EDITION_2024.Enum()
		}), "descriptor of a newer edition"},
		{changed(func(f *descriptorpb.FileDescriptorProto) {
			slices.Reverse(f.MessageType[0].NestedType)
		}), "descriptor with swapped groups"},
		{changed(func(f *descriptorpb.FileDescriptorProto) {
			f.Options = new(descriptorpb.FileOptions)
			f.Options.ProtoReflect().SetUnknown([]byte{0xc0, 0x3e, 1})
		}), "descriptor with an unknown option"},
	} {
		wantRefusal(t, c.name, c.text)
	}
}

func FuzzParseProto(f *testing.F) {
	testkit.AddCorpus(f)
	money := moneyImport(f)
	for _, name := range examples {
		f.Add([]byte(testFile(f, name+".proto")))
		binary, _ := schema.DecodeSerialized(testFile(f, name+".base64"))
		f.Add(binary)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		for _, text := range []string{string(b), base64.StdEncoding.EncodeToString(b)} {
			src := &schema.Source{Format: schema.Protobuf, Text: text, Imports: []schema.Import{money}}
			if s, err := Parse(src); err == nil {
				checkForms(t, s.(*parsedSchema), money)
			}
		}
	})
}

func BenchmarkParse(b *testing.B) {
	money := moneyImport(b)
	for _, c := range []struct{ name, text string }{
		{"20 fields", proto3 + "message A {" + repeat(20, "string field_# = #;\n") + "}"},
		{"imports and options", testFile(b, "order.text")},
		{"descriptor", testFile(b, "order.base64")},
		{"1000 fields", proto3 + repeat(50, "message A# {"+repeat(20, "string field_# = #;\n")+"}")},
	} {
		b.Run(c.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				mustParse(b, c.text, money)
			}
		})
	}
}
