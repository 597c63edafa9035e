package admin

import (
	"net"
	"net/http"
	"slices"
	"strings"

	"chronik/internal/client/adminapi"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
)

func (a *nodeAPI) showLogin(w http.ResponseWriter, r *http.Request) {
	c := userOf(r.Context())
	if c == nil {
		writeJSON(w, adminapi.Login{ClusterName: a.clusterName()})
		return
	}
	// Only sessions and tokens have an end.
	writeJSON(w, a.loginOf(c, !c.Until.IsZero() && a.guard.credentials(r).Token == ""))
}

func (a *nodeAPI) clusterName() string {
	if a.node.ClusterName == nil {
		return ""
	}
	return a.node.ClusterName()
}

func (a *nodeAPI) loginOf(c *acl.Client, session bool) adminapi.Login {
	return adminapi.Login{
		Required: true, User: acl.UserName(c.Principal().Name), Superuser: a.node.Access.Superuser(c),
		Session: session, Until: c.Until, ClusterName: a.clusterName(), Groups: slices.Collect(c.Groups.All()),
		GroupsUnknown: c.Groups == acl.UnknownGroups,
	}
}

// logIn exchanges the password or the token in the header Authorization for the cookie of a session.
func (a *nodeAPI) logIn(w http.ResponseWriter, r *http.Request) {
	switch {
	case a.node.Access == nil:
		refuse(w, "this address has no authentication: admin.security is not users", http.StatusConflict)
		return
	case r.TLS == nil:
		refuse(w, needsTLS, http.StatusForbidden)
		return
	}
	key, c, err := a.node.Access.OpenSession(r.Context(), a.guard.credentials(r))
	if err != nil {
		askForLogin(w, r)
		refuse(w, err.Error(), statusOfLogin(err))
		return
	}
	a.startSession(w, r, key, c)
}

// startSession gives the browser a new session in place of its last one.
func (a *nodeAPI) startSession(w http.ResponseWriter, r *http.Request, key string, c *acl.Client) {
	// A node that does not answer must not keep its users from signing in elsewhere.
	_ = a.node.Access.CloseSession(r.Context(), a.guard.sessionOf(r))
	http.SetCookie(w, a.guard.sessionCookie(r, key))
	a.node.Audit.Changed(c, audit.Change{
		Operation: "LogIn", Resource: audit.User, Name: c.User, Text: r.Method + " " + r.URL.Path,
	})
	writeJSON(w, a.loginOf(c, true))
}

// logOut removes the cookie also if it fails, so that the next user of the browser has no session.
func (a *nodeAPI) logOut(w http.ResponseWriter, r *http.Request) {
	cookie := a.guard.sessionCookie(r, "")
	cookie.MaxAge = -1
	http.SetCookie(w, cookie)

	if a.node.Access != nil {
		if err := a.node.Access.CloseSession(r.Context(), a.guard.sessionOf(r)); err != nil {
			refuse(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
	}
	writeJSON(w, adminapi.Login{Required: a.node.Access != nil})
}

// sessionCookie returns a cookie that scripts cannot read, that pages of other sites do not send, and that ends with
// the browser. Its name has the port, because browsers keep only one cookie of a name for all nodes on a host. It
// has the path of a reverse proxy, because that may serve several clusters.
func (g *guard) sessionCookie(r *http.Request, key string) *http.Cookie {
	_, port, _ := net.SplitHostPort(r.Host) // the default port is empty
	name := "__Host-chronik" + port + strings.ReplaceAll(g.path, "/", "!")
	return &http.Cookie{
		Name: name, Value: key, Path: "/", Secure: true, HttpOnly: true, SameSite: http.SameSiteStrictMode,
	}
}

// sessionOf returns the key of the request's session, or "".
func (g *guard) sessionOf(r *http.Request) string { return valueOf(r, g.sessionCookie(r, "")) }

// valueOf returns the value of the request's cookie with the same name, or "".
func valueOf(r *http.Request, like *http.Cookie) string {
	cookie, err := r.Cookie(like.Name)
	if err != nil {
		return ""
	}
	return cookie.Value
}

// askForLogin names the kind of login, except to the console. It has a page for the login, and the browser would cover
// that with its own dialog.
func askForLogin(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Sec-Fetch-Site") != "same-origin" || r.Header.Get("Sec-Fetch-Dest") != "empty" {
		w.Header().Set("WWW-Authenticate", `Basic realm="chronik", charset="UTF-8"`)
	}
}
