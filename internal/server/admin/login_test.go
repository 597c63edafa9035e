package admin

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// TestLogin sends the requests of the console, of scripts, and of pages of other origins.
func TestLogin(t *testing.T) {
	opt := optionsOf(&fake{t})
	opt.Access = rights{"root": "superuser"}
	s := opt.server()
	const (
		here    = "https://localhost:9292"
		root    = "Authorization: Basic cm9vdDpyaWdodA=="
		cookie  = "Cookie: __Host-chronik9292=key-of-anna"
		console = "Sec-Fetch-Site: same-origin\nSec-Fetch-Dest: empty"
		flags   = "; HttpOnly; Secure; SameSite=Strict"
	)
	for _, c := range []struct{ request, headers, want string }{
		{"POST " + here + "/v1/login", root, `200 __Host-chronik9292=key-of-root; Path=/` + flags + ` {"required":true,` +
			`"user":"root","superuser":true,"session":true}`},
		{"POST https://localhost/v1/login", "Authorization: Bearer token", "200 __Host-chronik=key-of-tokens;"},
		{"POST " + here + "/v1/login", cookie, "401 Basic"}, // a session cannot extend itself
		{"POST " + here + "/v1/login", console + "\nAuthorization: Basic YTpi", "401 wrong name or password"},
		{"POST http://localhost:9292/v1/login", root, "403 " + needsTLS},
		{"POST " + here + "/v1/login", root + "\nSec-Fetch-Site: cross-site", "403"},
		{"GET " + here + "/v1/login", cookie, `200 {"required":true,"user":"anna","session":true,`},
		{"GET " + here + "/v1/login", root, `200 {"required":true,"user":"root","superuser":true}`},
		{"GET https://localhost:9293/v1/login", cookie, "401 Basic"},
		{"GET " + here + "/v1/cluster", cookie, "403"},
		{"GET " + here + "/v1/cluster", console, "401"},
		{"GET " + here + "/v1/cluster", "Sec-Fetch-Site: none\nSec-Fetch-Dest: document", "401 Basic"},
		{"POST " + here + "/v1/topics?topic=t", cookie + "\nSec-Fetch-Site: same-site", "403"},
		{"POST " + here + "/v1/logout", cookie, "200 __Host-chronik9292=; Path=/; Max-Age=0" + flags},
		{"POST " + here + "/v1/logout", "Cookie: __Host-chronik9292=frozen", "503 __Host-chronik9292=; Path=/; Max-Age=0"},
	} {
		method, target, _ := strings.Cut(c.request, " ")
		r := httptest.NewRequest(method, target, nil)
		for line := range strings.SplitSeq(c.headers, "\n") {
			name, value, _ := strings.Cut(line, ": ")
			r.Header.Set(name, value)
		}
		w := httptest.NewRecorder()
		s.http.Handler.ServeHTTP(w, r)
		parts := []string{w.Result().Status[:3], w.Header().Get("WWW-Authenticate"), w.Header().Get("Set-Cookie")}
		got := strings.Join(strings.Fields(strings.Join(parts, " ")+" "+w.Body.String()), " ")
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%s with %q:\n%s\nwant\n%s", c.request, c.headers, got, c.want)
		}
		if c.want == "401" || c.want == "403" {
			testkit.Golden(t, c.request+" "+c.headers, got)
		}
	}
}

func TestWithoutLogins(t *testing.T) {
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		w := httptest.NewRecorder()
		newServer(&fake{t}).http.Handler.ServeHTTP(w, httptest.NewRequest(method, "https://localhost/v1/login", nil))
		if method == http.MethodPost {
			testkit.Golden(t, method, w.Body.String())
		} else if !strings.HasPrefix(w.Body.String(), `{"required":false}`) {
			t.Errorf("%s: %d %s", method, w.Code, w.Body)
		}
	}
}
