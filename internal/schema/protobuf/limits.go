package protobuf

// The compiler is made for trusted files. These limits keep its stack, memory and time small for any input (rule G14).

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/reporter"
	protowalk "github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

const (
	// maxNesting is below MaxDepth, because protoc accepts only 31 levels of messages and 100 in an option.
	maxNesting = 100
	// maxName limits a word and the full name of a type, which is copied for each of its members.
	maxName = 512
	// maxText limits the canonical text, which indentation and full names make longer than its source.
	maxText = 16 << 20
	// maxCopies limits the bytes of options that are copied for lists of extension ranges.
	maxCopies = 64 << 10
	// longLine is the length from which a line is broken. The compiler reads a line anew for each position in it.
	longLine = 1024

	// The compiler searches lists from their beginning. A step is the time to compare two names of files, about 5 ns.
	maxSteps     = 1e9 // of a schema with its imports
	fileSteps    = 20  // to look for a name in one file
	memberSteps  = 5   // to look at one member of a message or enum
	bytesPerName = 10  // a descriptor has at least so many bytes for each name that it refers to
)

// searchCounts has upper bounds for the searches that a file causes.
type searchCounts struct {
	names   int // of types and extensions, which are searched in the imports
	members int // searches through the members of a message or enum
}

// scan checks the nesting and the words of a text before the compiler gets it. It returns the text with long lines
// broken.
func scan(text string) (broken string, uses searchCounts, err error) {
	var out strings.Builder
	var copied, lineStart, depth, dots, word int
	for i := 0; i < len(text); i++ {
		c := text[i]
		switch c {
		case '"', '\'', '/':
			end := skip(text, i)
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
			if word > maxName {
				return "", uses, errorAt(text, i, fmt.Errorf("a word has more than %d characters", maxName))
			}
			continue
		}
		word = 0
		if c == '{' || c == '<' || c == '[' {
			depth++
		}
		if max(depth, dots) > maxNesting { // each dot in the name of an option is a level, too
			return "", uses, errorAt(text, i, fmt.Errorf("the schema has more than %d levels", maxNesting))
		}
		if i-lineStart > longLine && c != '.' { // a dot can be part of a number
			out.WriteString(text[copied:i+1] + "\n")
			copied, lineStart = i+1, i
		}
	}
	if copied > 0 {
		text = out.String() + text[copied:]
	}
	return text, uses, nil
}

// errorAt adds the line and column of an offset to an error.
func errorAt(text string, offset int, err error) error {
	before := text[:offset]
	column := 1 + utf8.RuneCountInString(before[strings.LastIndexByte(before, '\n')+1:])
	return fmt.Errorf("line %d, column %d: %w", 1+strings.Count(before, "\n"), column, err)
}

// withPosition returns an error of the compiler with its position in the text as it was before scan broke lines.
func withPosition(text, broken string, err error) error {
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
	return errorAt(text, offset, placed.Unwrap())
}

// skip returns the index of the last byte of the string or comment that begins at start.
func skip(text string, start int) int {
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

// checkRanges limits "extensions 1, 2, 3 [options]", where each range gets its own copy of the options.
func checkRanges(tree *ast.FileNode, text string) error {
	if !strings.Contains(text, "extensions") {
		return nil
	}
	copies := 0
	return ast.Walk(tree, &ast.SimpleVisitor{DoVisitExtensionRangeNode: func(n *ast.ExtensionRangeNode) error {
		if n.Options != nil {
			copies += (len(n.Ranges) - 1) * len(tree.NodeInfo(n.Options).RawText())
		}
		if copies > maxCopies {
			return reporter.Errorf(tree.NodeInfo(n), "too many extension ranges share their options")
		}
		return nil
	}})
}

// checkWords limits the names in a descriptor, as scan does in a text.
func checkWords(file *descriptorpb.FileDescriptorProto) error {
	return protowalk.DescriptorProtos(file, func(name protoreflect.FullName, _ proto.Message) error {
		if len(name.Name()) > maxName || len(name) > 3*maxName+2 { // a package, a service and a method
			return fmt.Errorf("a word has more than %d characters", maxName)
		}
		return nil
	})
}

// measure limits the full names of the types in a scope whose own name has this length, and notes the widest type.
func (l *loader) measure(scope int, messages []*descriptorpb.DescriptorProto,
	enums []*descriptorpb.EnumDescriptorProto,
) error {
	longest := scope
	for _, e := range enums {
		longest = max(longest, scope+1+len(e.GetName()))
		l.widest = max(l.widest, len(e.Value))
	}
	if longest > maxName {
		return fmt.Errorf("the full name of a type has more than %d characters", maxName)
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
func (l *loader) search(file *descriptorpb.FileDescriptorProto, onlyPublic bool) float64 {
	steps := float64(fileSteps + len(file.Dependency))
	for i, name := range file.Dependency {
		if !onlyPublic || importKind(file, i) == "public " {
			steps += float64(i) + l.searches[name]
		}
	}
	return steps
}

// afford returns the steps to link a file. It fails if too few steps are left.
func (l *loader) afford(file *descriptorpb.FileDescriptorProto, uses searchCounts) (float64, error) {
	scopes := strings.Count(file.GetPackage(), ".") + 2
	imports := float64(uses.names+1) * float64(scopes) * l.search(file, false)
	members := float64(uses.members) * float64(l.widest) * memberSteps
	switch {
	case l.steps+imports+members <= maxSteps:
		return imports + members, nil
	case imports > members:
		return 0, errors.New("the schema has too many imports for its size, or too many paths of public imports")
	}
	return 0, fmt.Errorf("a message or enum with %d members is too large for a schema of this size", l.widest)
}

// spend is afford for a file that is linked next. The steps of the root are not kept, because they are counted again
// for its canonical text.
func (l *loader) spend(file *descriptorpb.FileDescriptorProto, uses searchCounts) error {
	steps, err := l.afford(file, uses)
	if l.depth > 0 {
		l.steps += steps
	}
	return err
}
