// Package protobuf implements schema.Schema for Protobuf.
//
// Protobuf has two forms: the text of a .proto file, and base64 of its FileDescriptorProto. Both become the same
// descriptors (load.go), from which the canonical text is printed (text.go). So the text does not depend on
// comments, on the spelling of type names or on the order of options.
//
// A record names its message by positions: the second message in the first one is [0, 1]. Therefore no message ever
// changes its position, not even the hidden one that holds the entries of a map.
package protobuf

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"chronik/internal/schema"
)

// rootName is the name of the file in Serialized, as in Confluent's registry.
const rootName = "default"

type parsedSchema struct {
	*loadedFile
	files    *protoregistry.Files // the file and all of its imports
	types    *dynamicpb.Types
	packages map[protoreflect.FullName]bool // the packages of files, and their parents
	text     string
}

// Parse parses a schema with its imports.
func Parse(src *schema.Source) (_ schema.Schema, err error) {
	defer recoverError(&err)
	if strings.TrimSpace(src.Text) == "" {
		return nil, errors.New("the schema is empty")
	}
	l := newLoader(src)
	text := src.Text
	if binary, ok := schema.DecodeSerialized(text); ok {
		// The parser of texts checks more rules than a descriptor has to pass, and clients must be able to parse the
		// text. So the descriptor is only used to print it.
		file, err := l.describe(rootName, binary)
		if err != nil {
			return nil, err
		}
		s, err := l.schema(file)
		if err != nil {
			return nil, err
		}
		text = s.text
	}
	file, err := l.compile(rootName, text)
	if err != nil {
		return nil, err
	}
	s, err := l.schema(file)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// schema prints the canonical text of a file whose imports are loaded.
func (l *loader) schema(root *loadedFile) (*parsedSchema, error) {
	s := &parsedSchema{loadedFile: root, files: new(protoregistry.Files), packages: map[protoreflect.FullName]bool{}}
	s.types = dynamicpb.NewTypes(s.files)
	for _, file := range append(l.order, root) {
		if err := s.files.RegisterFile(file.desc); err != nil {
			return nil, plainError(err)
		}
		for name := file.desc.Package(); name != ""; name = name.Parent() {
			s.packages[name] = true
		}
	}
	p := printer{parsedSchema: s}
	p.file()
	if p.err != nil {
		return nil, p.err
	}
	s.text = p.out.String()

	// The registry stores the canonical text and parses it again, so it has to keep the limits, too.
	_, uses, err := scan(s.text)
	if err != nil {
		return nil, fmt.Errorf("in the canonical text, %w", err)
	}
	_, err = l.afford(root.proto, uses)
	return s, err
}

func (s *parsedSchema) Text() string { return s.text }

func (s *parsedSchema) Normalized() string {
	p := printer{parsedSchema: s, normalize: true}
	p.file()
	return p.out.String()
}

func (s *parsedSchema) WithoutExtensions() string {
	p := printer{parsedSchema: s, noExtensions: true}
	p.file()
	return p.out.String()
}

func (s *parsedSchema) WithMaps() string {
	if !s.entries {
		return s.text
	}
	p := printer{parsedSchema: s, noEntries: true}
	p.file()
	if p.err != nil { // no .proto file has the entries at these positions
		return s.text
	}
	return p.out.String()
}

func (s *parsedSchema) Serialized() string {
	// Parse has already marshaled the options, and no other part of a descriptor can fail.
	binary, _ := proto.MarshalOptions{Deterministic: true, AllowPartial: true}.Marshal(s.proto)
	return base64.StdEncoding.EncodeToString(binary)
}

// recordFile returns the file whose messages are in records. A file without types that only has one public import
// stands for that import, as in the serializer for Java.
func (s *parsedSchema) recordFile() protoreflect.FileDescriptor {
	imports := s.desc.Imports()
	if s.desc.Messages().Len()+s.desc.Enums().Len() == 0 && imports.Len() == 1 && imports.Get(0).IsPublic {
		return imports.Get(0).FileDescriptor
	}
	return s.desc
}

// recoverError turns a panic of the libraries into an error, so that no schema and no value stops a node.
func recoverError(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("the Protobuf library cannot handle this input: %v", cause)
	}
}

// plainError removes the prefix from an error of the Protobuf runtime. Its space differs between builds.
func plainError(err error) error {
	return errors.New(strings.NewReplacer("proto: ", "", "proto:\u00a0", "").Replace(err.Error()))
}

// elementsOf returns the elements of one of the lists of protoreflect.
func elementsOf[T any](list interface {
	Len() int
	Get(int) T
},
) []T {
	all := make([]T, list.Len())
	for i := range all {
		all[i] = list.Get(i)
	}
	return all
}
