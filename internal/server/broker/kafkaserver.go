package broker

import (
	"context"
	"net/netip"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/server/auth"
	"chronik/internal/server/traffic"
	"chronik/internal/server/usage"
	"chronik/internal/server/wire"
)

// kafkaServer has the connections of Kafka clients. addKafkaPorts lets them in, and ends them.
type kafkaServer struct {
	wire   *wire.Server
	meter  *traffic.Meter
	logins *auth.Logins
	// advertised is set by 'chronik advertise'. All clients get that address, wherever they come from.
	advertised *atomic.Bool
}

func addKafkaServer(
	n *node, meta *metadataState, limits *hostLimits, nw *network, raft *raftGroups, access *clientAccess,
	counts *usage.Node, requests *kafkaHandler,
) *kafkaServer {
	handler := requests.handler
	logins := auth.NewLogins(n.cfg, meta.Image, access.audit, n.process.metrics.loginCounts, n.log)
	meter := n.process.traffic.Measure(handler, n.id, meta.cache)
	advertised := new(atomic.Bool)
	hiddenHost := func(client netip.Addr) string {
		if advertised.Load() {
			return ""
		}
		return n.cfg.HiddenHost(client)
	}
	server := wire.NewServer(wire.Options{
		Handler: handler.Guard(meter), Observe: meter.Observe, Admit: handler.Admit, Logins: logins, Logger: n.log,
		Memory: limits.requests, Responses: limits.responses, Answers: limits.answers,
		Scheduler: n.process.scheduler.Scheduler,
		AwaitRoom: raft.host.AwaitAdmission, MaxConns: maxConns(n), MaxConnsPerIP: n.cfg.Kafka.MaxConnectionsPerIP,
		MaxConnsOf: n.cfg.ConnectionOverrides(), HiddenHost: hiddenHost,
	})
	n.GoEarly(func(ctx context.Context) { n.process.scheduler.followSetting(ctx, meta.cache) })
	counts.Include(server.ConnectionUsage)
	counts.Include(server.LogUsage)

	meter.AddMethods(n.methods)
	nw.watchSnapshots(meter.CountSnapshot)
	n.addMetrics(func(ch chan<- prometheus.Metric) { meter.Collect(ch, nw.transport.Peers) })

	if limits.files.limit() > 0 {
		n.GoEarly(func(ctx context.Context) { limits.watchFiles(ctx, n.cfg.Node.DataDir, server) })
	}
	return &kafkaServer{wire: server, meter: meter, logins: logins, advertised: advertised}
}

// fewFiles is the limit of open files below which a node with many replicas or clients may run out of them.
const fewFiles = 4096

// maxConns is the limit of concurrent Kafka connections. Clients get only a share of the open files (fileShares).
func maxConns(n *node) int {
	files := openFiles()
	limit := n.cfg.MaxConnections(files)
	if files > 0 && (files < fewFiles || limit > files*3/4) {
		n.log.Warn("the limit of open files is low (ulimit -n)", "files", files, "connections", limit)
	}
	return limit
}
