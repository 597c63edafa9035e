package sasl

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"chronik/internal/base/config"
)

// Claims are those of a token, or of a response of the UserInfo endpoint.
type Claims map[string]any

// Names lists the names of the claims for people. A long list is cut.
func (c Claims) Names() string {
	return fmt.Sprintf("%.300s", strings.Join(slices.Sorted(maps.Keys(c)), ", "))
}

// text returns a claim for an error. A missing one is empty.
func (c Claims) text(name string) string {
	if c[name] == nil {
		return ""
	}
	return fmt.Sprint(c[name])
}

func (c Claims) hasAudience(cfg config.OAuth) bool {
	named, isList := c[cfg.AudienceClaim].([]any)
	if !isList {
		named = []any{c[cfg.AudienceClaim]}
	}
	return slices.ContainsFunc(cfg.Audiences, func(want string) bool { return slices.Contains(named, any(want)) })
}

// NeedsVerification reports whether a claim has an address that users enter themselves, and that the provider verifies
// later (OpenID Connect Core 1.0, sections 5.1 and 5.7).
func NeedsVerification(claim string) bool { return claim == "email" || claim == "phone_number" }

// user returns the name of the user (rule A40).
func (c Claims) user(cfg config.OAuth) (string, error) {
	user, _ := c[cfg.Principal].(string)
	if err := checkName(user); err != nil {
		return "", fmt.Errorf("the token's claim %q names no user: %w", cfg.Principal, err)
	}

	proof := cfg.Principal + "_verified" // some providers send it as a string
	if NeedsVerification(cfg.Principal) && !cfg.AllowUnverifiedEmail && c.text(proof) != "true" {
		return "", fmt.Errorf("the claim %s names the user, but %s is not true: verify %.60q at the provider",
			cfg.Principal, proof, user)
	}
	return user, nil
}
