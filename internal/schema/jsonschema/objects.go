package jsonschema

import (
	"regexp"
	"regexp/syntax"
	"slices"

	"chronik/internal/schema/jsontree"
)

// The bytes and the instructions of the largest key of patternProperties that a comparison compiles.
const (
	maxNamePattern     = 200
	maxNamePatternSize = 5000
)

// slowPattern finds flags and Unicode classes. With them, even a short pattern can take long to compile.
var slowPattern = regexp.MustCompile(`\(\?[^:]|\\[pP]`)

// namePattern is a key of patternProperties. Without a compiled form it may match any name.
type namePattern struct {
	compiled *regexp.Regexp
	size     int
}

// properties proves the rules properties, patternProperties and additionalProperties of the reader.
func (c *comparison) properties(r, w *node, at *jsontree.Path) {
	read, written := r.rule("properties"), w.rule("properties")
	for _, property := range read.subs {
		if c.Spend(1) {
			c.property(property.value.Key, r, w, at.To(".", property.value.Key))
		}
	}
	for _, property := range written.subs {
		if name := property.value.Key; read.byName[name] == nil && c.Spend(1) && !c.drops(name, r) {
			c.property(name, r, w, at.To(".", name))
		}
	}
	// The remaining names are in neither list of properties.
	readPatterns, writtenPatterns := r.rule("patternProperties"), w.rule("patternProperties")
	for _, pattern := range readPatterns.subs {
		here := at.To(".", "/"+pattern.value.Key+"/")
		if same := writtenPatterns.byName[pattern.value.Key]; same != nil {
			c.claim(pattern, same, allTypes, here)
			continue
		}
		for i := 0; i < len(writtenPatterns.subs) && c.Spend(0); i++ {
			c.claim(pattern, writtenPatterns.subs[i], allTypes, here)
		}
		c.claimRest(pattern, w.sub("additionalProperties"), here)
	}
	rest := r.sub("additionalProperties")
	for _, pattern := range writtenPatterns.subs {
		if readPatterns.byName[pattern.value.Key] == nil {
			c.claimRest(rest, pattern, at.To(".", "/"+pattern.value.Key+"/"))
		}
	}
	if !c.lenient && rest.types == 0 && w.sub("additionalProperties").types != 0 {
		c.Refuse(at, "the writer allows additional properties, and the reader does not")
		return
	}
	c.claimRest(rest, w.sub("additionalProperties"), at.To(".*", ""))
}

// property proves that the reader allows the writer's values of one property.
func (c *comparison) property(name string, r, w *node, at *jsontree.Path) {
	sure, maybe := c.schemasFor(name, r)
	// properties proves a pattern that both have.
	shared := func(n *node) bool {
		key := n.value.Key
		return r.rule("patternProperties").byName[key] == n && w.rule("patternProperties").byName[key] != nil
	}
	needed := slices.DeleteFunc(append(sure, maybe...), func(n *node) bool {
		return shared(n) || n.resolved().allowsAll()
	})
	given, possible := c.schemasFor(name, w)
	if len(given) > 0 {
		possible = given[:1]
	} else if len(needed) > 0 && c.undeclared(name, w) {
		if !c.lenient {
			c.Refuse(at, "the writer's object is open, so this property may have any value, and the reader limits it"+
				" (the compatibility policy LENIENT allows this)")
		}
		return
	}
	for _, reader := range needed {
		for i := 0; i < len(possible) && c.Spend(0); i++ {
			c.claim(reader, possible[i], allTypes, at)
		}
	}
}

// schemasFor returns the subschemas that apply to a property, and those that may apply. If none is sure, then at least
// one of the others applies.
func (c *comparison) schemasFor(name string, n *node) (sure, maybe []*node) {
	if property := n.rule("properties").byName[name]; property != nil {
		sure = append(sure, property)
	}
	for _, sub := range n.rule("patternProperties").subs {
		pattern := c.pattern(sub.value.Key)
		if !c.Spend(1 + len(sub.value.Key)/64 + pattern.size*len(name)/16) {
			break
		}
		if pattern.compiled == nil {
			maybe = append(maybe, sub)
		} else if pattern.compiled.MatchString(name) {
			sure = append(sure, sub)
		}
	}
	if rest := n.rule("additionalProperties").subs; len(sure) == 0 && len(rest) > 0 {
		maybe = append(maybe, rest[0])
	} else if len(sure) == 0 {
		maybe = append(maybe, anything)
	}
	return sure, maybe
}

func (c *comparison) pattern(text string) namePattern {
	const stepsPerByte, stepsPerInstruction = 100, 30
	pattern, known := c.patterns[text]
	if known || len(text) > maxNamePattern || !c.Spend(stepsPerByte*len(text)) {
		return pattern
	}
	if !slowPattern.MatchString(text) {
		if tree, err := syntax.Parse(text, syntax.Perl); err == nil && patternSize(tree) <= maxNamePatternSize {
			pattern.size = patternSize(tree)
			pattern.compiled, _ = regexp.Compile(text) // A pattern that parses also compiles.
			c.Spend(stepsPerInstruction * pattern.size)
		}
	}
	c.patterns[text] = pattern
	return pattern
}

// patternSize estimates the instructions of a compiled pattern, in which repetitions are written out. Unlike
// codec.RegexpSize it counts the ranges of character classes, too. Which schemas are compatible depends on this limit.
func patternSize(tree *syntax.Regexp) int {
	size := 1 + len(tree.Rune)
	for _, sub := range tree.Sub {
		size += patternSize(sub)
	}
	return size * max(1, tree.Min, tree.Max)
}
