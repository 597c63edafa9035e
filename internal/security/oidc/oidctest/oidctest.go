// Package oidctest has an OpenID Connect provider for tests, on the loopback interface.
package oidctest

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"chronik/internal/base/testkit"
)

// ClientID is the only client that a Provider knows. It is also the audience of all tokens.
const ClientID = "chronik"

// Claims are those of a token, or the fields of the provider's description. nil removes a usual one.
type Claims map[string]any

// Behaviour is what tests can change in a Provider.
type Behaviour struct {
	// Secret is that of the client. It is empty for a public one.
	Secret string
	// Description replaces fields of the discovery document.
	Description Claims
	// UserInfo is the response of that endpoint. Without it, the endpoint fails.
	UserInfo Claims
	// Down makes each response an error.
	Down bool
}

// Provider checks the client, the redirect URI and PKCE as a real one does.
type Provider struct {
	// URL is the issuer, and CAFile has the certificate of its server.
	URL, CAFile string

	key ed25519.PrivateKey

	mu        sync.Mutex
	behaviour Behaviour
	grants    map[string]grant // by code
}

type grant struct {
	request url.Values
	token   string
}

// Start runs a Provider until the test ends.
func Start(tb testing.TB) *Provider {
	tb.Helper()
	_, key, err := ed25519.GenerateKey(rand.Reader)
	testkit.NoErr(tb, err)
	p := &Provider{CAFile: filepath.Join(tb.TempDir(), "provider.crt"), key: key, grants: map[string]grant{}}

	server := httptest.NewUnstartedServer(http.HandlerFunc(p.serve))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	p.URL = "https://" + server.Listener.Addr().String()
	server.StartTLS()
	tb.Cleanup(server.Close)

	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	testkit.NoErr(tb, os.WriteFile(p.CAFile, certificate, 0o600))
	return p
}

// Behave replaces the behaviour.
func (p *Provider) Behave(b Behaviour) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.behaviour = b
}

// KeysURL returns the address of the JWKS document.
func (p *Provider) KeysURL() string { return p.URL + "/keys" }

// Token returns a signed token that is valid for an hour.
func (p *Provider) Token(claims Claims) string {
	usual := Claims{"iss": p.URL, "aud": ClientID, "exp": time.Now().Add(time.Hour).Unix()}
	text := encode([]byte(`{"alg":"EdDSA","kid":"k"}`)) + "." + encode(testkit.Must(json.Marshal(usual.with(claims))))
	return text + "." + encode(ed25519.Sign(p.key, []byte(text)))
}

// SignIn acts as a user who opens the authorization URL. It returns the parameters with which the browser comes back.
func (p *Provider) SignIn(address string, claims Claims) url.Values {
	request := testkit.Must(url.Parse(address)).Query()
	code := rand.Text()

	p.mu.Lock()
	defer p.mu.Unlock()
	p.grants[code] = grant{request, p.Token(Claims{"nonce": request.Get("nonce")}.with(claims))}
	return url.Values{"state": {request.Get("state")}, "code": {code}, "iss": {p.URL}}
}

func (c Claims) with(changes Claims) Claims {
	maps.Copy(c, changes)
	maps.DeleteFunc(c, func(_ string, value any) bool { return value == nil })
	return c
}

func encode(b []byte) string { return base64.RawURLEncoding.EncodeToString(b) }

func (p *Provider) serve(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()

	var answer Claims
	switch {
	case p.behaviour.Down:
		http.Error(w, "down for maintenance", http.StatusBadGateway)
		return
	case r.URL.Path == "/.well-known/openid-configuration":
		answer = Claims{
			"issuer": p.URL, "authorization_endpoint": p.URL + "/authorize?tenant=a",
			"token_endpoint": p.URL + "/token", "jwks_uri": p.KeysURL(), "userinfo_endpoint": p.URL + "/userinfo",
		}.with(p.behaviour.Description)
	case r.URL.Path == "/keys":
		public := p.key.Public().(ed25519.PublicKey)
		answer = Claims{"keys": []Claims{{"kty": "OKP", "crv": "Ed25519", "kid": "k", "x": encode(public)}}}
	case r.URL.Path == "/token":
		answer = p.redeem(r)
	case r.URL.Path == "/userinfo" && p.behaviour.UserInfo != nil && r.Header.Get("Authorization") == "Bearer opaque":
		answer = p.behaviour.UserInfo
	default:
		http.NotFound(w, r)
		return
	}

	if answer["error"] != nil {
		w.WriteHeader(http.StatusBadRequest)
	}
	_ = json.NewEncoder(w).Encode(answer) // an error means that the client is gone
}

func (p *Provider) redeem(r *http.Request) Claims {
	id, secret := r.PostFormValue("client_id"), r.PostFormValue("client_secret")
	// A provider that lists its methods stands for one without HTTP Basic.
	hasBasic := p.behaviour.Description["token_endpoint_auth_methods_supported"] == nil
	if user, password, ok := r.BasicAuth(); ok && hasBasic {
		id, secret = testkit.Must(url.QueryUnescape(user)), testkit.Must(url.QueryUnescape(password))
	}
	g, known := p.grants[r.PostFormValue("code")]
	delete(p.grants, r.PostFormValue("code"))
	challenge := sha256.Sum256([]byte(r.PostFormValue("code_verifier")))

	switch {
	case id != ClientID || secret != p.behaviour.Secret:
		return Claims{"error": "invalid_client", "error_description": "no client has the secret " + secret}
	case !known:
		return Claims{"error": "invalid_grant", "error_description": "unknown code"}
	case r.PostFormValue("redirect_uri") != g.request.Get("redirect_uri"):
		return Claims{"error": "invalid_grant", "error_description": "another redirect_uri"}
	case g.request.Get("code_challenge_method") != "S256" || encode(challenge[:]) != g.request.Get("code_challenge"):
		return Claims{"error": "invalid_grant", "error_description": "PKCE has failed"}
	}
	return Claims{"id_token": g.token, "access_token": "opaque", "token_type": "Bearer"}
}
