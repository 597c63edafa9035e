package admin

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"chronik/internal/client/adminapi"
	"chronik/internal/schema"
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

// NewRegistryServer returns the server of the schema registry. It does not need opt.Metrics.
func NewRegistryServer(opt Options) *Server {
	s := newGuarded(opt, acl.RegistryListener, maxRegistryConnections)
	s.handlerOf = func(a *nodeAPI) http.Handler { return http.HandlerFunc(a.serveRegistry) }
	return s
}

func (a *nodeAPI) serveRegistry(w http.ResponseWriter, r *http.Request) {
	c, status, reason := a.guard.optionalLogin(r)
	if status == http.StatusOK {
		a.node.Registry.Serve(w, r, c)
		return
	}

	if status == http.StatusUnauthorized {
		askForLogin(w, r)
	}
	a.node.Registry.Refuse(w, r, status, reason)
}

// ReadRegistryFunc sends a GET request to the schema registry with the permissions of c, also without registry.listen.
// The path and the query are escaped. The body is the registry's JSON, also that of an error.
type ReadRegistryFunc func(ctx context.Context, c *acl.Client, path, query string) (status int, body []byte)

// RegistryRoutes returns the routes of the schema registry at the admin address. forChanges fails without
// registry.listen.
func RegistryRoutes(read ReadRegistryFunc, forChanges func() (Registry, error)) []Route {
	return []Route{
		static(adminapi.ReadRegistry{}, func(w http.ResponseWriter, r *http.Request) { readRegistry(w, r, read) }),
		static(adminapi.WriteRegistry{}, func(w http.ResponseWriter, r *http.Request) {
			writeRegistry(w, r, forChanges)
		}),
	}
}

// writeRegistry passes a POST request to the registry, which checks the permissions of the user and audits a change.
func writeRegistry(w http.ResponseWriter, r *http.Request, forChanges func() (Registry, error)) {
	registry, err := forChanges()
	if err != nil {
		writeError(w, err)
		return
	}
	http.StripPrefix(registryPath, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// This address serves the console and the commands. Serializers use the registry's own.
		if !r.URL.Query().Has(schema.InheritEncryption) {
			r.URL.RawQuery += "&" + schema.InheritEncryption + "=true"
		}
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
	if status = statusOfLogin(err); status != http.StatusUnauthorized {
		return nil, status, err.Error()
	}
	if g.unauthenticated != nil && g.unauthenticated(addrOf(r), r.TLS != nil) != nil {
		return nil, http.StatusUnauthorized, err.Error()
	}
	return g.anonymous(r)
}

// registryPath is where the admin address answers the GET requests of the schema registry.
const registryPath = "/v1/registry"

// registryOf returns the schema registry as a user sees it.
func (c kafka) registryOf(user *acl.Client) *schemaclient.Client {
	return schemaclient.Within(func(ctx context.Context, path, query string) (int, []byte) {
		return c.gateway.ReadRegistry(ctx, user, path, query)
	})
}

// readRegistry answers like the registry's own address, so that 'chronik consume --registry' works on each node.
func readRegistry(w http.ResponseWriter, r *http.Request, read ReadRegistryFunc) {
	path := strings.TrimPrefix(r.URL.EscapedPath(), registryPath)
	status, body := read(r.Context(), userOf(r.Context()), path, r.URL.RawQuery)
	w.Header().Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	w.Header().Set("X-Content-Type-Options", "nosniff") // the text of a schema comes from a user
	w.WriteHeader(status)
	_, _ = w.Write(body) // an error means that the client is gone
}
