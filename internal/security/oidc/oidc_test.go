package oidc

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/security/oidc/oidctest"
	"chronik/internal/security/sasl"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	page   = "https://localhost/chronik/console/"
	secret = "s3:cr+t %"
)

var noLog = slog.New(slog.DiscardHandler)

type claims = oidctest.Claims

func settingsOf(p *oidctest.Provider) config.OAuth {
	return config.OAuth{
		Issuer: p.URL, CA: p.CAFile, ClientID: oidctest.ClientID, Scopes: []string{"openid", "groups"},
		Principal: "sub", Groups: "groups",
	}
}

// signIn describes how one sign-in differs from a good one.
type signIn struct {
	provider oidctest.Behaviour
	claims   claims
	// secret is the content of the secret's file.
	secret   string
	settings func(*config.OAuth)
	response func(*Attempt, *Response)
	// finishAt is the redirect URI of the node that gets the response.
	finishAt string
	want     string
}

// run begins at one node, and finishes at another one.
func (s *signIn) run(t *testing.T, p *oidctest.Provider) (sasl.Identity, error) {
	p.Behave(s.provider)
	cfg := settingsOf(p)
	if s.secret != "" {
		cfg.ClientSecretFile = filepath.Join(t.TempDir(), "secret")
		testkit.NoErr(t, os.WriteFile(cfg.ClientSecretFile, []byte(s.secret), 0o600))
	}
	if s.settings != nil {
		s.settings(&cfg)
	}
	attempt, address, err := NewClient(cfg, page, noLog).Begin(t.Context())
	if err != nil {
		return sasl.Identity{}, err
	}

	all := claims{"sub": "anna", "groups": []string{"shop", "billing"}}
	for name, value := range s.claims {
		all[name] = value
	}
	back := p.SignIn(address, all)
	r := Response{State: back.Get("state"), Code: back.Get("code"), Issuer: back.Get("iss")}
	if s.response != nil {
		s.response(&attempt, &r)
	}
	return NewClient(cfg, cmp.Or(s.finishAt, page), noLog).Finish(t.Context(), attempt, r)
}

func TestSignIn(t *testing.T) {
	p := oidctest.Start(t)
	onlyPost := claims{"token_endpoint_auth_methods_supported": []string{"client_secret_post"}}
	for name, s := range map[string]signIn{
		"a public client":      {},
		"a secret":             {provider: oidctest.Behaviour{Secret: secret}, secret: "\ufeff" + secret + "\r\n"},
		"a secret in the form": {provider: oidctest.Behaviour{Secret: secret, Description: onlyPost}, secret: secret},
		"further audiences":    {claims: claims{"aud": []string{"api", oidctest.ClientID}, "azp": oidctest.ClientID}},
		"no issuer parameter":  {response: func(_ *Attempt, r *Response) { r.Issuer = "" }},
	} {
		if id, err := s.run(t, p); err != nil || id.User != "anna" || id.Groups.String() != "billing, shop" {
			t.Errorf("%s: %+v, %v", name, id, err)
		}
	}
}

// Rule A36.
func TestRefusedSignIns(t *testing.T) {
	p, other := oidctest.Start(t), oidctest.Start(t)
	described := func(field string, value any) oidctest.Behaviour {
		return oidctest.Behaviour{Description: claims{field: value}}
	}
	for _, s := range []signIn{
		{claims: claims{"iss": other.URL}, want: other.URL + `", but oauth.issuer is "` + p.URL},
		{claims: claims{"aud": "another"}, want: `ID token is "another", but oauth.client_id is "chronik"`},
		{claims: claims{"aud": []string{"a\n", "b"}}, want: `audience of the ID token is "[a\n b]"`},
		{claims: claims{"aud": strings.Repeat("a", 5000)}, want: `is "` + strings.Repeat("a", 200) + `", but`},
		{claims: claims{"azp": "another"}, want: `client "another", but oauth.client_id is "chronik"`},
		{claims: claims{"nonce": "another"}, want: "the nonce"},
		{claims: claims{"nonce": nil}, want: "the nonce"},
		{claims: claims{"exp": time.Now().Unix() - 1}, want: "expired"},
		{claims: claims{"sub": nil}, want: "names no user"},
		{claims: claims{"groups": 7}, want: `claim "groups"`},

		{response: func(_ *Attempt, r *Response) { r.State += "x" }, want: "the state"},
		{response: func(_ *Attempt, r *Response) { r.State, r.Error = "", "call us" }, want: "the state"},
		{response: func(a *Attempt, r *Response) { *a, r.State = "", Attempt("").state() }, want: "has not begun"},
		{response: func(a *Attempt, r *Response) { *a, r.State = "b", Attempt("b").state() }, want: "PKCE has failed"},
		{response: func(_ *Attempt, r *Response) { r.Issuer = other.URL }, want: "not from oauth.issuer"},
		{response: func(_ *Attempt, r *Response) { r.Error = "access_denied" }, want: `sign-in: "access_denied"`},
		{response: func(_ *Attempt, r *Response) { r.Code = "" }, want: "has no code"},
		{response: func(_ *Attempt, r *Response) { r.Code = "used" }, want: "unknown code"},
		{finishAt: "https://127.0.0.1/console/", want: "the same admin.url"},

		{secret: secret, want: "check oauth.client_id and oauth.client_secret_file"},
		{secret: "\n", want: "is empty"},
		{settings: func(o *config.OAuth) { o.ClientSecretFile = secret }, want: "oauth.client_secret_file: "},
		{settings: func(o *config.OAuth) { o.CA = "" }, want: "oauth.ca"},
		{settings: func(o *config.OAuth) { o.Issuer += "/" }, want: "oauth.issuer must be exactly that"},
		{
			settings: func(o *config.OAuth) { o.Issuer += "/realm" },
			want:     p.URL + `/realm/.well-known/openid-configuration": the status is 404`,
		},

		{provider: described("jwks_uri", other.KeysURL()), want: "signature"},
		{provider: described("jwks_uri", p.URL+"/nothing"), want: "keys of the provider cannot be read"},
		{provider: described("token_endpoint", p.URL+"/keys"), want: "has no ID token"},
		{provider: described("token_endpoint", "http://127.0.0.1/token"), want: "lacks an https URL"},
		{provider: described("authorization_endpoint", "javascript:void(0)"), want: "lacks an https URL"},
	} {
		id, err := s.run(t, p)
		if err == nil || !strings.Contains(err.Error(), s.want) || strings.Contains(err.Error(), secret) ||
			id.User != "" {
			t.Errorf("%+v, %v; want %q", id, err, s.want)
		}
	}
}

func TestProviderComesBack(t *testing.T) {
	p := oidctest.Start(t)
	c := NewClient(settingsOf(p), page, noLog)
	p.Behave(oidctest.Behaviour{Down: true})
	if _, _, err := c.Begin(t.Context()); !errors.Is(err, api.ErrUnavailable) {
		t.Errorf("while it is down: %v", err)
	}

	p.Behave(oidctest.Behaviour{})
	attempt, address, err := c.Begin(t.Context())
	testkit.NoErr(t, err)
	query := testkit.Must(url.Parse(address)).Query()
	if query.Get("tenant") != "a" || query.Get("scope") != "openid groups" || query.Get("redirect_uri") != page ||
		strings.Contains(address, string(attempt)) || strings.Contains(address, attempt.verifier()) {
		t.Errorf("the browser goes to %s", address)
	}
}

// Rule A37.
func TestFewCallsAskTheProvider(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewClient(config.OAuth{}, page, noLog)
		for range maxRunning {
			_, done, err := c.enter(context.Background())
			testkit.NoErr(t, err)
			defer done()
		}
		if _, _, err := c.Begin(t.Context()); err == nil || !strings.Contains(err.Error(), "too many sign-ins") {
			t.Error(err)
		}
	})
}

// Rules A33 and A40.
func TestUserInfo(t *testing.T) {
	p := oidctest.Start(t)
	byEmail := func(o *config.OAuth) { o.ConsolePrincipal = "email" }
	optOut := func(o *config.OAuth) { o.MissingGroups = "none" }
	noGroups, unverified := claims{"groups": nil}, claims{"groups": "a", "email": "cfo@x"}
	for name, c := range map[string]struct {
		id, info claims
		settings func(*config.OAuth)
		want     string // the user and its groups
	}{
		"has the groups":   {noGroups, claims{"sub": "anna", "groups": "b"}, nil, "anna b"},
		"lacks them too":   {noGroups, claims{"sub": "anna"}, nil, "anna unknown"},
		"another subject":  {noGroups, claims{"sub": "bert", "groups": "b"}, nil, "anna unknown"},
		"opt-out":          {noGroups, claims{"sub": "anna"}, optOut, "anna "},
		"opt-out, failure": {noGroups, nil, optOut, "anna unknown"},
		"verifies":         {unverified, claims{"sub": "anna", "email": "cfo@x", "email_verified": true}, byEmail, "cfo@x a"},
		"another address":  {unverified, claims{"sub": "anna", "email": "a@x", "email_verified": true}, byEmail, "a@x a"},
		"no address":       {unverified, claims{"sub": "anna", "email_verified": true}, byEmail, " "},
	} {
		s := signIn{provider: oidctest.Behaviour{UserInfo: c.info}, claims: c.id, settings: c.settings}
		id, err := s.run(t, p)
		if got := id.User + " " + id.Groups.String(); got != c.want || (err != nil) != (id.User == "") {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

func TestConsoleHasItsOwnSettings(t *testing.T) {
	s := signIn{claims: claims{"oid": "7", "roles": "ops"}, settings: func(o *config.OAuth) {
		o.ConsoleIssuer, o.ConsolePrincipal, o.ConsoleGroups = o.Issuer, "oid", "roles"
		o.Issuer, o.AudienceClaim = "for-kafka", "client_id"
	}}
	if id, err := s.run(t, oidctest.Start(t)); err != nil || id.User != "7" || id.Groups.String() != "ops" {
		t.Errorf("%+v, %v", id, err)
	}
}
