// Package acl has the commands for access control lists.
package acl

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
	"chronik/internal/security/acl"
)

const long = "An access control list (ACL) allows or denies one operation on topics, groups, transactional ids or " +
	"the cluster. Without an ACL that allows it, a request is refused while the ACL mode is `on`. An ACL that denies " +
	"takes precedence over all that allow.\n\n" +
	"The commands change the whole cluster. Kafka's tools see the same ACLs."

// Command returns 'chronik acl' with the commands below it.
func Command() *cobra.Command {
	var b connect.Bootstrap
	c := &cobra.Command{
		Use: "acl", Short: "manage authorization: which users may read, write and administer", Long: long,
		Args: cobra.NoArgs,
	}
	b.RegisterLocal(c)
	c.AddCommand(newAdd(&b), newRemove(&b), newList(&b), newMode(&b), newExplain(&b), newDenied(&b))
	return c
}

var aclHeader = []string{"PRINCIPAL", "PERMISSION", "OPERATION", "RESOURCE", "NAME", "PATTERN", "HOST"}

// printACLs prints the ACLs that a command has changed.
func printACLs(c *cobra.Command, r *ui.Result, what string, acls []acl.ACL, existing ...acl.ACL) error {
	var text strings.Builder
	for i := range acls {
		ui.Printf(&text, "%s: %s\n", ui.Either(slices.Contains(existing, acls[i]), "exists", what), acls[i].String())
	}
	return r.Print(c.OutOrStdout(), operate.ACLRows(acls), "%s", text.String())
}

const aclAddLong = "Create ACLs that allow the named access, or deny it with `--deny`.\n\n" +
	"`--produce` allows writes to a topic, and `--consume` reads from it. `--group` and `--transactional-id` add the " +
	"permissions that consumers in a group and transactional producers need. Other permissions have Kafka's names: " +
	"`--operation` with `--topic`, `--group`, `--transactional-id` or `--cluster`.\n\n" +
	"The name `*` matches every name. With `--prefix`, the names are prefixes.\n\n" +
	"`--principal Group:NAME` names all users whose OAuth token has this group in the claim of `oauth.groups`."

func newAdd(b *connect.Bootstrap) *cobra.Command {
	var f accessFlags
	var r ui.Result
	c := &cobra.Command{
		Use: "create", Short: "create ACLs that allow or deny access", Long: aclAddLong, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			acls, err := f.acls()
			if err != nil {
				return err
			}
			return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				added, err := cl.AddACLs(ctx, acls, false)
				if err != nil {
					return err
				}
				ui.Warn(c.ErrOrStderr(), added.Warnings...)
				defer ui.Note(c.ErrOrStderr(), added.Notes...)
				return printACLs(c, &r, "added", acls, added.Existing...)
			})
		},
	}
	f.register(c)
	r.Register(c)
	return c
}

const aclRemoveLong = "Delete the ACLs that match all flags. `chronik acl list` with the same flags shows them " +
	"before.\n\n" +
	"With `--user` alone, all ACLs of the user are deleted."

func newRemove(b *connect.Bootstrap) *cobra.Command {
	var f accessFlags
	var r ui.Result
	c := &cobra.Command{
		Use: "delete", Short: "delete ACLs", Long: aclRemoveLong, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			filters, err := f.filters()
			if err != nil {
				return err
			}
			if f.isEmpty() {
				return ui.Usagef("the ACLs are not named: give --user, or a resource such as --topic")
			}
			var gone []acl.ACL
			err = b.Operate(c, func(ctx context.Context, cl *operate.Cluster) (err error) {
				gone, err = cl.DeleteACLs(ctx, filters)
				if err == nil {
					ui.Note(c.ErrOrStderr(), f.unknownUsers(ctx, cl, gone...)...)
				}
				return err
			})
			if err == nil && len(gone) == 0 {
				err = errors.New("no ACL matches; 'chronik acl list' shows all")
			}
			return cmp.Or(err, printACLs(c, &r, "removed", gone))
		},
	}
	f.register(c)
	r.Register(c)
	return c
}

func newList(b *connect.Bootstrap) *cobra.Command {
	var f accessFlags
	var l ui.Listing
	c := &cobra.Command{
		Use: "list", Short: "list ACLs", Args: cobra.NoArgs,
		Long: "List the ACLs that match all flags. Without flags, list all.",
		RunE: func(c *cobra.Command, _ []string) error {
			filters, err := f.filters()
			if err != nil {
				return err
			}
			return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				acls, err := cl.ACLs(ctx, filters...)
				if err != nil {
					return err
				}
				defer ui.Note(c.ErrOrStderr(), f.unknownUsers(ctx, cl, acls...)...)
				list, rows := operate.ACLRows(acls), [][]string{}
				for _, r := range list {
					rows = append(rows,
						[]string{r.Principal, r.Permission, r.Operation, r.Resource, r.Name, r.Pattern, r.Host})
				}
				return l.Print(c.OutOrStdout(), list, aclHeader, rows)
			})
		},
	}
	f.register(c)
	l.Register(c)
	return c
}

// unknownUsers returns the notes on names in the flags that may be misspelled. It leaves out those with a matching ACL.
func (f *accessFlags) unknownUsers(ctx context.Context, cl *operate.Cluster, matching ...acl.ACL) []string {
	return cl.UnknownUserNotes(ctx, slices.DeleteFunc(f.principals(), func(p string) bool {
		return slices.ContainsFunc(matching, func(a acl.ACL) bool { return a.Principal == p })
	}))
}
