package adminapi

import (
	"cmp"
	"fmt"
	"math"
	"reflect"
	"strconv"

	"chronik/internal/base/api"
)

// Param is a parameter of an operation.
type Param struct {
	Name             string
	InPath, Required bool
	// Type and Index are those of the field in the request.
	Type     reflect.Type
	Index    []int
	Min, Max int64
	Default  string

	ifMissing string
}

func paramOf(field reflect.StructField) Param {
	tag := field.Tag
	p := Param{
		Name: cmp.Or(tag.Get("path"), tag.Get("query")), InPath: tag.Get("path") != "",
		Type: field.Type, Index: field.Index, Default: tag.Get("default"),
	}
	p.ifMissing, p.Required = tag.Lookup("required")
	highest := int64(math.MaxInt64)
	if value := allocate(reflect.New(field.Type).Elem()); value.CanInt() {
		highest >>= 64 - value.Type().Bits()
	}
	p.Min = numberIn(tag, "min", 0)
	p.Max = numberIn(tag, "max", highest)
	return p
}

func numberIn(tag reflect.StructTag, key string, otherwise int64) int64 {
	n, err := strconv.ParseInt(cmp.Or(tag.Get(key), fmt.Sprint(otherwise)), 10, 64)
	if err != nil {
		panic(fmt.Sprintf("adminapi: the tag %s: %v", tag, err))
	}
	return n
}

// allocate returns the place for the value of a field. If the field is a pointer, it points there afterwards.
func allocate(field reflect.Value) reflect.Value {
	if field.Kind() == reflect.Pointer {
		field.Set(reflect.New(field.Type().Elem()))
	}
	return reflect.Indirect(field)
}

// IsList reports whether a request may repeat the parameter.
func (p Param) IsList() bool { return p.Type.Kind() == reflect.Slice }

func (p Param) isGiven(values []string) bool {
	mayBeEmpty := p.IsList() || p.Type == reflect.TypeFor[*string]()
	return len(values) > 0 && (values[0] != "" || mayBeEmpty)
}

func (p Param) set(field reflect.Value, values []string) error {
	text := values[0]
	switch field = allocate(field); field.Kind() {
	case reflect.Slice:
		field.Set(reflect.ValueOf(values))
	case reflect.String:
		field.SetString(text)
	case reflect.Bool:
		if text != "true" && text != "false" {
			return p.invalid(text, "true or false")
		}
		field.SetBool(text == "true")
	default:
		n, err := p.ParseNumber(text)
		field.SetInt(n)
		return err
	}
	return nil
}

// ParseNumber reads a number within the range of the parameter.
func (p Param) ParseNumber(text string) (int64, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < p.Min || n > p.Max {
		return 0, p.invalid(text, fmt.Sprintf("a number from %d to %d", p.Min, p.Max))
	}
	return n, nil
}

func (p Param) invalid(text, want string) error {
	if p.InPath {
		return api.Errorf(api.ErrInput, "%s %q: want %s", p.Name, text, want)
	}
	return api.Errorf(api.ErrInput, "%s=%q: want %s", p.Name, text, want)
}

// valuesOf returns the values of a field in a query. A nil pointer, an empty string and false have none, so a node
// of an earlier release, which refuses unknown parameters, gets a new switch only if the user has set it.
func valuesOf(field reflect.Value) []string {
	if list, isList := field.Interface().([]string); isList {
		return list
	}
	if field.IsZero() && !field.CanInt() {
		return nil
	}
	return []string{fmt.Sprint(reflect.Indirect(field))}
}
