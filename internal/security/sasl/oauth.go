package sasl

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"chronik/internal/base/config"
	"chronik/internal/security/acl"
)

// algorithms are the signatures that tokens may have. All of them need a private key, which only the issuer has.
var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512,
	jose.EdDSA,
}

// clockSkew is how far the clock of the issuer may be ahead.
const clockSkew = 30 * time.Second

// Tokens checks access tokens (JWT).
type Tokens struct {
	cfg config.OAuth
	// Issuers are those of the settings, in their order. The jobs of their keys must run.
	Issuers []Issuer
}

// Issuer is an issuer with its keys. No other keys can sign its tokens.
type Issuer struct {
	Name string
	Keys *Keys
}

// NewTokens returns Tokens that have no keys yet.
func NewTokens(cfg config.OAuth) *Tokens {
	t := &Tokens{cfg: cfg}
	for _, one := range cfg.Issuers() {
		t.Issuers = append(t.Issuers, Issuer{one.Name, NewKeys(one.Keys, cfg.CA)})
	}
	return t
}

// With returns Tokens with the same keys that read groups as the cluster settings say.
func (t *Tokens) With(s *config.ClusterSettings) *Tokens { return &Tokens{t.cfg.With(s), t.Issuers} }

// Identity is what a valid token says about its user.
type Identity struct {
	User   string
	Groups acl.Groups
	// Until is the end of the token.
	Until   time.Time
	Profile Profile
	// Claims are all those of the token.
	Claims Claims
}

// Check returns the user of an access token. Its errors cite some claims, but neither the token nor a setting's value.
// With ErrNoKeys, the token may be valid.
func (t *Tokens) Check(ctx context.Context, text string) (Identity, error) {
	if len(t.Issuers) == 0 {
		return Identity{}, errors.New("no tokens are accepted: oauth.keys is empty")
	}
	if len(t.cfg.MissingChecks()) > 0 {
		return Identity{}, errors.New("no tokens are accepted until both oauth.issuer and oauth.audience are set")
	}
	token, err := ParseToken(text)
	if err != nil {
		return Identity{}, err
	}

	id, err := t.check(ctx, token)
	if err != nil {
		return Identity{}, fmt.Errorf("%w; it has the issuer %.120q, the audience %.80q, the user %.60q and the key %.50q",
			err, token.Claims.text("iss"), token.Claims.text(t.cfg.AudienceClaim), token.Claims.text(t.cfg.Principal),
			token.signed.Headers[0].KeyID)
	}
	return id, nil
}

func (t *Tokens) check(ctx context.Context, token *Token) (none Identity, _ error) {
	at := slices.IndexFunc(t.Issuers, func(i Issuer) bool { return i.Name == token.registered.Issuer })
	if at < 0 {
		return none, errors.New("the token is from another issuer than oauth.issuer and oauth.other_issuers")
	}
	if err := t.Issuers[at].Keys.verifyCurrent(ctx, token.signed); err != nil {
		return none, err
	}
	if err := token.checkTimes(time.Now()); err != nil {
		return none, err
	}
	if !token.Claims.hasAudience(t.cfg) {
		return none, errors.New("the token is not for oauth.audience")
	}
	return token.Identity(t.cfg, nil)
}

// Token is a JWT whose signature may be wrong.
type Token struct {
	Claims Claims

	signed     *jwt.JSONWebToken
	registered jwt.Claims
}

// ParseToken decodes a token, and verifies nothing.
func ParseToken(text string) (*Token, error) {
	if strings.Count(text, ".") != 2 {
		return nil, errors.New("the token is no signed JWT: opaque and encrypted tokens are not supported")
	}
	signed, err := jwt.ParseSigned(text, algorithms)
	if err != nil {
		return nil, errors.New("the token is malformed, or its signature has an algorithm that is not accepted")
	}
	t := &Token{signed: signed}
	if signed.UnsafeClaimsWithoutVerification(&t.registered, &t.Claims) != nil {
		return nil, errors.New("the claims of the token are malformed")
	}
	return t, nil
}

// VerifyID checks an ID token of OpenID Connect, except for its nonce. The keys must be current, and cfg is that for the
// console. Its errors cite only signed claims, and settings that the browser has seen on its way to the provider.
func (t *Token) VerifyID(cfg config.OAuth, keys *Keys) error {
	switch err := keys.verify(t.signed); {
	case err != nil:
		return err
	case t.registered.Issuer != cfg.Issuer:
		return fmt.Errorf("the issuer of the ID token is %.200q, but %s is %.200q",
			t.registered.Issuer, cfg.ConsoleIssuerSetting(), cfg.Issuer)
	case !t.Claims.hasAudience(cfg):
		return fmt.Errorf("the audience of the ID token is %.200q, but oauth.client_id is %.200q",
			t.Claims.text("aud"), cfg.ClientID)
	case t.Claims["azp"] != nil && t.Claims["azp"] != cfg.ClientID:
		return fmt.Errorf("the ID token was issued to the client %.200q, but oauth.client_id is %.200q",
			t.Claims.text("azp"), cfg.ClientID)
	}
	return t.checkTimes(time.Now())
}

func (t *Token) checkTimes(now time.Time) error {
	show := func(date *jwt.NumericDate) string { return date.Time().UTC().Format(time.RFC3339) }
	switch end := t.registered.Expiry; {
	case end == nil:
		return errors.New("the token has no expiry date")
	case !now.Before(end.Time()): // no skew here: the login would be over at once
		return fmt.Errorf("the token expired at %s", show(end))
	}
	for _, begin := range []*jwt.NumericDate{t.registered.NotBefore, t.registered.IssuedAt} {
		if begin != nil && now.Add(clockSkew).Before(begin.Time()) {
			return fmt.Errorf("the token is not valid yet, but from %s on: compare the clocks", show(begin))
		}
	}
	return nil
}

// IsComplete reports whether the token has all claims that Identity looks for.
func (t *Token) IsComplete(cfg config.OAuth) bool {
	_, err := t.Claims.user(cfg)
	return err == nil && (cfg.Groups == "" || claimAt(t.Claims, cfg.Groups) != nil)
}

// Identity returns the user of a verified token. userInfo has further claims about the same subject, or is nil.
func (t *Token) Identity(cfg config.OAuth, userInfo Claims) (Identity, error) {
	// An address and the claim that it is verified must come from the same source.
	user, err := t.Claims.user(cfg)
	if err != nil && userInfo[cfg.Principal] != nil {
		user, err = userInfo.user(cfg)
	}
	if err != nil {
		return Identity{}, err
	}

	groups, err := groupsIn(t.Claims, cfg.Groups)
	if groups == acl.UnknownGroups {
		groups, err = groupsIn(userInfo, cfg.Groups)
	}
	if err != nil {
		return Identity{}, fmt.Errorf("the token's groups claim %q cannot be used: %w", cfg.Groups, err)
	}
	if groups == acl.UnknownGroups && cfg.MissingMeansNoGroups() {
		groups = ""
	}
	return Identity{
		User: user, Groups: groups, Until: t.registered.Expiry.Time(), Profile: profileIn(t.Claims), Claims: t.Claims,
	}, nil
}

// CheckFunc returns the user of an access token, like Tokens.Check.
type CheckFunc func(ctx context.Context, token string) (Identity, error)

// bearer is the server's side of OAUTHBEARER (RFC 7628): one message with the token.
type bearer struct {
	check CheckFunc
	id    Identity
	over  bool
}

// NewBearer begins a login with OAUTHBEARER.
func NewBearer(check CheckFunc) Exchange { return &bearer{check: check} }

func (b *bearer) User() string       { return b.id.User }
func (b *bearer) Groups() acl.Groups { return b.id.Groups }
func (b *bearer) Until() time.Time   { return b.id.Until }

func (b *bearer) Next(ctx context.Context, msg []byte) (answer []byte, done bool, err error) {
	if b.over {
		return nil, false, errExchangeOver
	}
	b.over = true
	as, token, err := splitBearer(string(msg))
	if err != nil {
		return nil, false, err
	}
	if b.id, err = b.check(ctx, token); err != nil {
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
