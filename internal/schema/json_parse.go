package schema

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// maxJSONDigits bounds the digits and the exponent of a limit, because the comparison calculates with exact numbers.
const maxJSONDigits = 1000

const maxJSONLabel = 200

// jsonShape is the form of a keyword's value, in the words of an error message.
type jsonShape string

const (
	shapeSchema    jsonShape = "a schema: an object, true or false"
	shapeSchemas   jsonShape = "an array of schemas that is not empty"
	shapeByName    jsonShape = "an object of schemas"
	shapeDependent jsonShape = "an object of schemas or of arrays of names"
	shapeNames     jsonShape = "an array of strings"
	shapeValues    jsonShape = "an array"
	shapeValue     jsonShape = "a value"
	shapeString    jsonShape = "a string"
	shapeBool      jsonShape = "true or false"
	shapeNumber    jsonShape = "a number with at most 1000 digits"
	shapePositive  jsonShape = "a number above 0 with at most 1000 digits"
	shapeCount     jsonShape = "a whole number from 0 with at most 1000 digits"
)

// jsonKeyword describes a keyword that can make a document invalid, or that contains subschemas.
type jsonKeyword struct {
	shape jsonShape
	since int       // the first draft with it
	types jsonTypes // the documents that it applies to
}

var jsonKeywords = map[string]jsonKeyword{
	"definitions": {shapeByName, 4, 0},
	"$defs":       {shapeByName, 4, 0},

	"allOf":  {shapeSchemas, 4, jsonAllTypes},
	"anyOf":  {shapeSchemas, 4, jsonAllTypes},
	"oneOf":  {shapeSchemas, 4, jsonAllTypes},
	"not":    {shapeSchema, 4, jsonAllTypes},
	"if":     {shapeSchema, 7, jsonAllTypes},
	"then":   {shapeSchema, 7, jsonAllTypes},
	"else":   {shapeSchema, 7, jsonAllTypes},
	"enum":   {shapeValues, 4, jsonAllTypes},
	"const":  {shapeValue, 6, jsonAllTypes},
	"format": {shapeString, 4, jsonStrings},

	"$ref":          {shapeString, 4, jsonAllTypes},
	"$recursiveRef": {shapeString, 2019, jsonAllTypes},
	"$dynamicRef":   {shapeString, 2020, jsonAllTypes},

	"minimum":          {shapeNumber, 4, jsonNumbers},
	"maximum":          {shapeNumber, 4, jsonNumbers},
	"exclusiveMinimum": {shapeNumber, 4, jsonNumbers},
	"exclusiveMaximum": {shapeNumber, 4, jsonNumbers},
	"multipleOf":       {shapePositive, 4, jsonNumbers},

	"minLength": {shapeCount, 4, jsonStrings},
	"maxLength": {shapeCount, 4, jsonStrings},
	"pattern":   {shapeString, 4, jsonStrings},

	"items":            {shapeSchema, 4, jsonArrays},
	"prefixItems":      {shapeSchemas, 2020, jsonArrays},
	"additionalItems":  {shapeSchema, 4, jsonArrays},
	"unevaluatedItems": {shapeSchema, 2019, jsonArrays},
	"minItems":         {shapeCount, 4, jsonArrays},
	"maxItems":         {shapeCount, 4, jsonArrays},
	"uniqueItems":      {shapeBool, 4, jsonArrays},
	"contains":         {shapeSchema, 6, jsonArrays},
	"minContains":      {shapeCount, 2019, jsonArrays},
	"maxContains":      {shapeCount, 2019, jsonArrays},

	"properties":            {shapeByName, 4, jsonObjects},
	"patternProperties":     {shapeByName, 4, jsonObjects},
	"additionalProperties":  {shapeSchema, 4, jsonObjects},
	"unevaluatedProperties": {shapeSchema, 2019, jsonObjects},
	"propertyNames":         {shapeSchema, 6, jsonObjects},
	"required":              {shapeNames, 4, jsonObjects},
	"minProperties":         {shapeCount, 4, jsonObjects},
	"maxProperties":         {shapeCount, 4, jsonObjects},
	"dependencies":          {shapeDependent, 4, jsonObjects},
	"dependentRequired":     {shapeDependent, 2019, jsonObjects},
	"dependentSchemas":      {shapeByName, 2019, jsonObjects},
}

// jsonInPlace has the rules whose subschemas apply to the same document as their node.
var jsonInPlace = []string{"allOf", "anyOf", "oneOf", "not", "if", "then", "else", "dependencies", "dependentSchemas"}

// node returns the node of a subschema. Its references are not resolved yet.
func (p *jsonParser) node(v *jsonValue, scope *jsonScope, at *trail) (n *jsonNode, err error) {
	if n := p.nodes[v]; n != nil {
		return n, nil
	}
	if v.kind != jsonObject && v.kind != jsonBool {
		return nil, at.errorf("want %s", shapeSchema)
	}
	if len(p.nodes) >= maxPairs {
		return nil, fmt.Errorf("with its references, the schema has more than %d subschemas", maxPairs)
	}
	n = &jsonNode{value: v, at: at, own: jsonAllTypes}
	p.nodes[v] = n
	if v.text == "false" {
		n.own = 0
	}
	if n.scope, err = p.enter(n, scope); err != nil {
		return nil, err
	}
	for _, member := range v.items {
		if err := p.keyword(n, member); err != nil {
			return nil, err
		}
	}
	title, _ := v.stringAt("title")
	label := cmp.Or(n.rule("$ref").text, title)
	n.label = label[:min(len(label), maxJSONLabel)]
	n.modernize()
	return n, nil
}

func (p *jsonParser) keyword(n *jsonNode, v *jsonValue) error {
	if v.key == "type" {
		return n.setTypes(v)
	}
	keyword, known := jsonKeywords[v.key]
	draft := n.scope.draft
	if !known || draft < keyword.since {
		return nil
	}
	rule, at := jsonRule{name: v.key}, n.at.to("/", v.key)
	switch {
	case v.key == "items" && v.is(jsonArray) && draft < 2020:
		rule.name, keyword.shape = "prefixItems", shapeSchemas
	case strings.HasPrefix(v.key, "exclusive") && draft == 4:
		keyword.shape = shapeBool
	}
	if !keyword.shape.fits(v) {
		return at.errorf("want %s", keyword.shape)
	}
	var err error
	switch keyword.shape {
	case shapeSchema:
		rule.subs = make([]*jsonNode, 1)
		rule.subs[0], err = p.node(v, n.scope, at)
	case shapeSchemas, shapeByName, shapeDependent:
		err = p.subschemas(&rule, v, n.scope, at)
	case shapeNames, shapeValues:
		err = p.spend(rule.setValues(v.items))
	case shapeValue:
		err = p.spend(rule.setValues([]*jsonValue{v}))
	case shapeString, shapeBool:
		rule.text = v.text
	default:
		rule.text = jsonOneSpelling(v.text)
	}
	if keyword.types != 0 {
		n.rules = append(n.rules, rule)
	}
	return err
}

func (s jsonShape) fits(v *jsonValue) bool {
	switch s {
	case shapeSchemas: // Generators write an empty tuple as an empty array.
		return v.is(jsonArray) && (len(v.items) > 0 || !strings.HasSuffix(v.key, "Of"))
	case shapeByName, shapeDependent:
		return v.is(jsonObject)
	case shapeNames:
		return v.isStrings()
	case shapeValues:
		return v.is(jsonArray)
	case shapeString:
		return v.is(jsonString)
	case shapeBool:
		return v.is(jsonBool)
	case shapeNumber, shapePositive, shapeCount:
		return v.is(jsonNumber) && s.fitsNumber(jsonDecimal(v.text))
	default:
		return true
	}
}

func (s jsonShape) fitsNumber(digits string, power int64) bool {
	switch {
	case len(digits) > maxJSONDigits || max(power, -power) > maxJSONDigits:
		return false
	case s == shapePositive:
		return digits[0] > '0'
	case s == shapeCount:
		return digits[0] != '-' && power >= 0
	}
	return true
}

func (p *jsonParser) subschemas(rule *jsonRule, list *jsonValue, scope *jsonScope, at *trail) (err error) {
	rule.subs = make([]*jsonNode, len(list.items))
	if list.is(jsonObject) {
		rule.byName = make(map[string]*jsonNode, len(list.items))
	}
	for i, v := range list.items {
		if jsonKeywords[rule.name].types == 0 && !v.is(jsonObject) { // A definition may be a note for people.
			continue
		}
		if jsonKeywords[rule.name].shape == shapeDependent && v.isStrings() {
			required := jsonRule{name: "required"}
			required.setValues(v.items)
			rule.subs[i] = &jsonNode{value: v, own: jsonAllTypes, rules: []jsonRule{required}}
		} else if rule.subs[i], err = p.node(v, scope, at.to("/", list.step(i))); err != nil {
			return err
		}
		if rule.byName != nil {
			rule.byName[v.key] = rule.subs[i]
		}
	}
	return nil
}

// setValues fills the list, and returns the bytes of its texts.
func (r *jsonRule) setValues(values []*jsonValue) (size int) {
	r.list = make([]string, len(values))
	for i, v := range values {
		r.list[i] = v.text
		if r.name != "required" {
			r.list[i] = string(jsonStyle{sorted: true, number: jsonOneSpelling}.append(nil, v))
		}
		size += len(r.list[i])
	}
	slices.Sort(r.list)
	r.list = slices.Compact(r.list)
	return size
}

func (n *jsonNode) setTypes(v *jsonValue) error {
	names := []*jsonValue{v}
	if v.is(jsonArray) && len(v.items) > 0 {
		names = v.items
	}
	n.own = 0
	for _, name := range names {
		types := jsonTypeNames[name.text]
		if types == 0 || !name.is(jsonString) {
			return n.at.to("/", "type").errorf(
				`%.100s is not a type: want "null", "boolean", "integer", "number", "string", "array" or "object"`,
				jsonStyle{}.append(nil, name))
		}
		n.own |= types
	}
	return nil
}

// modernize gives the rules the names and the meaning of draft 2020-12, and drops those without an effect.
func (n *jsonNode) modernize() {
	rename := func(from, to string) {
		if n.has(from) {
			n.rule(from).name = to
		}
	}
	dropUnless := func(keep bool, names ...string) {
		if !keep {
			n.rules = slices.DeleteFunc(n.rules, func(r jsonRule) bool { return slices.Contains(names, r.name) })
		}
	}
	if n.scope.draft <= 7 && n.has("$ref") { // These drafts ignore all keywords beside a reference.
		n.rules, n.own = []jsonRule{*n.rule("$ref")}, jsonAllTypes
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
	evaluates := func(r jsonRule) bool {
		return r.name[0] == '$' || r.name == "contains" || slices.Contains(jsonInPlace, r.name)
	}
	if n.scope.draft >= 2019 && !slices.ContainsFunc(n.rules, evaluates) {
		rename("unevaluatedItems", "items")
		rename("unevaluatedProperties", "additionalProperties")
	}
}
