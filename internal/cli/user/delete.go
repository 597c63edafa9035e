package user

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
)

const userDeleteLong = "Delete a user and close its connections on all nodes. " + ui.ConsentLong + "\n\n" +
	"The ACLs of the user stay: `chronik acl delete --user NAME` removes them."

func newDelete(b *connect.Bootstrap) *cobra.Command {
	var out ui.Result
	var q ui.Consent
	c := &cobra.Command{
		Use: "delete NAME", Short: "delete a user and close its connections", Long: userDeleteLong,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := q.Get(c, "delete the user "+args[0]+" with its password"); err != nil {
				return err
			}
			return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				u, err := cl.User(ctx, args[0])
				if err != nil {
					return err
				}
				if u.Superuser {
					if err := cl.SetSuperuser(ctx, u.User, false); err != nil {
						return err
					}
				}
				if len(u.Mechanisms) > 0 {
					note, err := cl.DeletePasswords(ctx, u.User)
					if err != nil {
						return err
					}
					if note != "" {
						fmt.Fprintln(c.ErrOrStderr(), "chronik: "+note)
					}
				}
				return out.Print(c.OutOrStdout(), map[string]string{"user": u.User}, "deleted user %s", u.User)
			})
		},
	}
	out.Register(c)
	q.Register(c)
	return c
}
