package cluster

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/cli/bundle"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
)

const bundleLong = "Pack what a bug report needs from all nodes into a ZIP file: versions, settings, health, the " +
	"state of all replicas, recent log lines, metrics, profiles, clocks, facts of the hosts, topics and groups.\n\n" +
	"The bundle has no passwords, keys or records. It has addresses, and the names of topics, groups and users. The " +
	"command needs no majority. It lists what it cannot get, and still succeeds. With authentication, it needs a " +
	"superuser.\n\n" +
	"FILE must not exist. Its default is chronik-bundle-TIME.zip, and - is the standard output."

// Bundle returns the command 'chronik debug bundle'. version is the release of this program.
func Bundle(version string) *cobra.Command {
	var t target
	opt := bundle.Options{Version: version, Get: connect.GetRaw}
	c := &cobra.Command{
		Use: "bundle [FILE]", Short: "pack what a bug report needs from all nodes, without secrets and records",
		Long: bundleLong, Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) (err error) {
			name := time.Now().UTC().Format("chronik-bundle-20060102-150405.zip")
			if len(args) > 0 {
				name = args[0]
			}
			switch {
			case opt.Timeout <= 0:
				return ui.Usagef("--timeout must be more than 0s")
			case opt.Profile < 0 || opt.Profile%time.Second != 0:
				return ui.Usagef("--cpu-profile %v: want whole seconds", opt.Profile)
			case name == "-" && ui.IsTerminal(c.OutOrStdout()):
				return ui.Usagef("the standard output is a terminal: redirect it, or name a file")
			}
			if opt.Cluster, err = t.nodesToDebug(c.Context()); err != nil {
				return err
			}
			opt.Status = func(ctx context.Context) ([]byte, error) { return statusText(ctx, opt.Cluster) }
			return writeBundle(c, name, opt)
		},
	}
	t.register(c)
	ui.DurationVar(c.Flags(), &opt.Timeout, "timeout", 20*time.Second, "how long a node has for each response")
	ui.DurationVar(c.Flags(), &opt.Profile, "cpu-profile", 5*time.Second,
		"the duration of the CPU profile; 0s leaves it out")
	return c
}

// nodesToDebug is outline with advice for the commands below 'chronik debug'.
func (t *target) nodesToDebug(ctx context.Context) (*api.Cluster, error) {
	cl, err := t.outline(ctx)
	if _, silent := errors.AsType[*connect.NoBrokerError](err); silent {
		err = hint.With(errors.New(err.Error()),
			"a node that waits for others answers only at its admin.listen: add --admin HOST:PORT")
	}
	return cl, err
}

func statusText(ctx context.Context, cl *api.Cluster) ([]byte, error) {
	v, err := connect.Verdict(ctx, cl, false)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	err = printStatus(&b, &ui.Listing{}, v)
	return b.Bytes(), err
}

func writeBundle(c *cobra.Command, name string, opt bundle.Options) error {
	collect := func(w io.Writer) (*bundle.Index, error) {
		fmt.Fprintf(c.ErrOrStderr(), "asking %s\n", ui.Counted(len(opt.Cluster.Nodes), "node"))
		index, err := bundle.Write(c.Context(), w, opt)
		warnOfMissing(c.ErrOrStderr(), index.Missing)
		return index, err
	}
	if name == "-" {
		_, err := collect(ui.Data(c.OutOrStdout()))
		return cmp.Or(err, c.Context().Err())
	}
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return hint.With(err, "name another file, or - for the standard output")
	}
	index, err := collect(f)
	if err := cmp.Or(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(name))
	}
	fmt.Fprintf(c.OutOrStdout(), "wrote %s: %s, %d missing\n", name, ui.Counted(len(index.Files), "file"),
		len(index.Missing))
	return c.Context().Err()
}

// warnOfMissing prints one line for each reason.
func warnOfMissing(w io.Writer, missing []bundle.Missing) {
	var reasons []string
	files := map[string][]string{}
	for _, m := range missing {
		if files[m.Reason] == nil {
			reasons = append(reasons, m.Reason)
		}
		files[m.Reason] = append(files[m.Reason], m.File)
	}
	for _, reason := range reasons {
		printable := strings.Trim(strconv.Quote(reason), `"`)
		ui.Warn(w, fmt.Sprintf("the bundle lacks %s: %s", ui.SomeOf(files[reason]), printable))
	}
}
