package protobuf

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// keywords are the words that have another meaning where a type is expected.
var keywords = strings.Fields(`bool bytes double enum export extend extensions fixed32 fixed64 float group int32
	int64 local map message oneof option optional repeated required reserved sfixed32 sfixed64 sint32 sint64 stream
	string uint32 uint64`)

// typeName returns the name by which a scope refers to a message or enum.
func (p *printer) typeName(d protoreflect.Descriptor, scope protoreflect.FullName) string {
	name := "." + string(d.FullName())
	if p.normalize {
		return name
	}
	short := p.shortName(d, scope)
	if first, _, _ := strings.Cut(short, "."); slices.Contains(keywords, first) {
		return name
	}
	p.saved += len(name) - len(short)
	return short
}

// shortName returns a name as people write it: without the scope that it shares with its user, but with the whole name
// of another package.
func (p *printer) shortName(d protoreflect.Descriptor, scope protoreflect.FullName) string {
	var shared protoreflect.FullName
	if d.ParentFile().Package() == p.desc.Package() {
		shared = scope
		for shared != "" && !strings.HasPrefix(string(d.FullName()), string(shared)+".") {
			shared = shared.Parent()
		}
	}
	return p.nameFrom(shared, d, scope)
}

// nameFrom returns the name of d within outer, for use in scope. If something between the two scopes hides this name,
// the result is the full name with a leading dot.
func (p *printer) nameFrom(outer protoreflect.FullName, d protoreflect.Descriptor,
	scope protoreflect.FullName,
) string {
	name := strings.TrimPrefix(string(d.FullName()), string(outer)+".")
	first, _, _ := strings.Cut(name, ".")
	for ; scope != outer; scope = scope.Parent() {
		inner := scope.Append(protoreflect.Name(first))
		if _, err := p.files.FindDescriptorByName(inner); err == nil || p.packages[inner] {
			return "." + string(d.FullName())
		}
	}
	return name
}
