package broker

import (
	"context"
	"fmt"
	"net"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/transport"
)

// This file keeps a node of a staging cluster away from its original (decision 65).

// checkOriginal refuses settings that have an address of the original. It passes in all other clusters.
func checkOriginal(cfg *config.Config, img *metadata.Image) error {
	type use struct{ setting, addr string }
	var all []use
	for _, p := range cfg.Cluster.Peers {
		all = append(all, use{"cluster.peers", p.Addr})
	}
	all = append(all, use{"raft.listen", cfg.Raft.Listen}, use{"kafka.advertised", cfg.AdvertisedAddr()},
		use{"admin.advertised", cfg.AdminAddr()})
	for _, l := range cfg.Kafka.Listeners {
		all = append(all, use{"kafka.listeners", l.Advertised})
	}

	for _, u := range all {
		if err := img.Original.Check(u.addr); err != nil {
			return hint.With(fmt.Errorf("%s: %w", u.setting, err), "use another host name or port, also in another "+
				"network: see docs/operate/copies.md#make-a-staging-cluster")
		}
	}
	return nil
}

// dialPeers returns the dialer of the transport. It also covers the addresses that come from the Hellos of other nodes.
func dialPeers(via Net, image func() *metadata.Image) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		if err := image().Original.Check(addr); err != nil {
			return nil, err
		}
		if via.Dial != nil {
			return via.Dial(ctx, addr)
		}
		return transport.DialTCP(ctx, addr)
	}
}
