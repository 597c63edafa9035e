package config

import (
	"cmp"
	"slices"
	"strings"

	"chronik/internal/base/hint"
)

// TokenIssuer is an issuer of access tokens, with the place of its keys.
type TokenIssuer struct{ Name, Keys string }

// Issuers returns the issuers whose access tokens are accepted.
func (o OAuth) Issuers() []TokenIssuer {
	if o.Keys == "" {
		return nil
	}
	all := []TokenIssuer{{o.Issuer, o.Keys}}
	for _, entry := range o.OtherIssuers {
		name, keys, _ := strings.Cut(entry, "=")
		all = append(all, TokenIssuer{trimWhitespace(name), trimWhitespace(keys)})
	}
	return all
}

// With returns the settings with the cluster's values for the groups in a token.
func (o OAuth) With(s *ClusterSettings) OAuth {
	o.Groups, o.MissingGroups = s.GroupsClaim, s.MissingGroups
	return o
}

// ForConsole returns the settings as they apply to the ID tokens of single sign-on. The provider names their keys.
func (o OAuth) ForConsole() OAuth {
	o.Issuer = cmp.Or(o.ConsoleIssuer, o.Issuer)
	o.Principal = cmp.Or(o.ConsolePrincipal, o.Principal)
	o.Groups = cmp.Or(o.ConsoleGroups, o.Groups)
	o.Audiences, o.AudienceClaim = []string{o.ClientID}, "aud"
	o.Keys, o.OtherIssuers = "", nil
	return o
}

// ConsoleIssuerSetting returns the name of the setting that has the provider for single sign-on.
func (o OAuth) ConsoleIssuerSetting() string {
	if o.ConsoleIssuer != "" {
		return "oauth.console_issuer"
	}
	return "oauth.issuer"
}

// MissingMeansNoGroups reports whether the operator has declared that a token without the groups claim has no groups.
func (o OAuth) MissingMeansNoGroups() bool { return o.MissingGroups == "none" }

// MissingChecks returns the empty settings without which a node refuses all access tokens.
func (o OAuth) MissingChecks() (all []*hint.Error) {
	const effect = " is empty, so the node refuses all access tokens"
	if o.Keys != "" && o.Issuer == "" {
		all = append(all, &hint.Error{Msg: "oauth.issuer" + effect, Hint: "set it to the claim iss of your tokens"})
	}
	if o.Keys != "" && len(o.Audiences) == 0 {
		all = append(all, &hint.Error{
			Msg:  "oauth.audience" + effect,
			Hint: "set it to the claim aud of your tokens, or name another claim in oauth.audience_claim",
		})
	}
	return all
}

// checkOtherIssuers makes sure that each issuer has exactly one place for its keys. Its errors cite no entry, because a
// URL may contain a secret.
func (c *Config) checkOtherIssuers() error {
	o, at := c.OAuth, c.at("oauth.other_issuers")
	if len(o.OtherIssuers) == 0 {
		return nil
	}
	if o.Issuer == "" || o.Keys == "" {
		return c.errorf("name the first issuer there", "%s is set, but oauth.issuer or oauth.keys is empty", at)
	}

	const form = "write each entry as ISSUER=KEYS, with a JWKS file or an https URL"
	names := []string{o.Issuer}
	for i, one := range o.Issuers()[1:] {
		switch err := oauthKeys(one.Keys); {
		case one.Name == "" || one.Keys == "":
			return c.errorf(form, "%s: entry %d lacks the issuer or the keys", at, i+1)
		case err != nil:
			return c.errorf(form, "%s: the keys of entry %d: %v", at, i+1, err)
		case slices.Contains(names, one.Name):
			return c.errorf("name each issuer once", "%s: entry %d repeats an issuer", at, i+1)
		}
		names = append(names, one.Name)
	}
	return nil
}
