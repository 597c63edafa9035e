// Package snapshot has the commands for the checkpoints on the nodes and the backups in the object store. The command
// line calls both snapshots.
package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
)

// Command returns 'chronik snapshot' with the commands below it.
func Command() *cobra.Command {
	c := &cobra.Command{
		Use: "snapshot", Short: "manage checkpoints on the nodes, and backups in the object store", Args: cobra.NoArgs,
	}
	c.AddCommand(newList(), newCreate(), newShow(), newVerify(), newDownload(),
		newForget())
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
}

func (s *StoreFlags) register(c *cobra.Command) {
	s.Bootstrap.Register(c)
	s.RegisterStore(c)
}

// RegisterStore is Register for commands that have the flags of a connection already.
func (s *StoreFlags) RegisterStore(c *cobra.Command) {
	c.Flags().StringVar(&s.From, "from", "",
		"object store: file:///dir or s3://bucket/prefix?endpoint=…; default: object_store.url of the running cluster")
	c.Flags().StringVar(&s.ClusterID, "cluster", "",
		"cluster id, if the object store has backups of several clusters")
}

// Open returns the object store and the part of it that belongs to the cluster.
func (s *StoreFlags) Open(ctx context.Context) (*layout.Store, *layout.Cluster, error) {
	id := s.ClusterID
	if s.From == "" {
		cl, err := s.Bootstrap.Cluster(ctx)
		if err != nil {
			return nil, nil, err
		}
		s.Running, s.stores = cl, askStores(ctx, cl)
		if s.From, err = storeURL(ctx, s.stores); err != nil {
			return nil, nil, err
		}
		if s.From == "" {
			return nil, nil, hint.With(errors.New("the cluster has no object store"),
				"use --from, or set object_store.url on the nodes")
		}
		id = cmp.Or(id, cl.ClusterID)
	}
	b, err := bucket.Open(s.From, bucket.Options{})
	if err != nil {
		return nil, nil, ui.Usagef("--from: %w", err)
	}
	a := layout.New(b)
	if id == "" {
		ids, err := a.Clusters(ctx)
		switch {
		case err != nil:
			return nil, nil, err
		case len(ids) == 0:
			return nil, nil, hint.With(fmt.Errorf("there are no backups in %s", a),
				"is the URL, with its prefix, that of object_store.url?")
		case len(ids) > 1:
			return nil, nil, ui.Usagef("%s has backups of several clusters: --cluster %s\n%s", a,
				strings.Join(ids, " or --cluster "), restore.DescribeClusters(ctx, a, ids))
		}
		id = ids[0]
	}
	cl, err := a.Cluster(id)
	if err != nil {
		return nil, nil, ui.Usagef("--cluster: %w", err)
	}
	return a, cl, nil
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
		m, err := cl.Newest(ctx, ids[i], nil)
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
