package registry

import (
	"cmp"
	"context"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"

	"chronik/internal/schema"
	"chronik/internal/security/acl"
	"chronik/internal/storage/partition"
)

// Request is an HTTP request of a known client. It travels to the leader as JSON.
type Request struct {
	Method string `json:"method"`
	// Path and Query are still escaped.
	Path  string `json:"path"`
	Query string `json:"query,omitempty"`
	Body  []byte `json:"body,omitempty"`
	// User is empty without a login.
	User string     `json:"user,omitempty"`
	Addr netip.Addr `json:"addr"`
	TLS  bool       `json:"tls,omitempty"`
	// Password and Certificate are those of acl.Client.
	Password    bool   `json:"password,omitempty"`
	Certificate string `json:"certificate,omitempty"`
	// Groups are those of acl.Client.
	Groups acl.Groups `json:"groups,omitempty"`
	// Local is set if the node itself asks, to decode records for a client that may read them. It has all permissions.
	Local bool `json:"local,omitempty"`
	// Tolerant is set if the client accepts fields that it does not know.
	Tolerant bool `json:"tolerant,omitempty"`
}

// Answer is the answer to a Request.
type Answer struct {
	Status int    `json:"status"`
	Code   Code   `json:"code,omitempty"`
	Body   []byte `json:"body"`
	Repeat Repeat `json:"repeat,omitempty"`
}

// Repeat defines whether a node sends a request to the leader again.
type Repeat int

// The values of Repeat.
const (
	Never      Repeat = iota
	Always            // the request had no effect
	IfHarmless        // its outcome is unknown
)

// Success returns the answer with a value.
func Success(v any) Answer {
	if text, ok := v.(plainText); ok {
		return Answer{Status: http.StatusOK, Body: []byte(text)}
	}
	return Answer{Status: http.StatusOK, Body: marshal(v)}
}

// plainText is a body that is sent as it is.
type plainText string

// route is a row of the table of routes. In a pattern, {s} is a subject, and {n} a version, id or guid. With {s?},
// the path may end before, and then means the whole context. {a} is a subject that may be an alias.
type route struct {
	pattern string
	serve   func(*call) (any, error)
	// quick: the handler calls confirm itself, if it needs to.
	quick bool
}

var routes = []route{
	{pattern: "GET /schemas/ids/{n}", serve: getSchema, quick: true},
	{pattern: "GET /schemas/ids/{n}/schema", serve: getSchemaText, quick: true},
	{pattern: "GET /schemas/ids/{n}/subjects", serve: listSubjectsOfID},
	{pattern: "GET /schemas/ids/{n}/versions", serve: listVersionsOfID},
	{pattern: "GET /schemas/guids/{n}", serve: getByGUID},
	{pattern: "GET /schemas/guids/{n}/ids", serve: listIDsOfGUID},
	{pattern: "GET /schemas", serve: listSchemas},
	{pattern: "GET /subjects", serve: listSubjects},
	{pattern: "GET /contexts", serve: listContexts},
	{pattern: "GET /subjects/{a}/versions", serve: listVersions},
	{pattern: "GET /subjects/{a}/versions/{n}", serve: getVersion},
	{pattern: "GET /subjects/{a}/versions/{n}/schema", serve: getVersionText},
	{pattern: "GET /subjects/{a}/versions/{n}/referencedby", serve: listImporters},
	{pattern: "GET /subjects/{a}/metadata", serve: getByMetadata},
	{pattern: "POST /subjects/{a}", serve: lookUp},
	{pattern: "POST /subjects/{a}/versions", serve: register},
	{pattern: "POST /compatibility/subjects/{a}/versions", serve: check},
	{pattern: "POST /compatibility/subjects/{a}/versions/{n}", serve: check},
	{pattern: "DELETE /subjects/{s}", serve: deleteSubject},
	{pattern: "DELETE /subjects/{s}/versions/{n}", serve: deleteVersion},
	{pattern: "GET /config/{s?}", serve: getConfig},
	{pattern: "PUT /config/{s?}", serve: putConfig},
	{pattern: "DELETE /config/{s?}", serve: deleteConfig},
	{pattern: "GET /mode/{s?}", serve: getMode},
	{pattern: "PUT /mode/{s?}", serve: putMode},
	{pattern: "DELETE /mode/{s?}", serve: deleteMode},
	{pattern: "GET /chronik/state", serve: getState},
	{pattern: "PUT /chronik/writer", serve: putWriter},
	{pattern: "POST " + ClaimsPath, serve: judgeClaims},
}

// target is the meaning of a request's path.
type target struct {
	*route
	context string // of the path /contexts/CONTEXT/...
	subject string // with its context
	number  string
	// dry: the path has dryRunPath in front, so the request ends before its records are appended (rule G19).
	dry bool
}

const dryRunPath = "/chronik/dry-run"

// Route returns the pattern of a request's route. It returns an error if the leader would not know it.
func Route(req *Request) (string, error) {
	t, err := parsePath(req.Method, req.Path)
	if err != nil {
		return "", err
	}
	pattern := t.routeName()
	if t.dry {
		pattern = strings.Replace(pattern, " ", " "+dryRunPath, 1)
	}
	return pattern, nil
}

// routeName returns the pattern as metrics and the audit log have it.
func (r *route) routeName() string {
	return strings.NewReplacer("{a}", "{s}", "{s?}", "{s}").Replace(r.pattern)
}

func parsePath(method, path string) (target, error) {
	parts := strings.Split(strings.Trim(path, "/"), "/")
	for i, escaped := range parts {
		part, err := url.PathUnescape(escaped)
		if err != nil {
			return target{}, BadRequest.Errorf("the path is malformed: %v", err)
		}
		parts[i] = part
	}
	context := schema.DefaultContext
	if len(parts) > 2 && parts[0] == "contexts" {
		context, parts = schema.ContextOf(":."+strings.TrimLeft(parts[1], ":.")), parts[2:]
	}
	// Chronik's own requests have no dry run.
	dry := len(parts) > 2 && "/"+parts[0]+"/"+parts[1] == dryRunPath && parts[2] != "chronik"
	if dry {
		parts = parts[2:]
	}
	code := unknownPath
	for i := range routes {
		t := target{route: &routes[i], context: context, subject: schema.Qualify(context, ""), dry: dry}
		its, pattern, _ := strings.Cut(t.pattern, " /")
		if !t.match(pattern, parts) {
			continue
		}
		if its == method {
			return t, nil
		}
		code = wrongMethod
	}
	return target{}, code.Errorf("HTTP %d %s", code, http.StatusText(int(code)))
}

// match reports whether a path fits a pattern, and takes its subject and number.
func (t *target) match(pattern string, parts []string) bool {
	for wanted := range strings.SplitSeq(pattern, "/") {
		if len(parts) == 0 {
			return wanted == "{s?}"
		}
		switch wanted {
		case "{s}", "{s?}", "{a}":
			t.subject = schema.Qualify(t.context, parts[0])
		case "{n}":
			t.number = parts[0]
		case parts[0]:
		default:
			return false
		}
		parts = parts[1:]
	}
	return len(parts) == 0
}

// call is a request on the leader.
type call struct {
	*term
	target
	ctx    context.Context
	client *acl.Client
	query  url.Values
	body   []byte
	// tolerant is Request.Tolerant.
	tolerant bool
	// granted has the permissions that the request has needed so far.
	granted []permission
}

// Serve answers a request.
func (r *Registry) Serve(ctx context.Context, req *Request) Answer {
	v, err := r.serve(ctx, req)
	if err != nil {
		return Failure(err)
	}
	return Success(v)
}

func (r *Registry) serve(ctx context.Context, req *Request) (_ any, err error) {
	c := &call{
		term: r.leadership(), ctx: ctx, body: req.Body, tolerant: req.Tolerant,
		client: &acl.Client{
			Listener: acl.RegistryListener, User: req.User, Password: req.Password, Certificate: req.Certificate,
			Groups: req.Groups, Addr: req.Addr, TLS: req.TLS, Local: req.Local,
		},
	}
	if c.target, err = parsePath(req.Method, req.Path); err != nil {
		return nil, err
	}
	if c.query, err = parseQuery(req.Query); err != nil {
		return nil, err
	}
	if err := refuseUnknown(req.Method, c.query, req.Body); err != nil {
		return nil, err
	}
	if c.term == nil {
		return nil, partition.ErrNotLeader
	}
	if !c.quick {
		if err := c.confirm(ctx); err != nil {
			return nil, err
		}
	}
	if strings.Contains(c.pattern, "{a}") {
		alias := c.view.snapshot(c.subject).config.text("alias")
		c.subject = schema.Qualify(schema.ContextOf(c.subject), cmp.Or(alias, c.subject))
	}
	return c.route.serve(c)
}

// page returns the part of a list that the parameters offset and limit select. It is never nil.
func page[T any](c *call, all []T) ([]T, error) {
	from, offsetErr := strconv.Atoi(cmp.Or(c.query.Get("offset"), "0"))
	limit, limitErr := strconv.Atoi(cmp.Or(c.query.Get("limit"), "-1"))
	if offsetErr != nil || limitErr != nil || from < 0 {
		return nil, BadRequest.Errorf("offset and limit must be numbers, and offset must not be negative")
	}
	all = all[min(from, len(all)):]
	if limit > 0 {
		all = all[:min(limit, len(all))]
	}
	return append([]T{}, all...), nil
}

// latest stands for the newest version of a subject.
const latest = -1

// versionNumber returns the version in the path.
func (c *call) versionNumber() (int32, error) {
	if strings.EqualFold(c.number, "latest") {
		return latest, nil
	}
	n, err := strconv.ParseInt(c.number, 10, 32)
	if err != nil || (n < 1 && n != latest) {
		return 0, errInvalidVersion(c.number)
	}
	return int32(n), nil
}
