package oidc

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/textfile"
	"chronik/internal/security/sasl"
)

const (
	// discoveryAge is how long a node uses the description of the provider.
	discoveryAge = 5 * time.Minute
	// maxResponse bounds a response of the provider in bytes.
	maxResponse = 1 << 20
)

// provider is the description of the provider (OpenID Connect Discovery 1.0). It never changes.
type provider struct {
	Issuer        string   `json:"issuer"`
	Authorization string   `json:"authorization_endpoint"`
	Token         string   `json:"token_endpoint"`
	Keys          string   `json:"jwks_uri"`
	UserInfo      string   `json:"userinfo_endpoint"`
	AuthMethods   []string `json:"token_endpoint_auth_methods_supported"`

	authorization *url.URL
	readAt        time.Time
}

// discover returns the description of the provider. A failure is not remembered.
func (c *Client) discover(ctx context.Context) (*provider, error) {
	if p := c.known.Load(); p != nil && time.Since(p.readAt) < discoveryAge {
		return p, nil
	}

	// The errors may name the address: the issuer has no user and no query, and each browser is sent there.
	address := strings.TrimSuffix(c.cfg.Issuer, "/") + "/.well-known/openid-configuration"
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, http.NoBody)
	if err != nil {
		return nil, err
	}
	p := &provider{readAt: time.Now()}
	status, err := c.send(req, p)
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("the status is %d", status)
	}

	p.authorization = httpsURL(p.Authorization)
	switch setting := c.cfg.ConsoleIssuerSetting(); {
	case err != nil:
		return nil, unavailablef("the discovery document of %s cannot be read at %.200q: %v", setting, address, err)
	case p.Issuer != c.cfg.Issuer:
		return nil, unavailablef("the provider calls itself %.200q, and %s must be exactly that", p.Issuer, setting)
	case p.authorization == nil || httpsURL(p.Token) == nil || httpsURL(p.Keys) == nil:
		return nil, unavailablef("the discovery document of %s at %.200q lacks an https URL in "+
			"authorization_endpoint, token_endpoint or jwks_uri", setting, address)
	}
	c.known.Store(p)
	return p, nil
}

// grant has the tokens of a sign-in. The access token is only for the UserInfo endpoint.
type grant struct {
	IDToken     string `json:"id_token"`
	AccessToken string `json:"access_token"`
}

// redeem exchanges a code for the tokens.
func (c *Client) redeem(ctx context.Context, p *provider, attempt Attempt, code string) (none grant, _ error) {
	secret, err := c.secret()
	if err != nil {
		return none, err
	}
	form := url.Values{
		"grant_type": {"authorization_code"}, "code": {code}, "redirect_uri": {c.redirectURI},
		"code_verifier": {attempt.verifier()},
	}
	onlyPost := slices.Contains(p.AuthMethods, "client_secret_post") &&
		!slices.Contains(p.AuthMethods, "client_secret_basic")
	switch {
	case secret == "":
		form.Set("client_id", c.cfg.ClientID)
	case onlyPost:
		form.Set("client_id", c.cfg.ClientID)
		form.Set("client_secret", secret)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, p.Token, strings.NewReader(form.Encode()))
	if err != nil {
		return none, err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if secret != "" && !onlyPost {
		req.SetBasicAuth(url.QueryEscape(c.cfg.ClientID), url.QueryEscape(secret)) // RFC 6749, section 2.3.1
	}

	var answer struct {
		problem
		grant
	}
	status, err := c.send(req, &answer)
	switch {
	case err != nil:
		return none, unavailablef("the token endpoint of the provider has failed: %v", err)
	case answer.Code != "":
		// Some providers cite what they have got.
		if secret != "" {
			hide := strings.NewReplacer(secret, "…", url.QueryEscape(secret), "…")
			answer.Description = hide.Replace(answer.Description)
		}
		return none, fmt.Errorf("the provider has refused the code: %s%s", answer.problem, advice[answer.Code])
	case status != http.StatusOK:
		return none, unavailablef("the token endpoint of the provider has responded with the status %d", status)
	case answer.IDToken == "":
		return none, errors.New("the response of the provider has no ID token")
	}
	return answer.grant, nil
}

// userInfo returns the provider's claims about the subject of an ID token (OpenID Connect Core 1.0, section 5.3).
func (c *Client) userInfo(ctx context.Context, p *provider, accessToken string, id sasl.Claims) (sasl.Claims, error) {
	if httpsURL(p.UserInfo) == nil {
		return nil, errors.New("userinfo_endpoint is no https URL")
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, p.UserInfo, http.NoBody)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+accessToken)

	var claims sasl.Claims
	status, err := c.send(req, &claims)
	subject, _ := claims["sub"].(string)
	switch {
	case err != nil:
		return nil, err
	case status != http.StatusOK:
		return nil, fmt.Errorf("the status is %d", status)
	case subject == "" || subject != id["sub"]:
		return nil, errors.New("the response is about another subject than the ID token")
	}
	return claims, nil
}

// advice continues the errors of the token endpoint.
var advice = map[string]string{
	"invalid_client": "; check oauth.client_id and oauth.client_secret_file",
	"invalid_grant":  "; sign in again, and check that all nodes have the same admin.url",
}

// secret returns the secret of the client, or "" for a public one. The file is read each time, so it may change.
func (c *Client) secret() (string, error) {
	if c.cfg.ClientSecretFile == "" {
		return "", nil
	}
	b, err := os.ReadFile(c.cfg.ClientSecretFile)
	if err != nil {
		return "", unavailablef("oauth.client_secret_file: %v", errors.Unwrap(err)) // without the name
	}
	text, err := textfile.Decode(b)
	if err != nil {
		return "", unavailablef("the file of oauth.client_secret_file is not UTF-8") // err has a byte of the secret
	}
	secret := strings.TrimSpace(string(text))
	if secret == "" {
		return "", unavailablef("the file of oauth.client_secret_file is empty")
	}
	return secret, nil
}

// send decodes the JSON of a response. A response of another status than 200 need not have any.
func (c *Client) send(req *http.Request, into any) (status int, _ error) {
	req.Header.Set("Accept", "application/json")
	resp, err := c.http.Do(req)
	if err != nil {
		return 0, cmp.Or(errors.Unwrap(err), err) // without the URL
	}
	defer func() { _ = resp.Body.Close() }()

	err = json.NewDecoder(io.LimitReader(resp.Body, maxResponse)).Decode(into)
	if err != nil && resp.StatusCode == http.StatusOK {
		return 0, fmt.Errorf("the response is not the expected JSON: %w", err)
	}
	return resp.StatusCode, nil
}
