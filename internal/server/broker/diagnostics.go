package broker

import (
	"chronik/internal/cluster/peers"
	"chronik/internal/server/admin"
	"chronik/internal/server/diagnostics"
)

// addDiagnostics serves the files of debug bundles, and changes the level of the log.
func addDiagnostics(n *node, self peers.Self) {
	opt := &n.process.opt
	service := &diagnostics.Service{Self: self, Config: n.cfg, Version: opt.Version, Logs: opt.Logs}
	service.AddMethods(n.methods)
	n.addRoutes(admin.DebugRoutes(service)...)
}
