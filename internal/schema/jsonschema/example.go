package jsonschema

// An example of JSON Schema is found by trial: each part is the first of a few candidates that fits its rules.

import (
	"cmp"
	"errors"
	"iter"
	"math/big"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"

	"chronik/internal/schema"
	"chronik/internal/schema/jsontree"
	"chronik/internal/schema/walk"
)

func (s *parsedSchema) Example(string) ([]byte, error) {
	x := exampleMaker{validator: validator{parsedSchema: s, work: walk.StepsBase}, open: map[*node]int{}}
	root := s.checked
	if s.dynamic {
		root = s.root // Here the dynamic references have fixed targets.
	}
	v := x.value([]*node{root}, 0)
	if v == nil {
		return nil, errors.New("no example was found that fits the schema")
	}
	return walk.CheckedExample(s, "", jsontree.Style{}.Append(nil, v))
}

type exampleMaker struct {
	validator
	open   map[*node]int // how often each node is around the current value
	values int
	levels int
}

// conjunction is a list of nodes that all apply to one value.
type conjunction []*node

// with adds a node and the members of its allOf.
func (all conjunction) with(n *node) conjunction {
	const most = 100
	if n == nil || len(all) >= most || slices.Contains(all, n) {
		return all
	}
	all = append(slices.Clip(all), n)
	for _, sub := range n.rule("allOf").subs {
		all = all.with(sub)
	}
	return all
}

// rule returns the first rule with a name.
func (all conjunction) rule(name string) *rule {
	for _, n := range all {
		if n.has(name) {
			return n.rule(name)
		}
	}
	return noRule
}

// note returns the first value of a keyword that is no rule, or nil.
func (all conjunction) note(name string) *jsontree.Value {
	for _, n := range all {
		if v := n.value.Get(name); v != nil {
			return v
		}
	}
	return nil
}

// count returns the number of a rule such as minItems.
func (all conjunction) count(name string, without int) int {
	if n, err := strconv.Atoi(all.rule(name).text); err == nil {
		return min(n, 20*walk.FullExample)
	}
	return without
}

// properties returns the names of the properties in the order of the text, and then the other required ones.
func (all conjunction) properties() (names []string, required map[string]bool) {
	var more []string
	required = map[string]bool{}
	for _, n := range all {
		if n.has("properties") {
			for _, member := range n.value.Get("properties").Items {
				names = append(names, member.Key)
			}
		}
		for _, name := range n.rule("required").list {
			required[name] = true
			more = append(more, name)
		}
	}
	seen := map[string]bool{}
	return slices.DeleteFunc(append(names, more...), func(name string) bool {
		defer func() { seen[name] = true }()
		return seen[name]
	}), required
}

// property returns the nodes for the value of a property.
func (all conjunction) property(name string) (nodes conjunction) {
	for _, n := range all {
		sub := n.rule("properties").byName[name]
		if sub == nil && n.has("additionalProperties") && !n.has("patternProperties") {
			sub = n.sub("additionalProperties")
		}
		nodes = nodes.with(sub)
	}
	return nodes
}

// value returns a value that fits all nodes, or nil. It leaves out the first skip ones.
func (x *exampleMaker) value(nodes []*node, skip int) *jsontree.Value {
	var all conjunction
	for _, n := range nodes {
		all = all.with(n)
	}
	x.values++
	x.work -= walk.Budget(1 + len(all))
	endless := slices.ContainsFunc(nodes, func(n *node) bool { return x.open[n] > 1 && len(n.rules) > 0 })
	if x.work < 0 || x.levels > schema.MaxDepth/10 || endless {
		return nil
	}
	x.enter(all, 1)
	defer x.enter(all, -1)
	for v := range x.candidates(all, map[*rule]bool{}) {
		unfit := func(n *node) bool { _, err := x.check(n, v, nil); return err != nil }
		if v != nil && !slices.ContainsFunc(nodes, unfit) {
			skip--
		}
		if skip < 0 {
			return v
		}
		if x.work < 0 {
			break
		}
	}
	return nil
}

func (x *exampleMaker) enter(all conjunction, step int) {
	x.levels += step
	for _, n := range all {
		x.open[n] += step
	}
}

// avoids reports whether the example leaves out a value for these nodes where it can.
func (x *exampleMaker) avoids(all conjunction) bool {
	return x.values > walk.FullExample || slices.ContainsFunc(all, func(n *node) bool {
		return x.open[n] > 0 && n.types&(typeObject|typeArray) != 0 && len(n.rules) > 0
	})
}

// candidates yields values that may fit, and nil. chosen has the rules of which all has a branch already.
func (x *exampleMaker) candidates(all conjunction, chosen map[*rule]bool) iter.Seq[*jsontree.Value] {
	return func(yield func(*jsontree.Value) bool) {
		x.work -= walk.Budget(1 + len(all))
		if x.work < 0 {
			return
		}
		for _, v := range all.given() {
			if !yield(v) {
				return
			}
		}
		for _, n := range all {
			for _, r := range []*rule{n.rule("oneOf"), n.rule("anyOf")} {
				if r != noRule && !chosen[r] {
					x.branches(all, r, chosen, yield)
					return
				}
			}
		}
		types := allTypes
		for _, n := range all {
			types &= n.types
		}
		x.made(all, types, yield)
	}
}

// given returns the values that the schema itself has.
func (all conjunction) given() (values []*jsontree.Value) {
	for _, name := range []string{"examples", "default", "const", "enum"} {
		switch v := all.note(name); {
		case v.Is(jsontree.Array) && (name == "examples" || name == "enum"):
			values = append(values, v.Items...)
		case v != nil && (name == "const" || !v.Is(jsontree.Null)):
			values = append(values, v)
		}
	}
	return values
}

func (x *exampleMaker) branches(all conjunction, r *rule, chosen map[*rule]bool, yield func(*jsontree.Value) bool) {
	rank := func(n *node) int {
		switch {
		case n.types == typeNull:
			return 1
		case x.avoids(conjunction{}.with(n)):
			return 2
		}
		return 0
	}
	chosen[r] = true
	defer delete(chosen, r)
	x.work -= walk.Budget(len(r.subs))
	for wanted := range 3 {
		for _, sub := range r.subs {
			if rank(sub) != wanted {
				continue
			}
			with := all.with(sub)
			x.enter(with[len(all):], 1)
			more := true
			x.candidates(with, chosen)(func(v *jsontree.Value) bool { more = yield(v); return more })
			x.enter(with[len(all):], -1)
			if !more {
				return
			}
		}
	}
}

// made yields new values of some types.
func (x *exampleMaker) made(all conjunction, types typeSet, yield func(*jsontree.Value) bool) {
	// Without "type", the other keywords show which type is meant.
	meant := typeSet(0)
	for _, n := range all {
		for _, r := range n.rules {
			if of := keywords[r.name].types; of != allTypes {
				meant |= of
			}
		}
	}
	for _, among := range []typeSet{types & meant, types &^ meant} {
		var leaves []*jsontree.Value
		add := func(of typeSet, kind jsontree.Kind, texts func() []string) {
			if among&of != 0 {
				for _, text := range texts() {
					leaves = append(leaves, &jsontree.Value{Kind: kind, Text: text})
				}
			}
		}
		add(typeString, jsontree.String, func() []string { return x.texts(all) })
		add(typeNumber, jsontree.Number, func() []string { return x.numbers(all) })
		add(typeBoolean, jsontree.Bool, func() []string { return []string{"true", "false"} })
		for _, v := range leaves {
			if !yield(v) {
				return
			}
		}
		for _, full := range []bool{true, false} {
			if among&typeObject != 0 && !yield(x.object(all, full)) {
				return
			}
			if among&typeArray != 0 && !yield(x.array(all, full)) {
				return
			}
		}
	}
	yield(&jsontree.Value{Kind: jsontree.Null, Text: "null"})
}

func (x *exampleMaker) texts(all conjunction) []string {
	least := all.count("minLength", 0)
	plain := walk.ExampleText + strings.Repeat("x", max(0, least-len(walk.ExampleText)))
	plain = plain[:min(len(plain), all.count("maxLength", len(plain)))]
	texts := []string{cmp.Or(formats[all.rule("format").text].example, plain)}
	if pattern := all.rule("pattern"); pattern != noRule {
		if tree := x.pattern(pattern.text).tree; tree != nil {
			texts = append(texts, matchOf(tree, 1), matchOf(tree, least), matchOf(tree, 0))
		}
	}
	return slices.Compact(append(texts, plain, strings.ToUpper(plain), plain+"2", plain+"3"))
}

// matchOf returns a text that an expression matches. It repeats each part so many times, if the part allows it.
func matchOf(re *syntax.Regexp, times int) string {
	repeated := func(n int) string {
		part := matchOf(re.Sub[0], min(times, 1))
		return strings.Repeat(part, min(n, walk.MaxFieldText/max(1, len(part))))
	}
	switch re.Op {
	case syntax.OpLiteral:
		return string(re.Rune)
	case syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		return "a"
	case syntax.OpCharClass:
		for _, c := range "aA1" {
			for i := 0; i < len(re.Rune); i += 2 {
				if re.Rune[i] <= c && c <= re.Rune[i+1] {
					return string(c)
				}
			}
		}
		return string(re.Rune[:min(1, len(re.Rune))])
	case syntax.OpStar:
		return repeated(times)
	case syntax.OpPlus:
		return repeated(max(1, times))
	case syntax.OpRepeat:
		if re.Max >= 0 {
			times = min(times, re.Max)
		}
		return repeated(max(re.Min, times))
	case syntax.OpCapture, syntax.OpAlternate:
		return matchOf(re.Sub[0], times)
	case syntax.OpConcat:
		var text strings.Builder
		for _, sub := range re.Sub {
			text.WriteString(matchOf(sub, times))
		}
		return text.String()
	default:
		return ""
	}
}

// numbers returns 1, the multiples near each limit, and the number in the middle of the limits.
func (x *exampleMaker) numbers(all conjunction) []string {
	step := x.exact(cmp.Or(all.rule("multipleOf").text, "1"))
	numbers, sum := []*big.Rat{step}, new(big.Rat)
	for _, name := range []string{"minimum", "exclusiveMinimum", "maximum", "exclusiveMaximum"} {
		if text := all.rule(name).text; text != "" {
			limit := x.exact(text)
			steps := new(big.Rat).Quo(limit, step)
			whole := new(big.Rat).SetInt(new(big.Int).Quo(steps.Num(), steps.Denom()))
			near := whole.Mul(whole, step)
			numbers = append(numbers, near, new(big.Rat).Add(near, step), new(big.Rat).Sub(near, step), limit)
			sum.Add(sum, limit)
		}
	}
	var texts []string
	for _, n := range append(numbers, sum.Quo(sum, big.NewRat(2, 1)), big.NewRat(2, 1), big.NewRat(3, 2)) {
		digits, _ := n.FloatPrec()
		texts = append(texts, n.FloatString(digits))
	}
	return texts
}

// object returns an object with the required properties, and if full is set with the others, too.
func (x *exampleMaker) object(all conjunction, full bool) *jsontree.Value {
	names, required := all.properties()
	least := all.count("minProperties", 0)
	if full && len(names) == 0 && all.rule("additionalProperties") != noRule {
		least = max(least, 1)
	}
	for i := len(names); i < least; i++ {
		names = append(names, "key"+strconv.Itoa(i+1))
	}
	x.work -= walk.Budget(len(names))
	object := &jsontree.Value{Kind: jsontree.Object}
	for _, name := range names {
		nodes := all.property(name)
		if !required[name] && len(object.Items) >= least && (!full || x.avoids(nodes)) {
			continue
		}
		if v := x.value(nodes, 0); v != nil {
			member := *v
			member.Key = name
			object.Items = append(object.Items, &member)
		} else if required[name] || x.work < 0 {
			return nil
		}
	}
	return object
}

// array returns an array with the required items, and if full is set with at least one.
func (x *exampleMaker) array(all conjunction, full bool) *jsontree.Value {
	first, size := all.rule("prefixItems").subs, all.count("minItems", 0)
	var rest conjunction
	for _, n := range all {
		if n.has("items") {
			rest = rest.with(n.sub("items"))
		}
	}
	for _, sub := range all.rule("contains").subs {
		rest = rest.with(sub)
		size = max(size, len(first)+all.count("minContains", 1))
	}
	if full && !x.avoids(rest) {
		size = max(size, len(first), 1)
	}
	array := &jsontree.Value{Kind: jsontree.Array}
	for i := range size {
		nodes, skip := rest, 0
		if i < len(first) {
			nodes = conjunction{first[i]}
		} else if all.rule("uniqueItems") != noRule {
			skip = i - len(first)
		}
		v := x.value(nodes, skip)
		if v == nil {
			return nil
		}
		array.Items = append(array.Items, v)
	}
	return array
}

func (s *parsedSchema) Fields(string) []schema.Field {
	l := walk.NewFieldList[*node]()
	// certain: the node applies to each value at the path, and not only as a branch.
	var list func(n *node, path string, certain bool)
	list = func(n *node, path string, certain bool) {
		l.Within(n.resolved(), path, func() {
			all := conjunction{}.with(n)
			names, required := all.properties()
			for i := 0; i < len(names) && !l.Full(); i++ {
				nodes := all.property(names[i])
				field := nodes.field(walk.PathTo(path, names[i]))
				field.Required = certain && required[names[i]]
				l.Add(field)
				if len(nodes) > 0 {
					list(nodes[0], field.Path, true)
				}
			}
			for _, n := range all {
				branches := slices.Concat(n.rule("oneOf").subs, n.rule("anyOf").subs)
				noObject := func(branch *node) bool { return branch.types&typeObject == 0 }
				objects := slices.DeleteFunc(slices.Clone(branches), noObject)
				for _, branch := range branches {
					list(branch, path, certain && len(objects) == 1)
				}
				for _, sub := range slices.Concat(n.rule("prefixItems").subs, n.rule("items").subs) {
					list(sub, path+"[]", true)
				}
				for _, sub := range n.rule("additionalProperties").subs {
					list(sub, walk.PathTo(path, "*"), true)
				}
			}
		})
	}
	list(s.root, "", true)
	return l.Fields
}

func (all conjunction) field(path string) schema.Field {
	field, types := schema.Field{Path: path}, allTypes
	for _, n := range all {
		types &= n.types
	}
	field.Kinds = all.kinds(types)
	field.Type = cmp.Or(strings.ReplaceAll(types.String(), ", ", " or "), "nothing")
	if types == allTypes {
		field.Type = "any"
	}
	if format := all.rule("format").text; format != "" {
		field.Type += " (" + format + ")"
	}
	if v := all.note("default"); v != nil {
		field.Default = string(jsontree.Style{}.Append(nil, v))
	}
	if v := all.note("description"); v.Is(jsontree.String) {
		field.Doc = v.Text
	}
	if v := all.note("enum"); v != nil {
		for _, item := range v.Items[:min(len(v.Items), walk.MaxSymbols)] {
			if item.Is(jsontree.String) {
				field.Symbols = append(field.Symbols, item.Text)
			}
		}
	}
	return field
}

// kinds returns the kinds of JSON for a value of these types.
func (all conjunction) kinds(types typeSet) (kinds schema.Kinds) {
	text := schema.KindText
	switch format := all.rule("format").text; {
	case format == "date":
		text = schema.KindDate
	case format == "date-time":
		text = schema.KindInstant
	case format != "", all.note("enum") != nil:
		text = schema.KindFormatted
	}
	for of, kind := range map[typeSet]schema.Kinds{
		typeNull: schema.KindNull, typeBoolean: schema.KindBoolean, typeInteger: schema.KindInteger,
		typeFraction: schema.KindFloat, typeString: text, typeArray | typeObject: schema.KindNested,
	} {
		if types&of != 0 {
			kinds |= kind
		}
	}
	return kinds
}
