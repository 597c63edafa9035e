package operate

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/security/acl"
)

// Access describes an ACL for each principal and each permission.
type Access struct {
	Principals  []string
	Permissions []Permission
	// Host is the IP address of the clients. Without it, the ACLs are for all addresses.
	Host         string
	Prefix, Deny bool
	// LiteralStar confirms that a star inside a name is meant as an ordinary character.
	LiteralStar bool
}

// Permission is an operation on a resource. In a filter, the operation may be acl.AnyOperation.
type Permission struct {
	Operation acl.Operation
	Resource  acl.Resource
	Name      string
}

// StarError refuses a name with a star, which does not match other names as it does in a shell.
type StarError struct{ Name string }

func (e *StarError) Error() string {
	next := "name each resource, or a prefix"
	if prefix := e.Prefix(); prefix != "" {
		next = fmt.Sprintf("for all names that begin so, use the prefix %q", prefix)
	}
	return fmt.Sprintf("%q matches no other name, because a star inside a name is an ordinary character: %s; if the "+
		"name really has a star, mark it as literal", e.Name, next)
}

// Unwrap returns api.ErrInput.
func (e *StarError) Unwrap() error { return api.ErrInput }

// Prefix returns the prefix that has the meaning of the name in a shell, or "" if none has.
func (e *StarError) Prefix() string {
	prefix := strings.TrimRight(e.Name, acl.Wildcard)
	if strings.Contains(prefix, acl.Wildcard) {
		return ""
	}
	return prefix
}

// HasStar reports whether the name of a resource has a star that is no wildcard.
func HasStar(name string) bool { return name != acl.Wildcard && strings.Contains(name, acl.Wildcard) }

// Check refuses ACLs that would match no request, or not those that their author means. The error is an api.ErrInput.
func (a *Access) Check() error {
	for _, p := range a.Permissions {
		if err := a.checkPermission(p); err != nil {
			return err
		}
	}
	for _, principal := range a.Principals {
		if err := acl.CheckPrincipal(principal); err != nil {
			return api.Mark(err, api.ErrInput)
		}
	}
	if _, err := netip.ParseAddr(a.Host); err != nil && a.Host != "" && a.Host != acl.Wildcard {
		return api.Errorf(api.ErrInput, "the host %q is not an IP address", a.Host)
	}
	return nil
}

func (a *Access) checkPermission(p Permission) error {
	operations := append([]acl.Operation{acl.All}, acl.Operations(p.Resource)...)
	if p.Operation != acl.AnyOperation && !slices.Contains(operations, p.Operation) {
		var names []string
		for _, op := range operations {
			names = append(names, op.String())
		}
		return api.Errorf(api.ErrInput, "the operation %v does not exist for the resource %v: want %s", p.Operation,
			p.Resource, strings.Join(names, ", "))
	}

	switch {
	case p.Name == "":
		return api.Errorf(api.ErrInput, "the name of a resource is empty")
	case p.Name == acl.Wildcard && a.Prefix:
		return api.Errorf(api.ErrInput, "the name * matches every name, and cannot be a prefix")
	case HasStar(p.Name) && !a.LiteralStar:
		return &StarError{p.Name}
	}
	return nil
}

// Pattern returns the pattern of the ACLs for a type of resource.
func (a *Access) Pattern(of acl.Resource) acl.Pattern {
	if a.Prefix && of != acl.Cluster {
		return acl.Prefixed
	}
	return acl.Literal
}

// ACLs returns the ACLs, or the error of Check.
func (a *Access) ACLs() (all []acl.ACL, _ error) {
	if err := a.Check(); err != nil {
		return nil, err
	}

	permission := acl.Allow
	if a.Deny {
		permission = acl.Deny
	}
	for _, principal := range a.Principals {
		for _, p := range a.Permissions {
			all = append(all, acl.ACL{
				Resource: p.Resource, Name: p.Name, Pattern: a.Pattern(p.Resource), Principal: principal,
				Host: cmp.Or(a.Host, acl.Wildcard), Operation: p.Operation, Permission: permission,
			})
		}
	}
	return all, nil
}

// AddedACLs is what an operator should know about new ACLs.
type AddedACLs struct {
	// Existing has those that the cluster had before. It is empty if the user may not list them.
	Existing []acl.ACL
	// Warnings are about ACLs without an effect, and Notes about names that may be misspelled.
	Warnings, Notes []string
}

// AddACLs creates the ACLs that an operator has asked for, unless it is a dry run.
func (c *Cluster) AddACLs(ctx context.Context, acls []acl.ACL, dryRun bool) (added AddedACLs, _ error) {
	var principals []string
	present, _ := c.ACLs(ctx) // the change does not need this permission
	for _, a := range acls {
		principals = append(principals, a.Principal)
		if slices.Contains(present, a) {
			added.Existing = append(added.Existing, a)
		}
	}
	added.Notes = c.UnknownUserNotes(ctx, principals)

	if slices.ContainsFunc(acls, deniesUser) {
		settings, err := c.Settings(ctx)
		added.Warnings = deniedSuperusers(acls, settings[Superusers], err)
	}

	if dryRun {
		return added, nil
	}
	return added, c.CreateACLs(ctx, acls)
}

func deniesUser(a acl.ACL) bool {
	return a.Permission == acl.Deny && !a.IsForGroup() && a.Principal != acl.Everybody
}

// deniedSuperusers warns of the superusers that ACLs deny something. superusers is the value of that setting, and
// unread the error of its request.
func deniedSuperusers(acls []acl.ACL, superusers string, unread error) (warnings []string) {
	if unread != nil {
		return []string{"no ACL denies a superuser anything, and the superusers could not be read: " +
			kafkaerr.Text(unread)}
	}
	for principal := range strings.SplitSeq(superusers, ";") {
		if slices.ContainsFunc(acls, func(a acl.ACL) bool { return deniesUser(a) && a.Principal == principal }) {
			warnings = append(warnings, principal+" is a superuser, so no ACL denies it anything; "+
				"'chronik user alter NAME --superuser=false' demotes it")
		}
	}
	return warnings
}
