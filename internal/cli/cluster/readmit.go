package cluster

import (
	"github.com/spf13/cobra"

	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

const readmitLong = "Let a node with the id of a decommissioned one join the cluster. It needs an empty data " +
	"directory. If it runs already, it joins within seconds."

func newReadmit() *cobra.Command {
	var b connect.Bootstrap
	var out ui.Result
	var dryRun bool
	c := &cobra.Command{
		Use: "readmit NODE", Short: "let the id of a decommissioned node join again", Long: readmitLong,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			node, err := nodeArg(args[0])
			if err != nil {
				return err
			}
			cl, err := b.Cluster(c.Context())
			if err != nil {
				return err
			}

			got, err := connect.AskAny(c.Context(), cl, adminapi.ReadmitNode{Node: node, DryRun: dryRun})
			if err != nil {
				return err
			}
			if !got.Changed {
				return out.Print(c.OutOrStdout(), got, "nothing to readmit: the cluster does not refuse node %d", node)
			}
			return out.Print(c.OutOrStdout(), got, "%s node %d", ui.Either(dryRun, "would readmit", "readmitted"), node)
		},
	}
	b.Register(c)
	out.Register(c)
	c.Flags().BoolVar(&dryRun, "dry-run", false, "only print whether the cluster refuses the node")
	return c
}
