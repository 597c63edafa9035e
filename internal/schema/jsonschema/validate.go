package jsonschema

// Encode checks a document with the nodes that the comparison uses. So it accepts each schema of the registry, finds
// the same references, and has a limit of its work. TestRandomDocuments compares it with a library.

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"chronik/internal/schema"
	"chronik/internal/schema/jsontree"
	"chronik/internal/schema/walk"
)

const (
	// maxPatternWork limits the bytes of the strings of a document, each one times the size of its pattern.
	maxPatternWork = 1 << 28
	maxPatternSize = walk.StepsBase / 3
)

// Encode removes the spaces of a valid document.
func (s *parsedSchema) Encode(text []byte, _ schema.EncodeOptions) ([]byte, []string, error) {
	v, err := jsontree.ParseInput(text)
	if err != nil {
		return nil, nil, err
	}
	c := validator{parsedSchema: s, work: walk.BudgetFor(text)}
	if s.checked == nil {
		c.noteUnchecked("the document was not checked, because a subschema with a dynamic anchor is not valid")
	} else if err := c.document(s.checked, v, nil); err != nil {
		return nil, nil, err
	}
	return jsontree.Style{}.Append(nil, v), slices.Concat(c.unchecked, c.unnamed), nil
}

type validator struct {
	*parsedSchema
	work        walk.Budget
	patternWork int
	depth       int
	unchecked   []string // about rules that were not checked
	unnamed     []string // about properties that the schema allows and does not name
	noWarnings  bool     // nobody reads unnamed
	// skipped counts the rules that have passed without a check. Such a result must not make a document invalid.
	skipped int
	// scopes are those with dynamic anchors on the way to the current node, the outermost first.
	scopes []*resource
}

func (c *validator) noteUnchecked(text string) {
	c.skipped++
	if len(c.unchecked) < walk.MaxWarnings && !slices.Contains(c.unchecked, text) {
		c.unchecked = append(c.unchecked, text)
	}
}

// visit is the check of one value with one node.
type visit struct {
	n  *node
	v  *jsontree.Value
	at *jsontree.Path
	// seen marks the items of v for which a rule has a subschema.
	seen []bool
}

// document checks the whole document, or an item of it.
func (c *validator) document(n *node, v *jsontree.Value, at *jsontree.Path) error {
	seen, err := c.check(n, v, at)
	if err != nil || c.noWarnings {
		return err
	}
	if !v.Is(jsontree.Object) || (!n.resolved().has("properties") && !slices.Contains(seen, true)) {
		return nil
	}
	for i, member := range v.Items {
		if !seen[i] && len(c.unnamed) < walk.MaxWarnings {
			text := walk.WithPath(at.Field(member.Key), "the schema allows this field, but does not name it")
			c.unnamed = append(c.unnamed, text)
		}
	}
	return nil
}

func (c *validator) check(n *node, v *jsontree.Value, at *jsontree.Path) (seen []bool, err error) {
	n = n.resolved()
	if err := c.work.Spend(v, len(n.rules)); err != nil || c.depth > 10*schema.MaxDepth {
		c.work = -1
		return nil, walk.ErrTooMuchWork
	}
	kind := typeOf(v)
	if n.types&kind == 0 {
		return nil, walk.WithRule(walk.Unexpected(at, walk.Lazy(n.wanted), v), "type")
	}
	if n.scope != nil && n.scope.dynamic != nil {
		c.scopes = append(c.scopes, n.scope)
		defer func() { c.scopes = c.scopes[:len(c.scopes)-1] }()
	}
	c.depth++
	unnamed := len(c.unnamed)
	x := visit{n, v, at, make([]bool, len(v.Items))}
	err = c.rules(x, kind)
	c.depth--
	if c.work < 0 { // A rule such as "not" may have taken this error for an answer.
		err = walk.ErrTooMuchWork
	}
	if err != nil {
		c.unnamed = c.unnamed[:unnamed]
	}
	return x.seen, err
}

// rules checks a value with the rules for its type.
func (c *validator) rules(x visit, kind typeSet) error {
	var last *rule // It needs to know which items the others have evaluated. Each type has at most one such rule.
	for i := range x.n.rules {
		r := &x.n.rules[i]
		switch k := keywords[r.name]; {
		case k.types&kind == 0:
		case k.group == unevaluated:
			last = r
		default:
			if err := c.rule(r, x); err != nil {
				return walk.WithRule(err, r.name)
			}
		}
	}
	if last == nil {
		return nil
	}
	return walk.WithRule(c.rule(last, x), last.name)
}

func typeOf(v *jsontree.Value) typeSet {
	if !v.Is(jsontree.Number) {
		return [...]typeSet{typeNull, typeBoolean, 0, typeString, typeArray, typeObject}[v.Kind]
	}
	if _, power := jsontree.Decimal(v.Text); power < 0 {
		return typeFraction
	}
	return typeInteger
}

// wanted describes the documents of a node for an error.
func (n *node) wanted() string {
	n = n.resolved()
	if constants := n.constants().list; len(constants) > 0 {
		return walk.Shorten(walk.OrList(constants))
	}
	if n.types == allTypes {
		return "a value"
	}
	if n.types == 0 {
		return "no value here"
	}
	return walk.OrList(n.types.names(true))
}

func (c *validator) rule(r *rule, x visit) error {
	switch types := keywords[r.name].types; {
	case r.name == "enum", r.name == "const":
		if !r.lists(c.canonical(x.v)) {
			return walk.Unexpected(x.at, walk.Lazy(func() string { return walk.Shorten(walk.OrList(r.list)) }), x.v)
		}
		return nil
	case r.name[0] == '$' && len(r.subs) > 0:
		return c.inPlace(c.dynamicTarget(r), x)
	case r.name[0] == '$':
		return c.metaSchema(r.text, x)
	case types == typeNumber:
		return c.number(r, x)
	case types == typeString:
		return c.text(r, x)
	case types == typeArray:
		return c.array(r, x)
	case types == typeObject:
		return c.object(r, x)
	}
	return c.combination(r, x)
}

// metaSchema checks that a value is itself a schema of the draft with this address.
func (c *validator) metaSchema(address string, x visit) error {
	c.work -= walk.Budget(len(address) / walk.BytesPerStep)
	if _, fragment, _ := strings.Cut(address, "#"); fragment != "" || c.extendsDraft {
		c.noteUnchecked("a reference to a draft of JSON Schema was not checked")
		return nil
	}
	return c.inPlace(metaSchemas()[draftOf(address)], x)
}

// dynamicTarget returns the outermost subschema with the anchor of a dynamic reference.
func (c *validator) dynamicTarget(r *rule) *node {
	_, anchor, _ := strings.Cut(r.text, "#")
	for _, scope := range c.scopes {
		c.work -= walk.Budget(1 + len(r.text)/walk.BytesPerStep)
		if n := scope.dynamic[anchor]; n != nil {
			return n
		}
	}
	return r.subs[0]
}

func (c *validator) canonical(v *jsontree.Value) string {
	text := v.Canonical()
	c.work -= walk.Budget(len(text) / walk.StepsPerValue)
	return text
}

// inPlace checks the value of a visit with another node.
func (c *validator) inPlace(n *node, x visit) error {
	seen, err := c.check(n, x.v, x.at)
	for i := 0; err == nil && i < len(seen); i++ {
		x.seen[i] = x.seen[i] || seen[i]
	}
	return err
}

func (c *validator) combination(r *rule, x visit) error {
	skipped := c.skipped
	switch r.name {
	case "allOf":
		for _, sub := range r.subs {
			if err := c.inPlace(sub, x); err != nil {
				return err
			}
		}
	case "anyOf", "oneOf":
		return c.branches(r, x)
	case "not":
		if _, err := c.check(r.subs[0], x.v, x.at); err == nil && c.skipped == skipped {
			return walk.Mismatchf(x.at, `the rule "not" of the schema forbids %s`, x.v)
		}
	case "if":
		if c.inPlace(r.subs[0], x) == nil {
			sure := c.skipped == skipped
			if err := c.inPlace(x.n.sub("then"), x); err == nil || sure {
				return err
			}
		}
		return c.inPlace(x.n.sub("else"), x)
	}
	return nil
}

func (c *validator) branches(r *rule, x visit) error {
	skipped := c.skipped
	var reasons []error // of the branches for the type of the value
	fitting := 0
	for _, sub := range r.subs {
		switch err := c.inPlace(sub, x); {
		case err == nil:
			fitting++
		case errors.Is(err, walk.ErrTooMuchWork):
			return err
		case sub.types&typeOf(x.v) != 0:
			reasons = append(reasons, err)
		}
	}
	switch {
	case fitting > 1 && r.name == "oneOf" && c.skipped == skipped:
		return walk.Mismatchf(x.at, "want a value that fits one branch of oneOf, found %s that fits %d", x.v, fitting)
	case fitting > 0:
		return nil
	case len(reasons) == 1:
		return reasons[0]
	}
	return walk.Mismatchf(x.at, "%s fits no branch of %s: %s", x.v, r.name, walk.Lazy(func() string {
		var texts []string
		for _, reason := range reasons[:min(len(reasons), 3)] {
			texts = append(texts, walk.Shorten(reason.Error()))
		}
		return strings.Join(texts, "; or ")
	}))
}

// limits has the words for each limit, and the results of a comparison with it that it allows.
var limits = map[string]struct {
	words  string
	lo, hi int
}{
	"minimum": {"at least %s", 0, 1}, "exclusiveMinimum": {"more than %s", 1, 1},
	"maximum": {"at most %s", -1, 0}, "exclusiveMaximum": {"less than %s", -1, -1},
	"minLength": {"at least %s characters", 0, 1}, "maxLength": {"at most %s characters", -1, 0},
	"minItems": {"at least %s items", 0, 1}, "maxItems": {"at most %s items", -1, 0},
	"minProperties": {"at least %s fields", 0, 1}, "maxProperties": {"at most %s fields", -1, 0},
	"minContains": {`at least %s items that fit "contains"`, 0, 1},
	"maxContains": {`at most %s items that fit "contains"`, -1, 0},
}

// exact returns a number whose size the caller or the parser has checked.
func (c *validator) exact(number string) *big.Rat {
	n, _ := new(big.Rat).SetString(number)
	c.work -= walk.Budget(walk.StepsPerValue + (n.Num().BitLen()+n.Denom().BitLen())/walk.StepsPerValue)
	return n
}

// limit compares a number with a rule of limits.
func (c *validator) limit(r *rule, number string, at *jsontree.Path) error {
	limit := limits[r.name]
	if order := c.exact(number).Cmp(c.exact(r.text)); order < limit.lo || order > limit.hi {
		return walk.Mismatchf(at, "want "+limit.words+", found %.60s", r.text, number)
	}
	return nil
}

func (c *validator) number(r *rule, x visit) error {
	if !shapeNumber.fits(x.v) {
		return walk.Unexpected(x.at, shapeNumber, x.v)
	}
	number := jsontree.CanonicalNumber(x.v.Text)
	if r.name != "multipleOf" {
		return c.limit(r, number, x.at)
	}
	if n := c.exact(number); !n.Quo(n, c.exact(r.text)).IsInt() {
		return walk.Unexpected(x.at, "a multiple of "+r.text, x.v)
	}
	return nil
}

func (c *validator) text(r *rule, x visit) error {
	switch r.name {
	case "pattern":
		if matches, known := c.matches(r.text, x.v.Text); known && !matches {
			return walk.Mismatchf(x.at, "want a string that matches %.200q, found %s", r.text, x.v)
		}
	case "format": // In later drafts, a format is only a note.
		format := formats[r.text]
		if format.valid != nil && x.n.scope.draft <= 7 && !format.valid(x.v.Text) {
			return walk.Mismatchf(x.at, "want the format %s, such as %q, found %s", r.text, format.example, x.v)
		}
	default:
		return c.limit(r, strconv.Itoa(utf8.RuneCountInString(x.v.Text)), x.at)
	}
	return nil
}

// compiledPattern is a regular expression. It has no Regexp if Go lacks a feature of it, such as (?=...).
type compiledPattern struct {
	*regexp.Regexp
	tree *syntax.Regexp
	size int
}

func (c *validator) pattern(text string) compiledPattern {
	c.work -= walk.Budget(len(text) / walk.BytesPerStep)
	if known, ok := c.patterns.Load(text); ok {
		return known.(compiledPattern)
	}
	var p compiledPattern
	const stepsPerSlowByte = 100
	if slowPattern.MatchString(text) {
		c.work -= walk.Budget(stepsPerSlowByte * len(text))
	}
	if c.work < 0 {
		return p
	}
	source, ok := goPattern(text)
	c.work -= walk.Budget(len(source))
	if tree, err := syntax.Parse(source, syntax.Perl); ok && err == nil && patternSize(tree) <= maxPatternSize {
		if walk.Budget(patternSize(tree)) > c.work/2 {
			return p // The other rules need work, too. The next document can compile this pattern.
		}
		p.size = patternSize(tree)
		c.work -= walk.Budget(p.size)
		p.tree = tree
		p.Regexp, _ = regexp.Compile(source)
	}
	c.patterns.Store(text, p)
	return p
}

func (c *validator) matches(pattern, text string) (matches, known bool) {
	p := c.pattern(pattern)
	c.patternWork += p.size * len(text)
	if p.Regexp == nil || c.patternWork > maxPatternWork {
		c.noteUnchecked(fmt.Sprintf("the pattern %.100q was not checked, because it is too complex", pattern))
		return false, false
	}
	return p.MatchString(text), true
}

// item checks an item of an array or object.
func (c *validator) item(n *node, x visit, i int) error {
	x.seen[i] = true
	if x.v.Is(jsontree.Object) && n.resolved().value.Text == "false" {
		return walk.UnknownField(x.at, x.v.Items[i].Key, func() []string {
			return slices.Sorted(maps.Keys(x.n.rule("properties").byName))
		})
	}
	at := x.v.PathOf(i, x.at)
	err := c.document(n, x.v.Items[i], at)
	// Only the path of an error is read, so a valid document is spared the lookup.
	at.Declared = err != nil && x.v.Is(jsontree.Object) && x.n.rule("properties").byName[x.v.Items[i].Key] != nil
	return err
}

// each checks each item with the node that pick returns for it, unless that is nil.
func (c *validator) each(x visit, pick func(i int) *node) error {
	for i := range x.v.Items {
		if n := pick(i); n != nil {
			if err := c.item(n, x, i); err != nil {
				return err
			}
		}
	}
	return nil
}

// where checks some items with the only subschema of a rule.
func (c *validator) where(r *rule, x visit, applies func(i int) bool) error {
	return c.each(x, func(i int) *node {
		if applies(i) {
			return r.subs[0]
		}
		return nil
	})
}

func (c *validator) array(r *rule, x visit) error {
	switch r.name {
	case "prefixItems":
		for i := range min(len(r.subs), len(x.v.Items)) {
			if err := c.item(r.subs[i], x, i); err != nil {
				return err
			}
		}
	case "items":
		first := len(x.n.rule("prefixItems").subs)
		return c.where(r, x, func(i int) bool { return i >= first })
	case "unevaluatedItems":
		return c.where(r, x, func(i int) bool { return !x.seen[i] })
	case "minItems", "maxItems":
		return c.limit(r, strconv.Itoa(len(x.v.Items)), x.at)
	case "uniqueItems":
		seen := map[string]bool{}
		for i, item := range x.v.Items {
			text := c.canonical(item)
			if seen[text] {
				return walk.Mismatchf(x.at.Index(i), "want unique items, found %s twice", item)
			}
			seen[text] = true
		}
	case "contains":
		return c.contains(r, x)
	}
	return nil
}

func (c *validator) contains(r *rule, x visit) error {
	skipped := c.skipped
	count := 0
	for i, item := range x.v.Items {
		if _, err := c.check(r.subs[0], item, nil); err == nil {
			count++
			x.seen[i] = x.seen[i] || x.n.scope.draft >= 2020
		}
	}
	least := &rule{name: "minContains", text: cmp.Or(x.n.rule("minContains").text, "1")}
	if err := c.limit(least, strconv.Itoa(count), x.at); err != nil || !x.n.has("maxContains") || c.skipped > skipped {
		return err
	}
	return c.limit(x.n.rule("maxContains"), strconv.Itoa(count), x.at)
}

func (c *validator) object(r *rule, x visit) error {
	members := x.v.Items
	switch r.name {
	case "properties":
		return c.each(x, func(i int) *node { return r.byName[members[i].Key] })
	case "patternProperties":
		for _, pattern := range slices.Sorted(maps.Keys(r.byName)) {
			one := &rule{subs: []*node{r.byName[pattern]}}
			c.work -= walk.Budget(1 + len(members))
			err := c.where(one, x, func(i int) bool {
				matches, known := c.matches(pattern, members[i].Key)
				x.seen[i] = x.seen[i] || !known
				return matches
			})
			if err != nil || c.work < 0 {
				return err
			}
		}
	case "additionalProperties":
		return c.where(r, x, func(i int) bool { return !c.names(x.n, members[i].Key) })
	case "unevaluatedProperties":
		return c.where(r, x, func(i int) bool { return !x.seen[i] })
	case "propertyNames":
		for _, member := range members {
			name := &jsontree.Value{Kind: jsontree.String, Text: member.Key}
			if _, err := c.check(r.subs[0], name, nil); err != nil {
				return walk.Mismatchf(x.at.Field(member.Key), "the name of the field does not fit: %v", err)
			}
		}
	case "required":
		given := x.v.ByKey()
		for _, name := range r.list {
			if given[name] == nil {
				want := cmp.Or(x.n.rule("properties").byName[name], anything)
				at := x.at.Field(name)
				at.Declared = true
				return walk.Mismatchf(at, "the field is missing: want %s", walk.Lazy(want.wanted))
			}
		}
	case "minProperties", "maxProperties":
		return c.limit(r, strconv.Itoa(len(members)), x.at)
	default: // what depends on a property
		for _, member := range members {
			if sub := r.byName[member.Key]; sub != nil {
				if err := c.inPlace(sub, x); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// names reports whether a node may have a rule for a property, by its name or by a pattern.
func (c *validator) names(n *node, name string) bool {
	for pattern := range n.rule("patternProperties").byName {
		c.work--
		if matches, known := c.matches(pattern, name); matches || !known || c.work < 0 {
			return true
		}
	}
	return n.rule("properties").byName[name] != nil
}
