package main

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/security/acl"
	"chronik/internal/server/operate"
)

const aclLong = "An access control list (ACL) allows or denies one operation on topics, groups, transactional ids or " +
	"the cluster. Without an ACL that allows it, a request is refused while the ACL mode is `on`. An ACL that denies " +
	"is stronger than all that allow.\n\n" +
	"The commands change the whole cluster. Kafka's tools see the same ACLs."

func newACL() *cobra.Command {
	var b bootstrap
	c := &cobra.Command{
		Use: "acl", Short: "control which users may read, write and administer", Long: aclLong, Args: cobra.NoArgs,
	}
	b.registerLocal(c)
	c.AddCommand(newACLAdd(&b), newACLRemove(&b), newACLList(&b), newACLMode(&b), newACLExplain(&b), newACLDenied(&b))
	return c
}

var aclHeader = []string{"PRINCIPAL", "PERMISSION", "OPERATION", "RESOURCE", "NAME", "PATTERN", "HOST"}

// printACLs prints the ACLs that a command has changed.
func printACLs(c *cobra.Command, r *result, what string, acls []acl.ACL) error {
	var text strings.Builder
	for i := range acls {
		text.WriteString(what + ": " + acls[i].String() + "\n")
	}
	return r.print(c.OutOrStdout(), operate.InWords(acls), "%s", text.String())
}

const aclAddLong = "Create ACLs that allow the named access, or deny it with `--deny`.\n\n" +
	"`--produce` allows to write to a topic, `--consume` to read from it. `--group` and `--transactional-id` add the " +
	"rights that consumers in a group and transactional producers need. Other rights have Kafka's names: " +
	"`--operation` with `--topic`, `--group`, `--transactional-id` or `--cluster`.\n\n" +
	"The name `*` matches every name. With `--prefix`, the names are beginnings of names."

func newACLAdd(b *bootstrap) *cobra.Command {
	var f accessFlags
	var r result
	c := &cobra.Command{
		Use: "add", Short: "allow or deny access", Long: aclAddLong, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			acls, err := f.acls()
			if err != nil {
				return err
			}
			err = b.operate(c, func(ctx context.Context, cl *operate.Cluster) error { return cl.CreateACLs(ctx, acls) })
			if err != nil {
				return err
			}
			return printACLs(c, &r, "added", acls)
		},
	}
	f.register(c)
	r.register(c)
	return c
}

const aclRemoveLong = "Remove the ACLs that match all flags. `chronik acl list` with the same flags shows them " +
	"before.\n\n" +
	"With `--user` alone, all ACLs of the user are removed."

func newACLRemove(b *bootstrap) *cobra.Command {
	var f accessFlags
	var r result
	c := &cobra.Command{
		Use: "remove", Short: "remove ACLs", Long: aclRemoveLong, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			filters, err := f.filters()
			if err != nil {
				return err
			}
			if f.isEmpty() {
				return usagef("the ACLs are not named: give --user, or a resource such as --topic")
			}
			var gone []acl.ACL
			err = b.operate(c, func(ctx context.Context, cl *operate.Cluster) (err error) {
				gone, err = cl.DeleteACLs(ctx, filters)
				return err
			})
			if err == nil && len(gone) == 0 {
				err = errors.New("no ACL matches; 'chronik acl list' shows all")
			}
			return firstErr(err, printACLs(c, &r, "removed", gone))
		},
	}
	f.register(c)
	r.register(c)
	return c
}

func newACLList(b *bootstrap) *cobra.Command {
	var f accessFlags
	var l listing
	c := &cobra.Command{
		Use: "list", Short: "list ACLs", Args: cobra.NoArgs,
		Long: "List the ACLs that match all flags. Without flags, list all.",
		RunE: func(c *cobra.Command, _ []string) error {
			filters, err := f.filters()
			if err != nil {
				return err
			}
			return b.operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				acls, err := cl.ACLs(ctx, filters...)
				if err != nil {
					return err
				}
				list, rows := operate.InWords(acls), [][]string{}
				for _, r := range list {
					rows = append(rows,
						[]string{r.Principal, r.Permission, r.Operation, r.Resource, r.Name, r.Pattern, r.Host})
				}
				return l.print(c.OutOrStdout(), list, aclHeader, rows)
			})
		},
	}
	f.register(c)
	l.register(c)
	return c
}
