package broker

import (
	"context"

	"chronik/internal/cluster/peers"
	"chronik/internal/server/addresscheck"
)

// addAddressCheck keeps a node with a wrong advertised address from counting as caught up.
func addAddressCheck(n *node, self peers.Self) {
	opt := addresscheck.Options{
		Self: self, Listeners: n.cfg.AllListeners(), Serving: n.serving.Load, Spawn: n.Spawn,
		Dial: dialPeers(n.process.opt.Net, self.Metadata.Image), FullName: addresscheck.FullName,
	}
	if identity := n.process.certs.Identity; identity != nil {
		opt.Certificate = identity.Certificate
	}
	if n.process.simulated() {
		opt.FullName = func(context.Context) string { return "" }
	}

	checker := addresscheck.New(opt)
	n.health.AddObjection(checker.Objection)
	n.health.AddCheck(checker.Problems)
}
