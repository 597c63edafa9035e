package user

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
	"chronik/internal/security/acl"
)

const userDeleteLong = "Delete a user and close its connections on all nodes. " + ui.ConsentLong + "\n\n" +
	"The ACLs that allow something to the user are deleted, too, also for a certificate or a token with its name. " +
	"Those that deny stay."

func newDelete(b *connect.Bootstrap) *cobra.Command {
	var out ui.Result
	var q ui.Consent
	c := &cobra.Command{
		Use: "delete NAME", Short: "delete a user with its ACLs, and close its connections", Long: userDeleteLong,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := askDeletion(c, b, &q, args[0]); err != nil {
				return err
			}
			return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				acls, note, err := cl.DeleteUser(ctx, args[0], callerOf(ctx, b), false)
				if note != "" {
					fmt.Fprintln(c.ErrOrStderr(), "chronik: "+note)
				}
				if err != nil {
					return err
				}

				text := "deleted user " + args[0]
				for _, a := range acls {
					text += "\ndeleted ACL: " + a.String()
				}
				result := map[string]any{"user": args[0], "deleted_acls": operate.ACLRows(acls)}
				return out.Print(c.OutOrStdout(), result, "%s", text)
			})
		},
	}
	out.Register(c)
	q.Register(c)
	return c
}

// callerOf returns the user whose password authenticates the command, or "".
func callerOf(ctx context.Context, b *connect.Bootstrap) string {
	if f := connect.ClientFileOf(ctx); f != nil && b.Local == "" {
		return f.User
	}
	return ""
}

// askDeletion shows the ACLs that the user loses to a person at a terminal, and asks.
func askDeletion(c *cobra.Command, b *connect.Bootstrap, q *ui.Consent, name string) error {
	if !q.Needed(c) {
		return nil
	}

	preview := func(ctx context.Context, cl *operate.Cluster) ([]acl.ACL, error) {
		acls, _, err := cl.DeleteUser(ctx, name, callerOf(ctx, b), true)
		return acls, err
	}
	_, err := ui.Confirm(c, q,
		func() ([]acl.ACL, error) { return connect.Operated(c, b, preview) },
		func(acls []acl.ACL) (string, error) {
			for _, a := range acls {
				ui.Printf(c.ErrOrStderr(), "would delete ACL: %s\n", a.String())
			}
			return "delete the user " + name + " with its password and ACLs", nil
		})
	return err
}
