package metadata

import (
	"bytes"
	"maps"
	"slices"
	"time"
)

// A rotation may keep the old password valid for a while. SCRAM sends the salt before it sees the client's proof, so
// all valid passwords of a user have the same salt and iterations.

// maxOldPasswords bounds the valid old passwords of a user. With more than one, a repeated rotation ends none early.
const maxOldPasswords = 4

// OldPassword is a password that has been replaced.
type OldPassword struct {
	Verifiers map[string]Verifier `json:"verifiers"`
	// Until is its end, in Unix milliseconds.
	Until int64 `json:"until"`
}

// OldPasswords returns those that are valid at a time.
func (u *User) OldPasswords(at time.Time) []OldPassword {
	return slices.DeleteFunc(slices.Clone(u.Old), func(p OldPassword) bool { return p.Until <= at.UnixMilli() })
}

// oldPasswords returns User.Old after the change. u may be nil.
func (c *UserChange) oldPasswords(u *User, at int64) ([]OldPassword, *Error) {
	switch {
	case c.KeepOldMs == 0 && u != nil && len(c.Set)+len(c.Remove) == 0:
		return u.Old, nil
	case c.KeepOldMs == 0:
		return nil, nil
	case u == nil:
		return nil, ErrUnknownUser.with("user %s does not exist", c.Name)
	}

	kept, isRepeated := OldPassword{map[string]Verifier{}, at + c.KeepOldMs}, true
	for _, m := range slices.Sorted(maps.Keys(c.Set)) {
		v, ok := u.Verifier(m)
		if !ok || v.Iterations != c.Set[m].Iterations || !bytes.Equal(v.Salt, c.Set[m].Salt) {
			return nil, ErrInvalidRequest.with("the password of user %s was changed meanwhile", c.Name)
		}
		kept.Verifiers[m], isRepeated = v, isRepeated && bytes.Equal(v.StoredKey, c.Set[m].StoredKey)
	}
	valid := u.OldPasswords(time.UnixMilli(at))
	switch {
	case isRepeated:
		return valid, nil
	case len(valid) >= maxOldPasswords:
		return nil, ErrTooMany.with("user %s has %d valid old passwords already", c.Name, len(valid))
	}
	return append(valid, kept), nil
}

func (c *AlterUsers) keepsOldPasswords() bool {
	return slices.ContainsFunc(c.Users, func(u UserChange) bool { return u.KeepOldMs != 0 })
}

// DropOldPasswords implements feature.Metadata.
func (d downgraded) DropOldPasswords() {
	next := *d.w.img.Security()
	next.Users = maps.Clone(next.Users)
	for name, u := range next.Users {
		if len(u.Old) > 0 {
			next.Users[name] = &User{Name: u.Name, Superuser: u.Superuser, Verifiers: u.Verifiers}
			d.w.setSecurity(&next, false)
		}
	}
}
