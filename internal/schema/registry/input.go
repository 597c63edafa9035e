package registry

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"chronik/internal/base/codec"
	"chronik/internal/base/textfile"
)

// This file checks the parameters and the body of a request (rule G15).

// flags are the parameters that are true or false.
var flags = []string{
	"aliases", "defaultToGlobal", "deleted", "deletedAsNegative", "deletedOnly", "fetchMaxId", "force", "latestOnly",
	"normalize", "permanent", "recursive", "verbose",
}

// noValue has the words that clients write for a parameter that their caller has not set.
var noValue = []string{"", "none", "null", "undefined"}

// The values of the parameter format.
const (
	formatResolved     = "resolved"
	formatSerialized   = "serialized"
	formatNoExtensions = "ignore_extensions"
)

// choices has the values of the parameters that have only few.
var choices = map[string][]string{
	"format":          {"default", formatResolved, formatSerialized, formatNoExtensions},
	"referenceFormat": {"default", "qualified"},
}

// unsupported has the parameters of Confluent's API that the registry cannot follow, with the missing feature.
var unsupported = map[string]string{
	"findTags": "tags", "resourceType": "associations", "associationType": "associations", "lifecycle": "associations",
}

// pythonNames has the names that Confluent's client for Python gives two parameters.
var pythonNames = map[string]string{"deleted_only": "deletedOnly", "reference_format": "referenceFormat"}

// parseQuery returns the parameters of a request. It refuses a value that the registry would otherwise ignore.
func parseQuery(text string) (url.Values, error) {
	query, err := url.ParseQuery(text)
	if err != nil {
		return nil, BadRequest.Errorf("the parameters are malformed: %v", err)
	}
	for other, name := range pythonNames {
		if query.Has(other) && !query.Has(name) {
			query[name] = query[other]
		}
	}
	for name := range query {
		if err := checkParameter(name, query.Get(name)); err != nil {
			return nil, err
		}
	}
	return query, nil
}

func checkParameter(name, value string) error {
	allowed, word := choices[name], strings.ToLower(value)
	if slices.Contains(flags, name) && word != "0" {
		allowed = []string{"true", "false"}
	}
	switch {
	case slices.Contains(noValue, word):
	case unsupported[name] != "":
		return BadRequest.Errorf("the parameter %s needs %s, which this registry lacks", name, unsupported[name])
	case allowed != nil && !slices.Contains(allowed, word):
		return BadRequest.Errorf("the parameter %s is %.100q: want one of %s", name, value, strings.Join(allowed, ", "))
	}
	return nil
}

// choice returns a parameter that has only few values, in small letters. Python writes True.
func (c *call) choice(name string) string { return strings.ToLower(c.query.Get(name)) }

// flag returns a parameter that is true or false.
func (c *call) flag(name string) bool { return c.choice(name) == "true" }

// decodeBody reads the JSON of a request. A file that an editor has saved with a byte order mark is accepted.
func (c *call) decodeBody(into any) error {
	body, err := textfile.Decode(c.body)
	if err == nil {
		err = codec.UnmarshalJSON(body, into)
	}
	if err != nil {
		return BadRequest.Errorf("the body is not the JSON of this request: %s", describeJSONError(err))
	}
	return nil
}

// jsonKinds has the names of JSON for the names of Go's decoder.
var jsonKinds = map[string]string{
	"string": "a string", "bool": "true or false", "number": "a number", "array": "an array", "object": "an object",
	reflect.Slice.String(): "an array", reflect.Struct.String(): "an object", reflect.Map.String(): "an object",
	reflect.Int32.String(): "a whole number up to 2147483647", reflect.Int.String(): "a whole number",
}

// describeJSONError names the place of an error, without the types of Go.
func describeJSONError(err error) string {
	if e, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Sprintf("%v, at byte %d", e, e.Offset)
	}
	e, ok := errors.AsType[*json.UnmarshalTypeError](err)
	if !ok {
		return err.Error()
	}
	place := "it"
	if e.Field != "" {
		place = "the field " + strings.TrimPrefix(e.Field, "definition.")
	}
	found := cmp.Or(jsonKinds[e.Value], strings.TrimPrefix(e.Value, "number "))
	return fmt.Sprintf("%s must be %s, not %.100s", place, jsonKinds[e.Type.Kind().String()], found)
}
