package dev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/devcluster"
	"chronik/internal/cli/ui"
)

// fixtureSettings come before those of --set. With small files of the raftlog, a node allocates 9 MiB of the disk
// instead of 140 MiB. And the first consumer of a group does not wait for others. Retention goes by the records'
// timestamps, so it would delete those with a fixed date at a random moment of a test.
var fixtureSettings = []string{
	"raftlog.file_bytes=4MiB", "raftlog.max_bytes=64MiB", "group.initial_rebalance_delay=0s", "topic.retention=0s",
}

// ownSettings are those that a fixture chooses for each node.
var ownSettings = []string{"node.id", "node.data_dir", "kafka.listen", "raft.listen", "admin.listen", "cluster.peers"}

const keepHint = "with --data-dir DIR, the logs of the nodes stay in DIR"

// withFixture runs a cluster on free ports. It removes the directory afterwards, unless --data-dir names it.
func (f *devFlags) withFixture(ctx context.Context, c *cobra.Command, out io.Writer, use user) error {
	keep := c.Flags().Changed("data-dir")
	if err := f.checkFixture(keep); err != nil {
		return err
	}
	for _, v := range os.Environ() {
		if config.IsSetting(v) {
			name, _, _ := strings.Cut(v, "=")
			warn(c.ErrOrStderr(), "a fixture ignores the environment variable %s; --set changes a setting", name)
		}
	}
	o := f.Options
	o.Isolated, o.Set = true, slices.Concat(fixtureSettings, f.Set)
	if !keep {
		o.Dir, o.Unsynced = devcluster.TempDir(os.TempDir(), "chronik-dev"), true
	}
	t, err := devcluster.NewTemporary(o, keep)
	if errors.As(err, new(*os.PathError)) {
		return hint.With(err, "TMPDIR or --data-dir chooses the place of the fixture's directory")
	}
	if err != nil {
		return err
	}
	err = f.start(ctx, &running{Cluster: t.Cluster, fixture: t}, out, c.ErrOrStderr(),
		func(ctx context.Context, cl *running) error {
			defer watchNodes(t, c.ErrOrStderr())()
			return use(ctx, cl)
		})
	if !keep {
		writeLogsAfterSilence(c.ErrOrStderr(), t.Cluster, err)
	}
	if !keep && strings.Contains(hint.Of(err), t.Dir()) { // it names a log that is about to be removed
		err = hint.With(err, keepHint)
	}
	if stopErr := t.Stop(); stopErr != nil { // it must not hide the exit code of a command
		warn(c.ErrOrStderr(), "the fixture has left files behind: %v", stopErr)
	}
	return err
}

// writeLogsAfterSilence writes the end of each node's log if err says that nodes have not answered. The logs are about
// to be removed, and such an error seldom comes again.
func writeLogsAfterSilence(w io.Writer, cl *devcluster.Cluster, err error) {
	_, silent := errors.AsType[*connect.NoBrokerError](err)
	if !silent && !errors.Is(err, context.DeadlineExceeded) {
		return
	}
	for _, n := range cl.Nodes {
		fmt.Fprintf(w, "chronik: note: the log of node %d ends with:\n%s", n.ID, cl.LogEnd(&n))
	}
}

func (f *devFlags) checkFixture(keep bool) error {
	if keep && f.ephemeral {
		return ui.Usagef("a fixture keeps its --data-dir, so --ephemeral is not possible; TMPDIR chooses the place " +
			"of a temporary directory")
	}
	for _, s := range f.Set {
		if name, _, _ := strings.Cut(s, "="); slices.Contains(ownSettings, name) {
			return ui.Usagef("--set %s: a fixture chooses this setting itself", name)
		}
	}
	return nil
}

// watchNodes warns of each node that ends by itself, until the returned function is called.
func watchNodes(t *devcluster.Temporary, w io.Writer) (stop func()) {
	told := map[int]bool{} // by pid
	look := func() {
		now, err := devcluster.Load(t.Dir()) // nodes may have been started again
		if err != nil {
			now = t.Cluster
		}
		for _, n := range now.Nodes {
			if told[n.PID] || !now.Died(&n) {
				continue
			}
			told[n.PID] = true
			warn(w, "node %d has ended%s", n.ID,
				cmp.Or(now.LastError(&n), " without an error: it got a signal, perhaps for lack of memory"))
			fmt.Fprintf(w, "%schronik: hint: %s\n", now.LogEnd(&n),
				ui.Either(t.Keep, "see its log: "+t.LogPath(n.ID), keepHint))
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for range task.Every(ctx, 500*time.Millisecond) {
			look()
		}
		look()
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

func warn(w io.Writer, format string, args ...any) {
	fmt.Fprintf(w, "chronik: warning: "+format+"\n", args...)
}
