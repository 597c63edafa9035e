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
	plain := strings.Replace(p.URL, "https", "http", 1)
	masks := []testkit.Mask{
		testkit.MaskValue(p.URL, "<provider>"), testkit.MaskValue(other.URL, "<other>"), testkit.MaskTimes,
		testkit.MaskPattern(`(client_secret_file|x509): [^;]*`, "$1: <error of the system>"),
	}
	described := func(field string, value any) oidctest.Behaviour {
		return oidctest.Behaviour{Description: claims{field: value}}
	}
	for name, s := range map[string]signIn{
		"another issuer":    {claims: claims{"iss": other.URL}},
		"another audience":  {claims: claims{"aud": "another"}},
		"several audiences": {claims: claims{"aud": []string{"a\n", "b"}}},
		"long audience":     {claims: claims{"aud": strings.Repeat("a", 5000)}},
		"another party":     {claims: claims{"azp": "another"}},
		"another nonce":     {claims: claims{"nonce": "another"}},
		"no nonce":          {claims: claims{"nonce": nil}},
		"expired":           {claims: claims{"exp": time.Now().Unix() - 1}},
		"no subject":        {claims: claims{"sub": nil}},
		"number as groups":  {claims: claims{"groups": 7}},

		"another state":        {response: func(_ *Attempt, r *Response) { r.State += "x" }},
		"error without state":  {response: func(_ *Attempt, r *Response) { r.State, r.Error = "", "call us" }},
		"no attempt":           {response: func(a *Attempt, r *Response) { *a, r.State = "", Attempt("").state() }},
		"another attempt":      {response: func(a *Attempt, r *Response) { *a, r.State = "b", Attempt("b").state() }},
		"foreign response":     {response: func(_ *Attempt, r *Response) { r.Issuer = other.URL }},
		"denied":               {response: func(_ *Attempt, r *Response) { r.Error = "access_denied" }},
		"no code":              {response: func(_ *Attempt, r *Response) { r.Code = "" }},
		"used code":            {response: func(_ *Attempt, r *Response) { r.Code = "used" }},
		"another redirect URI": {finishAt: "https://127.0.0.1/console/"},

		"wrong secret":        {secret: secret},
		"empty secret":        {secret: "\n"},
		"secret as file name": {settings: func(o *config.OAuth) { o.ClientSecretFile = secret }},
		"no CA":               {settings: func(o *config.OAuth) { o.CA = "" }},
		"issuer with slash":   {settings: func(o *config.OAuth) { o.Issuer += "/" }},
		"unknown realm":       {settings: func(o *config.OAuth) { o.Issuer += "/realm" }},

		"foreign keys":         {provider: described("jwks_uri", other.KeysURL())},
		"no keys":              {provider: described("jwks_uri", p.URL+"/nothing")},
		"no ID token":          {provider: described("token_endpoint", p.URL+"/keys")},
		"endpoint without TLS": {provider: described("token_endpoint", plain+"/token")},
		"script as endpoint":   {provider: described("authorization_endpoint", "javascript:void(0)")},
	} {
		id, err := s.run(t, p)
		if err == nil || strings.Contains(err.Error(), secret) || id.User != "" {
			t.Errorf("%s: %+v, %v", name, id, err)
		}
		testkit.GoldenErr(t, name, err, masks...)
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
		_, _, err := c.Begin(t.Context())
		testkit.GoldenErr(t, "", err)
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
