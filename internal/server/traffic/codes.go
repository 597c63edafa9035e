package traffic

import (
	"reflect"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// errorCodes finds the errors in responses of any kind, so that no new API can be forgotten.
type errorCodes struct {
	byType sync.Map // from reflect.Type to []errorField
}

// errorField is a field with an error code, or with a list of structs that have such fields.
type errorField struct {
	index  int
	nested []errorField
}

// first returns the first error code in a response, or 0. resp may be nil.
func (e *errorCodes) first(resp kmsg.Response) int16 {
	v := reflect.Indirect(reflect.ValueOf(resp))
	if v.Kind() != reflect.Struct {
		return 0
	}
	fields, known := e.byType.Load(v.Type())
	if !known {
		fields, _ = e.byType.LoadOrStore(v.Type(), errorFields(v.Type()))
	}
	code := firstCode(v, fields.([]errorField))
	if code == kerr.MemberIDRequired.Code {
		return 0 // a step of each first join
	}
	return code
}

func errorFields(t reflect.Type) (fields []errorField) {
	for i := range t.NumField() {
		switch f := t.Field(i); {
		case f.Type.Kind() == reflect.Int16 && strings.HasSuffix(f.Name, "ErrorCode"):
			fields = append(fields, errorField{index: i})
		case f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct:
			if nested := errorFields(f.Type.Elem()); nested != nil {
				fields = append(fields, errorField{i, nested})
			}
		}
	}
	return fields
}

func firstCode(v reflect.Value, fields []errorField) int16 {
	for _, f := range fields {
		field := v.Field(f.index)
		if f.nested == nil {
			if code := field.Int(); code != 0 {
				return int16(code)
			}
			continue
		}
		for i := range field.Len() {
			if code := firstCode(field.Index(i), f.nested); code != 0 {
				return code
			}
		}
	}
	return 0
}
