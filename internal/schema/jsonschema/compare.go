package jsonschema

import (
	"bytes"
	"cmp"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"chronik/internal/schema"
	"chronik/internal/schema/jsontree"
	"chronik/internal/schema/walk"
)

// claim is the claim that each document of these types that is valid for the writer is valid for the reader.
type claim struct {
	nodePair
	types typeSet
}

// comparison proves claims. Each rule of the reader has to follow from the rules of the writer. So a rule may
// always be removed, and a proof may ignore any rule of the writer.
type comparison struct {
	walk.PairQueue[claim]
	lenient  bool
	equal    map[nodePair]bool
	patterns map[string]namePattern
	trials   *trials // nil before the first one
	depth    int     // 0 unless this is a trial
}

func (s *parsedSchema) Reads(writer schema.Schema, lenient bool) []string {
	w, ok := writer.(*parsedSchema)
	if !ok {
		return []string{"the schemas have different types"}
	}
	if s.dynamic || w.dynamic {
		style := jsontree.Style{Sorted: true}
		equal := func(a, b *jsontree.Value) bool { return bytes.Equal(style.Append(nil, a), style.Append(nil, b)) }
		if slices.EqualFunc(s.texts, w.texts, equal) {
			return nil
		}
		return []string{"$: a schema that overrides a dynamic anchor must stay unchanged"}
	}
	c := comparison{lenient: lenient, equal: map[nodePair]bool{}, patterns: map[string]namePattern{}}
	c.claim(s.root, w.root, allTypes, &jsontree.Path{Name: "$"})
	return c.Run(c.prove)
}

func (c *comparison) claim(r, w *node, types typeSet, at *jsontree.Path) {
	r, w = r.resolved(), w.resolved()
	types &= w.types
	if c.Spend(1) && types != 0 && !r.allowsAll() {
		c.Add(claim{nodePair{r, w}, types}, at)
	}
}

func (c *comparison) prove(goal claim, at *jsontree.Path) {
	r, w, types := goal.reader, goal.writer, goal.types
	if c.same(r, w) || !c.Spend(r.weight+w.weight) {
		return
	}
	if r.types == 0 {
		c.Refuse(at, "the writer allows a value here, and the reader does not")
		return
	}
	if lost := types &^ r.types; lost != 0 {
		c.Refuse(at, "the reader does not allow the writer's type %s", lost)
	}
	types &= r.types
	if types == 0 || c.proveForParts(r, w, types, at) {
		return
	}
	for i := range r.rules {
		if rule := &r.rules[i]; types&keywords[rule.name].types != 0 {
			c.proveRule(rule, claim{goal.nodePair, types}, at)
		}
	}
	if types&typeObject != 0 {
		c.properties(r, w, at)
	}
	if types&typeArray != 0 {
		c.items(r, w, at)
	}
}

// proveForParts handles a writer that has allOf or only branches, if the reader has no such rule.
func (c *comparison) proveForParts(r, w *node, types typeSet, at *jsontree.Path) bool {
	if len(r.rules) > 0 && !r.has("allOf") && c.followsFromMember(r, w, types) {
		return true
	}
	if len(w.rules) != 1 {
		return false
	}
	only := &w.rules[0]
	if only.name == "allOf" && len(only.subs) > 1 && !r.has("allOf") {
		member := c.counterpart(r, only.subs, 0)
		if member != nil {
			c.claim(r, member, types, at)
		}
		return member != nil
	}
	branches := only == w.branches("anyOf") && r.branches("anyOf") == noRule
	reference := only.name == "allOf" && len(only.subs) == 1 && !r.has("allOf")
	if !branches && !reference {
		return false
	}
	for _, part := range only.subs {
		c.claim(r, part, types, at)
	}
	return true
}

func (c *comparison) proveRule(rule *rule, claim claim, at *jsontree.Path) {
	r, w := claim.reader, claim.writer
	switch rule.name {
	case "properties", "patternProperties", "additionalProperties", "prefixItems", "items":
		// The methods properties and items prove these rules together.
	case "then", "else":
		if r.rule("if").same(w.rule("if"), c.same) {
			c.claim(r.sub(rule.name), w.sub(rule.name), claim.types, at)
		}
	case "contains":
		c.contains(r, w, at)
	case "minContains", "maxContains":
		// The method contains proves these rules, too.
	case "not":
		c.not(claim, at)
	case "format":
		if !c.lenient {
			c.unchanged(r, w, at, rule.name)
		}
	case "dependencies", "dependentRequired", "dependentSchemas":
		written := w.rule(rule.name).byName
		for _, sub := range rule.subs {
			c.claim(sub, cmp.Or(written[sub.value.Key], anything), typeObject, at)
		}
	case "allOf":
		c.allOf(rule, claim, at)
	case "anyOf", "oneOf":
		c.branches(rule, claim, at)
	case "enum", "const":
		c.constants(rule, claim, at)
	case "required":
		for _, name := range rule.list {
			if !w.rule("required").lists(name) && !c.fillsIn(name, r) {
				c.Refuse(at.To(".", name), "the reader requires this property, and the writer does not")
			}
		}
	case "propertyNames":
		c.claim(r.sub(rule.name), w.sub(rule.name), typeString, at.To(" (names of properties)", ""))
	case "unevaluatedProperties", "unevaluatedItems":
		if c.lenient && rule.name == "unevaluatedProperties" {
			c.claimRest(r.sub(rule.name), w.sub(rule.name), at.To(".*", ""))
			return
		}
		c.Refuse(at, "a schema that has %s beside other subschemas must stay unchanged", rule.name)
	case "minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf",
		"minLength", "maxLength", "minItems", "maxItems", "minProperties", "maxProperties":
		if !c.followsFrom(rule, w) {
			c.Refuse(at, "the reader's %s %.40s excludes values of the writer", rule.name, rule.text)
		}
	default:
		c.unchanged(r, w, at, rule.name)
	}
}

// unchanged requires that both nodes have the same rule with this name.
func (c *comparison) unchanged(r, w *node, at *jsontree.Path, name string) {
	switch {
	case r.rule(name).same(w.rule(name), c.same):
	case w.has(name):
		c.Refuse(at, "the reader and the writer differ in %q, which must stay unchanged", name)
	default:
		c.Refuse(at, "the reader has %q, and the writer does not", name)
	}
}

// contains proves that the reader finds enough items in the writer's arrays, and not too many.
func (c *comparison) contains(r, w *node, at *jsontree.Path) {
	least := func(n *node) *big.Rat {
		if n.has("minContains") {
			return c.number(n.rule("minContains"))
		}
		return big.NewRat(1, 1)
	}
	if r.has("maxContains") {
		c.unchanged(r, w, at, "contains") // more items could fit a wider schema
		if most := r.rule("maxContains"); !c.followsFrom(most, w) {
			c.Refuse(at, "the reader's maxContains %.40s excludes values of the writer", most.text)
		}
	}
	switch needed := least(r); {
	case needed.Sign() == 0:
	case !w.has("contains"):
		c.unchanged(r, w, at, "contains")
	case needed.Cmp(least(w)) > 0:
		c.Refuse(at, "the reader's minContains %.40s excludes values of the writer", needed.RatString())
	default:
		c.claim(r.sub("contains"), w.sub("contains"), allTypes, at.To(" (contains)", ""))
	}
}

// allOf proves each member with a member of the writer, or with the whole writer.
func (c *comparison) allOf(rule *rule, claim claim, at *jsontree.Path) {
	w := claim.writer
	written := w.rule("allOf").subs
	for i, member := range rule.subs {
		if c.indexOfSame(member, written, i) >= 0 {
			continue
		}
		likely := w
		if len(written) == len(rule.subs) {
			likely = written[i]
		}
		proved := c.followsFromMember(member, w, claim.types)
		if proved || (len(written) > 0 && c.holds(member, w, claim.types, c.lenient)) {
			continue
		}
		if len(written) > 1 {
			likely = cmp.Or(c.counterpart(member, written, i), likely)
		}
		c.claim(member, likely, claim.types, at)
	}
}

// indexOfSame returns the position of a writer's node that is the same as r, or -1. It begins to look at start.
func (c *comparison) indexOfSame(r *node, written []*node, start int) int {
	for i := 0; i < len(written) && c.Spend(1); i++ {
		if index := (start + i) % len(written); c.same(r, written[index]) {
			return index
		}
	}
	return -1
}

// fewValues lists the documents of the types that have only few.
var fewValues = &rule{list: []string{"false", "null", "true"}}

func (c *comparison) constants(rule *rule, claim claim, at *jsontree.Path) {
	written := claim.writer.constants()
	if written == noRule {
		if claim.types&^(typeNull|typeBoolean) != 0 {
			c.Refuse(at, "the reader has %q, and the writer does not", rule.name)
			return
		}
		written = fewValues
	}
	for _, value := range written.list {
		if typeOfConstant(value)&claim.types != 0 && !rule.lists(value) {
			c.Refuse(at, "the reader's %s lacks the writer's value %.100s", rule.name, value)
		}
	}
}

// followsFrom reports whether the writer's limits are at least as narrow as a limit of the reader.
func (c *comparison) followsFrom(limit *rule, w *node) bool {
	names, sign := []string{limit.name}, -1
	switch limit.name {
	case "minimum", "exclusiveMinimum":
		names, sign = []string{"minimum", "exclusiveMinimum"}, 1
	case "maximum", "exclusiveMaximum":
		names = []string{"maximum", "exclusiveMaximum"}
	case "multipleOf":
		return w.has(limit.name) && new(big.Rat).Quo(c.number(w.rule(limit.name)), c.number(limit)).IsInt()
	case "minLength", "minItems", "minProperties":
		if limit.text == "0" {
			return true
		}
		sign = 1
	}
	return slices.ContainsFunc(names, func(name string) bool {
		if !w.has(name) {
			return false
		}
		order := sign * c.number(w.rule(name)).Cmp(c.number(limit))
		return order > 0 || (order == 0 && (name == limit.name || strings.HasPrefix(name, "exclusive")))
	})
}

func (c *comparison) number(rule *rule) *big.Rat {
	n, _ := new(big.Rat).SetString(rule.text) // The parser has checked the text.
	c.Spend((n.Num().BitLen() + n.Denom().BitLen()) / 8)
	return n
}

func (c *comparison) items(r, w *node, at *jsontree.Path) {
	item := func(n *node, i int) *node {
		if prefix := n.rule("prefixItems").subs; i < len(prefix) {
			return prefix[i]
		}
		return n.sub("items")
	}
	fixed := max(len(r.rule("prefixItems").subs), len(w.rule("prefixItems").subs))
	most, err := strconv.Atoi(w.rule("maxItems").text)
	for i := 0; i <= fixed && (err != nil || i < most); i++ {
		here := at.To("[]", "")
		if i < fixed {
			here.Mark = "[" + strconv.Itoa(i) + "]"
		}
		c.claim(item(r, i), item(w, i), allTypes, here)
	}
}
