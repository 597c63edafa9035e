package schema

// The compiler is made for trusted files. These limits keep its stack, memory and time small for any input (rule G14).

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/reporter"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

const (
	// protoMaxNesting is below MaxDepth, because protoc accepts only 31 levels of messages and 100 in an option.
	protoMaxNesting = 100
	// protoMaxName limits a word and the full name of a type, which is copied for each of its members.
	protoMaxName = 512
	// protoMaxText limits the canonical text, which indentation and full names make longer than its source.
	protoMaxText = 16 << 20
	// protoMaxCopies limits the bytes of options that are copied for lists of extension ranges.
	protoMaxCopies = 64 << 10
	// protoLongLine is the length from which a line is broken. The compiler reads a line anew for each position in it.
	protoLongLine = 1024

	// The compiler searches lists from their beginning. A step is the time to compare two names of files, about 5 ns.
	protoMaxSteps     = 1e9 // of a schema with its imports
	protoFileSteps    = 20  // to look for a name in one file
	protoMemberSteps  = 5   // to look at one member of a message or enum
	protoBytesPerName = 10  // a descriptor has at least so many bytes for each name that it refers to
)

// protoUses has upper bounds for the searches that a file causes.
type protoUses struct {
	names   int // of types and extensions, which are searched in the imports
	members int // searches through the members of a message or enum
}

// protoScan checks the nesting and the words of a text before the compiler gets it. It returns the text with long lines
// broken.
func protoScan(text string) (broken string, uses protoUses, err error) {
	var out strings.Builder
	var copied, lineStart, depth, dots, word int
	for i := 0; i < len(text); i++ {
		c := text[i]
		switch c {
		case '"', '\'', '/':
			end := protoSkip(text, i)
			if at := strings.LastIndexByte(text[i:end+1], '\n'); at >= 0 {
				lineStart = i + at
			}
			i = end
		case '\n':
			lineStart = i
		case ' ', '\t', '\r':
		case '{', '<', ',', ':':
			uses.members++
			dots = 0
		case '[', '=':
			uses.names++
			uses.members++
			dots = 0
		case '(':
			uses.names++
		case '.':
			uses.members++
			dots++
		case '}', ']', '>':
			depth, dots = max(depth-1, 0), 0
		case ';':
			dots = 0
		default:
			word++
			if word > protoMaxName {
				return "", uses, protoAt(text, i, fmt.Errorf("a word has more than %d characters", protoMaxName))
			}
			continue
		}
		word = 0
		if c == '{' || c == '<' || c == '[' {
			depth++
		}
		if max(depth, dots) > protoMaxNesting { // each dot in the name of an option is a level, too
			return "", uses, protoAt(text, i, fmt.Errorf("the schema has more than %d levels", protoMaxNesting))
		}
		if i-lineStart > protoLongLine && c != '.' { // a dot can be part of a number
			out.WriteString(text[copied:i+1] + "\n")
			copied, lineStart = i+1, i
		}
	}
	if copied > 0 {
		text = out.String() + text[copied:]
	}
	return text, uses, nil
}

// protoAt adds the line and column of an offset to an error.
func protoAt(text string, offset int, err error) error {
	before := text[:offset]
	column := 1 + utf8.RuneCountInString(before[strings.LastIndexByte(before, '\n')+1:])
	return fmt.Errorf("line %d, column %d: %w", 1+strings.Count(before, "\n"), column, err)
}

// protoPlace returns an error of the compiler with its position in the text as it was before protoScan broke lines.
func protoPlace(text, broken string, err error) error {
	placed, ok := errors.AsType[reporter.ErrorWithPos](err)
	if !ok {
		return err
	}
	offset := 0
	for _, c := range []byte(broken[:min(placed.GetPosition().Offset, len(broken))]) {
		if offset < len(text) && c == text[offset] {
			offset++
		}
	}
	return protoAt(text, offset, placed.Unwrap())
}

// protoSkip returns the index of the last byte of the string or comment that begins at start.
func protoSkip(text string, start int) int {
	rest := text[start:]
	switch {
	case strings.HasPrefix(rest, "//"):
		comment, _, _ := strings.Cut(rest, "\n")
		return start + len(comment) - 1
	case strings.HasPrefix(rest, "/*"):
		comment, _, _ := strings.Cut(rest[2:], "*/")
		return min(start+len(comment)+3, len(text)-1)
	case rest[0] == '/':
		return start
	}
	for i := 1; i < len(rest); i++ {
		switch rest[i] {
		case '\\':
			i++
		case rest[0], '\n':
			return start + i
		}
	}
	return len(text) - 1
}

// protoCheckRanges limits "extensions 1, 2, 3 [options]", where each range gets its own copy of the options.
func protoCheckRanges(tree *ast.FileNode, text string) error {
	if !strings.Contains(text, "extensions") {
		return nil
	}
	copies := 0
	return ast.Walk(tree, &ast.SimpleVisitor{DoVisitExtensionRangeNode: func(n *ast.ExtensionRangeNode) error {
		if n.Options != nil {
			copies += (len(n.Ranges) - 1) * len(tree.NodeInfo(n.Options).RawText())
		}
		if copies > protoMaxCopies {
			return reporter.Errorf(tree.NodeInfo(n), "too many extension ranges share their options")
		}
		return nil
	}})
}

// protoCheckWords limits the names in a descriptor, as protoScan does in a text.
func protoCheckWords(file *descriptorpb.FileDescriptorProto) error {
	return walk.DescriptorProtos(file, func(name protoreflect.FullName, _ proto.Message) error {
		if len(name.Name()) > protoMaxName || len(name) > 3*protoMaxName+2 { // a package, a service and a method
			return fmt.Errorf("a word has more than %d characters", protoMaxName)
		}
		return nil
	})
}

// measure limits the full names of the types in a scope whose own name has this length, and notes the widest type.
func (l *protoLoader) measure(scope int, messages []*descriptorpb.DescriptorProto,
	enums []*descriptorpb.EnumDescriptorProto,
) error {
	longest := scope
	for _, e := range enums {
		longest = max(longest, scope+1+len(e.GetName()))
		l.widest = max(l.widest, len(e.Value))
	}
	if longest > protoMaxName {
		return fmt.Errorf("the full name of a type has more than %d characters", protoMaxName)
	}
	for _, m := range messages {
		members := len(m.Field) + len(m.ExtensionRange)
		for _, r := range m.ExtensionRange {
			members += len(r.GetOptions().GetUninterpretedOption()) + len(r.GetOptions().GetDeclaration())
		}
		l.widest = max(l.widest, members)
		if err := l.measure(scope+1+len(m.GetName()), m.NestedType, m.EnumType); err != nil {
			return err
		}
	}
	return nil
}

// search returns the steps in which the linker searches a file and its imports for one name. The linker follows every
// path of public imports, also to a file that it has seen, so 60 files can have 2³⁰ paths.
func (l *protoLoader) search(file *descriptorpb.FileDescriptorProto, onlyPublic bool) float64 {
	steps := float64(protoFileSteps + len(file.Dependency))
	for i, name := range file.Dependency {
		if !onlyPublic || protoImportKind(file, i) == "public " {
			steps += float64(i) + l.searches[name]
		}
	}
	return steps
}

// afford returns the steps to link a file. It fails if too few steps are left.
func (l *protoLoader) afford(file *descriptorpb.FileDescriptorProto, uses protoUses) (float64, error) {
	scopes := strings.Count(file.GetPackage(), ".") + 2
	imports := float64(uses.names+1) * float64(scopes) * l.search(file, false)
	members := float64(uses.members) * float64(l.widest) * protoMemberSteps
	switch {
	case l.steps+imports+members <= protoMaxSteps:
		return imports + members, nil
	case imports > members:
		return 0, errors.New("the schema has too many imports for its size, or too many paths of public imports")
	}
	return 0, fmt.Errorf("a message or enum with %d members is too large for a schema of this size", l.widest)
}

// spend is afford for a file that is linked next. The steps of the root are not kept, because they are counted again
// for its canonical text.
func (l *protoLoader) spend(file *descriptorpb.FileDescriptorProto, uses protoUses) error {
	steps, err := l.afford(file, uses)
	if l.depth > 0 {
		l.steps += steps
	}
	return err
}
