package acl

import (
	"net/netip"
	"slices"
	"strings"
)

// Question asks whether a client may do something.
type Question struct {
	Principal Principal
	Host      netip.Addr
	Operation Operation
	Resource  Resource
	Name      string
}

// Decision is the answer to a Question.
type Decision struct {
	Allowed bool
	// By is the ACL that decided; nil if no ACL matched, or the principal is a superuser.
	By *ACL
	// Superuser: no ACL was checked.
	Superuser bool
}

// Rules are the ACLs and superusers of a cluster, prepared for decisions. They never change.
type Rules struct {
	superusers map[string]bool // by principal
	acls       []ACL           // in order of ACL.Compare
	hosts      []netip.Addr    // of acls; the zero value is Wildcard
	// index has the position in acls of the ACLs that share a key.
	index map[key]span
	// lengths are those of the names of prefixed ACLs.
	lengths map[holder][]int
	// groups has the principal of each group that an ACL names, by the group's name.
	groups map[string]string
	// denied has the names of the groups that an ACL denies something, in order.
	denied []string
}

// holder is a principal with a type of resources.
type holder struct {
	principal string
	resource  Resource
}

type key struct {
	holder
	pattern Pattern
	name    string
}

type span struct{ from, to int }

// New returns the Rules of these ACLs and superusers. The principals of superusers have UserPrefix.
func New(acls []ACL, superusers []string) *Rules {
	r := &Rules{
		superusers: map[string]bool{}, acls: slices.Clone(acls), lengths: map[holder][]int{},
		groups: map[string]string{},
	}
	for _, s := range superusers {
		r.superusers[s] = s != "" // an empty list of superusers splits into one empty name
	}
	slices.SortFunc(r.acls, func(a, b ACL) int { return a.Compare(&b) })
	r.acls = slices.Compact(r.acls)
	r.hosts, r.index = make([]netip.Addr, len(r.acls)), make(map[key]span, len(r.acls))
	for i := range r.acls {
		a := &r.acls[i]
		r.hosts[i] = hostOf(a.Host)
		if group, ok := strings.CutPrefix(a.Principal, GroupPrefix); ok {
			r.groups[group] = a.Principal
			if a.Permission == Deny {
				r.denied = append(r.denied, group)
			}
		}
		k := key{holder{a.Principal, a.Resource}, a.Pattern, a.Name}
		s, known := r.index[k]
		if !known {
			s.from = i
			if a.Pattern == Prefixed && !slices.Contains(r.lengths[k.holder], len(a.Name)) {
				r.lengths[k.holder] = append(r.lengths[k.holder], len(a.Name))
			}
		}
		s.to = i + 1
		r.index[k] = s
	}
	slices.Sort(r.denied)
	r.denied = slices.Compact(r.denied)
	return r
}

// hostOf returns the address that an ACL's host means; the zero value for Wildcard.
func hostOf(host string) netip.Addr {
	addr, _ := netip.ParseAddr(host)
	return addr.Unmap()
}

// ACLs returns all ACLs in order. The caller must not modify them.
func (r *Rules) ACLs() []ACL { return r.acls }

// Superuser reports whether no ACL is checked for this principal.
func (r *Rules) Superuser(p Principal) bool { return r.superusers[p.Name] }

// HasGroups reports whether an ACL is for a group of users.
func (r *Rules) HasGroups() bool { return len(r.groups) > 0 }

// DeniedGroups returns the names of the groups that an ACL denies something. The caller must not modify them.
func (r *Rules) DeniedGroups() []string { return r.denied }

// AssumesDenied reports whether ACLs apply to a user only because its groups are unknown.
func (r *Rules) AssumesDenied(g Groups) bool { return g == UnknownGroups && len(r.denied) > 0 }

// Applying returns the ACLs that count for a principal, on any resource and from any host.
func (r *Rules) Applying(p Principal) (all []ACL) {
	applies := r.appliesTo(p)
	for i := range r.acls {
		if applies(&r.acls[i]) {
			all = append(all, r.acls[i])
		}
	}
	return all
}

func (r *Rules) appliesTo(p Principal) func(*ACL) bool {
	groups := slices.Collect(r.Reduce(p).Groups.All())
	return func(a *ACL) bool {
		if group, ok := strings.CutPrefix(a.Principal, GroupPrefix); ok {
			return slices.Contains(groups, group) || (p.Groups == UnknownGroups && a.Permission == Deny)
		}
		return a.Principal == p.Name || a.Principal == Everybody
	}
}

// Reduce returns the principal without the groups that no ACL names. These Rules decide the same about both.
func (r *Rules) Reduce(p Principal) Principal {
	if r.AssumesDenied(p.Groups) {
		return p
	}

	var named strings.Builder
	for group := range p.Groups.All() {
		if r.groups[group] != "" {
			named.WriteString(group + "\n")
		}
	}
	return Principal{Name: p.Name, Groups: Groups(named.String())}
}

// Decide answers a question.
func (r *Rules) Decide(q Question) Decision {
	if r.Superuser(q.Principal) {
		return Decision{Allowed: true, Superuser: true}
	}
	q.Host = q.Host.Unmap()
	d := Decision{}
	if r.ask(&d, &q, q.Principal.Name) || r.ask(&d, &q, Everybody) || !r.HasGroups() {
		return d
	}
	if q.Principal.Groups == UnknownGroups {
		for _, group := range r.denied {
			var asMember Decision
			if r.ask(&asMember, &q, r.groups[group]) {
				return asMember
			}
		}
	}
	for group := range q.Principal.Groups.All() {
		if principal := r.groups[group]; principal != "" && r.ask(&d, &q, principal) {
			break
		}
	}
	return d
}

// ask adds the ACLs of one principal to the decision. It returns true if one of them denies.
func (r *Rules) ask(d *Decision, q *Question, principal string) bool {
	h := holder{principal, q.Resource}
	if r.look(d, q, key{h, Literal, q.Name}) || r.look(d, q, key{h, Literal, Wildcard}) {
		return true
	}
	for _, n := range r.lengths[h] {
		if n <= len(q.Name) && r.look(d, q, key{h, Prefixed, q.Name[:n]}) {
			return true
		}
	}
	return false
}

// look adds the ACLs of a key to the decision. It returns true if one of them denies.
func (r *Rules) look(d *Decision, q *Question, k key) bool {
	s := r.index[k]
	for i := s.from; i < s.to; i++ {
		a := &r.acls[i]
		if !r.matches(i, q) {
			continue
		}
		if a.Permission == Deny {
			*d = Decision{By: a}
			return true
		}
		if d.By == nil {
			*d = Decision{Allowed: true, By: a}
		}
	}
	return false
}

// matches reports whether the ACL at i is about the host and the operation of a question.
func (r *Rules) matches(i int, q *Question) bool {
	a := &r.acls[i]
	return (a.Host == Wildcard || r.hosts[i] == q.Host) && a.covers(q.Operation)
}

// unnamed ends a name that no ACL names in full.
const unnamed = "\x00"

// DecideAny answers whether the operation is allowed on at least one resource of the type. The question has no name. It
// reads all ACLs.
func (r *Rules) DecideAny(q Question) Decision {
	if r.Superuser(q.Principal) {
		return Decision{Allowed: true, Superuser: true}
	}
	q.Host = q.Host.Unmap()
	q.Principal = r.Reduce(q.Principal)
	applies := r.appliesTo(q.Principal)
	for i := range r.acls {
		a := &r.acls[i]
		if a.Resource != q.Resource || a.Permission != Allow || !applies(a) || !r.matches(i, &q) {
			continue
		}
		switch {
		case a.Pattern == Prefixed:
			q.Name = a.Name + unnamed
		case a.Name == Wildcard:
			q.Name = unnamed
		default:
			q.Name = a.Name
		}
		if d := r.Decide(q); d.Allowed {
			return d
		}
	}
	return Decision{}
}

// AllowsAll reports whether the operation is allowed on all resources of the type, whichever exist. The question has no
// name. It reads all ACLs.
func (r *Rules) AllowsAll(q Question) bool {
	q.Principal = r.Reduce(q.Principal)
	allows := func(name string) bool {
		q.Name = name
		return r.Decide(q).Allowed
	}

	// Only a wildcard allows a name that no ACL has. An ACL that denies some names also denies its own.
	return allows(unnamed) && !slices.ContainsFunc(r.acls, func(a ACL) bool {
		return a.Permission == Deny && a.Resource == q.Resource && !allows(a.Name)
	})
}
