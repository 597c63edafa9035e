package adminapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"sync"

	"chronik/internal/base/api"
)

// Op makes a struct an operation whose answer is an A.
type Op[A any] struct{}

func (Op[A]) isRequest()    {}
func (Op[A]) answeredBy(*A) {}

// AnyRequest is the request of any operation.
type AnyRequest interface{ isRequest() }

// Request is the request of an operation whose answer is an A.
type Request[A any] interface {
	AnyRequest
	answeredBy(*A)
}

// Raw is an answer that is no JSON, or whose form another API defines.
type Raw []byte

// Permission is what an operation needs with admin.security = "users".
type Permission string

// The permissions.
const (
	NeedsNone      Permission = "none"       // it also works without TLS
	NeedsLogin     Permission = "login"      // any login
	NeedsACLs      Permission = "acls"       // the node acts as the user, and the operation's comment names the ACLs
	NeedsDescribe  Permission = "describe"   // Describe on the cluster
	NeedsReadTopic Permission = "read-topic" // also Read on the topic that the parameter topic names
	NeedsAlter     Permission = "alter"      // Alter on the cluster
	NeedsSuperuser Permission = "superuser"
	// NeedsAdministrator is a superuser. At an address without logins, it is a client that needs none for Kafka either.
	NeedsAdministrator Permission = "administrator"
)

var permissions = []Permission{
	NeedsNone, NeedsLogin, NeedsACLs, NeedsDescribe, NeedsReadTopic, NeedsAlter, NeedsSuperuser, NeedsAdministrator,
}

// DryRunParam is the parameter that asks for a dry run.
const DryRunParam = "dry_run"

// Operation is the content of a declaration.
type Operation struct {
	Name, Method, Path string
	// DryRunPath is a second path that always makes a dry run, or "". The client uses it.
	DryRunPath string
	Needs      Permission
	// Changes holds for each POST operation, unless its tag says otherwise.
	Changes bool
	// Frequent and MajorityOptional follow from the tags audit and majority.
	Frequent, MajorityOptional bool
	Repeatable, AcceptsNodes   bool
	Params                     []Param

	dryRun, body []int // the indexes of these fields, or nil
}

// operations has the *Operation for each reflect.Type that was asked for.
var operations sync.Map

// OperationOf returns the declaration of a request. It panics if that is malformed.
func OperationOf(req AnyRequest) *Operation {
	typ := reflect.TypeOf(req)
	if known, ok := operations.Load(typ); ok {
		return known.(*Operation)
	}
	tag := typ.Field(0).Tag
	op := &Operation{Name: typ.Name(), Needs: Permission(tag.Get("needs"))}
	op.Method, op.Path, _ = strings.Cut(tag.Get("route"), " ")
	op.Changes = op.Method == http.MethodPost && tag.Get("audit") != "none"
	op.Frequent, op.MajorityOptional = tag.Get("audit") == "summed", tag.Get("majority") == "optional"
	op.Repeatable = op.Method == http.MethodGet || tag.Get("repeatable") == "true"
	op.AcceptsNodes = tag.Get("nodes") == "true"
	if !slices.Contains(permissions, op.Needs) {
		panic(fmt.Sprintf("adminapi: %s needs the unknown permission %q", op.Name, op.Needs))
	}
	for _, field := range reflect.VisibleFields(typ) {
		if field.Tag.Get("query") == DryRunParam {
			op.dryRun = field.Index
		}
		if ending := field.Tag.Get("subpath"); ending != "" {
			op.DryRunPath = op.Path + ending
		}
		if field.Tag.Get("body") != "" {
			op.body = field.Index
		} else if !field.Anonymous {
			op.Params = append(op.Params, paramOf(field))
		}
	}
	operations.Store(typ, op)
	return op
}

// Patterns returns the routes of the operation for http.ServeMux.
func (op *Operation) Patterns() []string {
	if op.DryRunPath == "" {
		return []string{op.Method + " " + op.Path}
	}
	return []string{op.Method + " " + op.Path, op.Method + " " + op.DryRunPath}
}

// HasBody reports whether the requests have a body.
func (op *Operation) HasBody() bool { return op.body != nil }

// TakesPreview reports whether a request may have the answer of its dry run as its body, with PreviewedParam.
func (op *Operation) TakesPreview() bool { return op.dryRun != nil && op.body == nil }

// AsDryRun returns the dry run of a request whose operation has one.
func AsDryRun[R AnyRequest](req R) R {
	reflect.ValueOf(&req).Elem().FieldByIndex(OperationOf(req).dryRun).SetBool(true)
	return req
}

// IsDryRun reports whether a request asks for a dry run.
func IsDryRun(req AnyRequest) bool {
	op := OperationOf(req)
	return op.dryRun != nil && reflect.ValueOf(req).FieldByIndex(op.dryRun).Bool()
}

// Parse reads the parameters of r. into points to an empty request. The error matches api.ErrInput. It names all
// invalid values, or else the first missing one.
func Parse(r *http.Request, into any) error {
	req := reflect.ValueOf(into).Elem()
	op := OperationOf(req.Interface().(AnyRequest))
	query := r.URL.Query()
	var invalid []error
	var missing error
	for _, p := range op.Params {
		values := query[p.Name]
		if p.InPath {
			values = []string{r.PathValue(p.Name)}
		}
		switch field := req.FieldByIndex(p.Index); {
		case p.isGiven(values):
			invalid = append(invalid, p.set(field, values))
		case p.Default != "":
			p.Min = math.MinInt64 // a default may lie below the range
			invalid = append(invalid, p.set(field, []string{p.Default}))
		case p.ifMissing != "" && missing == nil:
			missing = api.Errorf(api.ErrInput, "%s", p.ifMissing)
		}
	}
	if op.DryRunPath != "" && strings.HasSuffix(r.Pattern, op.DryRunPath) {
		req.FieldByIndex(op.dryRun).SetBool(true)
	}
	if op.HasBody() {
		req.FieldByIndex(op.body).Set(reflect.ValueOf(r.Body))
	}
	return cmp.Or(errors.Join(invalid...), missing)
}

// NewHTTPRequest returns the request for an admin address, without TLS. It is the reverse of Parse.
func NewHTTPRequest(ctx context.Context, addr string, req AnyRequest) (*http.Request, error) {
	op := OperationOf(req)
	path := strings.TrimSuffix(op.Path, "{$}")
	query := url.Values{}
	if IsDryRun(req) && op.DryRunPath != "" {
		path = op.DryRunPath
	} else if IsDryRun(req) {
		query.Set(DryRunParam, "true")
	}
	fields := reflect.ValueOf(req)
	for _, p := range op.Params {
		field := fields.FieldByIndex(p.Index)
		if p.InPath {
			path = strings.Replace(path, "{"+p.Name+"}", url.PathEscape(fmt.Sprint(field)), 1)
		} else if p.Name != DryRunParam {
			query[p.Name] = valuesOf(field)
		}
	}
	if encoded := query.Encode(); encoded != "" {
		path += "?" + encoded
	}
	var body io.Reader
	if op.HasBody() {
		body, _ = fields.FieldByIndex(op.body).Interface().(io.Reader) // it may be nil
	}
	return http.NewRequestWithContext(ctx, op.Method, "http://"+addr+path, body)
}
