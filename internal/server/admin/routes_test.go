package admin

import (
	"cmp"
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
)

// TestRequestsArrive sets all parameters of each operation. The node must read the request that the client has sent.
func TestRequestsArrive(t *testing.T) {
	for _, request := range adminapi.Declared {
		op := adminapi.OperationOf(request)
		sent := reflect.New(reflect.TypeOf(request)).Elem()
		for _, p := range op.Params {
			fill(sent.FieldByIndex(p.Index), p)
		}
		r := testkit.Must(adminapi.NewHTTPRequest(t.Context(), "localhost", sent.Interface().(adminapi.AnyRequest)))
		r.Body = http.NoBody
		got := reflect.New(sent.Type())
		mux := http.NewServeMux()
		pattern := op.Method + " " + cmp.Or(op.DryRunPath, op.Path)
		mux.Handle(pattern, refuseUnknown(op, func(_ http.ResponseWriter, r *http.Request) {
			testkit.NoErr(t, adminapi.Parse(r, got.Interface()))
		}))
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, r)
		if w.Code != http.StatusOK {
			t.Errorf("%s: %d %s", r.URL, w.Code, w.Body)
		}
		for _, p := range op.Params {
			if !reflect.DeepEqual(got.Elem().FieldByIndex(p.Index).Interface(), sent.FieldByIndex(p.Index).Interface()) {
				t.Errorf("%s: the parameter %s does not arrive", op.Name, p.Name)
			}
		}
	}
}

func fill(field reflect.Value, p adminapi.Param) {
	switch field.Kind() {
	case reflect.Pointer:
		field.Set(reflect.New(field.Type().Elem()))
		fill(field.Elem(), p)
	case reflect.Slice:
		field.Set(reflect.ValueOf([]string{"", p.Name}))
	case reflect.String:
		field.SetString(p.Name + " /?&%{ä}")
	case reflect.Bool:
		field.SetBool(true)
	default:
		field.SetInt(p.Max)
	}
}
