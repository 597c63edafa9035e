package broker

import (
	"context"
	"net"
	"slices"
	"strconv"
	"strings"

	"chronik/internal/base/config"
	"chronik/internal/cluster/metadata"
)

// addJoin has the steps of the start that wait for other nodes. After them, the node is a registered member of its
// cluster, and its Image has been current.
func addJoin(n *node, nw *network, served *replicaSet, raft *raftGroups, cl *cluster) {
	n.OnStart(func(ctx context.Context) error {
		if err := checkOriginal(n.cfg, cl.self.Metadata.Image()); err != nil {
			return err
		}

		// A first start is a genesis with all peers, or a registration at the metadata leader.
		nw.transport.Start()
		if err := cl.member.Join(ctx); err != nil {
			return err
		}

		// A replica takes part in its group only when the object that serves it exists.
		for _, r := range raft.host.Replicas() {
			if err := served.Adopt(r); err != nil {
				return err
			}
		}
		cl.member.ReleaseAll()
		return nil
	})

	// The controller finds out when the Image is current.
	n.Go(cl.controller.Run)
	n.OnStart(func(ctx context.Context) error {
		cl.controller.ReconcileSoon()
		n.phase.Store(&phase{name: "waiting for the metadata group", reason: cl.member.MetadataWait})
		if err := cl.member.AwaitMetadata(ctx); err != nil {
			return err
		}

		n.setPhase("registering")
		if err := checkOriginal(n.cfg, cl.self.Metadata.Image()); err != nil { // an empty node had no Image at first
			return err
		}
		if err := cl.member.RegisterAtStart(ctx); err != nil {
			return err
		}
		cl.member.PublishListeners(ctx, furtherListeners(n.cfg))

		// The components that follow let data expire, so a wrong clock must be known before.
		cl.clock.Compare(ctx, cl.self)
		return nil
	})
	n.Go(cl.member.WatchSuccessor)
}

// furtherListeners returns the addresses of kafka.listeners for the metadata, in order of their names.
func furtherListeners(cfg *config.Config) []metadata.Listener {
	var all []metadata.Listener
	for _, l := range cfg.AllListeners()[1:] {
		host, port, _ := net.SplitHostPort(l.Advertised) // valid after Load
		n, _ := strconv.Atoi(port)
		all = append(all, metadata.Listener{Name: l.Name, Host: host, Port: int32(n)})
	}
	slices.SortFunc(all, func(a, b metadata.Listener) int { return strings.Compare(a.Name, b.Name) })
	return all
}
