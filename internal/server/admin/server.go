package admin

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/net/netutil"

	"chronik/internal/client/records"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
)

// Server is an HTTP port. It outlives the node that it shows.
type Server struct {
	opt  Options
	http *http.Server
	// listener is acl.AdminListener or acl.RegistryListener.
	listener string
	// connections is the limit of open connections.
	connections int

	// handlerOf makes the handler for a node, and current is that of the present node.
	handlerOf func(*nodeAPI) http.Handler
	current   atomic.Pointer[http.Handler]
	// audit is Node.Audit of the present node.
	audit atomic.Pointer[audit.Log]

	// operating has a token for each request that package operate answers.
	operating chan struct{}
	// pace is that of all searches.
	pace     *records.Pace
	caughtUp caughtUp
}

// Node is what a Server needs of the node that it shows.
type Node struct {
	// Routes has the operations that the node's components answer. The registry's server ignores them.
	Routes []Route
	// Access decides about requests. nil: everything is allowed. The registry's server needs it.
	Access      Access
	Permissions Permissions
	// SingleSignOn may be nil. It needs Access.
	SingleSignOn SingleSignOn
	// Audit may be nil.
	Audit *audit.Log
	// ClusterID returns the id of the node's cluster, "" while it has none. nil: it never has one.
	ClusterID func() string
	// ClusterName returns the value of cluster.name that is in force. It may be nil.
	ClusterName func() string
	// Registry is only for the registry's server.
	Registry Registry
}

// nodeAPI is a Server with one node. A request stays with the node with which it has begun.
type nodeAPI struct {
	server *Server
	node   Node
	guard  guard
}

// Options of a Server.
type Options struct {
	NodeID  int32
	Metrics *prometheus.Registry
	Log     *slog.Logger
	// TLS is the configuration for connections with TLS. nil: there are none.
	TLS *tls.Config
	// Trusts reports whether the certificate of a connection's client is still trusted. nil: it always is.
	Trusts func(*tls.ConnectionState) bool
	// User returns the name of the user in a client's certificate.
	User func(*x509.Certificate) string
	// IsNode reports whether a client's certificates are those of a node. nil: none are.
	IsNode func([]*x509.Certificate) bool
	// Unauthenticated returns an error if Kafka clients from an address need a login. Without Node.Access, it decides
	// about requests for records and consumer groups. nil: none needs one.
	Unauthenticated func(from netip.Addr, tls bool) error
	// Names are the host names of the node.
	Names []string
	// Path is that of admin.url, without a slash at its end.
	Path string
	// ReadOnly refuses the routes that need Alter on the cluster, or a superuser.
	ReadOnly bool
}

// NewServer returns a server that does nothing before SetNode and Serve.
func NewServer(opt Options) *Server {
	s := newGuarded(opt, acl.AdminListener, maxConnections)
	s.operating = make(chan struct{}, maxOperating)
	s.pace = records.NewPace()
	s.handlerOf = func(a *nodeAPI) http.Handler {
		return sameOrigin(opt.Names, addressed(opt.NodeID, a.node.ClusterID, below(opt.Path, a.router())))
	}
	return s
}

func newGuarded(opt Options, listener string, connections int) *Server {
	s := &Server{opt: opt, listener: listener, connections: connections}
	s.http = &http.Server{
		Handler:           withoutWriteTimeout(http.HandlerFunc(s.serveRequest)),
		ReadHeaderTimeout: 5 * time.Second,
		MaxHeaderBytes:    64 << 10,
		IdleTimeout:       time.Minute,
		ConnState:         s.recordRefusedCertificate,
		ErrorLog:          log.New(httpErrors{opt.Log}, "", 0),
	}
	return s
}

// serveRequest passes a request to the present node. A connection may be older than the removal of its client's CA
// (rule A44).
func (s *Server) serveRequest(w http.ResponseWriter, r *http.Request) {
	if r.TLS != nil && s.opt.Trusts != nil && !s.opt.Trusts(r.TLS) {
		const reason = "the CA of the client's certificate is not trusted any more"
		s.audit.Load().LoginFailed(&acl.Client{Listener: s.listener, Addr: addrOf(r), TLS: true}, "", "", reason)
		w.Header().Set("Connection", "close")
		refuse(w, reason, http.StatusUnauthorized)
		return
	}
	(*s.current.Load()).ServeHTTP(w, r)
}

// SetNode replaces the node with all its routes at once. It must be called before Serve. It panics if two routes have
// the same operation.
func (s *Server) SetNode(n Node) {
	opt := &s.opt
	g := guard{s.listener, n.Access, opt.User, opt.Unauthenticated, opt.Names, opt.ReadOnly, opt.Path}
	s.audit.Store(n.Audit)
	s.current.Store(new(s.handlerOf(&nodeAPI{server: s, node: n, guard: g})))
}

// writeWait is how long a client may read nothing of a response.
const writeWait = time.Minute

// withoutWriteTimeout sets no limit for the time to make a response, because an upload or a digest may take
// hours. It limits only how long each write waits for the client.
func withoutWriteTimeout(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		rc := http.NewResponseController(w)
		h.ServeHTTP(&writer{w, rc}, r)
		_ = rc.SetWriteDeadline(time.Now().Add(writeWait)) // for the buffered bytes; a test's recorder has no deadline
	})
}

type writer struct {
	http.ResponseWriter
	rc *http.ResponseController
}

func (w *writer) Write(b []byte) (int, error) {
	_ = w.rc.SetWriteDeadline(time.Now().Add(writeWait))
	return w.ResponseWriter.Write(b)
}

func (w *writer) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// maxConnections limits the open connections, because a node needs its file descriptors for its log
// and its clients. Further connections wait until another one ends, at most a minute after its last
// request.
const maxConnections = 256

// Serve answers on l until Close.
func (s *Server) Serve(l net.Listener) error {
	limited := watchProxyHeaders(netutil.LimitListener(l, s.connections), s.opt.Log, s.listener)
	if s.opt.TLS != nil {
		limited = newBoth(limited, s.opt.TLS)
	}
	if err := s.http.Serve(limited); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("admin: serve %s: %w", l.Addr(), err)
	}
	return nil
}

// Close stops accepting and waits for the current responses until ctx ends.
func (s *Server) Close(ctx context.Context) error {
	if err := s.http.Shutdown(ctx); err != nil {
		return s.http.Close()
	}
	return nil
}
