package protobuf

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	protowalk "github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"chronik/internal/schema"
)

// loadedFile is a checked file. It does not change after it is loaded.
type loadedFile struct {
	proto *descriptorpb.FileDescriptorProto
	// The linker needs its own descriptors of imports. Everything else uses those of the runtime, which find a field
	// without a search.
	linked linker.File
	desc   protoreflect.FileDescriptor
	// entries is true if the client has sent the entries of maps as messages.
	entries bool
}

// loader loads one schema with its imports. It calls the steps of the compiler itself, because
// protocompile.Compiler starts a goroutine for each file and has no place for the checks between the steps.
type loader struct {
	sources map[string]*schema.Source
	nameOf  map[*schema.Source]string // of the sources that are loaded
	loaded  map[string]*loadedFile    // nil while the imports of the file are loaded
	order   []*loadedFile
	files   protoregistry.Files
	symbols linker.Symbols
	depth   int

	searches map[string]float64 // for each import, the steps to search it and its public imports for one name
	widest   int                // the most members of one message or enum
	steps    float64            // to link the imports that are loaded
}

// importError is an error in an imported file.
type importError struct {
	name  string
	cause error
}

func (e *importError) Error() string { return fmt.Sprintf("import %q: %v", e.name, e.cause) }

// newLoader collects the imports of all levels, because all files share one set of names. If a name stands for
// several versions, the one that is nearest to root counts.
func newLoader(root *schema.Source) *loader {
	l := &loader{
		sources:  map[string]*schema.Source{},
		nameOf:   map[*schema.Source]string{},
		loaded:   map[string]*loadedFile{rootName: nil},
		searches: map[string]float64{},
	}
	seen := map[*schema.Source]bool{root: true}
	for queue := []*schema.Source{root}; len(queue) > 0; queue = queue[1:] {
		for _, imp := range queue[0].Imports {
			if l.sources[imp.Name] == nil {
				l.sources[imp.Name] = imp.Source
			}
			if !seen[imp.Source] { // rule G14
				seen[imp.Source] = true
				queue = append(queue, imp.Source)
			}
		}
	}
	return l
}

// load loads an import, unless it is loaded already.
func (l *loader) load(name string) error {
	if file, known := l.loaded[name]; file != nil { // rule G14
		return nil
	} else if known {
		return &importError{name, errors.New("the file is part of a cycle of imports")}
	}
	if l.depth >= schema.MaxDepth {
		return &importError{name, fmt.Errorf("the imports have more than %d levels", schema.MaxDepth)}
	}
	l.loaded[name] = nil
	l.depth++
	file, err := l.find(name)
	l.depth--
	if err == nil {
		err = l.add(name, file)
	}
	if _, named := errors.AsType[*importError](err); err != nil && !named {
		return &importError{name, err}
	}
	return err
}

// find returns an import from the references or from the built-in files, and from nowhere else (rule G13).
func (l *loader) find(name string) (*loadedFile, error) {
	src := l.sources[name]
	// Old clients register the files of the compiler, too. Their copies would define the same names a second time.
	if builtin := builtins[name]; builtin != nil && (src == nil || strings.HasPrefix(name, "google/protobuf/")) {
		file, err := builtin()
		if err != nil {
			return nil, err
		}
		return file, l.loadAll(file.proto.Dependency)
	}
	switch {
	case src == nil:
		return nil, errors.New("the schema has no reference with this name")
	case src.Format != schema.Protobuf:
		return nil, fmt.Errorf("the reference has the type %s, not %s", src.Format, schema.Protobuf)
	case l.nameOf[src] != "":
		return nil, fmt.Errorf("the same schema is already imported as %q", l.nameOf[src])
	}
	l.nameOf[src] = name
	binary, ok := schema.DecodeSerialized(src.Text)
	if !ok {
		return l.compile(name, src.Text)
	}
	file, err := l.describe(name, binary)
	if err != nil {
		return nil, err
	}
	names := len(binary) / bytesPerName
	if err := l.spend(file.proto, searchCounts{names, names}); err != nil {
		return nil, err
	}
	file.linked, err = linker.Link(parser.ResultWithoutAST(file.proto), l.imports(file.proto), &l.symbols,
		reporter.NewHandler(nil))
	return file, err
}

func (l *loader) loadAll(names []string) error {
	for _, name := range names {
		if err := l.load(name); err != nil {
			return err
		}
	}
	return nil
}

func (l *loader) add(name string, file *loadedFile) error {
	if err := l.files.RegisterFile(file.desc); err != nil {
		return plainError(err)
	}
	l.loaded[name] = file
	l.order = append(l.order, file)
	l.searches[name] = l.search(file.proto, true)
	return nil
}

func (l *loader) imports(file *descriptorpb.FileDescriptorProto) linker.Files {
	imports := make(linker.Files, len(file.Dependency))
	for i, name := range file.Dependency {
		imports[i] = l.loaded[name].linked
	}
	return imports
}

// compile loads a file from its text.
func (l *loader) compile(name, text string) (*loadedFile, error) {
	text = strings.TrimPrefix(text, "\ufeff")
	broken, uses, err := scan(text)
	if err != nil {
		return nil, err
	}
	parsed, entries, err := fromText(name, broken)
	if err != nil {
		return nil, withPosition(text, broken, err)
	}
	file := &loadedFile{proto: parsed.FileDescriptorProto(), entries: entries}
	if strings.Contains(text, "_meta") {
		importMeta(file.proto)
	}
	if err := l.prepare(file.proto); err != nil {
		return nil, err
	}
	if err := l.spend(file.proto, uses); err != nil {
		return nil, err
	}
	if file.linked, err = l.link(parsed); err != nil {
		return nil, withPosition(text, broken, err)
	}
	if entries {
		file.proto = proto.CloneOf(file.proto) // the linker keeps the old one
		nameEntries("."+file.proto.GetPackage(), file.proto.MessageType)
	}
	if file.desc, err = protodesc.NewFile(file.proto, &l.files); err != nil {
		return nil, plainError(err)
	}
	return file, nil
}

// fromText makes a descriptor that is not linked. Unlike the compiler, it accepts the option map_entry, with which
// the serializer for Java writes maps. entries reports whether the file has it.
func fromText(name, text string) (parsed parser.Result, entries bool, err error) {
	tree, err := parser.Parse(name, strings.NewReader(text), reporter.NewHandler(nil))
	if err != nil {
		return nil, false, err
	}
	if err := checkRanges(tree, text); err != nil {
		return nil, false, err
	}
	parsed, err = parser.ResultFromAST(tree, true, reporter.NewHandler(reporter.NewReporter(
		func(err reporter.ErrorWithPos) error {
			if strings.HasSuffix(err.Unwrap().Error(), "should not be set explicitly; use map type instead") {
				entries = true
				return nil
			}
			return err
		}, nil)))
	if errors.Is(err, reporter.ErrInvalidSource) { // there were only accepted errors
		err = nil
	}
	return parsed, entries, err
}

func (l *loader) link(parsed parser.Result) (linker.File, error) {
	handler := reporter.NewHandler(nil)
	linked, err := linker.Link(parsed, l.imports(parsed.FileDescriptorProto()), &l.symbols, handler)
	if err != nil {
		return nil, err
	}
	if _, err := options.InterpretOptions(linked, handler); err != nil {
		return nil, err
	}
	if err := protowalk.Descriptors(linked, checkPacked); err != nil {
		return nil, err
	}
	if err := linked.ValidateOptions(handler, &l.symbols); err != nil {
		return nil, err
	}
	linked.RemoveAST()
	return linked, nil
}

// checkPacked reports an error on which the compiler panics if the field has no label.
func checkPacked(d protoreflect.Descriptor) error {
	f, ok := d.(protoreflect.FieldDescriptor)
	if ok && f.Cardinality() != protoreflect.Repeated && f.Options().(*descriptorpb.FieldOptions).GetPacked() {
		return fmt.Errorf("field %s: only a repeated field can be packed", f.FullName())
	}
	return nil
}

// prepare checks the sizes in a file and loads its imports.
func (l *loader) prepare(file *descriptorpb.FileDescriptorProto) error {
	if err := l.measure(len(file.GetPackage()), file.MessageType, file.EnumType); err != nil {
		return err
	}
	return l.loadAll(file.Dependency)
}

// describe loads a file from its FileDescriptorProto. The result is not linked.
func (l *loader) describe(name string, binary []byte) (*loadedFile, error) {
	fd := new(descriptorpb.FileDescriptorProto)
	// The empty resolver leaves all custom options to the printer, which knows the imports.
	err := proto.UnmarshalOptions{RecursionLimit: maxNesting, Resolver: new(protoregistry.Types)}.
		Unmarshal(binary, fd)
	if err != nil {
		return nil, fmt.Errorf("the schema is neither a .proto file nor a FileDescriptorProto in base64 with at most "+
			"%d levels: %w", maxNesting, plainError(err))
	}
	if fd.Name == nil && len(fd.MessageType)+len(fd.EnumType)+len(fd.Dependency) == 0 {
		return nil, errors.New("the schema is neither a .proto file nor a FileDescriptorProto in base64")
	}
	if fd.GetSyntax() == "editions" && fd.GetEdition() != descriptorpb.Edition_EDITION_2023 {
		return nil, fmt.Errorf("the schema has the edition %v, but only 2023 is supported", fd.GetEdition())
	}
	fd.Name, fd.SourceCodeInfo = &name, nil
	if err := checkWords(fd); err != nil {
		return nil, err
	}
	if err := l.prepare(fd); err != nil {
		return nil, err
	}
	if _, err := l.afford(fd, searchCounts{}); err != nil {
		return nil, err
	}
	nameEntries("."+fd.GetPackage(), fd.MessageType)
	desc, err := protodesc.NewFile(fd, &l.files)
	if err != nil {
		return nil, plainError(err)
	}
	return &loadedFile{proto: fd, desc: desc, entries: true}, nil
}

// nameEntries gives the entries of maps the names that the compiler would give them. The library for Java makes
// other names, which the runtimes of other languages refuse.
func nameEntries(scope string, messages []*descriptorpb.DescriptorProto) {
	for _, m := range messages {
		name := strings.TrimSuffix(scope, ".") + "." + m.GetName()
		nameEntries(name, m.NestedType)
		entries := map[string]*descriptorpb.DescriptorProto{}
		for _, nested := range m.NestedType {
			if nested.GetOptions().GetMapEntry() {
				entries[nested.GetName()] = nested
			}
		}
		for _, f := range m.Field {
			if entry := entries[strings.TrimPrefix(f.GetTypeName(), name+".")]; entry != nil {
				entry.Name = new(camelCase("_"+f.GetName()) + "Entry")
				f.TypeName = new(name + "." + entry.GetName())
			}
		}
	}
}

// camelCase returns the name that a field has in JSON by default.
func camelCase(name string) string {
	words := strings.Split(name, "_")
	for i, word := range words {
		if i > 0 && word != "" {
			words[i] = strings.ToUpper(word[:1]) + word[1:]
		}
	}
	return strings.Join(words, "")
}

// importKind returns "public ", "weak " or nothing for the import with this index.
func importKind(file *descriptorpb.FileDescriptorProto, index int) string {
	switch {
	case slices.Contains(file.PublicDependency, int32(index)):
		return "public "
	case slices.Contains(file.WeakDependency, int32(index)):
		return "weak "
	}
	return ""
}
