package auth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/sasl"
)

// assignedClaims are those whose values the usual providers assign, so that no user can choose them.
var assignedClaims = []string{"sub", "oid", "uid", "client_id", "azp", "appid", "cid"}

// lackReported is how long a token without the groups claim is reported.
const lackReported = time.Hour

// findings is a list without repetitions.
type findings []api.TokenFinding

func (f *findings) unsafe(kind, text string) {
	f.add(api.TokenFinding{Kind: kind, Text: text, Unsafe: true})
}

func (f *findings) warn(kind, text string) { f.add(api.TokenFinding{Kind: kind, Text: text}) }

func (f *findings) add(one api.TokenFinding) {
	if !slices.Contains(*f, one) {
		*f = append(*f, one)
	}
}

// readsGroups reports whether the node accepts tokens, and has a groups claim for each kind of them.
func (t *tokens) readsGroups() bool {
	kinds := t.kinds()
	return len(kinds) > 0 && !slices.ContainsFunc(kinds, func(k tokenKind) bool { return t.settings(k).Groups == "" })
}

// settingFindings returns the weaknesses that follow from the settings and the ACLs.
func (t *tokens) settingFindings(rules *acl.Rules) findings {
	f := findings{}
	for _, missing := range t.cfg.MissingChecks() {
		f.unsafe(api.SkippedCheck, missing.Msg+"; "+missing.Hint)
	}

	var issuers []string
	for _, kind := range t.kinds() {
		issuers = append(issuers, t.rules(kind).Issuers...)
		switch claim := t.settings(kind).Principal; {
		case sasl.NeedsVerification(claim) && t.cfg.AllowUnverifiedEmail:
			f.unsafe(api.UnverifiedEmail, "oauth.allow_unverified_email is true: a user who enters another's address "+
				"at the provider gets its permissions")
		case !sasl.NeedsVerification(claim) && !slices.Contains(assignedClaims, claim):
			f.warn(api.SharedNames, fmt.Sprintf("the claim %q names the user: whoever can choose it at the provider "+
				"gets the permissions of that name, also those of a user with a password or a certificate", claim))
		}
		if t.settings(accessToken).MissingMeansNoGroups() && len(rules.DeniedGroups()) > 0 {
			f.unsafe(api.MissingGroupsIgnored, "oauth.missing_groups is none: a token without the groups claim passes "+
				"the ACLs that deny groups")
		}
	}
	if len(slices.Compact(issuers)) > 1 {
		f.warn(api.SharedNames, "there are several issuers: each can name the users and groups of the others")
	}
	return f
}

// report adds what the tokens have shown to the settingFindings.
func (t *tokens) report(rules *acl.Rules) *api.TokenSecurity {
	f, denied := t.settingFindings(rules), rules.DeniedGroups()
	if err := t.checkKeys(); err != nil {
		f.warn(api.NoOAuthKeys, err.Error())
	}
	byKind := map[tokenKind]*api.IdentityClaims{}
	for _, kind := range t.kinds() {
		byKind[kind] = &api.IdentityClaims{UserClaim: t.settings(kind).Principal, GroupsClaim: t.settings(kind).Groups}
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	for _, kind := range t.kinds() {
		if rules.HasGroups() && time.Since(t.lackedGroups[kind]) < lackReported {
			f.warn(api.UnknownGroups, fmt.Sprintf("%s has lacked the claim %q in the last hour, so each ACL that "+
				"denies a group applies to its user, and none that allows one: %s", kind, t.settings(kind).Groups,
				acl.UnknownGroupsAdvice))
		}
	}
	var unseen []string
	for _, group := range denied {
		if sent := t.similar[group]; sent != "" && !slices.Contains(denied, sent) {
			f.unsafe(api.SimilarGroup, similarGroup{group, sent}.String())
		}
		if !t.seen[group] && t.readsGroups() {
			unseen = append(unseen, group)
		}
	}
	return &api.TokenSecurity{Findings: f, Access: byKind[accessToken], SignOn: byKind[idToken], UnseenGroups: unseen}
}

// similarGroup is a group of a token that an ACL probably was to deny.
type similarGroup struct{ denied, sent string }

func (s similarGroup) String() string {
	return fmt.Sprintf("an ACL denies the group %q, but a token has %.200q, which it does not match: deny that name",
		s.denied, s.sent)
}

// compareGroups returns the denied groups that a token names, and those that it misses only by the case of letters, by a
// leading slash, or by being in a subgroup.
func compareGroups(rules *acl.Rules, groups acl.Groups) (named []string, similar []similarGroup) {
	denied := rules.DeniedGroups()
	if len(denied) == 0 {
		return nil, nil
	}

	sent := slices.Collect(groups.All())
	for _, group := range denied {
		resembles := func(one string) bool { return isWithin(one, group) && !slices.Contains(denied, one) }
		if slices.Contains(sent, group) {
			named = append(named, group)
		} else if at := slices.IndexFunc(sent, resembles); at >= 0 {
			similar = append(similar, similarGroup{group, sent[at]})
		}
	}
	return named, similar
}

func isWithin(path, parent string) bool {
	path, parent = strings.TrimPrefix(path, "/"), strings.TrimPrefix(parent, "/")
	if len(path) > len(parent) && path[len(parent)] == '/' {
		path = path[:len(parent)]
	}
	return strings.EqualFold(path, parent)
}

func (t *tokens) rules(kind tokenKind) api.TokenRules {
	o := t.settings(kind)
	r := api.TokenRules{
		Audiences: o.Audiences, AudienceClaim: o.AudienceClaim, UserClaim: o.Principal, GroupsClaim: o.Groups,
	}
	if kind == idToken {
		r.Issuers = []string{o.Issuer}
	}
	for _, issuer := range o.Issuers() {
		if issuer.Name != "" {
			r.Issuers = append(r.Issuers, issuer.Name)
		}
	}
	return r
}

// ExplainToken implements admin.Security. It calls the functions that authenticate, and records nothing.
func (c *Clients) ExplainToken(ctx context.Context, token string, console bool) (api.TokenVerdict, error) {
	t := c.opt.Logins.tokens
	kind, check := accessToken, t.checkAccess
	if console {
		if c.signOn == nil {
			return api.TokenVerdict{}, api.Errorf(api.ErrRefused, "there is no single sign-on: oauth.client_id is empty")
		}
		kind, check = idToken, c.signOn.With(t.inForce()).CheckID
	}

	v := api.TokenVerdict{Expected: t.rules(kind), Claims: claimsOf(token)}
	switch id, err := t.admit(check(ctx, token)); {
	case errors.Is(err, api.ErrUnavailable):
		return v, err
	case err != nil:
		v.Reason = err.Error()
	default:
		t.describe(&v, id)
	}

	switch {
	case console:
		v.Warnings = append(v.Warnings, "a sign-in also checks the nonce, and asks UserInfo for missing claims")
	case v.Accepted && !slices.Contains(c.opt.Config.Kafka.Mechanisms, sasl.OAuthBearer):
		v.Warnings = append(v.Warnings, "kafka.mechanisms lacks OAUTHBEARER, so Kafka clients cannot use the token")
	}
	return v, nil
}

func claimsOf(text string) map[string]string {
	all := map[string]string{}
	if token, err := sasl.ParseToken(text); err == nil {
		for name, claim := range token.Claims {
			b, _ := json.Marshal(claim) // it was decoded from JSON
			all[name] = string(b)
		}
	}
	return all
}

// describe fills in the verdict about an accepted token.
func (t *tokens) describe(v *api.TokenVerdict, id sasl.Identity) {
	s, who := t.image().Security(), acl.Principal{Name: acl.User(id.User), Groups: id.Groups}
	v.Accepted, v.User, v.Until, v.Superuser = true, id.User, id.Until.UTC(), s.Rules.Superuser(who)
	v.Groups, v.GroupsUnknown = slices.Collect(id.Groups.All()), id.Groups == acl.UnknownGroups
	for _, f := range t.settingFindings(s.Rules) {
		v.Warnings = append(v.Warnings, f.Text)
	}
	if s.Mode != metadata.ACLOn {
		v.Warnings = append(v.Warnings, "the ACL mode is not on: ACLs refuse nothing")
	}
	if s.Mode == metadata.ACLOff { // in that mode, only superusers may list ACLs
		return
	}

	for _, f := range missedDenies(s.Rules, id) {
		v.Warnings, v.Unsafe = append(v.Warnings, f.Text), true
	}
	if v.Superuser {
		return
	}

	var warnings findings
	applying := s.Rules.Applying(who)
	for _, a := range applying {
		v.ACLs = append(v.ACLs, a.String())
	}
	warnings.addDeniedTopics(applying, sortedTopics(t.image()))
	for _, f := range warnings {
		v.Warnings = append(v.Warnings, f.Text)
	}

	if s.Rules.AssumesDenied(id.Groups) {
		v.Warnings = append(v.Warnings, acl.UnknownGroupsReason+": "+acl.UnknownGroupsAdvice)
	}
	named, _ := compareGroups(s.Rules, id.Groups)
	if denied := s.Rules.DeniedGroups(); len(denied) > 0 && len(named) == 0 && !v.GroupsUnknown {
		v.Warnings = append(v.Warnings, "the token has none of the denied groups "+someNames(denied))
	}
}
