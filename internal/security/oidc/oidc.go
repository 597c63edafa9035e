// Package oidc signs the users of the web console in at an OpenID Connect provider, with the authorization code flow
// and PKCE (OpenID Connect Core 1.0, section 3.1; RFC 7636). Decision 59 has its rules.
//
//	browser              any node                      provider
//	   ├─────Begin─────────▶├─────discovery───────────────▶│
//	   │◀──Attempt, URL─────┤                              │
//	   ├───────────────state, nonce, challenge────────────▶│
//	   │◀──────────────state, code─────────────────────────┤
//	   ├─Finish(Attempt)───▶├─────code, verifier──────────▶│
//	   │                    │◀────ID token, keys───────────┤
//	   │                    │◀────UserInfo, if needed──────┤
//
// A node keeps nothing about an attempt, and asks the provider only when somebody signs in.
//
// # Not here
//
// The check of a token (sasl), sessions (server/auth), cookies (server/admin).
package oidc

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/security/sasl"
)

// Limits of a node's requests to the provider. Anybody can cause them.
const (
	maxRunning  = 8
	stepTimeout = 15 * time.Second
)

// Client is the console as a client of the provider. Its errors are for the user, and have no secret. They match
// api.ErrUnavailable if the provider has failed.
type Client struct {
	cfg         config.OAuth
	redirectURI string
	http        *http.Client
	log         *slog.Logger
	known       *atomic.Pointer[provider]
	// running has a token for each call that may talk to the provider.
	running chan struct{}
}

// NewClient returns a Client whose users come back to redirectURI. It sends nothing.
func NewClient(cfg config.OAuth, redirectURI string, log *slog.Logger) *Client {
	return &Client{
		cfg: cfg.ForConsole(), redirectURI: redirectURI, http: sasl.IssuerClient(cfg.CA),
		running: make(chan struct{}, maxRunning), log: log, known: new(atomic.Pointer[provider]),
	}
}

// With returns a Client with the same provider and limits that reads groups as the cluster settings say.
func (c *Client) With(s *config.ClusterSettings) *Client {
	same := *c
	same.cfg = c.cfg.With(s).ForConsole()
	return &same
}

// RedirectURI returns the address to which the provider sends the browser back.
func (c *Client) RedirectURI() string { return c.redirectURI }

// Attempt is the random secret of one sign-in. Only the browser keeps it. The state, the nonce and the verifier of PKCE
// follow from it, and none of them reveals another one.
type Attempt string

func (a Attempt) state() string    { return digest("state " + string(a)) }
func (a Attempt) nonce() string    { return digest("nonce " + string(a)) }
func (a Attempt) verifier() string { return digest("verifier " + string(a)) }

// digest is the method S256 of PKCE.
func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

// Begin returns a new attempt, and the address at the provider that the browser must open.
func (c *Client) Begin(ctx context.Context) (Attempt, string, error) {
	ctx, done, err := c.enter(ctx)
	if err != nil {
		return "", "", err
	}
	defer done()
	p, err := c.discover(ctx)
	if err != nil {
		return "", "", err
	}

	attempt, to := Attempt(rand.Text()), *p.authorization
	query := to.Query()
	for name, value := range map[string]string{
		"response_type": "code", "client_id": c.cfg.ClientID, "redirect_uri": c.redirectURI,
		"scope": strings.Join(c.cfg.Scopes, " "), "state": attempt.state(), "nonce": attempt.nonce(),
		"code_challenge": digest(attempt.verifier()), "code_challenge_method": "S256",
	} {
		query.Set(name, value)
	}
	to.RawQuery = query.Encode()
	return attempt, to.String(), nil
}

// Response has the parameters with which the provider has sent the browser back.
type Response struct {
	State, Code string
	// Issuer is empty unless the provider names itself (RFC 9207).
	Issuer             string
	Error, Description string
}

// Finish returns the user who has signed in.
func (c *Client) Finish(ctx context.Context, attempt Attempt, r Response) (none sasl.Identity, _ error) {
	if err := c.check(attempt, r); err != nil {
		return none, err
	}
	ctx, done, err := c.enter(ctx)
	if err != nil {
		return none, err
	}
	defer done()
	p, err := c.discover(ctx)
	if err != nil {
		return none, err
	}
	granted, err := c.redeem(ctx, p, attempt, r.Code)
	if err != nil {
		return none, err
	}

	token, err := c.verify(ctx, p, granted.IDToken)
	switch {
	case err != nil:
		return none, err
	case token.Claims["nonce"] != attempt.nonce():
		return none, errors.New("the nonce of the ID token is not that of this sign-in")
	case token.IsComplete(c.cfg) || p.UserInfo == "":
		return token.Identity(c.cfg, nil)
	}

	cfg := c.cfg
	more, err := c.userInfo(ctx, p, granted.AccessToken, token.Claims)
	if err != nil {
		c.log.Warn("the ID token lacks a claim, and the UserInfo endpoint has failed", "err", err)
		cfg.MissingGroups = "unknown" // the response might have had groups
	}
	return token.Identity(cfg, more)
}

// CheckID judges an ID token as Finish does, but without a nonce and without the UserInfo endpoint. So its result must
// not open a session.
func (c *Client) CheckID(ctx context.Context, text string) (none sasl.Identity, _ error) {
	ctx, done, err := c.enter(ctx)
	if err != nil {
		return none, err
	}
	defer done()
	p, err := c.discover(ctx)
	if err != nil {
		return none, err
	}

	token, err := c.verify(ctx, p, text)
	if err != nil {
		return none, err
	}
	return token.Identity(c.cfg, nil)
}

// verify reads the keys each time, so that a new key works at once. Only a valid code or an operator leads here.
func (c *Client) verify(ctx context.Context, p *provider, text string) (*sasl.Token, error) {
	token, err := sasl.ParseToken(text)
	if err != nil {
		return nil, err
	}
	keys := sasl.NewKeys(p.Keys, c.cfg.CA)
	if err := keys.Read(ctx); err != nil {
		return nil, unavailablef("the keys of the provider cannot be read: %v", err)
	}
	return token, token.VerifyID(c.cfg, keys)
}

// check refuses a response that does not belong to the attempt, or that has no code. The state comes first, because
// anybody can write a link with the other parameters.
func (c *Client) check(attempt Attempt, r Response) error {
	switch {
	case attempt == "":
		return errors.New("this browser has not begun a sign-in, or that was too long ago: sign in again")
	case subtle.ConstantTimeCompare([]byte(r.State), []byte(attempt.state())) != 1:
		return errors.New("the state in the response is not that of this browser's last sign-in: sign in again")
	case r.Issuer != "" && r.Issuer != c.cfg.Issuer:
		return fmt.Errorf("the response is from the issuer %.200q, and not from %s", r.Issuer,
			c.cfg.ConsoleIssuerSetting())
	case r.Error != "":
		return fmt.Errorf("the provider has refused the sign-in: %s", problem{r.Error, r.Description})
	case r.Code == "":
		return errors.New("the response of the provider has no code")
	}
	return nil
}

// enter waits until a further call may talk to the provider, and limits its time.
func (c *Client) enter(ctx context.Context) (_ context.Context, done func(), _ error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	select {
	case c.running <- struct{}{}:
		return ctx, func() { <-c.running; cancel() }, nil
	case <-ctx.Done():
		cancel()
		return nil, nil, unavailablef("too many sign-ins wait for the provider")
	}
}

// problem is an error of the provider (RFC 6749, sections 4.1.2.1 and 5.2).
type problem struct {
	Code        string `json:"error"`
	Description string `json:"error_description"`
}

func (p problem) String() string {
	return fmt.Sprintf("%.100q (%.400q)", p.Code, cmp.Or(p.Description, "no description"))
}

func unavailablef(format string, args ...any) error {
	return api.Errorf(api.ErrUnavailable, format, args...)
}

// httpsURL returns nil unless text is such a URL.
func httpsURL(text string) *url.URL {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" || u.Host == "" {
		return nil
	}
	return u
}
