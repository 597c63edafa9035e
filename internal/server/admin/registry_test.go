package admin

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"chronik/internal/security/acl"
)

// echoUser answers with the name of the client.
type echoUser struct{}

func (echoUser) Serve(w http.ResponseWriter, _ *http.Request, c *acl.Client) {
	fmt.Fprint(w, c.Principal())
}

func (echoUser) Refuse(w http.ResponseWriter, _ *http.Request, status int, _ string) {
	fmt.Fprint(w, status)
}

func TestLoginsOfTheRegistry(t *testing.T) {
	for _, c := range []struct {
		tls                   bool
		password, origin      string
		whenOpen, whenSecured string
	}{
		{whenOpen: "User:ANONYMOUS", whenSecured: "401"},
		{tls: true, whenOpen: "User:ANONYMOUS", whenSecured: "401"},
		{password: "right", whenOpen: "User:ANONYMOUS", whenSecured: "401"},
		{tls: true, password: "right", whenOpen: "User:anna", whenSecured: "User:anna"},
		{tls: true, password: "of the old registry", whenOpen: "User:ANONYMOUS", whenSecured: "401"},
		{tls: true, password: "right", origin: "https://other.example", whenOpen: "403", whenSecured: "403"},
	} {
		for refusal, want := range map[error]string{nil: c.whenOpen, errors.New("log in"): c.whenSecured} {
			opt := optionsOf(nil)
			opt.Access, opt.Unauthenticated = rights{}, func(netip.Addr, bool) error { return refusal }
			r := httptest.NewRequest(http.MethodPost, "http://localhost/subjects/a/versions", nil)
			r.Header.Set("Origin", c.origin)
			if c.tls {
				r.TLS = &tls.ConnectionState{}
			}
			if c.password != "" {
				r.SetBasicAuth("anna", c.password)
			}
			w := httptest.NewRecorder()
			s := NewRegistryServer(opt.Options)
			s.SetNode(Node{Access: opt.Access, Registry: echoUser{}})
			s.http.Handler.ServeHTTP(w, r)
			if got := w.Body.String(); got != want {
				t.Errorf("%+v, %v: %s", c, refusal, got)
			}
		}
	}
}
