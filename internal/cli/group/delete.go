package group

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
)

const deleteLong = "Delete empty groups and their offsets, by their names or with --match. A share group with pending " +
	"dead-letter records is refused. " + ui.ConsentLong

// deletion has the flags of 'chronik group delete'.
type deletion struct {
	out        ui.Result
	consent    ui.Consent
	match      string
	dry, force bool
}

func newDelete(b *connect.Bootstrap) *cobra.Command {
	var f deletion
	c := &cobra.Command{
		Use: "delete GROUP...", Short: "delete empty groups and their offsets", Long: deleteLong,
		Args: func(c *cobra.Command, args []string) error {
			if f.match == "" {
				return cobra.MinimumNArgs(1)(c, args)
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			if f.match != "" && len(args) > 0 {
				return ui.Usagef("give either names or --match, and put the pattern in quotes")
			}
			if f.match != "" {
				return f.deleteMatching(c, b)
			}
			return f.deleteNamed(c, b, args)
		},
	}
	f.out.Register(c)
	f.consent.Register(c)
	connect.RegisterForce(c, &f.force)
	c.Flags().BoolVar(&f.dry, "dry-run", false, "make all checks, and delete nothing")
	c.Flags().StringVar(&f.match, "match", "", "all empty groups whose names match this pattern with * and ?; "+
		"--dry-run then only lists them")
	return c
}

func (f *deletion) deleteNamed(c *cobra.Command, b *connect.Bootstrap, names []string) error {
	err := b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
		for _, name := range names {
			if KindOf(ctx, cl, name) == adminapi.KindStreams {
				ui.Warn(c.ErrOrStderr(), "group "+name+": "+streamsStateStays)
			}
		}
		return nil
	})
	if err == nil && !f.dry && f.consent.Needed(c) {
		err = f.askFirst(c, b, names)
	}
	if err != nil {
		return err
	}

	done, err := connect.Operated(c, b, func(ctx context.Context, cl *operate.Cluster) ([]operate.Deleted, error) {
		cl.Force = f.force
		if !f.dry {
			return cl.DeleteGroups(ctx, names...)
		}
		var would []operate.Deleted
		for _, name := range names {
			_, err := cl.DeleteGroup(ctx, name, true)
			would = append(would, operate.Deleted{Name: name, Err: err})
		}
		return would, nil
	})
	if err != nil {
		return err
	}
	return connect.PrintDeleted(c.OutOrStdout(), &f.out, "group", done, f.dry)
}

// askFirst shows the offsets that the groups lose, and asks.
func (f *deletion) askFirst(c *cobra.Command, b *connect.Bootstrap, names []string) error {
	preview := func(ctx context.Context, cl *operate.Cluster) (all []adminapi.DeletedGroup, _ error) {
		cl.Force = f.force
		for _, name := range names {
			one, err := cl.DeleteGroup(ctx, name, true)
			if err != nil {
				return nil, err
			}
			all = append(all, *one)
		}
		return all, nil
	}
	show := func(all []adminapi.DeletedGroup) (string, error) {
		var rows [][]string
		for _, g := range all {
			rows = append(rows, []string{g.Group, fmt.Sprint(len(g.Offsets)), ui.OrDash(ui.SomeOf(g.Topics))})
		}
		question := "delete " + strings.Join(names, ", ") + " with all offsets"
		return question, ui.Table(c.ErrOrStderr(), []string{"GROUP", "OFFSETS", "TOPICS"}, rows)
	}

	_, err := ui.Confirm(c, &f.consent,
		func() ([]adminapi.DeletedGroup, error) { return connect.Operated(c, b, preview) }, show)
	return err
}
