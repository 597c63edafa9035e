package sasl

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// algorithms are the signatures that tokens may have. All of them need a private key, which only the issuer has.
var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512,
	jose.EdDSA,
}

// clockSkew is how far the clock of the issuer may be ahead.
const clockSkew = 30 * time.Second

// Tokens checks signed tokens (JWT). Its fields must not change after the first call.
type Tokens struct {
	Issuer    string // empty: any
	Audience  string // empty: any
	Principal string // the field that names the user
	Keys      *Keys
}

// Check returns the user that a token names, and the end of the token. Its errors do not contain the token.
func (t *Tokens) Check(token string, now time.Time) (user string, until time.Time, err error) {
	parsed, err := jwt.ParseSigned(token, algorithms)
	if err != nil {
		return "", until, errors.New("the token is malformed, or its signature has an algorithm that is not accepted")
	}
	var (
		claims jwt.Claims
		fields map[string]any
	)
	if err := t.verify(parsed, &claims, &fields); err != nil {
		return "", until, err
	}
	expected := jwt.Expected{Issuer: t.Issuer, Time: now}
	if t.Audience != "" {
		expected.AnyAudience = jwt.Audience{t.Audience}
	}
	err = claims.ValidateWithLeeway(expected, clockSkew)
	switch {
	case claims.Expiry == nil:
		return "", until, errors.New("the token has no expiry date")
	case !now.Before(claims.Expiry.Time()): // no skew here: the login would be over at once
		return "", until, fmt.Errorf("the token expired at %s", claims.Expiry.Time().UTC().Format(time.RFC3339))
	case errors.Is(err, jwt.ErrInvalidIssuer):
		return "", until, errors.New("the token is from another issuer than oauth.issuer")
	case errors.Is(err, jwt.ErrInvalidAudience):
		return "", until, errors.New("the token is not for oauth.audience")
	case err != nil:
		return "", until, errors.New("the token is not valid yet")
	}
	user, _ = fields[t.Principal].(string)
	if err := checkName(user); err != nil {
		return "", until, fmt.Errorf("the token's field %q names no user: %w", t.Principal, err)
	}
	return user, claims.Expiry.Time(), nil
}

// verify checks the signature and decodes the fields.
func (t *Tokens) verify(token *jwt.JSONWebToken, fields ...any) error {
	id := token.Headers[0].KeyID
	keys := t.Keys.find(id)
	for _, key := range keys {
		if token.Claims(key) != nil {
			continue
		}
		if token.UnsafeClaimsWithoutVerification(fields...) != nil { // verified above
			return errors.New("the fields of the token are malformed")
		}
		return nil
	}
	if len(keys) == 0 {
		t.Keys.refresh()
		return errors.New("the key that signed the token is not among those of oauth.keys")
	}
	return errors.New("the signature of the token is wrong")
}

// bearer is the server's side of OAUTHBEARER (RFC 7628): one message with the token.
type bearer struct {
	tokens *Tokens
	user   string
	until  time.Time
	over   bool
}

// NewBearer begins a login with OAUTHBEARER.
func NewBearer(tokens *Tokens) Exchange { return &bearer{tokens: tokens} }

func (b *bearer) User() string     { return b.user }
func (b *bearer) Until() time.Time { return b.until }

func (b *bearer) Next(_ context.Context, msg []byte) (answer []byte, done bool, err error) {
	if b.over {
		return nil, false, errExchangeOver
	}
	b.over = true
	as, token, err := splitBearer(string(msg))
	if err != nil {
		return nil, false, err
	}
	user, until, err := b.tokens.Check(token, time.Now())
	if err != nil {
		return nil, false, err
	}
	b.user, b.until = user, until
	if as != "" && as != user {
		return nil, false, errors.New("the client asks to act as another user")
	}
	return nil, true, nil
}

// splitBearer returns the user that the client wants to be, which may be empty, and the token:
//
//	n,a=USER,^Aauth=Bearer TOKEN^A^A    ^A is the byte 1
func splitBearer(msg string) (as, token string, err error) {
	malformed := errors.New("the OAUTHBEARER message is malformed")
	header, rest, ok := strings.Cut(msg, "\x01")
	parts := strings.Split(header, ",")
	if !ok || len(parts) != 3 || parts[2] != "" {
		return "", "", malformed
	}
	if parts[0] != "n" && parts[0] != "y" {
		return "", "", malformed
	}
	if parts[1] != "" {
		escaped, ok := strings.CutPrefix(parts[1], "a=")
		if !ok {
			return "", "", malformed
		}
		if as, err = unescape(escaped); err != nil {
			return "", "", err
		}
	}
	for field := range strings.SplitSeq(rest, "\x01") {
		value, ok := strings.CutPrefix(field, "auth=")
		if !ok {
			continue // extensions have no meaning here
		}
		scheme, token, _ := strings.Cut(value, " ")
		if !strings.EqualFold(scheme, "Bearer") || token == "" {
			return "", "", malformed
		}
		return as, strings.TrimSpace(token), nil
	}
	return "", "", malformed
}
