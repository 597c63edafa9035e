package protobuf

// This file checks the values of well-known messages. Those of google.protobuf are refused outside their range, because
// the libraries of Protobuf fail on them. The others are ordinary messages for these libraries, and get a warning.

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"chronik/internal/schema/jsontree"
	"chronik/internal/schema/walk"
)

// checkRange refuses a well-known message that was given by its fields, and has no JSON form of its own.
func (r *jsonReader) checkRange(m protoreflect.Message, at *jsontree.Path) error {
	name := m.Descriptor().Name()
	if !slices.Contains([]protoreflect.Name{"Timestamp", "Duration", "FieldMask"}, name) {
		return nil
	}
	if _, err := protojson.Marshal(m.Interface()); err == nil {
		return nil
	}
	content, err := marshal.Marshal(m.Interface())
	if err != nil || r.tolerates(string(name)+string(content)) {
		return err
	}
	return walk.Mismatchf(at, "the fields are outside the range of a %s: want %s", name, forms[name])
}

// outOfRange returns the values of a payload that checkRange would refuse. A corrupt payload has none.
func (s *parsedSchema) outOfRange(desc protoreflect.MessageDescriptor, payload []byte) map[string]bool {
	found := map[string]bool{}
	text, _ := s.Decode(payload)
	if v, err := jsontree.ParseInput(text); err == nil {
		r := jsonReader{types: s.types, work: walk.BudgetFor(text), tolerates: func(value string) bool {
			found[value] = true
			return true
		}}
		_ = r.message(dynamicpb.NewMessage(desc), v, nil) // the values before an error still count
	}
	return found
}

const maxNanos = 999_999_999

// knownRanges has the least and the greatest value of fields of common types.
var knownRanges = map[protoreflect.FullName]map[protoreflect.Name][2]float64{
	"google.type.Date":      {"year": {0, 9999}, "month": {0, 12}, "day": {0, 31}},
	"google.type.TimeOfDay": {"hours": {0, 24}, "minutes": {0, 59}, "seconds": {0, 60}, "nanos": {0, maxNanos}},
	"google.type.DateTime": {
		"year": {0, 9999}, "month": {0, 12}, "day": {0, 31},
		"hours": {0, 24}, "minutes": {0, 59}, "seconds": {0, 60}, "nanos": {0, maxNanos},
	},
	"google.type.LatLng": {"latitude": {-90, 90}, "longitude": {-180, 180}},
	"google.type.Money":  {"nanos": {-maxNanos, maxNanos}},
	"google.type.Color":  {"red": {0, 1}, "green": {0, 1}, "blue": {0, 1}, "alpha": {0, 1}},
}

var googleDecimal = regexp.MustCompile(`^([-+]?([0-9]+\.?[0-9]*|\.[0-9]+)([eE][-+]?[0-9]+)?)?$`)

// checkCommon warns of members that the definition of a common type does not allow.
func (r *jsonReader) checkCommon(name protoreflect.FullName, members []*jsontree.Value, at *jsontree.Path) {
	object := jsontree.Value{Kind: jsontree.Object, Items: members}
	number := func(key string) (n float64) {
		if v := object.Get(key); v != nil {
			n, _ = strconv.ParseFloat(v.Text, 64) // null counts as 0
		}
		return n
	}
	for _, v := range members {
		limits, known := knownRanges[name][protoreflect.Name(v.Key)]
		if known && (number(v.Key) < limits[0] || number(v.Key) > limits[1]) {
			r.warn(at.Field(v.Key), "a %s allows only %.0f to %.0f here", name, limits[0], limits[1])
		}
	}
	switch value, _ := object.StringAt("value"); {
	case name == "confluent.type.Decimal" && value == "":
		r.warn(at, "a %s without a value is no number", name)
	case name == "google.type.Decimal" && !googleDecimal.MatchString(value):
		r.warn(at, `the value of a %s must be a number such as "12.30"`, name)
	case name == "google.type.Money" && number("units")*number("nanos") < 0:
		r.warn(at, "the units and the nanos of a %s must have the same sign", name)
	case name == "google.type.Fraction" && number("denominator") <= 0:
		r.warn(at, "the denominator of a %s must be positive", name)
	}
}

func (r *jsonReader) warn(at *jsontree.Path, format string, args ...any) {
	if len(r.warnings) < walk.MaxWarnings {
		r.warnings = append(r.warnings, walk.WithPath(at, fmt.Sprintf(format, args...)))
	}
}
