package metadata

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"chronik/internal/security/acl"
)

// authLine has the parts of Security that are neither users nor ACLs nor quotas.
type authLine struct {
	Mode      ACLMode  `json:"mode,omitempty"`
	Revoked   []string `json:"revoked,omitempty"`
	Secret    []byte   `json:"secret,omitempty"`
	ChangedAt int64    `json:"changed_at,omitempty"`

	Default ACLDefault `json:"default,omitzero"`
}

func (s *Security) authLine() *authLine {
	if s.Mode == ACLOff && len(s.Revoked) == 0 && len(s.Secret) == 0 && s.ChangedAt == 0 && s.Default.IsZero() {
		return nil
	}
	return &authLine{s.Mode, slices.Sorted(maps.Keys(s.Revoked)), s.Secret, s.ChangedAt, s.Default}
}

// encode writes the lines of s. line returns false after an error.
func (s *Security) encode(line func(imageLine) bool) {
	if a := s.authLine(); a != nil && !line(imageLine{Auth: a}) {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(s.Users)) {
		if !line(imageLine{User: s.Users[name]}) {
			return
		}
	}
	for i := range s.acls {
		if !line(imageLine{ACL: &s.acls[i]}) {
			return
		}
	}
	for i := range s.Quotas {
		if !line(imageLine{Quota: &s.Quotas[i]}) {
			return
		}
	}
}

// securityReader collects the lines of a Security.
type securityReader struct {
	s     Security
	found bool
}

func (r *securityReader) auth(l *authLine) error {
	if r.found {
		return errors.New("auth is not before users, ACLs and quotas, or is there twice")
	}
	r.found = true
	r.s.Mode, r.s.Secret, r.s.ChangedAt, r.s.Default = l.Mode, l.Secret, l.ChangedAt, l.Default
	for _, serial := range l.Revoked {
		if r.s.Revoked == nil {
			r.s.Revoked = map[string]bool{}
		}
		r.s.Revoked[serial] = true
	}
	return nil
}

func (r *securityReader) user(u *User) error {
	if err := checkUserName(u.Name); err != nil {
		return err
	}
	if r.s.Users[u.Name] != nil {
		return fmt.Errorf("user %q is there twice", u.Name)
	}
	for mechanism, v := range u.Verifiers {
		if err := v.check(mechanism); err != nil {
			return err
		}
	}
	if r.s.Users == nil {
		r.s.Users = map[string]*User{}
	}
	r.found, r.s.Users[u.Name] = true, u
	return nil
}

func (r *securityReader) acl(a *acl.ACL) error {
	if err := checkACL(a); err != nil {
		return err
	}
	if n := len(r.s.acls); n > 0 && r.s.acls[n-1].Compare(a) >= 0 {
		return errors.New("the ACLs are not in order")
	}
	r.found, r.s.acls = true, append(r.s.acls, *a)
	return nil
}

func (r *securityReader) quota(q *Quota) error {
	entity, refused := checkEntity(q.Entity)
	if refused != nil {
		return refused
	}
	q.Entity = entity
	if n := len(r.s.Quotas); n > 0 && compareEntities(r.s.Quotas[n-1].Entity, q.Entity) >= 0 {
		return errors.New("the quotas are not in order")
	}
	r.found, r.s.Quotas = true, append(r.s.Quotas, *q)
	return nil
}

// result returns nil if there was no line. The Rules are still missing.
func (r *securityReader) result() *Security {
	if !r.found {
		return nil
	}
	return &r.s
}
