package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/localsocket"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/membership"
	"chronik/internal/cluster/metadata"
	"chronik/internal/server/admin"
	"chronik/internal/server/auth"
	"chronik/internal/server/lifecycle"
)

// Start opens the ports and the data directory and begins to serve. It returns once these are open. The rest of the
// start, such as waiting for peers, is visible in the log and in /readyz. To stop the node, end ctx or call Stop; then
// call Wait. Start replaces each port 0 in opt.Config with the port that the node has taken.
func Start(ctx context.Context, opt Options) (*Broker, error) {
	raftAddr := opt.Config.Raft.Listen
	release, err := takeFreePorts(&opt)
	defer release()
	if err != nil {
		return nil, err
	}
	b, err := newBroker(opt)
	if err != nil {
		return nil, err
	}
	b.freeRaftPort = raftAddr != opt.Config.Raft.Listen

	// A taken port fails before any file is touched.
	ports, err := b.listen()
	if err != nil {
		return nil, err
	}
	n, err := b.open(ports)
	if err != nil {
		return nil, err
	}
	b.publish(n)

	ctx, b.cancel = context.WithCancel(ctx)
	b.tasks.Spawn(func() { b.certs.Reloader.Run(ctx) })
	b.serveControl()
	b.serveHTTP("registry", b.schemas, ports.registry)
	b.serveHTTP("admin", b.admin, ports.admin)
	go b.supervise(ctx, n)
	return b, nil
}

// newBroker makes the parts that outlive a node.
func newBroker(opt Options) (*Broker, error) {
	opt.FS = cmp.Or(opt.FS, vfs.Default)
	if opt.Wall == nil {
		opt.Wall = time.Now
	}
	b := &Broker{reg: prometheus.NewRegistry(), tasks: lifecycle.New(), done: make(chan struct{})}
	b.scheduler = newScheduling(opt.Config)
	b.opt = opt
	b.metrics = newMetrics(b.reg, b)

	var err error
	image := func() *metadata.Image { return b.exports().meta.Image() }
	if b.certs, err = auth.OpenCertificates(opt.Config, opt.Log, opt.Wall, image); err != nil {
		return nil, err
	}

	b.admin = admin.NewServer(b.adminOptions())
	b.schemas = admin.NewRegistryServer(b.adminOptions())
	b.serveAdmin = func(l net.Listener) { b.serveHTTP("admin", b.admin, l) }
	return b, nil
}

// open assembles a node and opens its replicas. So it finds all errors that concern this machine alone. After an error,
// nothing stays open, and neither do the ports.
func (b *Broker) open(ports *listeners) (*openNode, error) {
	n := newNode(&b.process)
	parts, err := assemble(n, ports)
	if err == nil && len(n.unbound) > 0 {
		err = fmt.Errorf("no component provides %q", n.unbound)
	}
	if err == nil {
		// Opening a replica raises events, so all components must have registered for them.
		err = parts.raft.host.OpenAll(parts.served.opener)
	}

	if err != nil {
		// There is no leadership to hand over, and no checkpoint is worth a wait.
		hurried, cancel := context.WithCancel(context.Background())
		cancel()
		_ = n.Stop(hurried) // the first error counts
		ports.close()
		return nil, err
	}
	n.openedAt = time.Now()
	return &openNode{n, parts}, nil
}

// publish makes a node the one that the HTTP ports and the metrics show.
func (b *Broker) publish(n *openNode) {
	b.current.Store(n)

	// The registry's port accepts logins whether the admin port does or not.
	shown := n.admin
	b.schemas.SetNode(shown)
	if n.cfg.Admin.Security != "users" {
		shown.Access = nil
	}
	b.admin.SetNode(shown)
}

// stopTimeout bounds a clean stop: leaderships are handed over within it.
const stopTimeout = 8 * time.Second

// supervise runs one node after another until the process must stop.
func (b *Broker) supervise(ctx context.Context, n *openNode) {
	defer close(b.done)

	if err := b.runNodes(ctx, n); ctx.Err() == nil {
		b.err = err
	}

	b.cancel() // the certificates are not read any more
	stopCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = b.admin.Close(stopCtx) // the process ends
	_ = b.schemas.Close(stopCtx)
	_ = b.tasks.Stop(stopCtx) // it has no close steps
}

// runNodes runs a node, and its successor whenever its data directory turns out to be a restored copy, or returns.
func (b *Broker) runNodes(ctx context.Context, n *openNode) error {
	for {
		err := n.Run(ctx)
		n.stopRequested = ctx.Err() != nil
		restored := !n.stopRequested && errors.Is(err, membership.ErrRestored)
		if restored {
			n.log.Warn("data directory is a restored copy, or has lost writes: it gets a new identity", "err", err)
			n.exports.store.renewOnClose = true
		}

		stopCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		stopErr := n.Stop(stopCtx)
		cancel()
		n.log.Info("stopped")
		if !restored && (n.stopRequested || !errors.Is(err, membership.ErrReturned)) {
			return cmp.Or(err, stopErr)
		}
		if stopErr != nil || ctx.Err() != nil {
			return stopErr
		}

		ports, err := b.listenAgain()
		if err != nil {
			return err
		}
		if n, err = b.open(ports); err != nil {
			return err
		}
		b.publish(n)
	}
}

// serveHTTP serves an address, unless it is nil.
func (b *Broker) serveHTTP(name string, server *admin.Server, l net.Listener) {
	if l == nil {
		return
	}
	serve := func() {
		if err := server.Serve(l); err != nil {
			b.opt.Log.Error(name+" address stopped", "err", err)
		}
	}
	if !b.tasks.Spawn(serve) {
		_ = l.Close() // no connection was accepted yet
	}
}

// serveControl answers 'chronik ready', 'chronik advertise', 'chronik cluster init' and the stop hook on a socket in
// the data directory, until the process ends. The node works without this socket.
func (b *Broker) serveControl() {
	if b.simulated() {
		return // a simulated disk has no sockets
	}
	l, err := localsocket.Listen(b.opt.Config.Node.DataDir, localsocket.Control)
	if err != nil {
		b.opt.Log.Warn("no local socket: 'chronik advertise' and the stop hook cannot reach this node", "err", err)
		return
	}

	route := func(w http.ResponseWriter, r *http.Request) { b.current.Load().control.ServeHTTP(w, r) }
	server := &http.Server{Handler: http.HandlerFunc(route), ReadHeaderTimeout: 5 * time.Second}
	b.tasks.Spawn(func() { _ = server.Serve(l) }) // until Close
	b.tasks.OnStop(func(context.Context) { _ = server.Close() })
}

// adminOptions returns the options of the HTTP ports. They serve TLS if the node has a certificate.
func (b *Broker) adminOptions() admin.Options {
	cfg := b.opt.Config
	opt := admin.Options{
		NodeID: int32(cfg.Node.ID), Metrics: b.reg, Log: b.opt.Log, TLS: b.certs.ForAdmin(), User: b.certs.User,
		Unauthenticated: func(from netip.Addr, tls bool) error { return auth.AdmitUnauthenticated(cfg, from, tls) },
		Trusts:          b.certs.Trusts,
		ReadOnly:        b.opt.Drill,
		IsNode:          b.certs.IsNode,
	}
	for _, l := range cfg.AllListeners() {
		opt.Names = append(opt.Names, hostOf(l.Advertised))
	}
	opt.Names = append(opt.Names, hostOf(cfg.AdminAddr()), hostOf(cfg.Raft.Listen))
	if public := cfg.PublicURL(); public.Host != "" {
		opt.Names, opt.Path = append(opt.Names, public.Hostname()), public.Path
	}
	return opt
}

func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr) // valid after Load
	return host
}
