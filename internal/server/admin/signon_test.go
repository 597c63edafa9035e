package admin

import (
	"context"
	"errors"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/security/acl"
	"chronik/internal/security/oidc"
)

// provider is a SingleSignOn that accepts the state "s" for the attempt "a".
type provider struct{}

func (provider) RedirectURI() string { return "https://localhost/console/" }

func (provider) BeginSignOn(context.Context, netip.Addr) (oidc.Attempt, string, error) {
	return "a", "https://127.0.0.1/authorize", nil
}

func (provider) FinishSignOn(
	_ context.Context, _ netip.Addr, a oidc.Attempt, r oidc.Response,
) (string, *acl.Client, error) {
	if a != "a" || r.State != "s" {
		return "", nil, errors.New("wrong state")
	}
	return "key", &acl.Client{User: "anna", Groups: "shop\n"}, nil
}

func TestSingleSignOn(t *testing.T) {
	opt := optionsOf(&fake{t})
	s := opt.server()
	s.SetNode(Node{Access: rights{}, SingleSignOn: provider{}})
	const (
		begin   = "POST https://localhost/v1/login/oidc/begin?redirect_uri="
		finish  = "POST https://localhost/v1/login/oidc/finish?code=c&state="
		attempt = "Cookie: __Host-chronik-oidc=a"
		flags   = "; HttpOnly; Secure; SameSite=Strict"
	)
	for _, c := range []struct{ request, header, want string }{
		{"GET https://localhost/v1/login/oidc", "", `200 {"redirect_uri":"https://localhost/console/"}`},
		{begin + "https://localhost/console/", "", "200 __Host-chronik-oidc=a; Path=/; Max-Age=900" + flags},
		{begin + "https://127.0.0.1/console/", "", "400"},
		{begin + "https://localhost/console/", "Sec-Fetch-Site: cross-site", "403"},
		{finish + "s", attempt, "200 __Host-chronik-oidc=; Path=/; Max-Age=0" + flags + " __Host-chronik=key; Path=/" +
			flags + ` {"required":true,"user":"anna","session":true,"groups":["shop"]}`},
		{finish + "x", attempt, "401 wrong state"},
		{finish + "s", "", "401 wrong state"},
		{strings.Replace(finish, "https", "http", 1) + "s", attempt, "403 " + needsTLS},
	} {
		method, target, _ := strings.Cut(c.request, " ")
		r, w := httptest.NewRequest(method, target, nil), httptest.NewRecorder()
		name, value, _ := strings.Cut(c.header, ": ")
		r.Header.Set(name, value)
		s.http.Handler.ServeHTTP(w, r)
		parts := append([]string{w.Result().Status[:3]}, w.Header().Values("Set-Cookie")...)
		if got := strings.Join(append(parts, w.Body.String()), " "); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s with %q:\n%s\nwant\n%s", c.request, c.header, got, c.want)
		}
		if w.Code >= 400 {
			testkit.Golden(t, strings.TrimSpace(c.request+" "+c.header), w.Body.String())
		}
	}
}
