package schema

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
)

const proto3 = `syntax = "proto3"; `

// protoExamples are the files in testdata/proto. For each, NAME.base64 is the descriptor that protoc has made.
var protoExamples = []string{"order", "legacy", "edition"}

func protoTestFile(tb testing.TB, name string) string {
	tb.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", "proto", name))
	if err != nil {
		tb.Fatal(err)
	}
	return string(text)
}

func protoImport(name, text string, imports ...Import) Import {
	return Import{name, &Source{Protobuf, text, imports}}
}

func protoMoney(tb testing.TB) Import {
	return protoImport("money.proto", protoTestFile(tb, "money.proto"))
}

func protoMust(tb testing.TB, text string, imports ...Import) *protoSchema {
	tb.Helper()
	s, err := Parse(&Source{Protobuf, text, imports})
	if err != nil {
		tb.Fatalf("%v\n%.2000s", err, text)
	}
	return s.(*protoSchema)
}

func protoRefused(t *testing.T, want, text string, imports ...Import) {
	t.Helper()
	if _, err := Parse(&Source{Protobuf, text, imports}); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %.300v, want %q for\n%.200s", err, want, text)
	}
}

func protoEncode(tb testing.TB, file *descriptorpb.FileDescriptorProto) string {
	tb.Helper()
	binary, err := proto.Marshal(file)
	if err != nil {
		tb.Fatal(err)
	}
	return base64.StdEncoding.EncodeToString(binary)
}

// protoMeaning returns the descriptor of a schema without the orders and empty options that the text may change.
func protoMeaning(tb testing.TB, s *protoSchema, types *protoSchema) *descriptorpb.FileDescriptorProto {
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
		file.Dependency[i] = protoImportKind(file, i) + name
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

// protoPositions returns the messages with their indexes.
func protoPositions(messages []*descriptorpb.DescriptorProto) string {
	var names []string
	for _, m := range messages {
		if m.GetOptions().GetMapEntry() {
			names = append(names, "map")
		} else {
			names = append(names, m.GetName()+protoPositions(m.NestedType))
		}
	}
	return "(" + strings.Join(names, " ") + ")"
}

// protoCheckForms checks that all three forms of a schema are that schema again.
func protoCheckForms(t *testing.T, s *protoSchema, imports ...Import) {
	t.Helper()
	again := protoMust(t, s.Text(), imports...)
	if again.Text() != s.Text() {
		t.Errorf("the text\n%s\nbecomes\n%s", s.Text(), again.Text())
	}
	if got, want := protoMeaning(t, again, s), protoMeaning(t, s, s); !proto.Equal(got, want) {
		t.Errorf("the text has the descriptor\n%v\nwant\n%v", got, want)
	}
	for _, form := range []string{s.Text(), s.Normalized(), s.Serialized()} {
		other := protoMust(t, form, imports...)
		if other.Normalized() != s.Normalized() {
			t.Errorf("the normalized text\n%s\nbecomes\n%s", s.Normalized(), other.Normalized())
		}
		if got, want := protoPositions(other.proto.MessageType), protoPositions(s.proto.MessageType); got != want {
			t.Errorf("the messages %s move to %s in\n%s", want, got, form)
		}
		if reasons := slices.Concat(s.Reads(other, false), other.Reads(s, false)); len(reasons) > 0 {
			t.Errorf("the schema does not read itself: %q", reasons)
		}
	}
}

// TestProtoTexts compares with NAME.text and NAME.normalized. CHRONIK_TEST_UPDATE=1 writes them.
func TestProtoTexts(t *testing.T) {
	for _, name := range protoExamples {
		s := protoMust(t, protoTestFile(t, name+".proto"), protoMoney(t))
		for file, got := range map[string]string{name + ".text": s.Text(), name + ".normalized": s.Normalized()} {
			if os.Getenv("CHRONIK_TEST_UPDATE") != "" {
				if err := os.WriteFile(filepath.Join("testdata", "proto", file), []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			if got != protoTestFile(t, file) {
				t.Errorf("%s differs from\n%s", file, got)
			}
		}
		protoCheckForms(t, s, protoMoney(t))
	}
}

func TestProtoDescriptorOfProtocHasTheSameText(t *testing.T) {
	money := protoImport("money.proto", protoTestFile(t, "money.base64"))
	for _, name := range protoExamples {
		if got := protoMust(t, protoTestFile(t, name+".base64"), money).Text(); got != protoTestFile(t, name+".text") {
			t.Errorf("%s has the text\n%s", name, got)
		}
	}
}

func TestProtoSpellingsHaveOneText(t *testing.T) {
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
		want := protoMust(t, texts[0])
		protoCheckForms(t, want)
		for _, text := range texts[1:] {
			if got := protoMust(t, text).Text(); got != want.Text() {
				t.Errorf("%s: got\n%s\nwant\n%s", name, got, want.Text())
			}
		}
	}
}

func TestProtoNormalizedHasOneOrder(t *testing.T) {
	a := protoMust(t, `import "google/type/date.proto"; import "google/type/money.proto";
		message A { optional int32 a = 1; map<int32, A> m = 2; map<bool, A> n = 3; reserved 8, 9; reserved "x", "y";
			oneof o { E b = 4; E c = 5; } oneof p { E d = 6; } } enum E { X = 5; Y = 1; Z = 2; }`)
	b := protoMust(t, `import "google/type/money.proto"; import "google/type/date.proto";
		enum E { X = 5; Z = 2; Y = 1; } message A { reserved 9, 8; reserved "y", "x"; oneof p { E d = 6; }
			oneof o { E c = 5; E b = 4; } map<bool, A> n = 3; map<int32, A> m = 2; optional int32 a = 1; }`)
	if a.Text() == b.Text() || a.Normalized() != b.Normalized() {
		t.Errorf("want two texts and one normalized text:\n%s\n%s", a.Normalized(), b.Normalized())
	}
}

func TestProtoMessagesKeepTheirPositions(t *testing.T) {
	const text = proto3 + `message A { message B {} map<int32, B> late = 9; message C {} map<int32, B> early = 1;
		message D {} }`
	s := protoMust(t, text)
	if got := protoPositions(s.proto.MessageType); got != "(A(B() map C() map D()))" {
		t.Errorf("the positions are %s", got)
	}
	protoCheckForms(t, s)

	// The deserializer for Java finds C at the position 2 only if it sees the entry before C.
	sent := protoMust(t, s.Serialized())
	if !strings.Contains(sent.Text(), "message LateEntry {\n    option map_entry = true;") {
		t.Errorf("the entry is hidden in\n%s", sent.Text())
	}
	protoCheckForms(t, sent)
}

func TestProtoHiddenNamesGetADot(t *testing.T) {
	s := protoMust(t, proto3+`package x.google; import "google/protobuf/empty.proto";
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
	protoCheckForms(t, s)
}

func TestProtoBuiltinFiles(t *testing.T) {
	text := proto3
	for name := range protoBuiltins {
		text += `import "` + name + `";`
	}
	text += `message A { google.type.Interval a = 1; confluent.type.Decimal b = 2; google.protobuf.Struct c = 3
		[(confluent.field_meta).doc = "d"]; }`
	var wg sync.WaitGroup
	for range 4 { // all schemas share these files
		wg.Go(func() {
			if _, err := Parse(&Source{Format: Protobuf, Text: text}); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
}

func TestProtoImports(t *testing.T) {
	inner := protoImport("inner.proto", proto3+"message Inner {}")
	outer := protoImport("outer.proto", proto3+`import public "inner.proto";`, inner)
	newer := protoImport("inner.proto", proto3+"message Inner {} message Newer {}")
	protoMust(t, proto3+`import "outer.proto"; message A { Inner a = 1; }`, outer)
	protoMust(t, proto3+`import "inner.proto"; message A { Inner a = 1; }`, outer)
	protoMust(t, proto3+`import "outer.proto"; message A { Newer a = 1; }`, outer, outer, newer)
	protoMust(t, proto3+`import "google/protobuf/empty.proto"; message A { google.protobuf.Empty a = 1; }`,
		protoImport("google/protobuf/empty.proto", "a copy that is not read"))
	protoMust(t, proto3+`import "google/type/date.proto"; message A { google.type.Newer a = 1; }`,
		protoImport("google/type/date.proto", "package google.type; message Newer {}"))

	protoRefused(t, `import "b": line 1, column 9: syntax error`, `import "a";`,
		protoImport("a", `import "b";`, protoImport("b", "message {")))
	protoRefused(t, `import "a": the reference has the type AVRO`, `import "a";`,
		Import{"a", &Source{Format: Avro, Text: `"int"`}})
	protoRefused(t, `import "a": the file is part of a cycle`, `import "a";`, protoImport("a", `import "a";`))
	protoRefused(t, `already imported as "inner.proto"`, `import "inner.proto"; import "b";`, inner,
		Import{"b", inner.Source})
}

// TestProtoReadsNoFiles checks rule G13.
func TestProtoReadsNoFiles(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	if err := os.WriteFile("local.proto", []byte("message Local {}"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"local.proto", filepath.ToSlash(filepath.Join(dir, "local.proto"))} {
		const want = "the schema has no reference with this name"
		protoRefused(t, want, `import "`+name+`";`)
		protoRefused(t, want, protoEncode(t, &descriptorpb.FileDescriptorProto{Dependency: []string{name}}))
	}
}

func TestProtoErrorsNameTheCause(t *testing.T) {
	changed := func(change func(*descriptorpb.FileDescriptorProto)) string {
		file := proto.CloneOf(protoMust(t, "message A { optional group G = 1 {} optional group H = 2 {} }").proto)
		change(file)
		return protoEncode(t, file)
	}
	long := strings.Repeat("/* ä */ ", 500) + "message A { B b = 1; }"
	for _, c := range []struct{ text, want string }{
		{" \n", "the schema is empty"},
		{proto3 + "\nmessage A {\n  B b = 1;\n}", "line 3, column 3: field A.b: unknown type B"},
		{proto3 + "\n" + long, "line 2, column 4013: field A.b: unknown type B"},
		{proto3 + "message A { int32 a = 1; int32 b = 1; }", "both have the same tag 1"},
		{proto3 + "message A { int32 a = 1 [packed = true]; }", "field A.a: only a repeated field can be packed"},
		{proto3 + "option (mine) = 1;", "unknown extension mine"},
		{`{"type":"string"}`, "line 1, column 1: syntax error"},
		{`edition = "2024";`, `edition value "2024" not recognized`},
		{proto3 + "message A { repeated E e = 1; message E { option map_entry = true; } }", "is an invalid map"},
		{"message", "neither a .proto file nor a FileDescriptorProto"},
		{"+AEB", "neither a .proto file nor a FileDescriptorProto"}, // one unknown field
		{changed(func(f *descriptorpb.FileDescriptorProto) {
			f.MessageType[0].Name = new("A {} message B")
		}), "invalid nested name"},
		{changed(func(f *descriptorpb.FileDescriptorProto) {
			f.Syntax, f.Edition = new("editions"), descriptorpb.Edition_EDITION_2024.Enum()
		}), "only 2023 is supported"},
		{changed(func(f *descriptorpb.FileDescriptorProto) {
			slices.Reverse(f.MessageType[0].NestedType)
		}), "no .proto file has the group A."},
		{changed(func(f *descriptorpb.FileDescriptorProto) {
			f.Options = new(descriptorpb.FileOptions)
			f.Options.ProtoReflect().SetUnknown([]byte{0xc0, 0x3e, 1})
		}), "field 1000 of google.protobuf.FileOptions, which neither the schema nor its imports declare"},
	} {
		protoRefused(t, c.want, c.text)
	}
}

func FuzzParseProto(f *testing.F) {
	testkit.AddCorpus(f)
	money := protoMoney(f)
	for _, name := range protoExamples {
		f.Add([]byte(protoTestFile(f, name+".proto")))
		binary, _ := protoBinary(protoTestFile(f, name+".base64"))
		f.Add(binary)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		for _, text := range []string{string(b), base64.StdEncoding.EncodeToString(b)} {
			if s, err := Parse(&Source{Protobuf, text, []Import{money}}); err == nil {
				protoCheckForms(t, s.(*protoSchema), money)
			}
		}
	})
}

func BenchmarkParseProto(b *testing.B) {
	money := protoMoney(b)
	for _, c := range []struct{ name, text string }{
		{"20 fields", proto3 + "message A {" + protoRepeat(20, "string field_# = #;\n") + "}"},
		{"imports and options", protoTestFile(b, "order.text")},
		{"descriptor", protoTestFile(b, "order.base64")},
		{"1000 fields", proto3 + protoRepeat(50, "message A# {"+protoRepeat(20, "string field_# = #;\n")+"}")},
	} {
		b.Run(c.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				protoMust(b, c.text, money)
			}
		})
	}
}
