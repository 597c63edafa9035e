package cluster

import (
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/upgrade"
)

const (
	holdLong = "Keep the cluster at the formats of its present release, so that you can undo the next upgrade. Run " +
		"it before you upgrade the first node.\n\n" +
		"Until `chronik cluster upgrade finalize`, features that need a new format are refused. All nodes must respond." +
		"\n\nAfter an upgrade without a hold, `--release` is the first step of a downgrade."
	finalizeLong = "End the hold of an upgrade. The nodes may then write new formats, so a downgrade has " +
		"conditions. All nodes must respond, and be upgraded. To end a hold without an upgrade, or after one to a " +
		"patch release, add `--without-upgrade`.\n\n" + ui.ConsentLong
)

// upgradeCommand has the flags of a command below 'chronik cluster upgrade'.
type upgradeCommand struct {
	bootstrap connect.Bootstrap
	listing   ui.Listing
	consent   ui.Consent
	release   string
	dryRun    bool

	withoutUpgrade bool
}

func newUpgrade() *cobra.Command {
	var u upgradeCommand
	hold := &cobra.Command{
		Use: "hold", Short: "keep the present formats, so that the next upgrade can be undone", Long: holdLong,
		RunE: u.hold,
	}
	status := &cobra.Command{
		Use: "status", Short: "show the release of each node, and whether the nodes can go back", RunE: u.status,
	}
	finalize := &cobra.Command{
		Use: "finalize", Short: "end the hold, and allow the new formats", Long: finalizeLong, RunE: u.finalize,
	}
	c := &cobra.Command{Use: "upgrade", Short: "make a rolling upgrade that can be rolled back", Args: cobra.NoArgs}
	for _, one := range []*cobra.Command{hold, status, finalize} {
		one.Args = cobra.NoArgs
		u.bootstrap.Register(one)
		u.listing.Register(one)
		c.AddCommand(one)
	}
	hold.Flags().StringVar(&u.release, "release", "", "lower the cluster version to that of this `release`, such as 0.10")
	hold.Flags().BoolVar(&u.dryRun, "dry-run", false, "only print at which release the cluster would be held")
	finalize.Flags().BoolVar(&u.dryRun, "dry-run", false, "only check that the upgrade can be finalized")
	finalize.Flags().BoolVar(&u.withoutUpgrade, "without-upgrade", false,
		"end the hold although no node runs a release with newer formats yet")
	u.consent.Register(finalize)
	return c
}

func (u *upgradeCommand) ask(c *cobra.Command, req adminapi.Request[api.Upgrade]) (api.Upgrade, error) {
	cl, err := u.bootstrap.Outline(c.Context())
	if err != nil {
		return api.Upgrade{}, err
	}
	return connect.AskAny(c.Context(), cl, req)
}

func (u *upgradeCommand) status(c *cobra.Command, _ []string) error {
	got, err := u.ask(c, adminapi.GetUpgrade{})
	if err != nil {
		return err
	}
	if u.listing.AsJSON() {
		return ui.PrintJSON(c.OutOrStdout(), got)
	}
	var rows [][]string
	for _, n := range got.Nodes {
		version := n.Version
		if n.Error != "" {
			version = "unknown: " + n.Error
		}
		rows = append(rows, []string{fmt.Sprint(n.Node), version})
	}
	if err := ui.Table(c.OutOrStdout(), []string{"NODE", "VERSION"}, rows); err != nil {
		return err
	}
	return u.print(c.OutOrStdout(), got, fmt.Sprintf("\nthe cluster version is %d, which is that of %s\n%s",
		got.ClusterVersion, feature.Version(got.ClusterVersion).Release(), upgradeText(got)))
}

func (u *upgradeCommand) hold(c *cobra.Command, _ []string) error {
	got, err := u.ask(c, adminapi.HoldUpgrade{Release: u.release, DryRun: u.dryRun})
	if err != nil {
		return err
	}
	return u.print(c.OutOrStdout(), got, upgradeText(got))
}

func upgradeText(got api.Upgrade) string {
	switch {
	case got.Hold == nil:
		return "the upgrade is not held\n" + got.Text
	case got.DryRun && got.Changed:
		return "would hold the upgrade at the formats of " + got.Hold.Release
	}
	return fmt.Sprintf("the upgrade is held at the formats of %s, since %s\n%s", got.Hold.Release,
		got.Hold.Since.Format(time.RFC3339), got.Text)
}

func (u *upgradeCommand) finalize(c *cobra.Command, _ []string) error {
	// Nodes before 0.11 neither make this check nor know its parameter.
	before, err := u.ask(c, adminapi.GetUpgrade{})
	if err != nil {
		return err
	}
	if err := upgrade.CheckUpgraded(before); err != nil && !u.withoutUpgrade {
		return err
	}
	finalize := func(dryRun bool) (api.Upgrade, error) {
		req := adminapi.FinalizeUpgrade{DryRun: dryRun, WithoutUpgrade: u.withoutUpgrade && !predatesCheck(before)}
		return u.ask(c, req)
	}

	got, err := finalize(true)
	switch {
	case err != nil:
		return err
	case !got.Changed:
		got.DryRun = u.dryRun
		return u.print(c.OutOrStdout(), got, "nothing to finalize: there is no hold")
	case u.dryRun:
		return u.print(c.OutOrStdout(), got, "would finalize the upgrade, after which a downgrade has conditions")
	}
	if err := u.consent.Get(c, "finalize the upgrade, after which a downgrade has conditions"); err != nil {
		return err
	}
	got, err = finalize(false)
	if err != nil {
		return err
	}
	ui.Warn(c.ErrOrStderr(), "from now on, a downgrade has the conditions in docs/reference/downgrades.md")
	return u.print(c.OutOrStdout(), got, "finalized the upgrade: all features are available")
}

// predatesCheck reports whether a node is too old for upgrade.CheckUpgraded.
func predatesCheck(got api.Upgrade) bool {
	return slices.ContainsFunc(got.Nodes, func(n api.NodeRelease) bool { return n.Generation < int(feature.V011) })
}

func (u *upgradeCommand) print(w io.Writer, got api.Upgrade, text string) error {
	if u.listing.AsJSON() {
		return ui.PrintJSON(w, got)
	}
	_, err := fmt.Fprintln(w, text)
	return err
}
