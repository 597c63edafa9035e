package admin

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"chronik/internal/schema/schemaclient"
	"chronik/internal/security/acl"
)

// Registry answers the requests at the address of the schema registry. That address has the TLS, the logins and the
// protection against web pages of the admin address.
type Registry interface {
	// Serve answers the request of a client.
	Serve(w http.ResponseWriter, r *http.Request, c *acl.Client)
	// Refuse answers with the status 401 or 403.
	Refuse(w http.ResponseWriter, r *http.Request, status int, reason string)
}

// maxRegistryConnections is higher than maxConnections, because each producer and consumer may keep one.
const maxRegistryConnections = 4096

// NewRegistryServer returns the server of the schema registry. It needs opt.Access, and neither Source nor Metrics.
func NewRegistryServer(opt Options, registry func() Registry) *Server {
	s := newGuarded(opt, acl.RegistryListener, maxRegistryConnections)
	s.http.Handler = withoutWriteTimeout(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, status, reason := s.guard.optionalLogin(r)
		if status == http.StatusOK {
			registry().Serve(w, r, c)
			return
		}
		if status == http.StatusUnauthorized {
			askForLogin(w, r)
		}
		registry().Refuse(w, r, status, reason)
	}))
	return s
}

// writeRegistry passes a POST request to the registry, which checks the permissions of the user and audits a change.
func (s *Server) writeRegistry(w http.ResponseWriter, r *http.Request) {
	registry, err := s.opt.Source.Registry()
	if err != nil {
		writeError(w, err)
		return
	}
	http.StripPrefix(registryPath, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		registry.Serve(w, r, userOf(r.Context()))
	})).ServeHTTP(w, r)
}

// optionalLogin returns the sender of a request. If Kafka clients need no login, it needs none either. Then a login
// that fails is ignored, because clients may still send the password of their old registry.
func (g *guard) optionalLogin(r *http.Request) (c *acl.Client, status int, reason string) {
	if reason := otherOrigin(g.names, r); reason != "" {
		return nil, http.StatusForbidden, reason
	}
	err := errors.New("this registry requires authentication, which needs TLS: use https://")
	if r.TLS != nil {
		if c, err = g.access.Login(r.Context(), g.credentials(r)); err == nil {
			return c, http.StatusOK, ""
		}
	}
	if g.unauthenticated != nil && g.unauthenticated(addrOf(r), r.TLS != nil) != nil {
		return nil, http.StatusUnauthorized, err.Error()
	}
	return g.anonymous(r)
}

// registryPath is where the admin address answers the GET requests of the schema registry.
const registryPath = "/v1/registry"

// registryOf returns the schema registry as a user sees it.
func (s *Server) registryOf(user *acl.Client) *schemaclient.Client {
	return schemaclient.Within(func(ctx context.Context, path, query string) (int, []byte) {
		return s.opt.Source.AskRegistry(ctx, user, path, query)
	})
}

// readRegistry answers like the registry's own address, so that 'chronik consume --registry' works on each node.
func (s *Server) readRegistry(w http.ResponseWriter, r *http.Request) {
	path := strings.TrimPrefix(r.URL.EscapedPath(), registryPath)
	status, body := s.opt.Source.AskRegistry(r.Context(), userOf(r.Context()), path, r.URL.RawQuery)
	w.Header().Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	w.Header().Set("X-Content-Type-Options", "nosniff") // the text of a schema comes from a user
	w.WriteHeader(status)
	_, _ = w.Write(body) // an error means that the client is gone
}
