package metadata

import (
	"crypto/rand"
	"errors"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"chronik/internal/security/acl"
)

// Limits of users, ACLs and quotas. They are far above the needs of a cluster and keep the Image small.
const (
	MaxUsers   = 100_000
	MaxACLs    = 100_000
	MaxQuotas  = 100_000
	maxRevoked = 100_000
	// MaxFilters bounds AlterACLs.Delete, because each filter is compared with each ACL.
	MaxFilters = 1000
	// MaxNameBytes bounds the names of users, groups and other resources in users, ACLs and quotas. The names in
	// certificates have some hundred bytes.
	MaxNameBytes = 1024
	// SecretBytes is the length of Security.Secret.
	SecretBytes = 32
)

func checkUserName(name string) *Error {
	if name == acl.Wildcard || acl.User(name) == acl.Anonymous {
		return ErrInvalidName.with("a user cannot have the name %s: in ACLs it means other clients", name)
	}
	return checkName("user name", name)
}

// checkName checks the name of a user or of a resource that ACLs protect.
func checkName(what, name string) *Error {
	switch {
	case name == "":
		return ErrInvalidName.with("the %s is empty", what)
	case len(name) > MaxNameBytes:
		return ErrInvalidName.with("the %s has %d bytes, at most %d are allowed", what, len(name), MaxNameBytes)
	case strings.ContainsRune(name, utf8.RuneError): // JSON replaces invalid bytes by this character
		return ErrInvalidName.with("the %s is not valid UTF-8", what)
	case strings.ContainsFunc(name,
		func(r rune) bool { return unicode.IsControl(r) || r == '\u2028' || r == '\u2029' }):
		return ErrInvalidName.with("the %s %q has a control character", what, name)
	}
	return nil
}

// CheckVerifier returns an error that matches ErrInvalidVerifier or ErrUnknownMechanism unless v can be stored.
func CheckVerifier(mechanism string, v Verifier) error { return asError(v.check(mechanism)) }

func (v Verifier) check(mechanism string) *Error {
	switch err := acl.CheckVerifier(mechanism, v.Iterations, v.Salt, v.StoredKey, v.ServerKey); {
	case errors.Is(err, acl.ErrUnknownMechanism):
		return ErrUnknownMechanism.with("%v", err)
	case err != nil:
		return ErrInvalidVerifier.with("%v", err)
	}
	return nil
}

// AlterUsers creates, changes and deletes users. Each user is changed completely or not at all.
// Result: *AlterUsersResult.
type AlterUsers struct {
	Users []UserChange `json:"users"`
	// First: the command is refused if there is a superuser already.
	First bool `json:"first,omitempty"`
	// Secret is random (NewSecret). It becomes Security.Secret if there is none.
	Secret []byte `json:"secret,omitempty"`
	At     int64  `json:"at"`
	// DropACLs: a deleted user loses the ACLs that allow it something, so that a later user of that name gets none. Those
	// that deny stay, because a certificate or a token can still have the name.
	DropACLs bool `json:"drop_acls,omitempty"`
}

// Kind implements Command.
func (*AlterUsers) Kind() string { return "alter_users" }

// UserChange is the change of one user. The user is created if it does not exist.
type UserChange struct {
	Name string `json:"name"`
	// Delete removes the user with all verifiers. The other fields are then empty.
	Delete bool `json:"delete,omitempty"`
	// New: the user must not exist.
	New       bool                `json:"new,omitempty"`
	Superuser *bool               `json:"superuser,omitempty"` // nil: unchanged
	Set       map[string]Verifier `json:"set,omitempty"`
	// Remove are the mechanisms whose verifiers are removed. A user without verifiers and permissions is deleted.
	Remove []string `json:"remove,omitempty"`
	// KeepOldMs is how long the password that Set replaces stays valid. Without it, all old passwords end.
	KeepOldMs int64 `json:"keep_old_ms,omitempty"`
	// Imported: the verifiers come from another cluster. It is for the proposer's audit log, and is not in the entry.
	Imported bool `json:"-"`
}

// Deletes reports whether the change removes a user, which is nil if it does not exist.
func (c *UserChange) Deletes(u *User) bool {
	next, err := c.result(u)
	return err == nil && next == nil
}

// AlterUsersResult has the error of each refused UserChange, by its position.
type AlterUsersResult struct {
	Errs map[int]*Error `json:"errs"`
	// Dropped are the ACLs that AlterUsers.DropACLs has removed.
	Dropped []acl.ACL `json:"dropped,omitempty"`
}

// NewSecret returns a random AlterUsers.Secret.
func NewSecret() []byte {
	b := make([]byte, SecretBytes)
	_, _ = rand.Read(b) // never fails
	return b
}

// userChanges are the users during an AlterUsers.
type userChanges struct {
	users      map[string]*User // its own copy
	superusers int
	// otherSuperusers: a user has become a superuser, or is none any more.
	otherSuperusers bool
}

func (w *work) alterUsers(c *AlterUsers) (*AlterUsersResult, *Error) {
	old := w.img.Security()
	u := userChanges{users: maps.Clone(old.Users), superusers: old.Superusers()}
	if u.users == nil {
		u.users = map[string]*User{}
	}
	if c.First && u.superusers > 0 {
		return nil, ErrSuperuserExists
	}
	next := *old
	if next.Secret == nil {
		if len(c.Secret) != SecretBytes {
			return nil, ErrBadCommand.with("the first user needs a secret of %d bytes", SecretBytes)
		}
		next.Secret = c.Secret
	}
	res := &AlterUsersResult{Errs: map[int]*Error{}}
	for i := range c.Users {
		if err := u.alter(&c.Users[i], c.At); err != nil {
			res.Errs[i] = err
		}
	}
	if len(res.Errs) == len(c.Users) {
		return res, nil
	}
	next.Users, next.ChangedAt = u.users, c.At
	next.endPending(c.At)
	if c.DropACLs {
		res.Dropped = next.dropACLsOfDeleted(old)
	}
	w.setSecurity(&next, u.otherSuperusers || len(res.Dropped) > 0)
	return res, nil
}

// dropACLsOfDeleted removes the ACLs that allow something to a user whom only old has, and returns them.
func (s *Security) dropACLsOfDeleted(old *Security) (dropped []acl.ACL) {
	s.acls = slices.DeleteFunc(slices.Clone(s.acls), func(a acl.ACL) bool { // the Rules of old use the others
		name, isUser := strings.CutPrefix(a.Principal, acl.UserPrefix)
		if !isUser || a.Permission != acl.Allow || old.Users[name] == nil || s.Users[name] != nil {
			return false
		}
		dropped = append(dropped, a)
		return true
	})
	return dropped
}

// Superusers returns the number of superusers.
func (s *Security) Superusers() int {
	n := 0
	for _, u := range s.Users {
		if u.Superuser {
			n++
		}
	}
	return n
}

// alter changes one user. The last superuser stays and can log in: otherwise no client could change users any more.
func (u *userChanges) alter(c *UserChange, at int64) *Error {
	if err := checkUserName(c.Name); err != nil {
		return err
	}
	old := u.users[c.Name]
	next, err := c.result(old)
	if err == nil && next != nil {
		next.Old, err = c.oldPasswords(old, at)
	}
	if err != nil {
		return err
	}
	if old == nil && len(u.users) >= MaxUsers {
		return ErrTooMany.with("there are %d users already", len(u.users))
	}
	wasSuper, isSuper := old != nil && old.Superuser, next != nil && next.Superuser
	if wasSuper && u.superusers == 1 {
		if !isSuper {
			return ErrLastSuperuser.with("%s is the last superuser; create another one first", c.Name)
		}
		if len(old.Verifiers) > 0 && len(next.Verifiers) == 0 {
			return ErrLastSuperuser.with("this is the last password of %s, the last superuser; create another one "+
				"first", c.Name)
		}
	}
	if wasSuper != isSuper {
		u.otherSuperusers = true
		if isSuper {
			u.superusers++
		} else {
			u.superusers--
		}
	}
	if next == nil {
		delete(u.users, c.Name)
	} else {
		u.users[c.Name] = next
	}
	return nil
}

// result returns the user after the change, nil if none is left. It does not change old, which is nil for a new user.
func (c *UserChange) result(old *User) (*User, *Error) {
	changes := c.New || c.Superuser != nil || len(c.Set) > 0 || len(c.Remove) > 0
	switch {
	case c.Delete && changes:
		return nil, ErrBadCommand.with("user %s is changed and deleted", c.Name)
	case c.Delete && old == nil:
		return nil, ErrUnknownUser.with("user %s does not exist", c.Name)
	case c.Delete:
		return nil, nil
	case c.New && old != nil:
		return nil, ErrUserExists.with("user %s already exists", c.Name)
	}
	next := &User{Name: c.Name, Verifiers: map[string]Verifier{}}
	if old != nil {
		next.Superuser = old.Superuser
		maps.Copy(next.Verifiers, old.Verifiers)
	}
	for _, m := range c.Remove {
		if _, ok := next.Verifiers[m]; !ok {
			return nil, ErrUnknownUser.with("user %s has no password for %s", c.Name, m)
		}
		delete(next.Verifiers, m)
	}
	for _, m := range slices.Sorted(maps.Keys(c.Set)) {
		if err := c.Set[m].check(m); err != nil {
			return nil, err
		}
		next.Verifiers[m] = c.Set[m]
	}
	if c.Superuser != nil {
		next.Superuser = *c.Superuser
	}
	switch {
	case next.Superuser || len(next.Verifiers) > 0:
		return next, nil
	case old == nil:
		return nil, ErrInvalidRequest.with("user %s needs a password or must be a superuser", c.Name)
	default:
		return nil, nil
	}
}

// setSecurity stores the new users, ACLs and quotas. staleRules: ACLs or superusers have changed.
func (w *work) setSecurity(s *Security, staleRules bool) {
	if staleRules {
		s.Rules = nil // prepared once for all commands of an Apply
	}
	w.img.security = s
}

// prepareRules makes the Rules for the users and ACLs if they have changed in this work.
func (w *work) prepareRules() {
	s := w.img.security
	if s == nil || s.Rules != nil {
		return
	}
	var superusers []string
	for _, u := range s.Users {
		if u.Superuser {
			superusers = append(superusers, acl.User(u.Name))
		}
	}
	s.Rules = acl.New(s.acls, superusers)
}
