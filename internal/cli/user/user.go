// Package user has the commands for users and their passwords.
package user

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/security/acl"
)

// Command returns 'chronik user' with the commands below it.
func Command() *cobra.Command {
	var b connect.Bootstrap
	c := &cobra.Command{Use: "user", Short: "manage users and their credentials for SASL authentication"}
	b.RegisterLocal(c)
	c.AddCommand(newCreate(&b), newList(&b), newPassword(&b), newAlter(&b), newDelete(&b),
		newSessions(&b), newDisconnect(&b), newImport(&b))
	return c
}

const userCreateLong = "Create a user with a password.\n\n" +
	"The command generates the password and prints it once: the cluster stores only what checks it. " +
	"`--out FILE` writes the settings of a client instead, with the addresses of the cluster and its CA. " +
	"`--print` selects their format, and without `--out` prints them. " +
	"The first user is created on a node: `chronik user create admin --superuser --local DIR --out admin.properties`."

func newCreate(b *connect.Bootstrap) *cobra.Command {
	var p password
	var out loginOutput
	super := false
	c := &cobra.Command{
		Use: "create NAME", Short: "create a user", Long: userCreateLong, Args: cobra.ExactArgs(1),
		PreRunE: func(c *cobra.Command, _ []string) error { return out.check(c) },
		RunE: func(c *cobra.Command, args []string) error {
			name := args[0]
			if err := checkUserName(name); err != nil {
				return err
			}
			if err := p.read(c); err != nil {
				return err
			}
			return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				warnings, err := cl.CheckNewUser(ctx, name, super)
				if err != nil {
					return err
				}
				ui.Warn(c.ErrOrStderr(), warnings...)

				login, err := out.login(ctx, b, cl, name, &p)
				if err != nil {
					return err
				}
				return out.deliver(c, "created user "+name, login, func() error {
					return cl.CreateUser(ctx, name, p.text, p.iterations, super)
				})
			})
		},
	}
	c.Flags().BoolVar(&super, "superuser", false, "allow the user everything: no ACL is checked")
	p.register(c)
	out.register(c)
	return c
}

const userPasswordLong = "Set a new password. Open connections stay open.\n\n" +
	"The old password ends at once. With `--keep-old 1h`, both are valid for that time, so that you can deploy the " +
	"application again without a failed connection. To end an old password early, set the present one again " +
	"with `--password-file`."

func newPassword(b *connect.Bootstrap) *cobra.Command {
	var p password
	var out loginOutput
	var keepOld time.Duration
	c := &cobra.Command{
		Use: "password NAME", Short: "set a new password; open connections stay open", Long: userPasswordLong,
		Args: cobra.ExactArgs(1),
		PreRunE: func(c *cobra.Command, _ []string) error {
			if keepOld != 0 && (keepOld < time.Second || keepOld > acl.MaxKeepOld) {
				return fmt.Errorf("--keep-old: want 1s to %dd", acl.MaxKeepOld/(24*time.Hour))
			}
			return out.check(c)
		},
		RunE: func(c *cobra.Command, args []string) error {
			if err := p.read(c); err != nil {
				return err
			}
			return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				u, err := cl.CheckNewPassword(ctx, args[0], keepOld > 0)
				if err != nil {
					return err
				}
				login, err := out.login(ctx, b, cl, u.User, &p)
				if err != nil {
					return err
				}
				text := "changed the password of " + u.User
				if keepOld == 0 {
					return out.deliver(c, text, login, func() error { return cl.SetPassword(ctx, u.User, p.text, p.iterations) })
				}

				if !slices.Contains(u.Mechanisms, login.Mechanism) {
					login.Mechanism = u.Mechanisms[0]
				}
				text += "; the old one is valid until " + time.Now().Add(keepOld).UTC().Format(time.RFC3339)
				return out.deliver(c, text, login, func() error { return cl.RotatePassword(ctx, u.User, p.text, keepOld) })
			})
		},
	}
	ui.DurationVar(c.Flags(), &keepOld, "keep-old", 0, "keep the old password valid for this long")
	p.register(c)
	out.register(c)
	return c
}

func newAlter(b *connect.Bootstrap) *cobra.Command {
	var out ui.Result
	super := false
	c := &cobra.Command{
		Use: "alter NAME", Short: "make a user a superuser, or an ordinary user again", Args: cobra.ExactArgs(1),
		PreRunE: func(c *cobra.Command, _ []string) error {
			if !c.Flags().Changed("superuser") {
				return errors.New("nothing to alter: want --superuser or --superuser=false")
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			if err := checkUserName(args[0]); err != nil {
				return err
			}
			return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				notes := cl.UnknownUserNotes(ctx, []string{acl.User(args[0])})
				if err := cl.SetSuperuser(ctx, args[0], super); err != nil {
					return err
				}
				defer ui.Note(c.ErrOrStderr(), notes...)
				return out.Print(c.OutOrStdout(), map[string]any{"user": args[0], "superuser": super}, "%s is %s",
					args[0], ui.Either(super, "a superuser", "an ordinary user"))
			})
		},
	}
	c.Flags().BoolVar(&super, "superuser", false,
		"allow the user everything; also for a user that has only a certificate")
	out.Register(c)
	return c
}

func newList(b *connect.Bootstrap) *cobra.Command {
	return (&connect.ListCommand[adminapi.User]{
		Short:  "list users",
		Ask:    (*operate.Cluster).Users,
		Header: []string{"USER", "SUPERUSER", "PASSWORD FOR", "OLD PASSWORD UNTIL"},
		Row: func(u *adminapi.User) []string {
			return []string{
				u.User, ui.Either(u.Superuser, "yes", "no"), ui.OrDash(strings.Join(u.Mechanisms, ",")),
				ui.Either(u.OldPasswordUntil.IsZero(), "-", u.OldPasswordUntil.Format(time.RFC3339)),
			}
		},
	}).Command(b)
}

func checkUserName(name string) error {
	if err := operate.CheckUserName(name); err != nil {
		return ui.Usagef("%w", err)
	}
	return nil
}
