package admin

import (
	"cmp"
	"crypto/rand"
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/client/operate"
	"chronik/internal/security/acl"
	"chronik/internal/security/sasl"
)

// This file has the routes that create users, and create and remove ACLs.

// createUser generates the password, so that no request contains one.
func createUser(c *operate.Cluster, r *http.Request) (any, error) {
	super, err1 := boolParam(r, "superuser")
	dry, err2 := boolParam(r, "dry_run")
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	name := r.URL.Query().Get("user")
	if err := c.CheckNewUser(r.Context(), name); err != nil {
		return nil, err
	}
	answer := api.CreatedUser{User: name, Superuser: super, DryRun: dry}
	if dry {
		return answer, nil
	}
	answer.Password = rand.Text()
	return answer, c.CreateUser(r.Context(), name, answer.Password, sasl.GeneratedIterations, super)
}

func createACLs(c *operate.Cluster, r *http.Request) (any, error) {
	acls, dry, err := aclsOf(r)
	if err == nil && !dry {
		err = c.CreateACLs(r.Context(), acls)
	}
	return api.ChangedACLs{ACLs: operate.ACLRows(acls), DryRun: dry}, err
}

// removeACLs selects the same ACLs as 'chronik acl remove': without deny=true, also those that deny.
func removeACLs(c *operate.Cluster, r *http.Request) (any, error) {
	acls, dry, err := aclsOf(r)
	if err != nil {
		return nil, err
	}
	var filters []acl.Filter
	for _, a := range acls {
		f := acl.Filter{
			Resource: a.Resource, Name: &a.Name, Pattern: a.Pattern, Principal: &a.Principal, Host: &a.Host,
			Operation: a.Operation, Permission: a.Permission,
		}
		if a.Permission == acl.Allow {
			f.Permission = acl.AnyPermission
		}
		filters = append(filters, f)
	}
	if dry {
		acls, err = c.ACLs(r.Context(), filters...)
	} else {
		acls, err = c.DeleteACLs(r.Context(), filters)
	}
	if err == nil && len(acls) == 0 {
		err = api.Errorf(api.ErrNotFound, "no ACL matches")
	}
	return api.ChangedACLs{ACLs: operate.ACLRows(acls), DryRun: dry}, err
}

// aclsOf reads the parameters of POST /v1/acls and /v1/acls/remove.
func aclsOf(r *http.Request) (acls []acl.ACL, dry bool, err error) {
	v := r.URL.Query()
	dry, err1 := boolParam(r, "dry_run")
	deny, err2 := boolParam(r, "deny")
	prefix, err3 := boolParam(r, "prefix")
	if err := errors.Join(err1, err2, err3); err != nil {
		return nil, false, err
	}
	user := acl.UserName(v.Get("user"))
	if user == "" || len(v["right"]) == 0 {
		return nil, false, wrong("user and right are needed")
	}
	base := acl.ACL{
		Principal: acl.User(user), Host: cmp.Or(v.Get("host"), acl.Wildcard), Pattern: acl.Literal,
		Permission: acl.Allow,
	}
	if _, err := netip.ParseAddr(base.Host); err != nil && base.Host != acl.Wildcard {
		return nil, false, wrong("host=%q: want an IP address", base.Host)
	}
	if deny {
		base.Permission = acl.Deny
	}
	if prefix {
		base.Pattern = acl.Prefixed
	}
	for _, text := range v["right"] {
		one, err := withRight(base, text)
		if err != nil {
			return nil, false, err
		}
		acls = append(acls, one)
	}
	return acls, dry, nil
}

var aclResources = []acl.Resource{acl.Topic, acl.Group, acl.TransactionalID, acl.Cluster}

// withRight returns the ACL with the operation and the resource of a text such as Read:Topic:orders.
func withRight(a acl.ACL, text string) (acl.ACL, error) {
	operation, rest, _ := strings.Cut(text, ":")
	resource, name, _ := strings.Cut(rest, ":")
	at := slices.IndexFunc(aclResources, func(r acl.Resource) bool { return strings.EqualFold(r.String(), resource) })
	if at < 0 {
		return a, wrong("right=%q: want OPERATION:RESOURCE:NAME with the resource Topic, Group, TransactionalId or "+
			"Cluster", text)
	}
	op, err := acl.OperationNamed(operation)
	if err != nil {
		return a, wrong("%v", err)
	}
	a.Operation, a.Resource, a.Name = op, aclResources[at], name
	switch {
	case op != acl.All && !slices.Contains(acl.Operations(a.Resource), op):
		return a, wrong("the operation %v does not exist for the resource %v", op, a.Resource)
	case a.Resource == acl.Cluster:
		a.Name, a.Pattern = acl.ClusterName, acl.Literal
	case name == "":
		return a, wrong("right=%q: the name of the resource is empty", text)
	case name == acl.Wildcard && a.Pattern == acl.Prefixed:
		return a, wrong("the name * matches every name, and cannot be a prefix")
	}
	return a, nil
}
