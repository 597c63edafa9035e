package group

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
)

const groupSettingsText = "Settings that begin with `consumer.` apply to groups of the kind consumer, those with " +
	"`share.` and `errors.` for share groups, and those with `streams.` for Streams groups. Classic groups use none. " +
	"A group can get settings before it exists, and keeps them when it is deleted. The settings of the nodes have " +
	"the defaults and the bounds."

func newSettings(b *connect.Bootstrap) *cobra.Command {
	var l ui.Listing
	c := &cobra.Command{
		Use: "settings GROUP", Short: "show the settings of a group", Args: cobra.ExactArgs(1),
		Long: "Show the settings of a group. `-o wide` explains them.\n\n" + groupSettingsText,
		RunE: func(c *cobra.Command, args []string) error {
			return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				list, err := cl.GroupSettings(ctx, args[0])
				if err != nil {
					return err
				}
				var rows [][]string
				for _, s := range list {
					rows = append(rows, []string{s.Name, s.Value, s.Source, s.Doc})
				}
				header := []string{"SETTING", "VALUE", "SOURCE"}
				return l.PrintWide(c.OutOrStdout(), list, header, []string{"MEANING"}, rows)
			})
		},
	}
	l.Register(c)
	return c
}

const alterLong = "Change the settings of a group.\n\n" + groupSettingsText + "\n\n" +
	"If the change delivers unfinished records of a share group early or out of order, or discards them, the " +
	"command warns and counts them. At a terminal it then asks first."

// groupChange has the flags of 'chronik group alter'.
type groupChange struct {
	set, del []string
	dryRun   bool
	out      ui.Result
	consent  ui.Consent
	// noEffect: the group has the settings already.
	noEffect bool
}

func newAlter(b *connect.Bootstrap) *cobra.Command {
	var f groupChange
	c := &cobra.Command{
		Use: "alter GROUP", Short: "change the settings of a group", Long: alterLong, Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error { return f.run(c, b, args[0]) },
	}
	f.out.Register(c)
	f.consent.Register(c)
	c.Flags().StringArrayVar(&f.set, "config", nil,
		"set this setting, key=value, repeatable; a time may be written as share.record.lock.duration.ms=1m")
	c.Flags().StringArrayVar(&f.del, "delete-config", nil, "reset this setting to its default, repeatable")
	c.Flags().BoolVar(&f.dryRun, "dry-run", false, "print the new values and the warnings, and change nothing")
	return c
}

func (f *groupChange) run(c *cobra.Command, b *connect.Bootstrap, group string) error {
	changes, err := ui.ConfigChanges(f.set, f.del)
	if err != nil {
		return err
	}
	if len(changes) == 0 {
		return ui.Usagef("nothing to alter: give --config or --delete-config")
	}

	var notes bytes.Buffer
	preview := func(ctx context.Context, cl *operate.Cluster) (would api.AlteredGroup, err error) {
		would.Configs, err = cl.AlterGroup(ctx, group, changes, true)
		if err != nil {
			return would, err
		}
		would.JobWarnings, err = cl.GroupWarnings(ctx, group, would.Configs)
		f.noEffect = cl.KeepsSettings(ctx, kmsg.ConfigResourceTypeGroupConfig, group, changes, would.Configs)
		notes.Reset()
		noteEffects(ctx, &notes, cl, group, changes)
		return would, err
	}
	show := func(would api.AlteredGroup) (string, error) {
		_, err := notes.WriteTo(c.ErrOrStderr())
		ui.Warn(c.ErrOrStderr(), would.JobWarnings...)
		return ui.Either(f.dryRun || len(would.JobWarnings) == 0, "", "alter "+group+" despite these warnings"), err
	}
	would, err := ui.Confirm(c, &f.consent,
		func() (api.AlteredGroup, error) { return connect.Operated(c, b, preview) }, show)
	if err != nil {
		return err
	}
	if f.dryRun {
		return f.printPreview(c, group, &would.Altered)
	}

	return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
		done, err := cl.AlterGroup(ctx, group, changes, false)
		if err != nil {
			return err
		}
		ui.Warn(c.ErrOrStderr(), operate.SettingWarnings(done)...)
		value := map[string]any{"group": group, "altered": !f.noEffect, "configs": done}
		return f.out.Print(c.OutOrStdout(), value, ui.Either(f.noEffect, unaltered, "altered %s"), group)
	})
}

const unaltered = "nothing to alter: %s already has these settings"

func (f *groupChange) printPreview(c *cobra.Command, group string, would *api.Altered) error {
	ui.Warn(c.ErrOrStderr(), operate.SettingWarnings(would.Configs)...)
	lines := []string{ui.Sprintf(ui.Either(f.noEffect, unaltered, "would alter %s"), group)}
	for _, one := range would.Configs {
		lines = append(lines, ui.Sprintf("  %s: %s -> %s", one.Name, one.Before, one.After))
	}
	value := map[string]any{
		"group": group, "altered": false, "dry_run": true, "configs": would.Configs, "job_warnings": would.JobWarnings,
	}
	return f.out.Print(c.OutOrStdout(), value, "%s", strings.Join(lines, "\n"))
}

// noteEffects tells of changes that may not do what the user expects.
func noteEffects(ctx context.Context, w io.Writer, cl *operate.Cluster, group string, changes []kadm.AlterConfig) {
	note := func(format string, args ...any) { ui.Printf(w, "chronik: hint: "+format+"\n", args...) }
	ctx, cancel := context.WithTimeout(ctx, kindTimeout)
	defer cancel()
	g, err := cl.Group(ctx, group)
	if errors.Is(err, kerr.GroupIDNotFound) {
		note("there is no group %s yet; the settings apply once its first member has joined", group)
	}
	if g == nil {
		return
	}
	for _, change := range changes {
		prefix, _, _ := strings.Cut(change.Name, ".")
		switch used := prefix == g.Kind || (g.Kind == adminapi.KindShare && prefix == "errors"); {
		case change.Op != kadm.SetConfig:
		case !used:
			note("%s has no effect while %s is of the kind %s", change.Name, group, g.Kind)
		case change.Name == "share.auto.offset.reset" && g.Queue != nil:
			note("%s has no effect on the topics that %s has begun to read; 'chronik group reset' moves it there",
				change.Name, group)
		}
	}
}
