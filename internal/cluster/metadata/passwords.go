package metadata

import (
	"maps"
	"slices"

	"chronik/internal/security/acl"
)

// Chronik stores a password for both SCRAM mechanisms without being asked. Kafka's tools change one mechanism at a time,
// and their user does not know of the other verifier. This file keeps that verifier from accepting the old password
// (rule A42). Verifiers that a tool of Kafka has set stay independent, as in Kafka.
//
// The length of the salt shows who has made a verifier. So this works for the users of all releases, and apply does not
// take part in it.

// isOwn reports whether Chronik has made the verifier, together with one for the other mechanism.
func (v Verifier) isOwn() bool { return len(v.Salt) == acl.OwnSaltBytes }

// Verifier returns the user's verifier for a mechanism, unless it is that of an outdated password.
func (u *User) Verifier(mechanism string) (Verifier, bool) {
	v, ok := u.Verifiers[mechanism]
	if !ok || (v.isOwn() && u.HasOutdatedPassword()) {
		return Verifier{}, false
	}
	return v, true
}

// HasOutdatedPassword reports whether a tool of Kafka has replaced one of Chronik's two verifiers, and the other one is
// still stored. Nodes up to release 0.10 leave it behind.
func (u *User) HasOutdatedPassword() bool {
	own := 0
	for _, v := range u.Verifiers {
		if v.isOwn() {
			own++
		}
	}
	return own > 0 && own < len(u.Verifiers)
}

// RemoveOldPassword extends a client's change of one mechanism, so that no verifier that Chronik has added to it stays.
// old is the present user, or nil.
func (c *UserChange) RemoveOldPassword(old *User) {
	if old == nil || len(old.Verifiers) < 2 {
		return
	}
	for _, mechanism := range slices.Sorted(maps.Keys(old.Verifiers)) {
		_, isSet := c.Set[mechanism]
		if old.Verifiers[mechanism].isOwn() && !isSet && !slices.Contains(c.Remove, mechanism) {
			c.Remove = append(c.Remove, mechanism)
		}
	}
}
