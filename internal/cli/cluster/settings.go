package cluster

import (
	"cmp"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/server/health"
)

const settingsLong = "Show the settings that are equal on all nodes, with the values in force, and what the file of a " +
	"node has where that differs. The environment and the flags of a node count as its file.\n\n" +
	"The cluster stores these values. One changes when all nodes run, and their files name the same new value. A " +
	"missing line changes nothing, so name a default to get it back."

func newSettings() *cobra.Command {
	var t target
	var l ui.Listing
	c := &cobra.Command{
		Use: "settings", Short: "show the cluster settings in force, and the files that differ",
		Long: settingsLong, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cl, err := t.outline(c.Context())
			if err != nil {
				return err
			}
			all, err := connect.AskAny(c.Context(), cl, adminapi.GetClusterSettings{})
			if err != nil {
				return err
			}
			if l.AsJSON() {
				return ui.PrintJSON(c.OutOrStdout(), all)
			}
			return printSettings(c.OutOrStdout(), all)
		},
	}
	t.register(c)
	l.Register(c)
	return c
}

func printSettings(w io.Writer, all api.ClusterSettings) error {
	var notes string
	differences := map[string][]api.SettingDifference{}
	for _, d := range all.Differences {
		differences[d.Name] = append(differences[d.Name], d)
		if d.Conflict != "" {
			notes += fmt.Sprintf("The value of %s in force does not allow that of %s on node %d.\n", d.Conflict, d.Name,
				d.Node)
		}
	}
	for _, n := range all.Unknown {
		notes += fmt.Sprintf("The file of node %d is not known (%s), so no stored value changes.\n", n.Node, n.Error)
	}
	if !all.Stored {
		notes += "The cluster stores these values when all nodes respond, and its upgrade is finished. Until then, each " +
			"node uses the safest of the values that it knows.\n"
	}

	var rows [][]string
	for _, s := range all.Settings {
		rows = append(rows, []string{s.Name, cmp.Or(s.Value, `""`), ui.OrDash(health.FilesText(differences[s.Name]))})
	}
	if err := ui.Table(w, []string{"SETTING", "IN FORCE", "FILES THAT DIFFER"}, rows); err != nil || notes == "" {
		return err
	}
	_, err := io.WriteString(w, "\n"+notes)
	return err
}
