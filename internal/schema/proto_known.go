package schema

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
)

// checkRange refuses a well-known message that was given by its fields, and has no JSON form of its own.
func (r *protoReader) checkRange(m protoreflect.Message, at *trail) error {
	name := m.Descriptor().Name()
	if !slices.Contains([]protoreflect.Name{"Timestamp", "Duration", "FieldMask"}, name) {
		return nil
	}
	if _, err := protojson.Marshal(m.Interface()); err == nil {
		return nil
	}
	content, err := protoMarshal.Marshal(m.Interface())
	if err != nil || r.tolerates(string(name)+string(content)) {
		return err
	}
	return misfitf(at, "the fields are outside the range of a %s: want %s", name, protoForms[name])
}

// outOfRange returns the values of a payload that checkRange would refuse. A damaged payload has none.
func (s *protoSchema) outOfRange(desc protoreflect.MessageDescriptor, payload []byte) map[string]bool {
	found := map[string]bool{}
	text, _ := s.Decode(payload)
	if v, err := parseInput(text); err == nil {
		r := protoReader{types: s.types, work: workFor(text), tolerates: func(value string) bool {
			found[value] = true
			return true
		}}
		_ = r.message(dynamicpb.NewMessage(desc), v, nil) // the values before a mistake still count
	}
	return found
}

const maxNanos = 999_999_999

// protoRanges has the least and the greatest value of fields of common types.
var protoRanges = map[protoreflect.FullName]map[protoreflect.Name][2]float64{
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
func (r *protoReader) checkCommon(name protoreflect.FullName, members []*jsonValue, at *trail) {
	object := jsonValue{kind: jsonObject, items: members}
	number := func(key string) (n float64) {
		if v := object.get(key); v != nil {
			n, _ = strconv.ParseFloat(v.text, 64) // null counts as 0
		}
		return n
	}
	for _, v := range members {
		limits, known := protoRanges[name][protoreflect.Name(v.key)]
		if known && (number(v.key) < limits[0] || number(v.key) > limits[1]) {
			r.warn(at.field(v.key), "a %s allows only %.0f to %.0f here", name, limits[0], limits[1])
		}
	}
	switch value, _ := object.stringAt("value"); {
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

func (r *protoReader) warn(at *trail, format string, args ...any) {
	if len(r.warnings) < maxWarnings {
		r.warnings = append(r.warnings, placed(at, fmt.Sprintf(format, args...)))
	}
}
