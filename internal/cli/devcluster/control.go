package devcluster

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
)

// Control is the HTTP server that takes the Actions for a cluster.
type Control struct {
	// URL is the beginning of all routes. It may end in a secret, so it belongs in no file that others can read.
	URL string

	dir    string
	secret string // the path of URL
	warn   func(text string)
	server http.Server
	cancel context.CancelFunc
	// running is locked for reading by each request.
	running sync.RWMutex
}

// ServeControl starts the control server on a loopback port. It takes a free one if port is 0 or in use. On a free port
// and for a secure cluster, the URL ends in a secret. So it does not reach a later cluster that gets the same port, and
// other users of the machine cannot use it. warn gets the warnings that the client does not show itself.
func (c *Cluster) ServeControl(port int, warn func(text string)) (*Control, error) {
	l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port))
	if err != nil {
		port = 0
		if l, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			return nil, fmt.Errorf("open the port for faults: %w", err)
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	s := &Control{dir: c.dir, warn: warn, cancel: cancel}
	if port == 0 || c.Secure() {
		s.secret = "/" + rand.Text()
	}
	s.URL = "http://" + l.Addr().String() + s.secret
	s.server.Handler, s.server.ReadHeaderTimeout = s, 10*time.Second
	s.server.BaseContext = func(net.Listener) context.Context { return ctx }
	go func() { _ = s.server.Serve(l) }() // until Close
	return s, nil
}

// Close ends the requests that wait, and returns when none starts a node any more.
func (s *Control) Close() {
	s.cancel()
	_ = s.server.Close()
	s.running.Lock() // for ever: later requests are refused
}

// ServeHTTP implements http.Handler.
func (s *Control) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	answer, err := s.answer(r)
	w.Header().Set("Content-Type", "application/json")
	if err != nil {
		fields := Fields{"error": err.Error()}
		if advice := hint.Of(err); advice != "" {
			fields["hint"] = advice
		}
		answer = fields
		w.WriteHeader(statusOf(err))
	}
	_ = json.NewEncoder(w).Encode(answer) // an error means that the client has gone
}

var errMethod = errors.New("wrong method")

func statusOf(err error) int {
	switch {
	case errors.Is(err, api.ErrInput):
		return http.StatusBadRequest
	case errors.Is(err, api.ErrForbidden):
		return http.StatusForbidden
	case errors.Is(err, api.ErrNotFound):
		return http.StatusNotFound
	case errors.Is(err, errMethod):
		return http.StatusMethodNotAllowed
	case errors.Is(err, api.ErrRefused):
		return http.StatusConflict
	}
	return http.StatusServiceUnavailable
}

// admit refuses web pages, and clients without the secret. A browser names the origin of each POST. A page that has
// pointed its own name to 127.0.0.1 still sends that name as the host.
func (s *Control) admit(r *http.Request) error {
	host, _, _ := net.SplitHostPort(r.Host)
	prefix := r.URL.Path[:min(len(r.URL.Path), len(s.secret))]
	switch {
	case r.Header.Get("Origin") != "":
		return api.Errorf(api.ErrForbidden, "a web page may not use this server")
	case host != "127.0.0.1" && host != "localhost":
		return api.Errorf(api.ErrForbidden, "the host is %q: want 127.0.0.1 or localhost, with the port", r.Host)
	case subtle.ConstantTimeCompare([]byte(prefix), []byte(s.secret)) != 1:
		return api.Errorf(api.ErrForbidden, "the URL must begin with the whole one that 'chronik dev' has printed")
	}
	return nil
}

func (s *Control) answer(r *http.Request) (any, error) {
	if err := s.admit(r); err != nil {
		return nil, err
	}
	if !s.running.TryRLock() {
		return nil, errors.New("the cluster is stopping")
	}
	defer s.running.RUnlock()
	route := r.URL.Path[len(s.secret):]
	at := slices.IndexFunc(Actions, func(a Action) bool { return "/"+a.Name == route })
	params, err := url.ParseQuery(r.URL.RawQuery)
	switch {
	case route == "/ps" && r.Method == http.MethodGet:
		c, err := Load(s.dir)
		if err != nil {
			return nil, err
		}
		return c.Status(r.Context())
	case at < 0:
		var routes []string
		for _, a := range Actions {
			routes = append(routes, "/"+a.Name)
		}
		return nil, api.Errorf(api.ErrNotFound, "there is no route %s %s: want GET /ps, or POST %s", r.Method, route,
			strings.Join(routes, ", "))
	case r.Method != http.MethodPost:
		return nil, api.Errorf(errMethod, "%s wants POST, not %s", route, r.Method)
	case err != nil:
		return nil, api.Mark(err, api.ErrInput)
	case hasBody(r):
		return nil, api.Errorf(api.ErrInput, "the request has a body: parameters belong in the URL, as in /kill?node=2")
	}
	return s.do(r.Context(), Actions[at], params)
}

// do takes the two parameters that all routes have for the sake of fixtures, and carries out the action.
func (s *Control) do(ctx context.Context, a Action, params url.Values) (Fields, error) {
	var callers []string
	for _, list := range params["test"] {
		callers = append(callers, strings.Split(list, ",")...)
	}
	if slices.Contains(callers, "") {
		return nil, api.Errorf(api.ErrInput, "test %q: want names, separated by commas", strings.Join(callers, ","))
	}
	quiet, err := strconv.ParseBool(params.Get("quiet"))
	if err != nil && params.Has("quiet") {
		return nil, api.Errorf(api.ErrInput, "quiet %q: want true or false", params.Get("quiet"))
	}
	params.Del("test")
	params.Del("quiet")

	result, err := a.Do(ctx, s.dir, params, callers...)
	if !quiet || err != nil { // the response to an error has no warnings
		for _, text := range result.Warnings {
			s.warn(text)
		}
	}
	return result.Fields, err
}

// hasBody reads the body, because some clients do not name the length of an empty one.
func hasBody(r *http.Request) bool {
	n, _ := io.CopyN(io.Discard, r.Body, 1)
	return n > 0
}
