package admin

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"io"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/security/acl"
	"chronik/internal/security/sasl"
)

// Security knows how the node is protected, and who is connected.
type Security interface {
	// Security returns how the node is protected.
	Security() api.Security
	// Sessions lists the sessions of the web console on all nodes.
	Sessions(ctx context.Context) api.Sessions
	// Denied returns the last requests to this node that the ACLs refuse.
	Denied() []api.Refusal
	// ClusterDenied is Denied for all nodes.
	ClusterDenied(ctx context.Context) api.Refusals
	// Disconnect ends the connections and sessions of a user on all nodes.
	Disconnect(ctx context.Context, user string) api.Disconnected
	// ExplainToken judges an access token, or an ID token of the console. An error means that there is no verdict.
	ExplainToken(ctx context.Context, token string, console bool) (api.TokenVerdict, error)
}

// SecurityRoutes returns the routes about security that Kafka's protocol lacks.
func SecurityRoutes(security Security) []Route {
	return []Route{
		handle(using(security), getSecurity),
		handle(using(security), listSessions),
		handle(using(security), explainToken),
		handle(using(security), disconnectUser),
		handle(using(security), listDenied),
		handle(using(security), listClusterDenied),
	}
}

func userRoutes(with backend[kafka]) []Route {
	return []Route{
		handle(with, listUsers),
		handle(with, createUser),
		handle(with, setPassword),
		handle(with, deleteUser),
		handle(with, listACLs),
		handle(with, createACLs),
		handle(with, removeACLs),
		handle(with, listQuotas),
		handle(with, setQuota),
	}
}

func getSecurity(_ context.Context, s Security, _ adminapi.GetSecurity) (api.Security, error) {
	return s.Security(), nil
}

func listDenied(_ context.Context, s Security, _ adminapi.ListDenied) ([]api.Refusal, error) {
	return s.Denied(), nil
}

func listClusterDenied(ctx context.Context, s Security, _ adminapi.ListClusterDenied) (api.Refusals, error) {
	return s.ClusterDenied(ctx), nil
}

// maxToken is the size of the largest frame that a Kafka client can send before its login.
const maxToken = 64 << 10

func explainToken(ctx context.Context, s Security, r adminapi.ExplainToken) (api.TokenVerdict, error) {
	var given adminapi.GivenToken
	if json.NewDecoder(io.LimitReader(r.Body, maxToken)).Decode(&given) != nil || given.Token == "" {
		return api.TokenVerdict{}, invalidf(`the body must be {"token": "…"}, with at most %d bytes`, maxToken)
	}
	return s.ExplainToken(ctx, given.Token, r.Console)
}

func listUsers(ctx context.Context, c kafka, _ adminapi.ListUsers) (adminapi.UserList, error) {
	list, err := c.Users(ctx)
	gaps, err := partial(list, err)
	return adminapi.UserList{Users: list, Partial: gaps}, err
}

// createUser generates the password, so that no request contains one.
func createUser(ctx context.Context, c kafka, r adminapi.CreateUser) (api.CreatedUser, error) {
	warnings, err := c.CheckNewUser(ctx, r.User, r.Superuser)
	answer := api.CreatedUser{User: r.User, Superuser: r.Superuser, Warnings: warnings, DryRun: r.DryRun}
	if err != nil || r.DryRun {
		return answer, err
	}
	answer.Password = rand.Text()
	return answer, c.CreateUser(ctx, r.User, answer.Password, sasl.GeneratedIterations, r.Superuser)
}

func setPassword(ctx context.Context, c kafka, r adminapi.SetPassword) (api.NewPassword, error) {
	answer := api.NewPassword{User: r.User, DryRun: r.DryRun}
	if _, err := c.CheckNewPassword(ctx, r.User, r.KeepOldSeconds > 0); err != nil || r.DryRun {
		return answer, err
	}
	answer.Password = rand.Text()
	if r.KeepOldSeconds > 0 {
		return answer, c.RotatePassword(ctx, r.User, answer.Password, seconds(r.KeepOldSeconds))
	}
	return answer, c.SetPassword(ctx, r.User, answer.Password, sasl.GeneratedIterations)
}

func deleteUser(ctx context.Context, c kafka, r adminapi.DeleteUser) (api.DeletedUser, error) {
	caller := cmp.Or(userOf(ctx), &acl.Client{})
	acls, note, err := c.DeleteUser(ctx, r.User, acl.UserName(caller.Principal().Name), r.DryRun)
	return api.DeletedUser{User: r.User, ACLs: operate.ACLRows(acls), Warning: note, DryRun: r.DryRun}, err
}

func disconnectUser(ctx context.Context, s Security, r adminapi.DisconnectUser) (api.Disconnected, error) {
	return s.Disconnect(ctx, r.User), nil
}

func listSessions(ctx context.Context, s Security, _ adminapi.ListSessions) (api.Sessions, error) {
	return s.Sessions(ctx), nil
}

func listACLs(ctx context.Context, c kafka, _ adminapi.ListACLs) (adminapi.ACLList, error) {
	list, err := c.ACLs(ctx)
	return adminapi.ACLList{ACLs: operate.ACLRows(list)}, err
}

func listQuotas(ctx context.Context, c kafka, _ adminapi.ListQuotas) (adminapi.QuotaList, error) {
	list, err := c.Quotas(ctx)
	gaps, err := partial(list, err)
	return adminapi.QuotaList{Quotas: list, Partial: gaps}, err
}

func createACLs(ctx context.Context, c kafka, r adminapi.CreateACLs) (api.ChangedACLs, error) {
	acls, err := aclsOf(r.ACLs, r.Deny, r.Literal)
	if err != nil {
		return api.ChangedACLs{}, err
	}
	added, err := c.AddACLs(ctx, acls, r.DryRun)
	return api.ChangedACLs{
		ACLs: operate.ACLRows(acls), Existing: operate.ACLRows(added.Existing),
		Warnings: slices.Concat(added.Warnings, added.Notes), DryRun: r.DryRun,
	}, err
}

// removeACLs selects the same ACLs as 'chronik acl delete': without deny=true, also those that deny.
func removeACLs(ctx context.Context, c kafka, r adminapi.RemoveACLs) (api.ChangedACLs, error) {
	acls, err := aclsOf(r.ACLs, r.Deny, true) // a star that was meant as a wildcard matches no ACL
	if err != nil {
		return api.ChangedACLs{}, err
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
	if r.DryRun {
		acls, err = c.ACLs(ctx, filters...)
	} else {
		acls, err = c.DeleteACLs(ctx, filters)
	}
	if err == nil && len(acls) == 0 {
		err = api.Errorf(api.ErrNotFound, "no ACL matches")
	}
	return api.ChangedACLs{ACLs: operate.ACLRows(acls), DryRun: r.DryRun}, err
}

func aclsOf(r adminapi.ACLs, deny, literalStar bool) ([]acl.ACL, error) {
	user := acl.UserName(r.User)
	switch {
	case user+r.Principal == "" || len(r.Permissions) == 0:
		return nil, invalidf("user and right are needed")
	case user != "" && r.Principal != "":
		return nil, invalidf("user and principal exclude each other")
	}

	access := operate.Access{
		Principals: []string{cmp.Or(r.Principal, acl.User(user))}, Host: r.Host, Prefix: r.Prefix, Deny: deny,
		LiteralStar: literalStar,
	}
	for _, text := range r.Permissions {
		p, err := permissionOf(text)
		if err != nil {
			return nil, err
		}
		access.Permissions = append(access.Permissions, p)
	}
	return access.ACLs()
}

var aclResources = []acl.Resource{acl.Topic, acl.Group, acl.TransactionalID, acl.Cluster}

// permissionOf reads a text such as Read:Topic:orders.
func permissionOf(text string) (none operate.Permission, _ error) {
	operation, rest, _ := strings.Cut(text, ":")
	resource, name, _ := strings.Cut(rest, ":")
	at := slices.IndexFunc(aclResources, func(r acl.Resource) bool { return strings.EqualFold(r.String(), resource) })
	if at < 0 {
		return none, invalidf("right=%q: want OPERATION:RESOURCE:NAME with the resource Topic, Group, TransactionalId "+
			"or Cluster", text)
	}
	op, err := acl.OperationNamed(operation)
	if err != nil {
		return none, invalidf("%v", err)
	}

	if aclResources[at] == acl.Cluster {
		name = acl.ClusterName
	}
	return operate.Permission{Operation: op, Resource: aclResources[at], Name: name}, nil
}
