package acl

import (
	"cmp"
	"context"
	"errors"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
)

const aclModeLong = "Show or set the ACL mode of the whole cluster:\n\n" +
	"- `off`: ACLs are not checked. This is the default while a node admits anonymous clients.\n" +
	"- `audit`: ACLs are checked, and refusals are only recorded. `chronik acl denied` lists them.\n" +
	"- `on`: refusals take effect. This is the default once all nodes require authentication.\n\n" +
	"To set the mode `on`, you must authenticate as a superuser. This proves that one has access afterwards."

func newMode(b *connect.Bootstrap) *cobra.Command {
	var r ui.Result
	c := &cobra.Command{
		Use: "mode [MODE]", Short: "show or set whether ACLs are checked: off, audit or on", Long: aclModeLong,
		Args: cobra.MatchAll(cobra.MaximumNArgs(1), cobra.OnlyValidArgs), ValidArgs: []string{"off", "audit", "on"},
		RunE: func(c *cobra.Command, args []string) error {
			return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				if len(args) == 1 {
					if err := setMode(ctx, b, cl, args[0]); err != nil {
						return err
					}
					return printACLMode(c, &r, args[0]) // another node may not know it yet
				}
				settings, err := cl.Settings(ctx)
				if err != nil {
					return err
				}
				return printACLMode(c, &r, cmp.Or(settings[operate.ACLMode], "off"))
			})
		},
	}
	r.Register(c)
	return c
}

func printACLMode(c *cobra.Command, r *ui.Result, mode string) error {
	return r.Print(c.OutOrStdout(), map[string]any{"mode": mode}, "the ACL mode is %s", mode)
}

func setMode(ctx context.Context, b *connect.Bootstrap, cl *operate.Cluster, mode string) error {
	if mode == "on" && b.Local != "" {
		return hint.With(ui.Usagef("--local does not show that a superuser can authenticate"),
			"'chronik user create NAME --superuser --out FILE' creates one; then authenticate with --client FILE")
	}
	err := cl.AlterSetting(ctx, kadm.SetConfig, operate.ACLMode, mode)
	if refusal, ok := errors.AsType[*kerr.Error](err); !ok || refusal.Retriable { // other credentials would not help
		return err
	}
	return hint.With(err, "authenticate as a superuser with --client FILE, or connect to the local node with "+
		"--local DIR")
}
