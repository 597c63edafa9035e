package admin

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/security/acl"
	"chronik/internal/security/certs"
	"chronik/internal/security/sasl"
)

// Access decides about requests with admin.security = "users". The same function decides about requests of Kafka
// clients (A18).
type Access interface {
	// Login checks the certificate, password or token of a request. The error's text is for the client.
	Login(ctx context.Context, c Credentials) (*acl.Client, error)
	// May reports whether a client may do something with a resource.
	May(c *acl.Client, op acl.Operation, typ acl.Resource, name string) bool
	// Superuser reports whether a client is a superuser.
	Superuser(c *acl.Client) bool
	// OpenSession checks a password or a token. It returns a key that Login on each node accepts in their place.
	OpenSession(ctx context.Context, c Credentials) (key string, client *acl.Client, err error)
	// CloseSession ends a session, if it exists. After an error, the session may live on.
	CloseSession(ctx context.Context, key string) error
}

// Credentials are those of one request.
type Credentials struct {
	// Listener is acl.AdminListener or acl.RegistryListener.
	Listener string
	Addr     netip.Addr
	// CertUser is the user that the client's certificate names, and Certificate its serial number. Both are empty
	// without a certificate.
	CertUser, Certificate string
	// Basic is set if there are a name and a password.
	Basic          bool
	User, Password string
	Token          string
	// Session is the key of a session of the web console.
	Session string
	// Privileged: the request needs more than the description of the cluster, and Kafka's handlers do not check it.
	Privileged bool
}

// ErrNoLogin is the error of Access.Login without any credentials.
var ErrNoLogin = errors.New("this port requires authentication: a client certificate, a user with " +
	"password, or a bearer token")

// ErrUsersNotCurrent is the error of Access.Login for a password that a starting node does not accept.
var ErrUsersNotCurrent = errors.New("the node is starting, and does not know this name and password yet; " +
	"if they are right, try again later or at another node")

// ErrNoCluster is ErrUsersNotCurrent for a node without metadata, which no password can satisfy.
var ErrNoCluster = api.Errorf(ErrUsersNotCurrent, "the node is starting, and has no cluster yet, so it knows no "+
	"users; if the cluster has run before, mount the volumes; only a new cluster needs 'chronik cluster init --local DIR'")

// ErrNoACLsYet is the error of Access.Login for a privileged request to a node without metadata.
var ErrNoACLsYet = errors.New("the node is starting, and does not know the ACLs yet; try again later or at " +
	"another node")

const needsTLS = "admin.security is users: use https://, because authentication needs TLS"

// guard refuses requests without the permission.
type guard struct {
	listener string
	access   Access // nil: everything is allowed
	user     func(*x509.Certificate) string
	// unauthenticated returns an error if Kafka clients from this address need a login.
	unauthenticated func(from netip.Addr, withTLS bool) error
	names           []string // of the node
	readOnly        bool
	path            string // Options.Path
}

// allows reports whether the sender of a request has a permission. Otherwise it returns the status and the text of the
// answer. It returns the sender if that is authenticated.
func (g *guard) allows(r *http.Request, n adminapi.Permission) (c *acl.Client, code int, reason string) {
	privileged := n == adminapi.NeedsAlter || n == adminapi.NeedsSuperuser || n == adminapi.NeedsAdministrator
	if g.readOnly && privileged {
		return nil, http.StatusForbidden, "this cluster was restored for a drill, and is read-only"
	}
	if g.access == nil && (n == adminapi.NeedsACLs || n == adminapi.NeedsAdministrator) {
		return g.anonymous(r)
	}
	if g.access == nil || n == adminapi.NeedsNone {
		return nil, http.StatusOK, ""
	}
	if r.TLS == nil {
		return nil, http.StatusForbidden, needsTLS
	}
	by := g.credentials(r)
	by.Session, by.Privileged = g.sessionOf(r), privileged || n == adminapi.NeedsReadTopic
	c, err := g.access.Login(r.Context(), by)
	if err != nil {
		return nil, statusOfLogin(err), err.Error()
	}
	if reason = g.missingPermission(c, r, n); reason != "" {
		return c, http.StatusForbidden, reason
	}
	return c, http.StatusOK, ""
}

// statusOfLogin returns the status for an error of Access.Login. Clients do not repeat a request after 401.
func statusOfLogin(err error) int {
	if errors.Is(err, sasl.ErrNoKeys) || errors.Is(err, ErrUsersNotCurrent) || errors.Is(err, ErrNoACLsYet) {
		return http.StatusServiceUnavailable
	}
	return http.StatusUnauthorized
}

// recordRefusedCertificate records a login that has failed in the TLS handshake. The client gets only an alert.
func (s *Server) recordRefusedCertificate(conn net.Conn, state http.ConnState) {
	secured, ok := conn.(*tls.Conn)
	if !ok || state != http.StateClosed {
		return
	}

	err := secured.Handshake() // it repeats the result of the first call
	if errors.As(err, new(*tls.CertificateVerificationError)) || errors.Is(err, acl.ErrCredentialsRevoked) {
		from, _ := netip.ParseAddrPort(conn.RemoteAddr().String())
		c := &acl.Client{Listener: s.listener, Addr: from.Addr().Unmap()}
		s.audit.Load().LoginFailed(c, "", "", certs.Explain(err))
	}
}

// anonymous returns the client of a request without a login. It may do as much as a Kafka client without a login.
func (g *guard) anonymous(r *http.Request) (c *acl.Client, code int, reason string) {
	c = &acl.Client{Listener: acl.MainListener, Addr: addrOf(r), TLS: r.TLS != nil}
	if g.unauthenticated != nil {
		if err := g.unauthenticated(c.Addr, c.TLS); err != nil {
			return nil, http.StatusForbidden, err.Error()
		}
	}
	return c, http.StatusOK, ""
}

// missingPermission returns the permission that the client lacks; empty if it may send the request.
func (g *guard) missingPermission(c *acl.Client, r *http.Request, n adminapi.Permission) string {
	may := func(op acl.Operation, typ acl.Resource, name string) bool { return g.access.May(c, op, typ, name) }
	switch n {
	case adminapi.NeedsLogin, adminapi.NeedsACLs:
	case adminapi.NeedsDescribe:
		if !may(acl.Describe, acl.Cluster, acl.ClusterName) {
			return fmt.Sprintf("%s needs the operation Describe on the cluster", c.Principal())
		}
	case adminapi.NeedsReadTopic:
		topic := r.URL.Query().Get("topic")
		if !may(acl.Describe, acl.Cluster, acl.ClusterName) || !may(acl.Read, acl.Topic, topic) {
			return fmt.Sprintf("%s needs the operations Describe on the cluster and Read on the topic", c.Principal())
		}
	case adminapi.NeedsAlter:
		if !may(acl.Alter, acl.Cluster, acl.ClusterName) {
			return fmt.Sprintf("%s needs the operation Alter on the cluster", c.Principal())
		}
	default:
		if !g.access.Superuser(c) {
			return fmt.Sprintf("%s is no superuser", c.Principal())
		}
	}
	return ""
}

// addrOf returns the address of the sender; the zero value if it is unknown.
func addrOf(r *http.Request) netip.Addr {
	at, _ := netip.ParseAddrPort(r.RemoteAddr)
	return at.Addr().Unmap()
}

func (g *guard) credentials(r *http.Request) Credentials {
	c := Credentials{Listener: g.listener, Addr: addrOf(r)}
	if len(r.TLS.PeerCertificates) > 0 && g.user != nil {
		c.CertUser, c.Certificate = g.user(r.TLS.PeerCertificates[0]), certs.Serial(r.TLS.PeerCertificates[0])
	}
	c.User, c.Password, c.Basic = r.BasicAuth()
	if kind, token, ok := strings.Cut(r.Header.Get("Authorization"), " "); ok && strings.EqualFold(kind, "Bearer") {
		c.Token = strings.TrimSpace(token)
	}
	return c
}

// authorize returns the request with its user. If the user lacks the permission, it answers and returns nil.
func (a *nodeAPI) authorize(w http.ResponseWriter, r *http.Request, n adminapi.Permission) *http.Request {
	c, code, reason := a.guard.allows(r, n)
	switch {
	case code == http.StatusOK:
		return r.WithContext(context.WithValue(r.Context(), userKey{}, c))
	case code == http.StatusUnauthorized:
		askForLogin(w, r)
	case c != nil && (n == adminapi.NeedsSuperuser || n == adminapi.NeedsAdministrator):
		a.node.Audit.RefusedNonSuperuser(c, r.Method+" "+r.URL.Path) // Access.May records the others
	}
	refuse(w, reason, code)
	return nil
}

// protect returns a handler that answers only requests with the permission.
func (a *nodeAPI) protect(n adminapi.Permission, h http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r = a.authorize(w, r, n); r != nil {
			h(w, r)
		}
	}
}

type userKey struct{}

// userOf returns the client that sent the request with this context. It is nil if the route needs no user.
func userOf(ctx context.Context) *acl.Client {
	c, _ := ctx.Value(userKey{}).(*acl.Client)
	return c
}

// fromBrowser reports whether a web page may have caused a request. Every browser sends one of these.
func fromBrowser(r *http.Request) bool {
	return r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != "" ||
		strings.HasPrefix(r.UserAgent(), "Mozilla/")
}

// sameOrigin refuses changes that a web page of another origin asks for through the browser of an operator (A19). A
// page can give its own host name the address of this node. Then its origin looks right, and it can read the answers,
// too. So each request of a browser must have one of the node's names. Requests of other programs pass.
func sameOrigin(names []string, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if reason := otherOrigin(names, r); reason != "" {
			refuse(w, reason, http.StatusForbidden)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// otherOrigin returns the reason why sameOrigin refuses a request, or "".
func otherOrigin(names []string, r *http.Request) string {
	var origin http.CrossOriginProtection
	if origin.Check(r) != nil { // it passes all reads
		return "a web page of another origin may change nothing here"
	}
	if fromBrowser(r) && !ownHost(names, r.Host) {
		return fmt.Sprintf("%q is not a name of this node: use its address, or set admin.url", r.Host)
	}
	return ""
}

// ownHost reports whether the host of a request is an address, localhost or one of the names.
func ownHost(names []string, host string) bool {
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	host = strings.TrimSuffix(strings.Trim(host, "[]"), ".")
	return net.ParseIP(host) != nil || strings.EqualFold(host, "localhost") ||
		slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, host) })
}
