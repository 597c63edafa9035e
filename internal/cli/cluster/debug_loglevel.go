package cluster

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
)

const logLevelLong = "Show the log level of each node, or change it without a restart. LEVEL is debug, info, warn, " +
	"error or reset.\n\n" +
	"A node goes back to its setting log.level after the time of --for, with reset, and when it restarts. The " +
	"command needs no majority. If a node does not respond, the others still change, and the exit code is 1."

var logLevels = []string{"debug", "info", "warn", "error", "reset"}

// nodeLevel is the answer of a node, or the reason why there is none.
type nodeLevel struct {
	adminapi.LogLevel
	Error string `json:"error,omitempty"`
}

// LogLevel returns the command 'chronik debug log-level'.
func LogLevel() *cobra.Command {
	var t target
	var l ui.Listing
	var only int32
	var lasts time.Duration
	c := &cobra.Command{
		Use: "log-level [LEVEL]", Short: "show the log level of the nodes, or change it for a while",
		Long: logLevelLong, Args: cobra.MaximumNArgs(1), ValidArgs: logLevels,
		RunE: func(c *cobra.Command, args []string) error {
			level := strings.ToLower(strings.Join(args, ""))
			switch {
			case len(args) > 0 && !slices.Contains(logLevels, level):
				return ui.Usagef("%q is none of %s", args[0], strings.Join(logLevels, ", "))
			case len(args) == 0 && c.Flags().Changed("for"):
				return ui.Usagef("--for needs a level")
			case lasts < time.Second || lasts > 24*time.Hour:
				return ui.Usagef("--for %v: want 1s to 24h. The setting log.level changes it permanently", lasts)
			}
			cl, err := t.nodesToDebug(c.Context())
			if err != nil {
				return err
			}
			nodes := cl.Nodes
			if c.Flags().Changed("node") {
				if cl.NodeByID(only) == nil {
					return fmt.Errorf("the cluster has no node %d", only)
				}
				nodes = []api.Node{*cl.NodeByID(only)}
			}
			return printLevels(c.OutOrStdout(), &l, task.Map(nodes, func(n api.Node) nodeLevel {
				if level == "" {
					return askLevel(c.Context(), cl, n, adminapi.GetLogLevel{Node: &n.ID})
				}
				seconds := int32(lasts / time.Second)
				return askLevel(c.Context(), cl, n, adminapi.SetLogLevel{Node: &n.ID, Level: level, Seconds: &seconds})
			}))
		},
	}
	t.register(c)
	l.Register(c)
	c.Flags().Int32Var(&only, "node", 0, "only this node; default: all")
	ui.DurationVar(c.Flags(), &lasts, "for", 15*time.Minute, "the time after which the level goes back, at most 24h")
	return c
}

// askLevel asks a node. If its admin address does not respond, it asks through the node that has sent cl.
func askLevel(ctx context.Context, cl *api.Cluster, n api.Node, req adminapi.Request[adminapi.LogLevel]) nodeLevel {
	ask := func(at api.Node) (adminapi.LogLevel, error) {
		ctx, cancel := context.WithTimeout(ctx, connect.ConnectTimeout)
		defer cancel()
		return connect.Ask(ctx, at, req)
	}
	got, err := ask(n)
	if err == nil {
		return nodeLevel{LogLevel: got}
	}
	code, via := adminapi.CodeOf(err), cl.NodeByID(cl.Node)
	if code == "" && via != nil && via.ID != n.ID {
		if got, err := ask(*via); err == nil {
			return nodeLevel{LogLevel: got}
		}
	}
	return nodeLevel{adminapi.LogLevel{Node: n.ID}, err.Error()}
}

func printLevels(w io.Writer, l *ui.Listing, levels []nodeLevel) error {
	var rows [][]string
	var errs []error
	for _, one := range levels {
		back := "-"
		if one.SecondsLeft > 0 {
			back = fmt.Sprintf("to %s in %v", one.Configured, time.Duration(one.SecondsLeft)*time.Second)
		}
		if one.Error != "" {
			errs = append(errs, fmt.Errorf("node %d: %s", one.Node, one.Error))
		}
		rows = append(rows, []string{fmt.Sprint(one.Node), ui.OrDash(one.Level), back})
	}
	if err := l.Print(w, levels, []string{"NODE", "LEVEL", "GOES BACK"}, rows); err != nil || len(errs) == 0 {
		return err
	}
	return kafkaerr.Join(errs)
}
