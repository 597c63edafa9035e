// Package snapshot has the commands for the checkpoints on the nodes and the backups in the object store. The command
// line calls both snapshots. They show Raft groups. Package backup shows the results of the same functions by topic.
package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/objstore/catalog"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/staging"
	"chronik/internal/objstore/stores"
)

// Command returns 'chronik snapshot' with the commands below it.
func Command() *cobra.Command {
	c := &cobra.Command{
		Use: "snapshot", Short: "inspect the checkpoints and backups of single Raft groups",
		Args: cobra.NoArgs,
	}
	c.AddCommand(newList(), newCreate(), newShow(), newDownload())
	return c
}

// StoreFlags select the object store that a command reads: the one of --from, else the one of the running cluster.
type StoreFlags struct {
	Bootstrap connect.Bootstrap
	From      string
	ClusterID string
	// Running is the cluster, nil with --from. stores has its nodes.
	Running *api.Cluster
	stores  []nodeStore
	// opened is the folder that Open or OpenFolder has found.
	opened string
}

// Register adds the flags of the store and of the connection to c.
func (s *StoreFlags) Register(c *cobra.Command) {
	s.Bootstrap.Register(c)
	s.RegisterStore(c)
}

// RegisterStore is Register for commands that have the flags of a connection already.
func (s *StoreFlags) RegisterStore(c *cobra.Command) {
	c.Flags().StringVar(&s.From, "from", "",
		"object store: "+stores.URLForms+"; default: that of the running cluster")
	c.Flags().StringVar(&s.ClusterID, "cluster", "",
		"cluster id, if the object store has backups of several clusters")
}

// OpenStore returns the object store. Without --from it asks the running cluster.
func (s *StoreFlags) OpenStore(ctx context.Context) (*layout.Store, error) {
	if s.From == "" {
		cl, err := s.Bootstrap.Cluster(ctx)
		if err != nil {
			return nil, err
		}
		s.Running, s.stores = cl, askStores(ctx, cl)
		if s.From, err = storeURL(ctx, s.stores); err != nil {
			return nil, err
		}
		if ident.IsStaging(cl.ClusterID) {
			return nil, staging.ErrReadOnly
		}
		if s.From == "" {
			return nil, hint.With(errors.New("the cluster has no object store"),
				"use --from, or set object_store.url on the nodes")
		}
	}
	b, err := stores.Open(s.From, stores.Options{})
	if err != nil {
		return nil, ui.Usagef("--from: %w", err)
	}
	return layout.New(b), nil
}

// chosen returns the name in --cluster, or else that of the running cluster's history. It is empty if there is neither.
func (s *StoreFlags) chosen() string {
	if s.ClusterID == "" && s.Running != nil {
		return layout.ExactName(s.Running.Folder())
	}
	return s.ClusterID
}

// OpenFolder returns the backups of the cluster. It refuses a cluster that the store does not have.
func (s *StoreFlags) OpenFolder(ctx context.Context) (*layout.Cluster, error) {
	a, err := s.OpenStore(ctx)
	if err != nil {
		return nil, err
	}
	cl, err := catalog.Choose(ctx, a, s.chosen())
	if err != nil {
		return nil, cmp.Or(kafkaerr.Join(storeProblems(s.stores)), err)
	}
	s.opened = cl.ID()
	return cl, cl.CheckWhole(ctx)
}

// Open is OpenFolder, but a chosen cluster may have no backup yet. It also returns a folder that cannot be read.
func (s *StoreFlags) Open(ctx context.Context) (*layout.Cluster, error) {
	if s.From != "" && s.chosen() == "" {
		return s.OpenFolder(ctx)
	}
	a, err := s.OpenStore(ctx)
	if err != nil {
		return nil, err
	}
	cl, err := a.Cluster(s.chosen())
	if err != nil {
		return nil, ui.Usagef("--cluster: %w", err)
	}
	resolved, err := a.Resolve(ctx, s.chosen())
	if err != nil {
		return cl, err
	}
	s.opened = resolved.ID()
	return resolved, resolved.CheckWhole(ctx)
}

// groupNamed returns the id of a group, given its id or its name.
func groupNamed(ctx context.Context, cl *layout.Cluster, name string) (ident.RaftGroupID, error) {
	if id, err := strconv.ParseUint(name, 10, 64); err == nil {
		return ident.RaftGroupID(id), nil
	}
	ids, err := cl.RaftGroups(ctx)
	if err != nil {
		return 0, err
	}
	for i := len(ids) - 1; i >= 0; i-- { // backwards: if a topic was deleted and created again, the later one is meant
		m, err := cl.NewestInfo(ctx, ids[i])
		if errors.Is(err, layout.ErrNoBackup) {
			continue
		}
		if err != nil {
			return 0, err
		}
		if m.Name == name {
			return ids[i], nil
		}
	}
	return 0, hint.With(fmt.Errorf("no backup of %s", name),
		"'chronik snapshot list' shows the names; orders-0 is partition 0 of topic orders")
}

// snapshotsOf returns the backup of a group at one index, or all its backups, newest first.
func snapshotsOf(ctx context.Context, cl *layout.Cluster, g ident.RaftGroupID, index uint64) ([]layout.Ref, error) {
	refs, err := cl.Backups(ctx, g)
	if err != nil {
		return nil, err
	}
	if index > 0 {
		refs = slices.DeleteFunc(refs, func(r layout.Ref) bool { return uint64(r.Index) != index })
	}
	if len(refs) == 0 {
		return nil, hint.With(fmt.Errorf("Raft group %d: %w", g, layout.ErrNoBackup),
			"'chronik snapshot list' shows the backups")
	}
	return refs, nil
}
