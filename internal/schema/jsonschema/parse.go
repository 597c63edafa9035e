package jsonschema

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"chronik/internal/schema/jsontree"
	"chronik/internal/schema/walk"
)

// maxDigits bounds the digits and the exponent of a limit, because the comparison calculates with exact numbers.
const maxDigits = 1000

const maxLabel = 200

// shape is the form of a keyword's value, in the words of an error message.
type shape string

const (
	shapeSchema    shape = "a schema: an object, true or false"
	shapeSchemas   shape = "an array of schemas that is not empty"
	shapeByName    shape = "an object of schemas"
	shapeDependent shape = "an object of schemas or of arrays of names"
	shapeNames     shape = "an array of strings"
	shapeValues    shape = "an array"
	shapeValue     shape = "a value"
	shapeString    shape = "a string"
	shapeBool      shape = "true or false"
	shapeNumber    shape = "a number with at most 1000 digits"
	shapePositive  shape = "a number above 0 with at most 1000 digits"
	shapeCount     shape = "a whole number from 0 with at most 1000 digits"
)

// keyword describes a keyword that can make a document invalid, or that contains subschemas.
type keyword struct {
	shape shape
	since int     // the first draft with it
	types typeSet // the documents that it applies to
	group vocabulary
}

var keywords = map[string]keyword{
	"definitions": {shapeByName, 4, 0, core},
	"$defs":       {shapeByName, 4, 0, core},

	"allOf":  {shapeSchemas, 4, allTypes, applicator},
	"anyOf":  {shapeSchemas, 4, allTypes, applicator},
	"oneOf":  {shapeSchemas, 4, allTypes, applicator},
	"not":    {shapeSchema, 4, allTypes, applicator},
	"if":     {shapeSchema, 7, allTypes, applicator},
	"then":   {shapeSchema, 7, allTypes, applicator},
	"else":   {shapeSchema, 7, allTypes, applicator},
	"enum":   {shapeValues, 4, allTypes, validation},
	"const":  {shapeValue, 6, allTypes, validation},
	"format": {shapeString, 4, typeString, validation},

	"$ref":          {shapeString, 4, allTypes, core},
	"$recursiveRef": {shapeString, 2019, allTypes, core},
	"$dynamicRef":   {shapeString, 2020, allTypes, core},

	"minimum":          {shapeNumber, 4, typeNumber, validation},
	"maximum":          {shapeNumber, 4, typeNumber, validation},
	"exclusiveMinimum": {shapeNumber, 4, typeNumber, validation},
	"exclusiveMaximum": {shapeNumber, 4, typeNumber, validation},
	"multipleOf":       {shapePositive, 4, typeNumber, validation},

	"minLength": {shapeCount, 4, typeString, validation},
	"maxLength": {shapeCount, 4, typeString, validation},
	"pattern":   {shapeString, 4, typeString, validation},

	"items":            {shapeSchema, 4, typeArray, applicator},
	"prefixItems":      {shapeSchemas, 2020, typeArray, applicator},
	"additionalItems":  {shapeSchema, 4, typeArray, applicator},
	"unevaluatedItems": {shapeSchema, 2019, typeArray, unevaluated},
	"minItems":         {shapeCount, 4, typeArray, validation},
	"maxItems":         {shapeCount, 4, typeArray, validation},
	"uniqueItems":      {shapeBool, 4, typeArray, validation},
	"contains":         {shapeSchema, 6, typeArray, applicator},
	"minContains":      {shapeCount, 2019, typeArray, validation},
	"maxContains":      {shapeCount, 2019, typeArray, validation},

	"properties":            {shapeByName, 4, typeObject, applicator},
	"patternProperties":     {shapeByName, 4, typeObject, applicator},
	"additionalProperties":  {shapeSchema, 4, typeObject, applicator},
	"unevaluatedProperties": {shapeSchema, 2019, typeObject, unevaluated},
	"propertyNames":         {shapeSchema, 6, typeObject, applicator},
	"required":              {shapeNames, 4, typeObject, validation},
	"minProperties":         {shapeCount, 4, typeObject, validation},
	"maxProperties":         {shapeCount, 4, typeObject, validation},
	"dependencies":          {shapeDependent, 4, typeObject, applicator},
	"dependentRequired":     {shapeDependent, 2019, typeObject, validation},
	"dependentSchemas":      {shapeByName, 2019, typeObject, applicator},
}

// inPlaceRules has the rules whose subschemas apply to the same document as their node.
var inPlaceRules = []string{"allOf", "anyOf", "oneOf", "not", "if", "then", "else", "dependencies", "dependentSchemas"}

// node returns the node of a subschema. Its references are not resolved yet.
func (p *parser) node(v *jsontree.Value, scope *resource, at *jsontree.Path) (n *node, err error) {
	if n := p.nodes[v]; n != nil {
		return n, nil
	}
	if v.Kind != jsontree.Object && v.Kind != jsontree.Bool {
		return nil, at.Errorf("want %s", shapeSchema)
	}
	if len(p.nodes) >= walk.MaxPairs {
		return nil, fmt.Errorf("with its references, the schema has more than %d subschemas", walk.MaxPairs)
	}
	n = &node{value: v, at: at, own: allTypes}
	p.nodes[v] = n
	if v.Text == "false" {
		n.own = 0
	}
	if n.scope, err = p.enter(n, scope); err != nil {
		return nil, err
	}
	for _, member := range v.Items {
		if err := p.keyword(n, member); err != nil {
			return nil, err
		}
	}
	title, _ := v.StringAt("title")
	label := cmp.Or(n.rule("$ref").text, title)
	n.label = label[:min(len(label), maxLabel)]
	n.modernize()
	return n, nil
}

func (p *parser) keyword(n *node, v *jsontree.Value) error {
	if v.Key == "type" && !n.scope.ignored[validation] {
		return n.setTypes(v)
	}
	keyword, known := keywords[v.Key]
	draft := n.scope.draft
	if !known || draft < keyword.since || n.scope.ignored[keyword.group] {
		return nil
	}
	rule, at := rule{name: v.Key}, n.at.To("/", v.Key)
	switch {
	case v.Key == "items" && v.Is(jsontree.Array) && draft < 2020:
		rule.name, keyword.shape = "prefixItems", shapeSchemas
	case strings.HasPrefix(v.Key, "exclusive") && draft == 4:
		keyword.shape = shapeBool
	}
	if !keyword.shape.fits(v) {
		return at.Errorf("want %s", keyword.shape)
	}
	var err error
	switch keyword.shape {
	case shapeSchema:
		rule.subs = make([]*node, 1)
		rule.subs[0], err = p.node(v, n.scope, at)
	case shapeSchemas, shapeByName, shapeDependent:
		err = p.subschemas(&rule, v, n.scope, at)
	case shapeNames, shapeValues:
		err = p.spend(rule.setValues(v.Items))
	case shapeValue:
		err = p.spend(rule.setValues([]*jsontree.Value{v}))
	case shapeString, shapeBool:
		rule.text = v.Text
	default:
		rule.text = jsontree.CanonicalNumber(v.Text)
	}
	if keyword.types != 0 {
		n.rules = append(n.rules, rule)
	}
	return err
}

func (s shape) fits(v *jsontree.Value) bool {
	switch s {
	case shapeSchemas: // Generators write an empty tuple as an empty array.
		return v.Is(jsontree.Array) && (len(v.Items) > 0 || !strings.HasSuffix(v.Key, "Of"))
	case shapeByName, shapeDependent:
		return v.Is(jsontree.Object)
	case shapeNames:
		return v.IsStrings()
	case shapeValues:
		return v.Is(jsontree.Array)
	case shapeString:
		return v.Is(jsontree.String)
	case shapeBool:
		return v.Is(jsontree.Bool)
	case shapeNumber, shapePositive, shapeCount:
		return v.Is(jsontree.Number) && s.fitsNumber(jsontree.Decimal(v.Text))
	default:
		return true
	}
}

func (s shape) fitsNumber(digits string, power int64) bool {
	switch {
	case len(digits) > maxDigits || max(power, -power) > maxDigits:
		return false
	case s == shapePositive:
		return digits[0] > '0'
	case s == shapeCount:
		return digits[0] != '-' && power >= 0
	}
	return true
}

func (p *parser) subschemas(r *rule, list *jsontree.Value, scope *resource, at *jsontree.Path) (err error) {
	r.subs = make([]*node, len(list.Items))
	if list.Is(jsontree.Object) {
		r.byName = make(map[string]*node, len(list.Items))
	}
	for i, v := range list.Items {
		if keywords[r.name].types == 0 && !v.Is(jsontree.Object) { // A definition may be a note for people.
			continue
		}
		if keywords[r.name].shape == shapeDependent && v.IsStrings() {
			required := rule{name: "required"}
			required.setValues(v.Items)
			r.subs[i] = &node{value: v, own: allTypes, rules: []rule{required}}
		} else if r.subs[i], err = p.node(v, scope, at.To("/", list.NameOf(i))); err != nil {
			return err
		}
		if r.byName != nil {
			r.byName[v.Key] = r.subs[i]
		}
	}
	return nil
}

// setValues fills the list, and returns the bytes of its texts.
func (r *rule) setValues(values []*jsontree.Value) (size int) {
	r.list = make([]string, len(values))
	for i, v := range values {
		r.list[i] = v.Text
		if r.name != "required" {
			r.list[i] = string(jsontree.Style{Sorted: true, Number: jsontree.CanonicalNumber}.Append(nil, v))
		}
		size += len(r.list[i])
	}
	slices.Sort(r.list)
	r.list = slices.Compact(r.list)
	return size
}

func (n *node) setTypes(v *jsontree.Value) error {
	names := []*jsontree.Value{v}
	if v.Is(jsontree.Array) && len(v.Items) > 0 {
		names = v.Items
	}
	n.own = 0
	for _, name := range names {
		types := typeNames[name.Text]
		if types == 0 || !name.Is(jsontree.String) {
			return n.at.To("/", "type").Errorf(
				`%.100s is not a type: want "null", "boolean", "integer", "number", "string", "array" or "object"`,
				jsontree.Style{}.Append(nil, name))
		}
		n.own |= types
	}
	return nil
}

// modernize gives the rules the names and the meaning of draft 2020-12, and drops those without an effect.
func (n *node) modernize() {
	rename := func(from, to string) {
		if n.has(from) {
			n.rule(from).name = to
		}
	}
	dropUnless := func(keep bool, names ...string) {
		if !keep {
			n.rules = slices.DeleteFunc(n.rules, func(r rule) bool { return slices.Contains(names, r.name) })
		}
	}
	if n.scope.draft <= 7 && n.has("$ref") { // These drafts ignore all keywords beside a reference.
		n.rules, n.own = []rule{*n.rule("$ref")}, allTypes
	}
	if n.scope.draft == 4 {
		for limit, flag := range map[string]string{"minimum": "exclusiveMinimum", "maximum": "exclusiveMaximum"} {
			exclusive := n.rule(flag).text == "true"
			dropUnless(false, flag)
			if exclusive {
				rename(limit, flag)
			}
		}
	}
	dropUnless(n.scope.draft < 2020 && n.has("prefixItems"), "additionalItems")
	rename("additionalItems", "items")
	dropUnless(n.has("if"), "then", "else")
	dropUnless(n.has("contains"), "minContains", "maxContains")
	dropUnless(n.rule("uniqueItems").text == "true", "uniqueItems")
	dropUnless(!n.has("items"), "unevaluatedItems")
	dropUnless(!n.has("additionalProperties"), "unevaluatedProperties")
	evaluates := func(r rule) bool {
		return r.name[0] == '$' || r.name == "contains" || slices.Contains(inPlaceRules, r.name)
	}
	if n.scope.draft >= 2019 && !slices.ContainsFunc(n.rules, evaluates) {
		rename("unevaluatedItems", "items")
		rename("unevaluatedProperties", "additionalProperties")
	}
}
