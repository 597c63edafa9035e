package group

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
)

const groupSettingsText = "Settings that begin with `consumer.` hold for groups of the kind consumer, those with " +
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

func newAlter(b *connect.Bootstrap) *cobra.Command {
	var set, del []string
	var out ui.Result
	c := &cobra.Command{
		Use: "alter GROUP", Short: "change the settings of a group", Args: cobra.ExactArgs(1),
		Long: "Change the settings of a group.\n\n" + groupSettingsText,
		RunE: func(c *cobra.Command, args []string) error {
			group := args[0]
			changes, err := ui.ConfigChanges(set, del)
			if err != nil {
				return err
			}
			if len(changes) == 0 {
				return ui.Usagef("nothing to alter: give --config or --delete-config")
			}
			return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				done, err := cl.AlterGroup(ctx, group, changes, false)
				if err != nil {
					return err
				}
				if warning := done[0].Warning; warning != "" {
					ui.Warn(c.ErrOrStderr(), warning)
				}
				noteEffects(ctx, c.ErrOrStderr(), cl, group, changes)
				value := map[string]any{"group": group, "altered": true, "configs": done}
				return out.Print(c.OutOrStdout(), value, "altered %s", group)
			})
		},
	}
	out.Register(c)
	c.Flags().StringArrayVar(&set, "config", nil,
		"set this setting, key=value, repeatable; a time may be written as share.record.lock.duration.ms=1m")
	c.Flags().StringArrayVar(&del, "delete-config", nil, "return this setting to its default, repeatable")
	return c
}

// noteEffects tells of changes that may not do what the user expects.
func noteEffects(ctx context.Context, w io.Writer, cl *operate.Cluster, group string, changes []kadm.AlterConfig) {
	note := func(format string, args ...any) { fmt.Fprintf(w, "chronik: hint: "+format+"\n", args...) }
	ctx, cancel := context.WithTimeout(ctx, kindTimeout)
	defer cancel()
	g, err := cl.Group(ctx, group)
	if errors.Is(err, kerr.GroupIDNotFound) {
		note("there is no group %s yet; the settings hold once its first member has joined", group)
	}
	if g == nil {
		return
	}
	for _, change := range changes {
		prefix, _, _ := strings.Cut(change.Name, ".")
		switch used := prefix == g.Kind || g.Kind == operate.KindShare && prefix == "errors"; {
		case change.Op != kadm.SetConfig:
		case !used:
			note("%s has no effect while %s is of the kind %s", change.Name, group, g.Kind)
		case change.Name == "share.auto.offset.reset" && g.Queue != nil:
			note("%s has no effect on the topics that %s has begun to read; 'chronik group reset' moves it there",
				change.Name, group)
		}
	}
}
