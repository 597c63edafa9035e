// Package dev has the commands dev and demo, which run a cluster on this machine.
package dev

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/cli/apply"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/devcluster"
	"chronik/internal/cli/devcluster/guardwait"
	"chronik/internal/cli/ui"
)

type devFlags struct {
	devcluster.Options
	ephemeral bool
	secure    bool
	json      bool
	apply     []string      // paths
	files     []*apply.File // their content, after prepare
}

// dirVariable names the directory of the cluster on which the commands below 'chronik dev' act.
const dirVariable = "CHRONIK_DEV_DIR"

const devLong = "Run a local cluster for development and tests: three nodes as separate processes, with a schema " +
	"registry. Clients connect to 127.0.0.1:9092. Ctrl-C stops the cluster, and its data stays in `--data-dir`.\n\n" +
	"From another terminal, the commands below inject faults into the running cluster, and undo them."

// Command returns 'chronik dev' with the commands below it.
func Command() *cobra.Command {
	f := devFlags{Options: devcluster.Options{Registry: true}}
	c := &cobra.Command{
		Use: "dev", Short: "run a local cluster; Ctrl-C stops it", Long: devLong, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return f.serve(c) },
	}
	c.PersistentFlags().StringVar(&f.Dir, "data-dir", "data/dev",
		"directory for the data of the nodes; commands that act on a running cluster also take it from "+dirVariable)
	c.PersistentPreRunE = func(sub *cobra.Command, args []string) error {
		if sub != c {
			f.Dir = f.runningDir(sub)
		}
		return connect.ResolveTarget(sub, args)
	}
	f.register(c)
	c.Flags().IntVar(&f.BasePort, "base-port", devcluster.DefaultBasePort,
		"first port; node i uses this port +i-1 for Kafka, +99+i for Raft, +199+i for admin, and +299+i for the "+
			"schema registry (8080+i with the default); +99 takes faults over HTTP; 0 starts a fixture for tests, "+
			"which takes free ports, ends with its parent process, and has a temporary directory unless --data-dir "+
			"is given")
	c.Flags().IntVar(&f.SnapshotThreshold, "snapshot-threshold", 0,
		"value of snapshot.threshold_entries (0: the default)")
	c.Flags().BoolVar(&f.Faults, "faults", true, "let the nodes take faults; with --faults=false they use their "+
		"sockets as in production, and only kill, restart and wipe work")
	c.Flags().BoolVar(&f.ephemeral, "ephemeral", false, "remove the data at the end")
	c.Flags().BoolVar(&f.json, "json", false, "print one line of JSON with all addresses when the cluster is ready")
	c.AddCommand(faultCommands(&f)...)
	c.AddCommand(newRun(), newGuard(&f))
	return c
}

// runningDir returns the directory of the cluster on which a command below 'chronik dev' acts.
func (f *devFlags) runningDir(c *cobra.Command) string {
	if c.Flags().Changed("data-dir") {
		return f.Dir
	}
	return cmp.Or(os.Getenv(dirVariable), f.Dir)
}

// register adds the flags that 'dev' and 'dev run' share.
func (f *devFlags) register(c *cobra.Command) {
	c.Flags().IntVar(&f.Nodes, "nodes", 3, "number of nodes")
	c.Flags().BoolVar(&f.secure, "secure", false,
		"enable TLS, authentication and ACLs; this changes the cluster in --data-dir permanently")
	c.Flags().StringArrayVar(&f.Set, "set", nil, "any setting of the nodes as key=value, repeatable")
	c.Flags().StringArrayVar(&f.apply, "apply", nil,
		"a file of 'chronik apply', which is applied with its sample records before the cluster is ready; repeatable")
}

// prepare checks the flags and reads the files of --apply.
func (f *devFlags) prepare() error {
	if f.Nodes < 1 || f.Nodes > 99 {
		return ui.Usagef("--nodes %d: want 1 to 99", f.Nodes)
	}
	if last := devcluster.MaxBasePort(f.Nodes); f.BasePort < 0 || f.BasePort > last {
		return ui.Usagef("--base-port %d: want 1 to %d with %s, or 0 for free ports", f.BasePort, last,
			ui.Counted(f.Nodes, "node"))
	}
	if f.SnapshotThreshold < 0 {
		return ui.Usagef("--snapshot-threshold %d: want 0 or higher", f.SnapshotThreshold)
	}
	for _, path := range f.apply {
		file, err := apply.Read(path)
		if err != nil {
			return err
		}
		f.files = append(f.files, file)
	}
	return nil
}

// serve runs the cluster until a signal arrives. A fixture also ends with its parent.
func (f *devFlags) serve(c *cobra.Command) error {
	if err := f.prepare(); err != nil {
		return err
	}
	ctx, out, began := c.Context(), c.OutOrStdout(), time.Now()
	if f.json {
		out = c.ErrOrStderr()
	}
	use := func(ctx context.Context, cl *running) error {
		if !f.json {
			f.writeReady(out, cl, time.Since(began))
		} else if err := json.NewEncoder(c.OutOrStdout()).Encode(cl.describe()); err != nil {
			return err
		}
		<-ctx.Done()
		if cause := context.Cause(ctx); errors.Is(cause, devcluster.ErrParentEnded) {
			return cause
		}
		if !f.json {
			fmt.Fprintln(out, "\nstopping")
		}
		return nil
	}
	if f.BasePort != 0 {
		return f.withFixedPorts(c, out, use)
	}
	ctx, stop := devcluster.WithParent(ctx)
	defer stop()
	// A second signal must not end this process before it has cleaned up, which takes only a moment.
	signals := slices.DeleteFunc([]os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP}, signal.Ignored)
	ctx, stop = signal.NotifyContext(ctx, signals...)
	defer stop()
	if f.json {
		out = io.Discard // the output of tests shows only problems
	}
	return f.withFixture(ctx, c, out, use)
}

// writeReady prints the addresses of the cluster and the first commands.
func (f *devFlags) writeReady(out io.Writer, dc *running, took time.Duration) {
	fmt.Fprintf(out, "ready after %.1fs\n\nbootstrap servers: %s\nadmin:             %s://%s\n"+
		"schema registry:   %s\nfault injection:   %s\ndata and logs:     %s\n\n", took.Seconds(), dc.Bootstrap(),
		dc.AdminScheme(), dc.Nodes[0].Admin, cmp.Or(dc.RegistryURLs(), "none"), dc.control, dc.Dir())
	program := programName(os.Args[0])
	if f.Published {
		writePorts(out, dc.Cluster)
		program = "docker exec -i CONTAINER " + program
	}
	switch {
	case f.secure && f.Published:
		writeSecureContainerSteps(out, program, dc.ClientFile())
	case f.secure:
		writeSecureSteps(out, program, dc.ClientFile())
	default:
		writeFirstSteps(out, program, dc.Nodes[0].Kafka)
	}
	fmt.Fprintf(out, "\nOpen the web console: %s://%s\n", dc.AdminScheme(), dc.Nodes[0].Admin)
	if f.secure {
		fmt.Fprintf(out, "The browser asks for a name and a password: %s, and the password in %s\n", devcluster.Admin,
			shortPath(dc.ClientFile()))
	}
	fmt.Fprint(out, "\nCtrl-C stops the cluster.\n")
}

// writeFirstSteps prints commands that send and read a first message.
func writeFirstSteps(out io.Writer, program, broker string) {
	flag := ""
	if broker != connect.DefaultBootstrap || os.Getenv("CHRONIK_BOOTSTRAP") != "" || connect.MayUseProfile() {
		flag = " --bootstrap " + broker
	}
	fmt.Fprintln(out, "Send and read a first message in another terminal:")
	fmt.Fprintf(out, "  echo hello | %s produce greetings%s\n", program, flag)
	fmt.Fprintf(out, "  %s consume greetings --from-beginning --exit-at-end%s\n", program, flag)
}

// programName returns the command that starts this program again, where arg0 is os.Args[0]. 'go run' starts
// an absolute path in the build cache. In a checkout the shorter command does the same.
func programName(arg0 string) string {
	if _, err := os.Stat("cmd/chronik/main.go"); err == nil && filepath.IsAbs(arg0) {
		return "go run ./cmd/chronik"
	}
	return arg0
}

// newGuard is the process that devcluster.StartGuard starts.
func newGuard(f *devFlags) *cobra.Command {
	remove := false
	c := &cobra.Command{
		Use: "guard", Hidden: true, Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error { return devcluster.RunGuard(guardwait.Input, f.Dir, remove) },
	}
	c.Flags().BoolVar(&remove, "remove", false, "remove the directory afterwards")
	return c
}
