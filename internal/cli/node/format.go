package node

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/cli/ui"
	"chronik/internal/cluster/identity"
)

const needsNoFormat = "it needs no format: start the node. If it then waits for a new cluster, run 'chronik cluster init'"

// Format returns the command 'chronik format'.
func Format() *cobra.Command {
	s := ui.NodeSettings{NoCertificates: true}
	var r ui.Result
	var join, newCluster bool
	c := &cobra.Command{
		Use: "format", Short: "prepare a new disk for a node with node.require_format", Args: cobra.NoArgs,
		Long: "Prepare an empty data directory or `raftlog.dir` for a node with `node.require_format`. Run it as the " +
			"node's user, with the node's settings. It deletes nothing, and fails if neither directory is empty.",
		RunE: func(c *cobra.Command, _ []string) error {
			if join == newCluster {
				return ui.Usagef("choose either --join or --new-cluster")
			}
			cfg, err := s.Load(c)
			if err != nil {
				return err
			}
			if asRoot := currentUser().rootWarnings(cfg); len(asRoot) > 0 {
				return &hint.Error{Msg: asRoot[0].Msg, Hint: "run this command as that user"}
			}

			dir, err := identity.Format(vfs.Default, cfg.Node.DataDir, cfg.Raftlog.Dir, cfg.Node.ID, newCluster)
			if err != nil {
				return currentUser().explainDenied(err, cfg)
			}
			if dir == "" {
				return &hint.Error{Msg: cfg.Node.DataDir + " is not empty", Hint: needsNoFormat}
			}
			return r.Print(c.OutOrStdout(), map[string]any{"formatted": dir}, "formatted %s", dir)
		},
	}
	s.Register(c)
	r.Register(c)
	c.Flags().BoolVar(&join, "join", false, "the node joins a cluster that exists, and never founds one")
	c.Flags().BoolVar(&newCluster, "new-cluster", false, "the node founds a cluster with the others of cluster.peers")
	return c
}

// awaitFormat keeps a container running while its node refuses an empty directory, because 'chronik format' can run
// only in a running pod. It returns false if ctx ends first.
func awaitFormat(ctx context.Context, cfg *config.Config, log *slog.Logger) bool {
	refusal := identity.CheckFormatted(vfs.Default, cfg)
	if refusal == nil || !cfg.Node.Container {
		return true
	}

	log.Error("the node waits: "+refusal.Msg, "hint", refusal.Hint)
	for task.Sleep(ctx, time.Second) {
		if identity.CheckFormatted(vfs.Default, cfg) == nil && !isLocked(cfg.Node.DataDir) {
			return true
		}
	}
	return false
}

func isLocked(dir string) bool {
	held, err := identity.Hold(vfs.Default, dir)
	if err == nil {
		_ = held.Close() // nothing was written
	}
	return errors.Is(err, identity.ErrInUse)
}

// emptyDiskWarnings says what the node would do on an empty disk, if that may be a surprise. A single node needs no
// address for other nodes, so one that has it has probably grown, or will.
func emptyDiskWarnings(cfg *config.Config) (all []*hint.Error) {
	if refusal := identity.CheckFormatted(vfs.Default, cfg); refusal != nil {
		all = append(all, refusal)
	}
	if identity.FoundsAlone(cfg) && cfg.HasRaftAddr() {
		all = append(all, &hint.Error{
			Msg: "node.require_format is false, and cluster.peers names no other node, so this node founds a new " +
				"cluster on an empty disk",
			Hint: "that is right for tests. Otherwise remove node.require_format",
		})
	}
	return all
}
