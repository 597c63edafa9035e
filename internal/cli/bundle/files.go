package bundle

import (
	"fmt"
	"time"
)

// file is a file of a bundle, with the GET request for it.
type file struct {
	name, target string
	// relayed: with the parameter node, another node gets it over the connections between the nodes.
	relayed bool
	// takes is the time that the node needs at least.
	takes time.Duration
}

// programFile has the version of a node, and its clock in the field time.
var programFile = file{name: "node.json", target: "/v1/debug/files/node.json", relayed: true}

func cpuProfileFile(d time.Duration) file {
	return file{name: "cpu.pprof", target: fmt.Sprintf("/debug/pprof/profile?seconds=%d", d/time.Second), takes: d}
}

// nodeFiles are asked of each node. Those that take no lock of a Raft group come first.
var nodeFiles = []file{
	{name: "log.txt", target: "/v1/debug/files/log.txt", relayed: true},
	{name: "settings.json", target: "/v1/debug/files/settings.json", relayed: true},
	{name: "host.txt", target: "/v1/debug/files/host.txt", relayed: true},
	// With debug=2, the node would pause, and the stacks would have the values of arguments.
	{name: "goroutines.txt", target: "/debug/pprof/goroutine?debug=1"},
	{name: "heap.pprof", target: "/debug/pprof/heap"}, // it has the places of allocations, and not their content
	{name: "metadata.json", target: "/v1/cluster"},
	{name: "replicas.json", target: "/v1/state", relayed: true},
	{name: "health.json", target: "/v1/health"},
	{name: "metrics.txt", target: "/metrics"},
	{name: "security.json", target: "/v1/security"},
	{name: "denied.json", target: "/v1/denied"},
}

// clusterFiles are asked of one node.
var clusterFiles = []file{
	{name: "topics.json", target: "/v1/topics"},
	{name: "groups.json", target: "/v1/groups?lag=true"},
	{name: "clients.json", target: "/v1/clients?limit=1000"},
	{name: "transactions.json", target: "/v1/transactions"},
	{name: "quotas.json", target: "/v1/quotas"},
	{name: "mirrors.json", target: "/v1/mirrors"},
	{name: "moves.json", target: "/v1/cluster/moves"},
	{name: "upgrade.json", target: "/v1/cluster/upgrade"},
	{name: "history.json", target: "/v1/history"},
}
