package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"chronik/internal/cli/acl"
	"chronik/internal/cli/apply"
	"chronik/internal/cli/backup"
	"chronik/internal/cli/bench"
	"chronik/internal/cli/cert"
	"chronik/internal/cli/clients"
	"chronik/internal/cli/cluster"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/dev"
	"chronik/internal/cli/devcluster"
	"chronik/internal/cli/group"
	"chronik/internal/cli/mirror"
	"chronik/internal/cli/node"
	"chronik/internal/cli/profile"
	"chronik/internal/cli/quota"
	"chronik/internal/cli/records"
	"chronik/internal/cli/schema"
	"chronik/internal/cli/security"
	"chronik/internal/cli/snapshot"
	"chronik/internal/cli/topic"
	"chronik/internal/cli/txn"
	"chronik/internal/cli/ui"
	"chronik/internal/cli/user"
	"chronik/internal/client/kafkaerr"
)

// Run executes one command line and returns its exit code: 0, 1, 2 for wrong usage, or that of a ui.ExitError.
func Run(ctx context.Context, args []string, in io.Reader, w, errw io.Writer) int {
	if !devcluster.AwaitRelease(in) {
		return 1
	}
	root, out := newRoot(), &ui.Output{W: w}
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		walk(root, addCompletions)
	}
	errw = ui.Escaping(errw)
	root.SetArgs(args)
	root.SetIn(in)
	root.SetOut(ui.Escaping(out))
	root.SetErr(errw)
	ctx, changes := connect.WatchChanges(ctx)
	c, err := root.ExecuteContextC(ctx)
	previewed := errors.Is(err, ui.ErrUnconfirmed) || ui.FlagValue(c, "dry-run") == "true"
	unknown := !previewed && changes.OutcomeUnknown(err)
	gone := errors.Is(out.Err, syscall.EPIPE) // the reader of a pipe has closed it, which is not an error
	switch {
	case gone && (err == nil || errors.Is(err, syscall.EPIPE)):
		return 0
	case out.Err != nil && !gone:
		err = out.Err
	case err != nil && ctx.Err() != nil && errors.Is(err, context.Canceled):
		err = ui.ErrInterrupted
	}
	if err == nil {
		return 0
	}
	exit, ownCode := errors.AsType[*ui.ExitError](err)
	if ownCode && exit.Err == nil {
		return exit.Code
	}
	err = connect.ExplainMajority(c, connect.ExplainAdvertised(c, err))
	_, wrong := errors.AsType[*ui.UsageError](err)
	advice := cmp.Or(flagHint(c, args, err), connect.HintOf(err))
	if advice == "" {
		_, advice = connect.Refusal(connect.ClientFileOf(c.Context()), err)
	}
	if network := (*net.OpError)(nil); advice == "" && errors.As(err, &network) && c.Flag("bootstrap") != nil {
		advice = "'chronik status' shows the nodes"
	}
	if advice == "" && wrong {
		advice = fmt.Sprintf("see '%s --help'", c.CommandPath())
	}
	ui.PrintError(errw, kafkaerr.Text(err), err)
	if unknown {
		ui.Printf(errw, "chronik: the outcome is unknown: the cluster may have made the change, so look before you "+
			"repeat the command\n")
	}
	if advice != "" {
		ui.Printf(errw, "chronik: hint: %s\n", advice)
	}
	switch {
	case ownCode:
		return exit.Code
	case wrong:
		return 2
	}
	return 1
}

func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use: "chronik", Short: "A Kafka-compatible streaming broker, a local cluster, and tools to administer clusters",
		SilenceUsage:  true,
		SilenceErrors: true,
		Args:          cobra.NoArgs,

		PersistentPreRunE: connect.ResolveTarget,
	}
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		if args := c.Flags().Args(); c.HasSubCommands() && len(args) > 0 {
			return unknownCommand(c, args[0]) // the flag belongs to the command that was meant
		}
		return ui.FlagError(err)
	})
	addVersionFlag(root)
	debug := node.Debug()
	debug.AddCommand(cluster.Bundle(version), cluster.LogLevel())
	root.AddCommand(
		node.Start(version), dev.Command(), dev.Demo(), cluster.Status(), cluster.Health(), cluster.Verify(),
		topic.Command(), records.Produce(), records.Consume(),
		group.Command(), txn.Command(), acl.Command(), quota.Command(), clients.Command(),
		snapshot.Command(), cluster.Command(), node.Config(), debug, bench.Command(),
		newVersion(), newReference(),
		newCompletion(),
		cert.Command(), node.Ready(), node.Advertise(), node.StayStopped(), node.Format(), profile.Command(),
	)
	root.AddCommand(user.Command(), security.Command(), mirror.Command(), schema.Command(), backup.Command())
	root.AddCommand(apply.Command(), apply.Export(), cluster.Probe())
	prepare(root)
	return root
}

// prepare adds to the finished tree what all commands share.
func prepare(root *cobra.Command) {
	applyNames(root)
	walk(root, ui.AddOutputFlag)
	addExamples(root)
	root.SetHelpFunc(printHelp)
	wrapUsage(root)
	walk(root, refuseEmptyFlags)
	refuseOn(runtime.GOOS, root)
}

// wrapUsage prepares c and all commands below it. Errors of Args and PreRunE, which check the command
// line, become usage errors. A command that only groups others prints its help, and refuses unknown names.
func wrapUsage(c *cobra.Command) {
	if !c.Runnable() {
		c.Args = cobra.NoArgs
		c.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
	}
	if check := c.PreRunE; check != nil {
		c.PreRunE = func(c *cobra.Command, args []string) error {
			if err := check(c, args); err != nil {
				return ui.Usagef("%w", err)
			}
			return nil
		}
	}
	if check := c.Args; check != nil {
		c.Args = func(c *cobra.Command, args []string) error {
			err := check(c, args)
			switch {
			case err == nil:
				return nil
			case c.HasSubCommands():
				return unknownCommand(c, args[0])
			}
			return ui.Usagef("want '%s', got %s", usageOf(c), ui.Counted(len(args), "argument"))
		}
	}
	for _, sub := range c.Commands() {
		wrapUsage(sub)
	}
}
