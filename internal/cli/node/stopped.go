package node

import (
	"fmt"
	"os"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/cli/ui"
)

// StayStopped returns the command 'chronik stay-stopped'. The image has no other program that keeps a container
// running.
func StayStopped() *cobra.Command {
	return &cobra.Command{
		Use: "stay-stopped NODE...", Short: "keep a container running without its node",
		Long: "Keep a container running without its node, so that other commands can use the data directory. This is " +
			"a step before the start of a node. If CHRONIK_NODE_ID is one of these nodes, the command waits for a " +
			"signal, and then exits with 1. Otherwise it exits with 0 at once. It opens no file.",
		Args: cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			own, _ := config.Plain(os.Getenv("CHRONIK_NODE_ID")) // empty after an error
			var ids []int
			for _, text := range append([]string{own}, args...) {
				id, err := strconv.Atoi(text)
				if err != nil || id < 1 {
					return ui.Usagef("CHRONIK_NODE_ID and each argument must be the id of a node, and %q is not", text)
				}
				ids = append(ids, id)
			}
			if !slices.Contains(ids[1:], ids[0]) {
				fmt.Fprintf(c.OutOrStdout(), "node %d may start\n", ids[0])
				return nil
			}

			fmt.Fprintf(c.OutOrStdout(), "node %d stays stopped: see docs/operate/kubernetes.md#stop-a-node\n", ids[0])
			<-c.Context().Done()
			return &ui.ExitError{Code: 1} // a success would start the node
		},
	}
}
