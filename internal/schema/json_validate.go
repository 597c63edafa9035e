package schema

// Encode checks a document with the nodes that the comparison uses. So it accepts each schema of the registry, finds
// the same references, and has a limit of its work. TestJSONRandomDocuments compares it with a library.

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
)

const (
	// maxPatternWork limits the bytes of the strings of a document, each one times the size of its pattern.
	maxPatternWork = 1 << 28
	maxPatternSize = stepsBase / 3
	maxWarnings    = 10
)

// Encode removes the spaces of a valid document.
func (s *jsonSchema) Encode(text []byte, _ EncodeOptions) ([]byte, []string, error) {
	v, err := parseInput(text)
	if err != nil {
		return nil, nil, err
	}
	c := jsonChecker{jsonSchema: s, work: workFor(text)}
	if s.checked == nil {
		c.doubt("the document was not checked, because a subschema with a dynamic anchor is not valid")
	} else if err := c.document(s.checked, v, nil); err != nil {
		return nil, nil, err
	}
	return jsonStyle{}.append(nil, v), slices.Concat(c.doubts, c.unnamed), nil
}

type jsonChecker struct {
	*jsonSchema
	work        work
	patternWork int
	depth       int
	doubts      []string // about rules that were not checked
	unnamed     []string // about properties that the schema allows and does not name
	// guesses counts the rules that have passed without a check. Such a result must not make a document invalid.
	guesses int
	// scopes are those with dynamic anchors on the way to the current node, the outermost first.
	scopes []*jsonScope
}

func (c *jsonChecker) doubt(text string) {
	c.guesses++
	if len(c.doubts) < maxWarnings && !slices.Contains(c.doubts, text) {
		c.doubts = append(c.doubts, text)
	}
}

// jsonVisit is the check of one value with one node.
type jsonVisit struct {
	n  *jsonNode
	v  *jsonValue
	at *trail
	// seen marks the items of v for which a rule has a subschema.
	seen []bool
}

// document checks the whole document, or an item of it.
func (c *jsonChecker) document(n *jsonNode, v *jsonValue, at *trail) error {
	seen, err := c.check(n, v, at)
	if err != nil || !v.is(jsonObject) || !n.resolved().has("properties") && !slices.Contains(seen, true) {
		return err
	}
	for i, member := range v.items {
		if !seen[i] && len(c.unnamed) < maxWarnings {
			text := placed(at.field(member.key), "the schema allows this field, but does not name it")
			c.unnamed = append(c.unnamed, text)
		}
	}
	return nil
}

func (c *jsonChecker) check(n *jsonNode, v *jsonValue, at *trail) (seen []bool, err error) {
	n = n.resolved()
	if err := c.work.spend(v, len(n.rules)); err != nil || c.depth > 10*MaxDepth {
		c.work = -1
		return nil, errTooMuchWork
	}
	kind := v.jsonType()
	if n.types&kind == 0 {
		return nil, unwanted(at, later(n.wanted), v)
	}
	if n.scope != nil && n.scope.dynamic != nil {
		c.scopes = append(c.scopes, n.scope)
		defer func() { c.scopes = c.scopes[:len(c.scopes)-1] }()
	}
	c.depth++
	unnamed := len(c.unnamed)
	visit := jsonVisit{n, v, at, make([]bool, len(v.items))}
	for _, last := range []bool{false, true} {
		for i := range n.rules {
			r := &n.rules[i]
			if err == nil && jsonKeywords[r.name].types&kind != 0 && strings.HasPrefix(r.name, "uneval") == last {
				err = c.rule(r, visit)
			}
		}
	}
	c.depth--
	if c.work < 0 { // A rule such as "not" may have taken this error for an answer.
		err = errTooMuchWork
	}
	if err != nil {
		c.unnamed = c.unnamed[:unnamed]
	}
	return visit.seen, err
}

func (v *jsonValue) jsonType() jsonTypes {
	if !v.is(jsonNumber) {
		return [...]jsonTypes{jsonNulls, jsonBooleans, 0, jsonStrings, jsonArrays, jsonObjects}[v.kind]
	}
	if _, power := jsonDecimal(v.text); power < 0 {
		return jsonFractions
	}
	return jsonIntegers
}

// wanted describes the documents of a node for an error.
func (n *jsonNode) wanted() string {
	n = n.resolved()
	if constants := n.constants().list; len(constants) > 0 {
		return shortened(orList(constants))
	}
	if n.types == jsonAllTypes {
		return "a value"
	}
	var names []string
	for name := range strings.SplitSeq(n.types.String(), ", ") {
		switch {
		case name == "":
			return "no value here"
		case strings.Contains("aio", name[:1]):
			name = "an " + name
		case name != "null":
			name = "a " + name
		}
		names = append(names, name)
	}
	return orList(names)
}

func (c *jsonChecker) rule(r *jsonRule, x jsonVisit) error {
	switch types := jsonKeywords[r.name].types; {
	case r.name == "enum", r.name == "const":
		if !r.lists(c.canonical(x.v)) {
			return unwanted(x.at, later(func() string { return shortened(orList(r.list)) }), x.v)
		}
		return nil
	case r.name[0] == '$' && len(r.subs) > 0:
		return c.inPlace(c.dynamicTarget(r), x)
	case r.name[0] == '$':
		c.doubt("a reference to a draft of JSON Schema was not checked")
		return nil
	case types == jsonNumbers:
		return c.number(r, x)
	case types == jsonStrings:
		return c.text(r, x)
	case types == jsonArrays:
		return c.array(r, x)
	case types == jsonObjects:
		return c.object(r, x)
	}
	return c.combination(r, x)
}

// dynamicTarget returns the outermost subschema with the anchor of a dynamic reference.
func (c *jsonChecker) dynamicTarget(r *jsonRule) *jsonNode {
	_, anchor, _ := strings.Cut(r.text, "#")
	for _, scope := range c.scopes {
		c.work -= work(1 + len(r.text)/bytesPerStep)
		if n := scope.dynamic[anchor]; n != nil {
			return n
		}
	}
	return r.subs[0]
}

func (c *jsonChecker) canonical(v *jsonValue) string {
	text := v.canonical()
	c.work -= work(len(text) / stepsPerValue)
	return text
}

// inPlace checks the value of a visit with another node.
func (c *jsonChecker) inPlace(n *jsonNode, x jsonVisit) error {
	seen, err := c.check(n, x.v, x.at)
	for i := 0; err == nil && i < len(seen); i++ {
		x.seen[i] = x.seen[i] || seen[i]
	}
	return err
}

func (c *jsonChecker) combination(r *jsonRule, x jsonVisit) error {
	guesses := c.guesses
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
		if _, err := c.check(r.subs[0], x.v, x.at); err == nil && c.guesses == guesses {
			return misfitf(x.at, `the rule "not" of the schema forbids %s`, x.v)
		}
	case "if":
		if c.inPlace(r.subs[0], x) == nil {
			sure := c.guesses == guesses
			if err := c.inPlace(x.n.sub("then"), x); err == nil || sure {
				return err
			}
		}
		return c.inPlace(x.n.sub("else"), x)
	}
	return nil
}

func (c *jsonChecker) branches(r *jsonRule, x jsonVisit) error {
	guesses := c.guesses
	var reasons []error // of the branches for the type of the value
	fitting := 0
	for _, sub := range r.subs {
		switch err := c.inPlace(sub, x); {
		case err == nil:
			fitting++
		case errors.Is(err, errTooMuchWork):
			return err
		case sub.types&x.v.jsonType() != 0:
			reasons = append(reasons, err)
		}
	}
	switch {
	case fitting > 1 && r.name == "oneOf" && c.guesses == guesses:
		return misfitf(x.at, "want a value that fits one branch of oneOf, found %s that fits %d", x.v, fitting)
	case fitting > 0:
		return nil
	case len(reasons) == 1:
		return reasons[0]
	}
	return misfitf(x.at, "%s fits no branch of %s: %s", x.v, r.name, later(func() string {
		var texts []string
		for _, reason := range reasons[:min(len(reasons), 3)] {
			texts = append(texts, shortened(reason.Error()))
		}
		return strings.Join(texts, "; or ")
	}))
}

// jsonLimits has the words for each limit, and the results of a comparison with it that it allows.
var jsonLimits = map[string]struct {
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
func (c *jsonChecker) exact(number string) *big.Rat {
	n, _ := new(big.Rat).SetString(number)
	c.work -= work(stepsPerValue + (n.Num().BitLen()+n.Denom().BitLen())/stepsPerValue)
	return n
}

// limit compares a number with a rule of jsonLimits.
func (c *jsonChecker) limit(r *jsonRule, number string, at *trail) error {
	limit := jsonLimits[r.name]
	if order := c.exact(number).Cmp(c.exact(r.text)); order < limit.lo || order > limit.hi {
		return misfitf(at, "want "+limit.words+", found %.60s", r.text, number)
	}
	return nil
}

func (c *jsonChecker) number(r *jsonRule, x jsonVisit) error {
	if !shapeNumber.fits(x.v) {
		return unwanted(x.at, shapeNumber, x.v)
	}
	number := jsonOneSpelling(x.v.text)
	if r.name != "multipleOf" {
		return c.limit(r, number, x.at)
	}
	if n := c.exact(number); !n.Quo(n, c.exact(r.text)).IsInt() {
		return unwanted(x.at, "a multiple of "+r.text, x.v)
	}
	return nil
}

func (c *jsonChecker) text(r *jsonRule, x jsonVisit) error {
	switch r.name {
	case "pattern":
		if matches, known := c.matches(r.text, x.v.text); known && !matches {
			return misfitf(x.at, "want a string that matches %.200q, found %s", r.text, x.v)
		}
	case "format": // In later drafts, a format is only a note.
		format := jsonFormats[r.text]
		if format.valid != nil && x.n.scope.draft <= 7 && !format.valid(x.v.text) {
			return misfitf(x.at, "want the format %s, such as %q, found %s", r.text, format.example, x.v)
		}
	default:
		return c.limit(r, strconv.Itoa(utf8.RuneCountInString(x.v.text)), x.at)
	}
	return nil
}

// jsonRegexp is a regular expression. It has no Regexp if Go lacks a feature of it, such as (?=...).
type jsonRegexp struct {
	*regexp.Regexp
	tree *syntax.Regexp
	size int
}

func (c *jsonChecker) pattern(text string) jsonRegexp {
	c.work -= work(len(text) / bytesPerStep)
	if known, ok := c.patterns.Load(text); ok {
		return known.(jsonRegexp)
	}
	var p jsonRegexp
	const stepsPerSlowByte = 100
	if jsonSlowPattern.MatchString(text) {
		c.work -= work(stepsPerSlowByte * len(text))
	}
	if c.work < 0 {
		return p
	}
	source, ok := goPattern(text)
	c.work -= work(len(source))
	if tree, err := syntax.Parse(source, syntax.Perl); ok && err == nil && patternSize(tree) <= maxPatternSize {
		if work(patternSize(tree)) > c.work/2 {
			return p // The other rules need work, too. The next document can compile this pattern.
		}
		p.size = patternSize(tree)
		c.work -= work(p.size)
		p.tree = tree
		p.Regexp, _ = regexp.Compile(source)
	}
	c.patterns.Store(text, p)
	return p
}

func (c *jsonChecker) matches(pattern, text string) (matches, known bool) {
	p := c.pattern(pattern)
	c.patternWork += p.size * len(text)
	if p.Regexp == nil || c.patternWork > maxPatternWork {
		c.doubt(fmt.Sprintf("the pattern %.100q was not checked, because it is too complex", pattern))
		return false, false
	}
	return p.MatchString(text), true
}

// item checks an item of an array or object.
func (c *jsonChecker) item(n *jsonNode, x jsonVisit, i int) error {
	x.seen[i] = true
	if x.v.is(jsonObject) && n.resolved().value.text == "false" {
		return unknownField(x.at, x.v.items[i].key, func() []string {
			return slices.Sorted(maps.Keys(x.n.rule("properties").byName))
		})
	}
	return c.document(n, x.v.items[i], x.v.placeOf(i, x.at))
}

// each checks each item with the node that pick returns for it, unless that is nil.
func (c *jsonChecker) each(x jsonVisit, pick func(i int) *jsonNode) error {
	for i := range x.v.items {
		if n := pick(i); n != nil {
			if err := c.item(n, x, i); err != nil {
				return err
			}
		}
	}
	return nil
}

// where checks some items with the only subschema of a rule.
func (c *jsonChecker) where(r *jsonRule, x jsonVisit, applies func(i int) bool) error {
	return c.each(x, func(i int) *jsonNode {
		if applies(i) {
			return r.subs[0]
		}
		return nil
	})
}

func (c *jsonChecker) array(r *jsonRule, x jsonVisit) error {
	switch r.name {
	case "prefixItems":
		for i := range min(len(r.subs), len(x.v.items)) {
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
		return c.limit(r, strconv.Itoa(len(x.v.items)), x.at)
	case "uniqueItems":
		seen := map[string]bool{}
		for i, item := range x.v.items {
			text := c.canonical(item)
			if seen[text] {
				return misfitf(x.at.index(i), "want unique items, found %s twice", item)
			}
			seen[text] = true
		}
	case "contains":
		return c.contains(r, x)
	}
	return nil
}

func (c *jsonChecker) contains(r *jsonRule, x jsonVisit) error {
	guesses := c.guesses
	count := 0
	for i, item := range x.v.items {
		if _, err := c.check(r.subs[0], item, nil); err == nil {
			count++
			x.seen[i] = x.seen[i] || x.n.scope.draft >= 2020
		}
	}
	least := &jsonRule{name: "minContains", text: cmp.Or(x.n.rule("minContains").text, "1")}
	if err := c.limit(least, strconv.Itoa(count), x.at); err != nil || !x.n.has("maxContains") || c.guesses > guesses {
		return err
	}
	return c.limit(x.n.rule("maxContains"), strconv.Itoa(count), x.at)
}

func (c *jsonChecker) object(r *jsonRule, x jsonVisit) error {
	members := x.v.items
	switch r.name {
	case "properties":
		return c.each(x, func(i int) *jsonNode { return r.byName[members[i].key] })
	case "patternProperties":
		for _, pattern := range slices.Sorted(maps.Keys(r.byName)) {
			one := &jsonRule{subs: []*jsonNode{r.byName[pattern]}}
			c.work -= work(1 + len(members))
			err := c.where(one, x, func(i int) bool {
				matches, known := c.matches(pattern, members[i].key)
				x.seen[i] = x.seen[i] || !known
				return matches
			})
			if err != nil || c.work < 0 {
				return err
			}
		}
	case "additionalProperties":
		return c.where(r, x, func(i int) bool { return !c.names(x.n, members[i].key) })
	case "unevaluatedProperties":
		return c.where(r, x, func(i int) bool { return !x.seen[i] })
	case "propertyNames":
		for _, member := range members {
			name := &jsonValue{kind: jsonString, text: member.key}
			if _, err := c.check(r.subs[0], name, nil); err != nil {
				return misfitf(x.at.field(member.key), "the name of the field does not fit: %v", err)
			}
		}
	case "required":
		given := x.v.byKey()
		for _, name := range r.list {
			if given[name] == nil {
				want := cmp.Or(x.n.rule("properties").byName[name], jsonAny)
				return misfitf(x.at.field(name), "the field is missing: want %s", later(want.wanted))
			}
		}
	case "minProperties", "maxProperties":
		return c.limit(r, strconv.Itoa(len(members)), x.at)
	default: // what depends on a property
		for _, member := range members {
			if sub := r.byName[member.key]; sub != nil {
				if err := c.inPlace(sub, x); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// names reports whether a node may have a rule for a property, by its name or by a pattern.
func (c *jsonChecker) names(n *jsonNode, name string) bool {
	for pattern := range n.rule("patternProperties").byName {
		c.work--
		if matches, known := c.matches(pattern, name); matches || !known || c.work < 0 {
			return true
		}
	}
	return n.rule("properties").byName[name] != nil
}
