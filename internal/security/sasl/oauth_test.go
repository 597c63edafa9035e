package sasl

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"chronik/internal/base/config"
	"chronik/internal/base/jobs"
	"chronik/internal/base/task"
	"chronik/internal/base/testkit"
)

// issuer signs tokens for tests.
type issuer struct {
	id  string
	key *ecdsa.PrivateKey
}

func newIssuer(tb testing.TB, id string) *issuer {
	tb.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		tb.Fatal(err)
	}
	return &issuer{id, key}
}

func (i *issuer) jwks(tb testing.TB) []byte {
	tb.Helper()
	b, err := json.Marshal(jose.JSONWebKeySet{
		Keys: []jose.JSONWebKey{{Key: i.key.Public(), KeyID: i.id, Algorithm: "ES256", Use: "sig"}},
	})
	if err != nil {
		tb.Fatal(err)
	}
	return b
}

func (i *issuer) token(tb testing.TB, fields map[string]any) string {
	tb.Helper()
	s, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: i.key, KeyID: i.id}}, nil)
	if err != nil {
		tb.Fatal(err)
	}
	token, err := jwt.Signed(s).Claims(fields).Serialize()
	if err != nil {
		tb.Fatal(err)
	}
	return token
}

func (i *issuer) file(tb testing.TB) string {
	path := filepath.Join(tb.TempDir(), "keys.json")
	testkit.NoErr(tb, os.WriteFile(path, i.jwks(tb), 0o600))
	return path
}

func settingsOf(tb testing.TB, i *issuer) config.OAuth {
	return config.OAuth{
		Issuer: "https://issuer", Keys: i.file(tb), Audiences: []string{"api", "kafka"}, AudienceClaim: "aud",
		Principal: "sub",
	}
}

// running runs the jobs of the keys until the test ends. It needs virtual time.
func running(t *testing.T, tokens *Tokens) *Tokens {
	for _, i := range tokens.Issuers {
		go jobs.NewRunner(slog.New(slog.DiscardHandler), nil).Run(t.Context(), i.Keys.Job())
	}
	return tokens
}

// valid returns a token for settingsOf, with some other claims.
func (i *issuer) valid(t *testing.T, changes Claims) string {
	all := Claims{"iss": "https://issuer", "aud": "kafka", "sub": "billing", "exp": time.Now().Unix() + 3600}
	maps.Copy(all, changes)
	return i.token(t, all)
}

func TestTokens(t *testing.T) { synctest.Test(t, testTokens) }

func testTokens(t *testing.T) {
	good, other := newIssuer(t, "1"), newIssuer(t, "1")
	tokens, now := running(t, NewTokens(settingsOf(t, good))), time.Now()
	with := func(field string, value any) map[string]any {
		all := map[string]any{
			"iss": "https://issuer", "aud": []string{"x", "kafka"}, "sub": "billing", "exp": now.Add(time.Hour).Unix(),
		}
		all[field] = value
		if value == nil {
			delete(all, field)
		}
		return all
	}
	shared, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: []byte(strings.Repeat("k", 32))}, nil)
	if err != nil {
		t.Fatal(err)
	}
	hmacToken, err := jwt.Signed(shared).Claims(with("", "")).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	for name, token := range map[string]string{
		"good":            good.token(t, with("", "")),
		"expired":         good.token(t, with("exp", now.Add(-time.Second).Unix())), // A3: no grace
		"without end":     good.token(t, with("exp", nil)),
		"early":           good.token(t, with("nbf", now.Add(time.Hour).Unix())),
		"foreign issuer":  good.token(t, with("iss", "https://other")),
		"foreign service": good.token(t, with("aud", "web")),
		"no user":         good.token(t, with("sub", nil)),
		"number as user":  good.token(t, with("sub", 7)),
		"wrong key":       other.token(t, with("", "")),
		"unknown key":     newIssuer(t, "2").token(t, with("", "")),
		"shared secret":   hmacToken,
		"no signature":    "eyJhbGciOiJub25lIn0.eyJzdWIiOiJhZG1pbiJ9.",
		"no token":        "xyz",
	} {
		id, err := tokens.Check(t.Context(), token)
		if name == "good" {
			if err != nil || id.User != "billing" || id.Until.Unix() != now.Add(time.Hour).Unix() {
				t.Errorf("%s: %q, %s, %v", name, id.User, id.Until, err)
			}
			continue
		}

		if err == nil || strings.Contains(err.Error(), token) {
			t.Errorf("%s: %v", name, err)
		}
		testkit.GoldenErr(t, name, err, testkit.MaskTimes)
	}
	x := NewBearer(tokens.Check)
	if _, err := login(t, x, oauth.Auth{Token: good.token(t, with("", ""))}.AsMechanism()); err != nil ||
		x.User() != "billing" || x.Until().IsZero() {
		t.Errorf("franz-go: %q, %v", x.User(), err)
	}
}

// A token that lacks a claim does not match a setting that is empty.
func TestTokensNeedIssuerAndAudience(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		signer := newIssuer(t, "1")
		noIssuer, noAudience := settingsOf(t, signer), settingsOf(t, signer)
		noIssuer.Issuer, noAudience.Audiences = "", nil
		for claim, cfg := range map[string]config.OAuth{"iss": noIssuer, "aud": noAudience} {
			tokens := running(t, NewTokens(cfg))
			for _, changes := range []Claims{nil, {claim: ""}} {
				if _, err := tokens.Check(t.Context(), signer.valid(t, changes)); err == nil {
					t.Errorf("without the setting for %s, a token with %v is accepted", claim, changes)
				}
			}
		}
	})
}

func TestEachIssuerHasItsOwnKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newIssuer(t, "a"), newIssuer(t, "b")
		cfg := settingsOf(t, a)
		cfg.Issuer, cfg.OtherIssuers = "a", []string{"b=" + b.file(t)}
		tokens := running(t, NewTokens(cfg))
		for _, signer := range []*issuer{a, b} {
			for _, name := range []string{"a", "b", "c", ""} {
				_, err := tokens.Check(t.Context(), signer.valid(t, Claims{"iss": name}))
				if (err == nil) != (name == signer.id) || errors.Is(err, ErrNoKeys) {
					t.Errorf("%s signs for %q: %v", signer.id, name, err)
				}
			}
		}
	})
}

// Rule A40.
func TestClaimSettings(t *testing.T) {
	byEmail := func(o *config.OAuth) { o.Principal = "email" }
	byClient := func(o *config.OAuth) { o.AudienceClaim = "client_id" }
	i := newIssuer(t, "1")
	for _, c := range []struct {
		set      func(*config.OAuth)
		claims   Claims
		accepted bool
	}{
		{byEmail, Claims{"email": "a@x", "email_verified": true}, true},
		{byEmail, Claims{"email": "a@x", "email_verified": "true"}, true},
		{byEmail, Claims{"email": "a@x", "email_verified": false}, false},
		{byEmail, Claims{"email": "a@x"}, false},
		{func(o *config.OAuth) { o.Principal, o.AllowUnverifiedEmail = "email", true }, Claims{"email": "a@x"}, true},
		{func(o *config.OAuth) { o.Principal = "phone_number" }, Claims{"phone_number": "1"}, false},
		{byClient, Claims{"client_id": "api", "email_verified": false}, true},
		{byClient, Claims{"client_id": Claims{"api": 1}}, false},
		{byClient, nil, false},
	} {
		cfg := settingsOf(t, i)
		c.set(&cfg)
		tokens := NewTokens(cfg)
		testkit.NoErr(t, tokens.Issuers[0].Keys.Read(t.Context()))
		if _, err := tokens.Check(t.Context(), i.valid(t, c.claims)); (err == nil) != c.accepted {
			t.Errorf("%v: %v", c.claims, err)
		}
	}
}

func TestKeysFromURL(t *testing.T) {
	i := newIssuer(t, "1")
	srv := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write(i.jwks(t))
	}))
	defer srv.Close()
	keys := NewKeys(srv.URL, "")
	if err := keys.Read(t.Context()); err == nil || !keys.Missing() {
		t.Error("a server with an unknown CA was accepted")
	}

	keys.http = srv.Client()
	testkit.NoErr(t, keys.Read(t.Context()))
	if len(keys.find("1")) != 1 || len(keys.find("2")) != 0 || len(keys.find("")) != 1 {
		t.Error("wrong keys")
	}
}

// keyServer responds after a delay, with the keys that it had at the request.
type keyServer struct {
	jwks           atomic.Pointer[[]byte]
	seconds, reads atomic.Int64
}

func (s *keyServer) RoundTrip(r *http.Request) (*http.Response, error) {
	s.reads.Add(1)
	jwks := s.jwks.Load()
	if !task.Sleep(r.Context(), time.Duration(s.seconds.Load())*time.Second) || jwks == nil {
		return nil, io.EOF
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(*jwks))}, nil
}

// Rule A41.
func TestTokenWaitsForItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second, third, server := newIssuer(t, "1"), newIssuer(t, "2"), newIssuer(t, "3"), &keyServer{}
		cfg := settingsOf(t, first)
		cfg.Keys = "https://localhost/keys"
		tokens := NewTokens(cfg)
		keys := tokens.Issuers[0].Keys
		keys.http = &http.Client{Transport: server}
		server.seconds.Store(1)
		running(t, tokens)
		want := func(step string, i *issuer, want error) {
			begin := time.Now()
			if _, err := tokens.Check(t.Context(), i.valid(t, nil)); !errors.Is(err, want) || time.Since(begin) > keysWait {
				t.Errorf("%s: %v after %v", step, err, time.Since(begin))
			}
		}

		want("the issuer is down", first, ErrNoKeys)
		server.jwks.Store(new(first.jwks(t)))
		want("it is back", first, nil)

		time.Sleep(time.Minute)
		task.Nudge(keys.asked)
		synctest.Wait()
		server.jwks.Store(new(second.jwks(t)))
		want("a new key during a read of the old one", second, nil)

		server.reads.Store(0)
		for _, err := range task.Map(make([]int, 50), func(int) error {
			_, err := tokens.Check(t.Context(), third.valid(t, nil))
			return err
		}) {
			if err == nil || errors.Is(err, ErrNoKeys) || server.reads.Load() > 2 {
				t.Fatalf("a foreign key: %v after %d reads", err, server.reads.Load())
			}
		}

		server.seconds.Store(60)
		want("the issuer hangs", third, ErrNoKeys)
		want("a known key meanwhile", second, nil)
	})
}

func FuzzBearer(f *testing.F) {
	testkit.AddCorpus(f)
	i := newIssuer(f, "1")
	tokens := NewTokens(settingsOf(f, i))
	testkit.NoErr(f, tokens.Issuers[0].Keys.Read(f.Context()))
	ended, cancel := context.WithCancel(f.Context()) // so that no token waits for new keys
	cancel()
	f.Add("n,,\x01auth=Bearer abc\x01\x01", `{"keys":[]}`)
	f.Add("n,a=x,\x01host=h\x01auth=bearer a.b.c\x01\x01", string(i.jwks(f)))
	f.Add("y,a==,\x01auth=Basic \x01", `{"keys":[{"kty":"oct","k":"AA"}]}`)
	f.Fuzz(func(t *testing.T, msg, jwks string) {
		defer testkit.Bound(t, len(msg)+len(jwks))()
		if _, done, err := NewBearer(tokens.Check).Next(ended, []byte(msg)); done || err == nil {
			t.Fatal("logged in without a token")
		}
		if keys, err := parseKeys([]byte(jwks)); err == nil && len(keys) == 0 {
			t.Fatal("no key and no error")
		}
	})
}
