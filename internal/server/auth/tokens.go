package auth

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/sasl"
)

// tokens admits the users of access tokens and of single sign-on, and remembers what their groups reveal about errors.
type tokens struct {
	cfg    config.OAuth
	access *sasl.Tokens
	image  func() *metadata.Image
	log    *slog.Logger

	mu sync.Mutex
	// seen has the denied groups that a token has named, and similar has the last group that only resembled one.
	seen    map[string]bool
	similar map[string]string
	// lackedGroups is the time of the last log line about a token without the groups claim.
	lackedGroups map[tokenKind]time.Time
}

// tokenKind is an access token or the ID token of single sign-on, in words.
type tokenKind string

const (
	accessToken tokenKind = "an access token"
	idToken     tokenKind = "an ID token of single sign-on"
)

func newTokens(cfg config.OAuth, image func() *metadata.Image, log *slog.Logger) *tokens {
	return &tokens{
		cfg: cfg, access: sasl.NewTokens(cfg), image: image, log: log,
		seen: map[string]bool{}, similar: map[string]string{}, lackedGroups: map[tokenKind]time.Time{},
	}
}

// kinds returns the kinds of tokens that the node accepts.
func (t *tokens) kinds() (all []tokenKind) {
	if t.cfg.Keys != "" {
		all = append(all, accessToken)
	}
	if t.cfg.ClientID != "" {
		all = append(all, idToken)
	}
	return all
}

func (t *tokens) settings(kind tokenKind) config.OAuth {
	cfg := t.cfg.With(t.inForce())
	if kind == idToken {
		return cfg.ForConsole()
	}
	return cfg
}

func (t *tokens) inForce() *config.ClusterSettings {
	return t.image().ClusterSettings().ClusterSettings
}

// authenticate is a sasl.CheckFunc for all ports.
func (t *tokens) authenticate(ctx context.Context, token string) (sasl.Identity, error) {
	id, err := t.admit(t.checkAccess(ctx, token))
	if err == nil {
		t.observe(accessToken, id)
	}
	return id, err
}

// checkAccess checks an access token, and reads its groups as the cluster settings say.
func (t *tokens) checkAccess(ctx context.Context, token string) (sasl.Identity, error) {
	return t.access.With(t.inForce()).Check(ctx, token)
}

// admit completes the check of any token with what the cluster knows.
func (t *tokens) admit(id sasl.Identity, err error) (sasl.Identity, error) {
	if err != nil {
		return id, err
	}
	return id, t.checkName(t.image().Security(), id.User)
}

// checkName refuses a provider's user with the name of a superuser that has a password (rule A40). To admit it as an
// ordinary user is not possible, because other nodes and the metadata know a superuser only by its name.
func (t *tokens) checkName(s *metadata.Security, name string) error {
	if u := s.Users[name]; u == nil || !u.Superuser || len(u.Verifiers) == 0 || slices.Contains(t.cfg.Superusers, name) {
		return nil
	}
	return fmt.Errorf("the name %q belongs to a superuser with a password; if that is the same person, add the name "+
		"to oauth.superusers", name)
}

// missingGroupsPause is the least time between two lines about missing groups. Each HTTP request may have a token.
const missingGroupsPause = time.Minute

// observe notes the groups of a user who has authenticated.
func (t *tokens) observe(kind tokenKind, id sasl.Identity) {
	named, similar := compareGroups(t.image().Security().Rules, id.Groups)
	claim := t.settings(kind).Groups

	t.mu.Lock()
	defer t.mu.Unlock()
	for _, group := range named {
		t.seen[group] = true
	}
	for _, s := range similar {
		t.similar[s.denied] = s.sent
	}

	if id.Groups == acl.UnknownGroups && claim != "" && time.Since(t.lackedGroups[kind]) >= missingGroupsPause {
		t.lackedGroups[kind] = time.Now()
		t.log.Warn(acl.UnknownGroupsReason, "principal", acl.User(id.User), "name", claim,
			"hint", "its claims are "+id.Claims.Names(), "kind", string(kind))
	}
}

// readKeys reads the keys of each issuer in a job of its own, so that none waits for another.
func (c *Clients) readKeys(ctx context.Context) {
	var all []func(context.Context)
	for i, issuer := range c.opt.Logins.tokens.access.Issuers {
		job := issuer.Keys.Job()
		if i > 0 {
			job.Name += fmt.Sprint("-", i+1)
		}
		all = append(all, func(ctx context.Context) { c.opt.Jobs.Run(ctx, job) })
	}
	task.Run(ctx, all...)
}

// CheckKeys returns an error until the node has read the keys of each issuer.
func (c *Clients) CheckKeys() error { return c.opt.Logins.tokens.checkKeys() }

func (t *tokens) checkKeys() error {
	at := slices.IndexFunc(t.access.Issuers, func(i sasl.Issuer) bool { return i.Keys.Missing() })
	if at < 0 {
		return nil
	}
	setting := "oauth.keys"
	if at > 0 {
		setting = fmt.Sprintf("entry %d of oauth.other_issuers", at)
	}
	return fmt.Errorf("the node has not read the keys of %s yet, so clients with tokens cannot authenticate", setting)
}

// closeNamesakes closes the connections of tokens whose name has become that of a superuser with a password. It does not
// block.
func (c *Clients) closeNamesakes(old, cur *metadata.Image) {
	t, now := c.opt.Logins.tokens, cur.Security()
	if len(t.access.Issuers) == 0 || old.Security() == now {
		return
	}
	c.closing.Go(func() {
		c.opt.Wire.CloseIf(func(client *acl.Client) bool { return client.Token && t.checkName(now, client.User) != nil })
	})
}
