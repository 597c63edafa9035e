package acl

import (
	"errors"

	"github.com/spf13/cobra"

	"chronik/internal/base/hint"
	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
	"chronik/internal/security/acl"
)

// accessFlags name kinds of access for users.
type accessFlags struct {
	users, typed, ops          []string // typed has the values of --principal
	produce, consume           []string
	topics, groups, txns       []string
	cluster, prefix, star, not bool
	host                       string
}

func (f *accessFlags) register(c *cobra.Command) {
	fs := c.Flags()
	fs.StringArrayVar(&f.users, "user", nil,
		"a user, repeatable; '*' is every user, ANONYMOUS every unauthenticated client")
	fs.StringArrayVar(&f.typed, "principal", nil,
		"Group:NAME for the users whose OAuth token names this group, or User:NAME; repeatable")
	fs.StringArrayVar(&f.produce, "produce", nil, "write to this topic, repeatable")
	fs.StringArrayVar(&f.consume, "consume", nil, "read from this topic, repeatable")
	fs.StringArrayVar(&f.ops, "operation", nil, "one of Kafka's operations on the named resources, repeatable")
	fs.StringArrayVar(&f.topics, "topic", nil, "a topic, for --operation")
	fs.StringArrayVar(&f.groups, "group", nil, "a consumer group, for --consume or --operation")
	fs.StringArrayVar(&f.txns, "transactional-id", nil, "a transactional id, for --produce or --operation")
	fs.BoolVar(&f.cluster, "cluster", false, "the cluster, for --operation")
	fs.BoolVar(&f.prefix, "prefix", false, "the names are prefixes")
	fs.BoolVar(&f.star, "literal", false, "allow '*' as an ordinary character inside a name")
	fs.BoolVar(&f.not, "deny", false, "deny the access")
	fs.StringVar(&f.host, "host", "", "only for clients at this IP address")
}

// named returns the resources of --topic, --group, --transactional-id and --cluster.
func (f *accessFlags) named() []operate.Permission {
	var all []operate.Permission
	for _, r := range []struct {
		typ   acl.Resource
		names []string
	}{{acl.Topic, f.topics}, {acl.Group, f.groups}, {acl.TransactionalID, f.txns}} {
		for _, name := range r.names {
			all = append(all, operate.Permission{Operation: acl.AnyOperation, Resource: r.typ, Name: name})
		}
	}
	if f.cluster {
		all = append(all, operate.Permission{Operation: acl.AnyOperation, Resource: acl.Cluster, Name: acl.ClusterName})
	}
	return all
}

// permissions returns the permissions that the flags name. Without an operation, they have AnyOperation.
func (f *accessFlags) permissions() ([]operate.Permission, error) {
	short := len(f.produce)+len(f.consume) > 0
	switch {
	case short && (len(f.ops) > 0 || len(f.topics) > 0 || f.cluster):
		return nil, ui.Usagef("--produce and --consume have operations of their own: use a second command for " +
			"--operation, --topic and --cluster")
	case short && len(f.groups) > 0 && len(f.consume) == 0:
		return nil, ui.Usagef("--group needs --consume or --operation")
	case short && len(f.txns) > 0 && len(f.produce) == 0:
		return nil, ui.Usagef("--transactional-id needs --produce or --operation")
	case len(f.ops) > 0 && len(f.named()) == 0:
		return nil, ui.Usagef("--operation needs --topic, --group, --transactional-id or --cluster")
	}
	var all []operate.Permission
	for _, t := range f.produce {
		all = append(all, operate.Permission{Operation: acl.Write, Resource: acl.Topic, Name: t})
	}
	for _, t := range f.consume {
		all = append(all, operate.Permission{Operation: acl.Read, Resource: acl.Topic, Name: t})
	}
	for _, r := range f.named() {
		switch {
		case short && r.Resource == acl.Group:
			r.Operation = acl.Read
		case short:
			r.Operation = acl.Write
		}
		if len(f.ops) == 0 {
			all = append(all, r)
		}
		for _, text := range f.ops {
			op, err := acl.OperationNamed(text)
			if err != nil {
				return nil, ui.Usagef("--operation: %w", err)
			}
			r.Operation = op
			all = append(all, r)
		}
	}
	return all, nil
}

// principals returns the principals of --user and --principal.
func (f *accessFlags) principals() []string {
	var all []string
	for _, u := range f.users {
		all = append(all, acl.User(acl.UserName(u)))
	}
	return append(all, f.typed...)
}

// access returns the checked access that the flags name.
func (f *accessFlags) access() (*operate.Access, error) {
	permissions, err := f.permissions()
	if err != nil {
		return nil, err
	}
	a := &operate.Access{
		Principals: f.principals(), Permissions: permissions, Host: f.host, Prefix: f.prefix, Deny: f.not,
		LiteralStar: f.star,
	}

	err = a.Check()
	if _, hasStar := errors.AsType[*operate.StarError](err); hasStar {
		return nil, hint.With(ui.Usagef("%w", err), "--prefix makes the names prefixes, and --literal keeps a star")
	}
	if err != nil {
		return nil, ui.Usagef("%w", err)
	}
	return a, nil
}

// acls returns the ACLs to create.
func (f *accessFlags) acls() ([]acl.ACL, error) {
	a, err := f.access()
	switch {
	case err != nil:
		return nil, err
	case len(a.Principals) == 0:
		return nil, ui.Usagef("no user is named: give --user, or --principal Group:NAME")
	case len(a.Permissions) == 0:
		return nil, ui.Usagef("no access is named: give --produce, --consume, or --operation with a resource")
	case a.Permissions[0].Operation == acl.AnyOperation:
		return nil, ui.Usagef("no operation is named: give --operation, or use --produce or --consume")
	}
	return a.ACLs()
}

func (f *accessFlags) isEmpty() bool {
	return len(f.users)+len(f.typed)+len(f.produce)+len(f.consume)+len(f.named()) == 0
}

// filters returns filters for the ACLs that match all flags.
func (f *accessFlags) filters() ([]acl.Filter, error) {
	a, err := f.access()
	if err != nil {
		return nil, err
	}
	base := acl.Filter{
		Resource: acl.AnyResource, Pattern: acl.AnyPattern, Operation: acl.AnyOperation, Permission: acl.AnyPermission,
	}
	if f.not {
		base.Permission = acl.Deny
	}
	if f.host != "" {
		base.Host = &f.host
	}
	if f.prefix {
		base.Pattern = acl.Prefixed
	}
	some := []acl.Filter{}
	for _, r := range a.Permissions {
		with := base
		with.Resource, with.Name, with.Operation, with.Pattern = r.Resource, &r.Name, r.Operation, a.Pattern(r.Resource)
		some = append(some, with)
	}
	if len(a.Permissions) == 0 {
		some = append(some, base)
	}
	if len(a.Principals) == 0 {
		return some, nil
	}
	var all []acl.Filter
	for _, p := range a.Principals {
		for _, with := range some {
			with.Principal = &p
			all = append(all, with)
		}
	}
	return all, nil
}
