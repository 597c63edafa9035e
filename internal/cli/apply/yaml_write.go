package apply

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"
)

// mapping is a mapping of YAML whose keys keep their order.
type mapping struct{ content []*yaml.Node }

// node returns a value as a node. A string stays text for each reader of YAML.
func node(value any) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode}
	switch v := value.(type) {
	case mapping:
		n.Kind, n.Content = yaml.MappingNode, v.content
	case []*yaml.Node:
		n.Kind, n.Content = yaml.SequenceNode, v
	case string:
		n.Value, n.Style = v, styleOf(v)
	default:
		n.Value = fmt.Sprint(v)
	}
	return n
}

func styleOf(text string) yaml.Style {
	lines := strings.Contains(text, "\n")
	switch {
	case plainText.MatchString(text) && !otherType.MatchString(text):
		return 0
	case strings.ContainsFunc(text, func(c rune) bool { return !unicode.IsPrint(c) && c != '\n' }):
		return yaml.DoubleQuotedStyle
	case lines && !unicode.IsSpace(rune(text[0])):
		return yaml.LiteralStyle
	case lines:
		return yaml.DoubleQuotedStyle
	}
	return yaml.SingleQuotedStyle
}

var (
	plainText = regexp.MustCompile(`^[A-Za-z_][\w./@-]*(:\d+)?$`)
	// otherType matches the words that a version of YAML reads as a boolean or as null.
	otherType = regexp.MustCompile(`^(?i:y|n|yes|no|on|off|true|false|null)$`)
)

// bare is a value that is written without quotes where that is possible, such as 7d or 0.5.
type bare string

func (m *mapping) add(key string, value any) { m.content = append(m.content, node(key), node(value)) }
