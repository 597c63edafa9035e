package cluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/identity"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
)

// isDue decides for --if-empty. The restore takes the place of the founding, and has the same rule: only the lowest
// peer does it, and only when each other peer has said that it belongs to no cluster. Silence is not enough, because
// the silent node may have the cluster. The others cannot found one meanwhile, because this node does not run.
func (r *Restoring) isDue(c *cobra.Command, cfg *config.Config, o *restore.Options) (bool, error) {
	ctx, w := c.Context(), c.ErrOrStderr()
	if slices.ContainsFunc(cfg.Cluster.Peers, func(p config.Peer) bool { return p.ID < o.Node }) {
		fmt.Fprintln(w, "nothing is restored here: only the first node restores, and the others join it")
		return false, nil
	}
	own, interrupted := clusterIn(o.Dir)
	switch {
	case interrupted:
		return true, nil
	case own != "":
		fmt.Fprintf(w, "nothing is restored: %s belongs to cluster %s\n", o.Dir, own)
		return false, nil
	}
	switch empty, err := othersAreEmpty(ctx, w, cfg, "restored"); {
	case err != nil:
		return false, err
	case !empty:
		return false, giveUp(w, o)
	case r.again:
		return true, nil
	}
	err := checkNoSuccessor(ctx, o)
	return err == nil, err
}

// giveUp lets the node join the cluster of the others, although a restore has begun in its directory.
func giveUp(w io.Writer, o *restore.Options) error {
	if o.DryRun {
		return nil
	}
	removed, err := restore.GiveUp(vfs.Default, o.Dir)
	if removed {
		fmt.Fprintf(w, "removed the downloads of an unfinished restore from %s\n", o.Dir)
	}
	return err
}

// clusterIn returns the cluster of a data directory, and whether a restore must be finished there. If the directory
// cannot be read, it has no cluster: the restore or the node then reports the cause.
func clusterIn(dir string) (cluster string, interrupted bool) {
	held, err := identity.Hold(vfs.Default, dir)
	if err != nil {
		return "", false
	}
	defer func() { _ = held.Close() }() // nothing was written
	id, _ := held.Identity()
	_, err = held.Announced()
	return id.Cluster, err == nil
}

// othersAreEmpty waits until one of the other peers belongs to a cluster, or all have said that they do not.
func othersAreEmpty(ctx context.Context, w io.Writer, cfg *config.Config, verb string) (bool, error) {
	_, port, _ := net.SplitHostPort(cfg.Admin.Listen) // valid after Load
	for ok := true; ok; ok = task.Sleep(ctx, time.Second) {
		all := true
		for _, p := range cfg.Cluster.Peers {
			if p.ID == cfg.Node.ID {
				continue
			}
			switch cluster, err := clusterOfPeer(ctx, p, port); {
			case err != nil:
				all = false
				fmt.Fprintf(w, "waiting for node %d, which may belong to a cluster: %v\n", p.ID, err)
			case cluster != "":
				fmt.Fprintf(w, "nothing is %s: node %d belongs to cluster %s\n", verb, p.ID, cluster)
				return false, nil
			}
		}
		if all {
			return true, nil
		}
	}
	return false, ctx.Err()
}

// clusterOfPeer returns the cluster of a peer's data directory. /healthz needs neither TLS nor a login.
func clusterOfPeer(ctx context.Context, p config.Peer, port string) (string, error) {
	host, _, _ := net.SplitHostPort(p.Addr) // valid after Load
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+net.JoinHostPort(host, port)+"/healthz", nil)
	if err != nil {
		return "", err
	}
	direct := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	answer, err := direct.Do(req)
	if err != nil {
		return "", err
	}
	_ = answer.Body.Close() // the headers have all
	if answer.Header.Get(adminapi.NodeHeader) != fmt.Sprint(p.ID) || answer.Header.Values(adminapi.ClusterHeader) == nil {
		return "", fmt.Errorf("%s is not this node", req.Host)
	}
	return answer.Header.Get(adminapi.ClusterHeader), nil
}

// checkNoSuccessor refuses a backup that was restored before. If that cluster is lost too, its backup is the newer one.
func checkNoSuccessor(ctx context.Context, o *restore.Options) error {
	ids, err := o.Archive.Clusters(ctx)
	for _, id := range ids {
		folder, err := o.Archive.Cluster(id)
		if err != nil {
			return err
		}
		parents, err := folder.Parents(ctx)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(parents, func(p layout.Parent) bool {
			return p.Branch == nil && layout.ClusterOf(p.Cluster) == layout.ClusterOf(o.From)
		}) {
			return &hint.Error{
				Msg:  fmt.Sprintf("cluster %s was restored before, and cluster %s may have newer records", o.From, id),
				Hint: "name the newest cluster of 'chronik backup list' in --cluster, or add --again",
			}
		}
	}
	return err
}

// printAutomaticStarts is for --if-empty and --survivor, with which the other nodes run already, and have empty directories.
func printAutomaticStarts(w io.Writer, rep *restore.Report) {
	fmt.Fprintf(w, "next: node %d starts, and the other nodes join it by themselves and receive their replicas\n", rep.Node)
}
