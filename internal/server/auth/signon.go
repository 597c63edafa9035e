package auth

import (
	"context"
	"log/slog"
	"net/netip"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/security/acl"
	"chronik/internal/security/oidc"
	"chronik/internal/server/console"
)

// signOnMechanism stands for single sign-on where the audit log has the SASL mechanism.
const signOnMechanism = "OIDC"

// newSignOn returns nil without single sign-on.
func newSignOn(cfg *config.Config, log *slog.Logger) *oidc.Client {
	if cfg.OAuth.ClientID == "" {
		return nil
	}
	page := cfg.PublicURL()
	page.Path += console.Path
	return oidc.NewClient(cfg.OAuth, page.String(), log)
}

// RedirectURI implements admin.SingleSignOn.
func (c *Clients) RedirectURI() string {
	if c.signOn == nil {
		return ""
	}
	return c.signOn.RedirectURI()
}

// BeginSignOn implements admin.SingleSignOn.
func (c *Clients) BeginSignOn(ctx context.Context, from netip.Addr) (oidc.Attempt, string, error) {
	attempt, address, err := c.signOn.Begin(ctx)
	if err != nil {
		c.opt.Audit.LoginFailed(browserAt(from), "", signOnMechanism, err.Error())
	}
	return attempt, address, err
}

// FinishSignOn implements admin.SingleSignOn.
func (c *Clients) FinishSignOn(
	ctx context.Context, from netip.Addr, attempt oidc.Attempt, r oidc.Response,
) (key string, _ *acl.Client, _ error) {
	client := browserAt(from)
	tokens := c.opt.Logins.tokens
	id, err := tokens.admit(c.signOn.With(tokens.inForce()).Finish(ctx, attempt, r))
	if err != nil {
		c.opt.Audit.LoginFailed(client, "", signOnMechanism, err.Error())
		return "", nil, err
	}
	tokens.observe(idToken, id)
	client.Token = true

	// An ID token only proves the sign-in, and often expires after minutes. So it does not limit the session.
	now := time.Now()
	client.User, client.Groups, client.Until = id.User, id.Groups, now.Add(c.opt.Config.OAuth.SessionLength)
	one := session{user: client.User, profile: id.Profile, groups: client.Groups, began: now, until: client.Until}
	return c.keep(one), client, nil
}

func browserAt(addr netip.Addr) *acl.Client {
	return &acl.Client{Listener: acl.AdminListener, Addr: addr, TLS: true}
}
