package schema

// The compiler is made for trusted files. These limits keep its stack, memory and time small for any input (rule G14).

import (
	"errors"
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile/ast"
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
	protoLongLine = 4096

	protoMaxSteps     = 1e9 // of all searches for names in imports; a step compares two file names
	protoVisitSteps   = 20  // to look into one file
	protoBytesPerName = 10  // a descriptor has at least so many bytes for each name that it refers to
)

// protoScan checks the nesting and the words of a text before the compiler gets it. It returns the text with long lines
// broken, and an upper bound for the number of names that the text refers to.
func protoScan(text string) (broken string, names int, err error) {
	var out strings.Builder
	var copied, lineStart, depth, dots, word int
	for i := 0; i < len(text); i++ {
		word++
		switch c := text[i]; c {
		case '"', '\'', '/':
			i, word = protoSkip(text, i), 0
		case '{', '[', '<':
			depth++
			word, dots = 0, 0
			if c == '[' {
				names++
			}
		case '}', ']', '>':
			depth, word, dots = max(depth-1, 0), 0, 0
		case '.':
			word, dots = 0, dots+1
		case '(':
			word, names = 0, names+1
		case '=':
			word, dots, names = 0, 0, names+1
		case ',', ':':
			word, dots = 0, 0
		case ';':
			word, dots = 0, 0
			if i-lineStart > protoLongLine {
				out.WriteString(text[copied:i+1] + "\n")
				copied, lineStart = i+1, i
			}
		case '\n':
			word, lineStart = 0, i
		case ' ', '\t', '\r':
			word = 0
		}
		switch {
		case depth > protoMaxNesting || dots > protoMaxNesting:
			err = fmt.Errorf("the schema has more than %d levels", protoMaxNesting)
		case word > protoMaxName:
			err = fmt.Errorf("a word has more than %d characters", protoMaxName)
		}
		if err != nil {
			return "", 0, fmt.Errorf("line %d: %w", 1+strings.Count(text[:i], "\n"), err)
		}
	}
	if copied > 0 {
		text = out.String() + text[copied:]
	}
	return text, names, nil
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
			return fmt.Errorf("line %d: too many extension ranges share their options", tree.NodeInfo(n).Start().Line)
		}
		return nil
	}})
}

// protoCheckNames limits the full names of the types in a scope whose own name has this length.
func protoCheckNames(scope int, messages []*descriptorpb.DescriptorProto,
	enums []*descriptorpb.EnumDescriptorProto,
) error {
	longest := scope
	for _, e := range enums {
		longest = max(longest, scope+1+len(e.GetName()))
	}
	if longest > protoMaxName {
		return fmt.Errorf("the full name of a type has more than %d characters", protoMaxName)
	}
	for _, m := range messages {
		if err := protoCheckNames(scope+1+len(m.GetName()), m.NestedType, m.EnumType); err != nil {
			return err
		}
	}
	return nil
}

// search returns the steps in which the linker searches a file and its imports for one name. The linker follows every
// path of public imports, also to a file that it has seen, so 60 files can have 2³⁰ paths.
func (l *protoLoader) search(file *descriptorpb.FileDescriptorProto, onlyPublic bool) float64 {
	steps := float64(protoVisitSteps + len(file.Dependency))
	for i, name := range file.Dependency {
		if !onlyPublic || protoImportKind(file, i) == "public " {
			steps += float64(i) + l.searches[name]
		}
	}
	return steps
}

// searchSteps returns the steps to link a file that refers to so many names. It fails if too few steps are left.
func (l *protoLoader) searchSteps(file *descriptorpb.FileDescriptorProto, names int) (float64, error) {
	scopes := strings.Count(file.GetPackage(), ".") + 2
	steps := float64(names+1) * float64(scopes) * l.search(file, false)
	if l.steps+steps > protoMaxSteps {
		return 0, errors.New("the schema has too many imports for its size, or too many paths of public imports")
	}
	return steps, nil
}

// spend is searchSteps for a file that is linked next. The steps of the root are not kept, because they are counted
// again for its canonical text.
func (l *protoLoader) spend(file *descriptorpb.FileDescriptorProto, names int) error {
	steps, err := l.searchSteps(file, names)
	if l.depth > 0 {
		l.steps += steps
	}
	return err
}
