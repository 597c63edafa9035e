package jsonschema

// This file has the meta-schemas, which describe schemas: those of the drafts, and those that a schema imports.

import (
	"fmt"
	"strings"
	"sync"

	"chronik/internal/schema"
	"chronik/internal/schema/jsontree"
)

// vocabulary is a group of keywords. A meta-schema can leave it out.
type vocabulary string

const (
	core        vocabulary = "core"
	applicator  vocabulary = "applicator"
	unevaluated vocabulary = "unevaluated"
	validation  vocabulary = "validation"
)

// dialect is a draft without some of its vocabularies.
type dialect struct {
	draft   int
	ignored map[vocabulary]bool
}

// declaredDialect returns the dialect of the schemas that name this one in $schema, if it lists vocabularies.
func (n *node) declaredDialect() (d dialect, ok bool) {
	listed := n.value.Get("$vocabulary")
	if n.scope.draft < 2019 || !listed.Is(jsontree.Object) {
		return d, false
	}
	d = dialect{n.scope.draft, map[vocabulary]bool{}}
	release := map[int]string{2019: "2019-09", 2020: "2020-12"}[d.draft]
	for _, v := range []vocabulary{applicator, unevaluated, validation} {
		d.ignored[v] = listed.Get(fmt.Sprintf("https://json-schema.org/draft/%s/vocab/%s", release, v)) == nil
	}
	if d.draft == 2019 { // It has one vocabulary for both.
		d.ignored[unevaluated] = d.ignored[applicator]
	}
	return d, true
}

// metaSchemas has the meta-schema of each draft. It is made from the table of keywords.
var metaSchemas = sync.OnceValue(func() map[int]*node {
	all := map[int]*node{}
	for _, draft := range drafts {
		s, err := parseAndLink(&schema.Source{Format: schema.JSON, Text: metaSchemaText(draft)}, false)
		if err != nil {
			panic(err) // The text depends on no input.
		}
		all[draft] = s.root
	}
	return all
})

const metaSelf = `{"$ref":"#"}`

// shapeTexts has a schema for each shape.
var shapeTexts = map[shape]string{
	shapeSchema:   metaSelf,
	shapeSchemas:  `{"type":"array","minItems":1,"items":` + metaSelf + `}`,
	shapeByName:   objectOf(metaSelf),
	shapeNames:    `{"type":"array","uniqueItems":true,"items":{"type":"string"}}`,
	shapeValues:   `{"type":"array"}`,
	shapeValue:    `{}`,
	shapeString:   `{"type":"string"}`,
	shapeBool:     `{"type":"boolean"}`,
	shapeNumber:   `{"type":"number"}`,
	shapePositive: `{"type":"number","exclusiveMinimum":0}`,
	shapeCount:    `{"type":"integer","minimum":0}`,
}

func objectOf(text string) string { return `{"type":"object","additionalProperties":` + text + `}` }
func either(a, b string) string   { return `{"anyOf":[` + a + `,` + b + `]}` }

// metaSchemaText returns the meta-schema of a draft, written in draft 7. It accepts any string as an address, an anchor
// or a pattern.
func metaSchemaText(draft int) string {
	const simpleType = `{"enum":["null","boolean","integer","number","string","array","object"]}`
	const set = `"type":"array","minItems":1,"uniqueItems":true`
	const newest = 2020
	properties := map[string]string{}
	// define sets the schema of some keywords in the drafts from first to last. An empty text removes them.
	define := func(first, last int, names, text string) {
		for name := range strings.FieldsSeq(names) {
			if first <= draft && draft <= last {
				properties[name] = text
			}
		}
	}
	for name, k := range keywords {
		define(k.since, newest, name, shapeTexts[k.shape])
	}
	text, flag := shapeTexts[shapeString], shapeTexts[shapeBool]
	define(4, 4, "id", text)
	define(4, 4, "exclusiveMinimum exclusiveMaximum", flag)
	define(4, 4, "additionalItems additionalProperties", either(flag, metaSelf))
	define(4, 4, "enum", `{`+set+`}`)
	define(4, 4, "required", `{`+set+`,"items":`+text+`}`)
	define(4, 7, "$defs", "")
	define(4, 2019, "items", either(metaSelf, shapeTexts[shapeSchemas]))
	define(4, newest, "$schema title description", text)
	define(4, newest, "default", shapeTexts[shapeValue])
	define(4, newest, "type", either(simpleType, `{`+set+`,"items":`+simpleType+`}`))
	define(4, newest, "dependencies", objectOf(either(metaSelf, properties["required"])))
	define(6, newest, "$id", text)
	define(7, newest, "$comment contentEncoding contentMediaType", text)
	define(7, newest, "readOnly writeOnly", flag)
	define(7, newest, "examples", shapeTexts[shapeValues])
	define(2019, 2019, "$recursiveAnchor", flag)
	define(2019, newest, "$anchor", text)
	define(2019, newest, "$vocabulary", objectOf(flag))
	define(2019, newest, "deprecated", flag)
	define(2019, newest, "contentSchema", metaSelf)
	define(2019, newest, "dependentRequired", objectOf(properties["required"]))
	define(2020, newest, "$dynamicAnchor $recursiveAnchor", text)
	define(2020, newest, "additionalItems", "")

	head := `"type":["object","boolean"]`
	if draft == 4 {
		head = `"type":"object","dependencies":{"exclusiveMinimum":["minimum"],"exclusiveMaximum":["maximum"]}`
	}
	out := []byte(`{` + head + `,"properties":{`)
	for name, property := range properties {
		if property != "" {
			out = append(jsontree.AppendKey(out, name), property...)
		}
	}
	return string(out) + "}}"
}
