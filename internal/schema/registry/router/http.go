package router

import (
	"bytes"
	"cmp"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"chronik/internal/schema"
	"chronik/internal/schema/registry"
	"chronik/internal/security/acl"
)

// Limits of the bodies of requests. Each connection may have a small one in memory.
const (
	smallBody = 32 << 10
	// Only one body above largeBody is in memory. A schema has half that size at most, unless its topic allows more.
	largeBody      = 2 << 20
	maxBody        = 16 << 20
	maxLargeBodies = 8
	bodyWithin     = 30 * time.Second
)

// maxLists is the number of lists of all schemas or subjects that a node has in memory for its clients.
const maxLists = 2

// Serve implements admin.Registry.
func (l *Link) Serve(w http.ResponseWriter, r *http.Request, c *acl.Client) {
	req := &registry.Request{
		Method: r.Method, Path: r.URL.EscapedPath(), Query: r.URL.RawQuery, User: c.User, Addr: c.Addr, TLS: c.TLS,
		Password: c.Password, Certificate: c.Certificate, Groups: c.Groups,
		Tolerant: strings.EqualFold(r.Header.Get("Confluent-Accept-Unknown-Properties"), "true"),
	}
	if v := l.constant(req); v != nil {
		l.write(w, r, "other", registry.Success(v))
		return
	}
	route, err := registry.Route(req)
	if err != nil {
		l.write(w, r, "other", registry.Failure(err))
		return
	}
	body, release, err := l.readBody(w, r)
	defer release()
	if err != nil {
		l.write(w, r, route, registry.Failure(err))
		return
	}
	req.Body = body
	if route == "GET /schemas" || route == "GET /subjects" {
		select {
		case l.lists <- struct{}{}:
			defer func() { <-l.lists }()
		case <-r.Context().Done():
			return
		}
	}
	l.write(w, r, route, l.Ask(r.Context(), req))
}

// Refuse implements admin.Registry.
func (l *Link) Refuse(w http.ResponseWriter, r *http.Request, status int, reason string) {
	code := registry.Forbidden
	switch {
	case status == http.StatusServiceUnavailable:
		code = registry.NoLeader
	case status != http.StatusUnauthorized:
	case l.opt.Ready():
		code = registry.NoLogin
	default: // the node may not know the user yet, and clients do not repeat a request after 401
		code, reason = registry.NoLeader, "the node is starting or stopping"
	}
	l.write(w, r, "other", registry.Failure(code.Errorf("%s", reason)))
}

// constant returns the answer to a request that needs no leader, or nil.
func (l *Link) constant(req *registry.Request) any {
	type object = map[string]any
	if req.Method != http.MethodGet && req.Method != http.MethodHead {
		return nil
	}
	switch strings.Trim(req.Path, "/") {
	case "":
		return object{}
	case "schemas/types":
		return schema.Formats
	case "v1/metadata/version":
		return object{"version": l.opt.Version, "commitId": ""}
	case "v1/metadata/id":
		return object{"id": "", "scope": object{"path": []string{}, "clusters": object{
			"kafka-cluster": l.opt.Metadata.Image().ClusterID, "schema-registry-cluster": "schema-registry",
		}}}
	}
	return nil
}

// readBody reads the body of a request. The caller calls release when it no longer needs the body.
func (l *Link) readBody(w http.ResponseWriter, r *http.Request) (body []byte, release func(), err error) {
	release = func() {}
	if r.ContentLength == 0 {
		return nil, release, nil
	}
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(bodyWithin)) // a test's recorder has no deadline
	var b bytes.Buffer
	_, err = b.ReadFrom(io.LimitReader(r.Body, smallBody))
	for _, size := range []struct {
		from, to int64
		tokens   chan struct{}
	}{{smallBody, largeBody, l.largeBodies}, {largeBody, maxBody + 1, l.hugeBody}} {
		if err != nil || int64(b.Len()) < size.from {
			break
		}
		select {
		case size.tokens <- struct{}{}:
			before := release
			release = func() {
				<-size.tokens
				before()
			}
			_, err = b.ReadFrom(io.LimitReader(r.Body, size.to-size.from))
		case <-time.After(answerWithin):
			return nil, release, registry.NoLeader.Errorf("too many large requests wait at this node")
		}
	}
	switch {
	case err != nil:
		return nil, release, registry.BadRequest.Errorf("the body cannot be read: %v", err)
	case b.Len() > maxBody:
		return nil, release, registry.TooLarge.Errorf("the body has more than %d MiB", maxBody>>20)
	}
	_ = control.SetReadDeadline(time.Time{})
	return b.Bytes(), release, nil
}

// mediaTypes are the names of an answer's type, the preferred one first.
var mediaTypes = []string{
	"application/vnd.schemaregistry.v1+json", "application/vnd.schemaregistry+json", "application/json",
}

// mediaType returns the first of mediaTypes that a request accepts by its name, or the preferred one.
func mediaType(r *http.Request) string {
	accepted := strings.ToLower(strings.Join(r.Header.Values("Accept"), ","))
	i := slices.IndexFunc(mediaTypes, func(name string) bool { return strings.Contains(accepted, name) })
	return mediaTypes[max(i, 0)]
}

func (l *Link) write(w http.ResponseWriter, r *http.Request, route string, a registry.Answer) {
	l.requests.WithLabelValues(route, strconv.Itoa(cmp.Or(int(a.Code), a.Status))).Inc()
	h := w.Header()
	h.Set("Content-Type", mediaType(r))
	h.Set("X-Content-Type-Options", "nosniff") // a schema may contain markup
	h.Set("Content-Length", strconv.Itoa(len(a.Body)))
	w.WriteHeader(a.Status)
	_, _ = w.Write(a.Body) // an error means that the client is gone
}
