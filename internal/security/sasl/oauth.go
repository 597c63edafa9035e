package sasl

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"chronik/internal/security/acl"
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
	Groups    string // the claim that lists its groups; empty: it has none
	Keys      *Keys
	Log       *slog.Logger // needed with Groups

	// quietUntil is the Unix time before which no further token without the claim Groups is logged.
	quietUntil atomic.Int64
}

// Identity is what a valid token says about its user.
type Identity struct {
	User   string
	Groups acl.Groups
	// Until is the end of the token.
	Until time.Time
	// Profile is set only for an ID token.
	Profile Profile
}

// Check returns the user of an access token. Its errors do not contain the token.
func (t *Tokens) Check(token string, now time.Time) (Identity, error) {
	id, fields, err := t.check(token, now)
	if err == nil {
		t.logMissingGroups(id.User, fields, now)
	}
	return id, err
}

// CheckID is Check for an ID token of OpenID Connect. Audience is the id of the client, and nonce that of its request.
// Its errors cite only signed claims, and settings that the browser has seen on its way to the provider.
func (t *Tokens) CheckID(token, nonce string, now time.Time) (Identity, error) {
	id, fields, err := t.check(token, now)
	switch {
	case errors.Is(err, errAudience):
		return Identity{}, fmt.Errorf("the audience of the ID token is %.200q, but oauth.client_id is %.200q",
			textOf(fields["aud"]), t.Audience)
	case errors.Is(err, errIssuer):
		return Identity{}, fmt.Errorf("the issuer of the ID token is %.200q, but oauth.issuer is %.200q",
			textOf(fields["iss"]), t.Issuer)
	case errors.Is(err, errUnknownKey):
		return Identity{}, errors.New("the key that signed the ID token is not among those of the provider")
	case err != nil:
		return Identity{}, err
	case fields["azp"] != nil && fields["azp"] != t.Audience:
		return Identity{}, fmt.Errorf("the ID token was issued to the client %.200q, but oauth.client_id is %.200q",
			textOf(fields["azp"]), t.Audience)
	case fields["nonce"] != nonce:
		return Identity{}, errors.New("the nonce of the ID token is not that of this sign-in")
	}
	t.logMissingGroups(id.User, fields, now)
	id.Profile = profileIn(fields)
	return id, nil
}

// textOf returns a claim for an error. A missing one is empty.
func textOf(claim any) string {
	if claim == nil {
		return ""
	}
	return fmt.Sprint(claim)
}

var (
	errIssuer     = errors.New("the token is from another issuer than oauth.issuer")
	errAudience   = errors.New("the token is not for oauth.audience")
	errUnknownKey = errors.New("the key that signed the token is not among those of oauth.keys")
)

// check also returns the fields of a signed token that validate refuses.
func (t *Tokens) check(token string, now time.Time) (none Identity, fields map[string]any, _ error) {
	parsed, err := jwt.ParseSigned(token, algorithms)
	if err != nil {
		return none, nil, errors.New("the token is malformed, or its signature has an algorithm that is not accepted")
	}
	var claims jwt.Claims
	if err := t.verify(parsed, &claims, &fields); err != nil {
		return none, nil, err
	}
	if err := t.validate(&claims, now); err != nil {
		return none, fields, err
	}

	user, _ := fields[t.Principal].(string)
	if err := checkName(user); err != nil {
		return none, nil, fmt.Errorf("the token's field %q names no user: %w", t.Principal, err)
	}
	groups, err := groupsIn(fields, t.Groups)
	if err != nil {
		return none, nil, fmt.Errorf("the token's claim %q of oauth.groups cannot be used: %w", t.Groups, err)
	}
	return Identity{User: user, Groups: groups, Until: claims.Expiry.Time()}, fields, nil
}

// validate checks the issuer, the audience and the times.
func (t *Tokens) validate(claims *jwt.Claims, now time.Time) error {
	expected := jwt.Expected{Issuer: t.Issuer, Time: now}
	if t.Audience != "" {
		expected.AnyAudience = jwt.Audience{t.Audience}
	}
	switch err := claims.ValidateWithLeeway(expected, clockSkew); {
	case claims.Expiry == nil:
		return errors.New("the token has no expiry date")
	case !now.Before(claims.Expiry.Time()): // no skew here: the login would be over at once
		return fmt.Errorf("the token expired at %s", claims.Expiry.Time().UTC().Format(time.RFC3339))
	case errors.Is(err, jwt.ErrInvalidIssuer):
		return errIssuer
	case errors.Is(err, jwt.ErrInvalidAudience):
		return errAudience
	case err != nil:
		return errors.New("the token is not valid yet")
	}
	return nil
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
		return errUnknownKey
	}
	return errors.New("the signature of the token is wrong")
}

// bearer is the server's side of OAUTHBEARER (RFC 7628): one message with the token.
type bearer struct {
	tokens *Tokens
	id     Identity
	over   bool
}

// NewBearer begins a login with OAUTHBEARER.
func NewBearer(tokens *Tokens) Exchange { return &bearer{tokens: tokens} }

func (b *bearer) User() string       { return b.id.User }
func (b *bearer) Groups() acl.Groups { return b.id.Groups }
func (b *bearer) Until() time.Time   { return b.id.Until }

func (b *bearer) Next(_ context.Context, msg []byte) (answer []byte, done bool, err error) {
	if b.over {
		return nil, false, errExchangeOver
	}
	b.over = true
	as, token, err := splitBearer(string(msg))
	if err != nil {
		return nil, false, err
	}
	if b.id, err = b.tokens.Check(token, time.Now()); err != nil {
		return nil, false, err
	}
	if as != "" && as != b.id.User {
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
