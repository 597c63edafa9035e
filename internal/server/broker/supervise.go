package broker

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/vfs"
	"chronik/internal/cluster/membership"
	"chronik/internal/server/admin"
	"chronik/internal/server/auth"
)

// Start opens the ports and the data directory and begins to serve. It returns once these are open. The rest of the
// start, such as waiting for peers, is visible in the log and in /readyz. To stop the node, end ctx or call Stop; then
// call Wait. Start replaces each port 0 in opt.Config with the port that the node has taken.
func Start(ctx context.Context, opt Options) (*Broker, error) {
	release, err := takeFreePorts(&opt)
	defer release()
	if err != nil {
		return nil, err
	}
	b, err := newBroker(opt)
	if err != nil {
		return nil, err
	}
	ls, err := b.listen()
	if err != nil {
		return nil, err
	}
	s, err := b.open(ls)
	if err != nil {
		ls.close()
		return nil, err
	}
	b.cur.Store(s)
	b.admin, b.schemas = admin.NewServer(b.adminOptions()), b.newRegistryServer()
	ctx, b.cancel = context.WithCancel(ctx)
	b.wg.Go(func() { b.certs.Reloader.Run(ctx) })
	b.serveHTTP("admin", b.admin, ls.admin)
	b.serveHTTP("registry", b.schemas, ls.registry)
	b.serveControl()
	b.wg.Go(func() { b.supervise(ctx, s) })
	return b, nil
}

// serveHTTP serves an address, unless it is nil.
func (b *Broker) serveHTTP(name string, server *admin.Server, l net.Listener) {
	if l == nil {
		return
	}
	b.wg.Go(func() {
		if err := server.Serve(l); err != nil {
			b.log.Error(name+" address stopped", "err", err)
		}
	})
}

// stopTimeout bounds a clean stop: leaderships are handed over within it.
const stopTimeout = 8 * time.Second

// newBroker makes the parts that outlive sessions.
func newBroker(opt Options) (*Broker, error) {
	b := &Broker{opt: opt, log: opt.Log, fs: opt.FS, done: make(chan struct{}), reg: prometheus.NewRegistry()}
	b.fs = cmp.Or(b.fs, vfs.Default)
	if b.opt.Wall == nil {
		b.opt.Wall = time.Now
	}
	b.metrics = newMetrics(b.reg, b)
	var err error
	b.certs, err = auth.OpenCertificates(opt.Config, b.log, b.opt.Wall, b.image)
	return b, err
}

// supervise runs one session after another until the node must stop.
func (b *Broker) supervise(ctx context.Context, s *session) {
	defer close(b.done)
	defer b.cancel() // the certificates are not read any more
	for {
		err := s.run(ctx)
		if ctx.Err() != nil { // a node that keeps ending with an error is flapping
			s.judge.AnnounceStop()
		}
		stopCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		s.stop(stopCtx)
		cancel()
		if ctx.Err() == nil && errors.Is(err, membership.ErrRestored) {
			b.log.Warn("data directory is a restored copy: it gets a new identity", "err", err)
			if s, err = b.renew(s); err == nil {
				b.cur.Store(s)
				continue
			}
		} else {
			cerr := s.dataDir.Close()
			err = cmp.Or(err, cerr)
		}
		if ctx.Err() == nil {
			b.err = err
		}
		break
	}
	stopCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = b.admin.Close(stopCtx) // the process ends
	_ = b.schemas.Close(stopCtx)
}

// renew gives the data directory of an ended session a new identity and opens it again.
func (b *Broker) renew(old *session) (*session, error) {
	if err := errors.Join(old.renewDataDir(), old.dataDir.Close()); err != nil {
		return nil, err
	}
	ls, err := b.listenAgain()
	if err != nil {
		return nil, err
	}
	return b.open(ls)
}

// adminOptions returns the options of the admin port. It serves TLS if the node has a certificate.
func (b *Broker) adminOptions() admin.Options {
	cfg := b.opt.Config
	opt := admin.Options{
		Source: b.Source(), Metrics: b.reg, Log: b.log, TLS: b.certs.ForAdmin(), User: b.certs.User,
		Unauthenticated: func(from netip.Addr, tls bool) error { return auth.AdmitUnauthenticated(cfg, from, tls) },
		Cluster:         func() string { return b.session().dataDir.ClusterID() },
		ReadOnly:        b.opt.Drill,
		ClusterName:     cfg.Cluster.Name,
	}
	for _, l := range cfg.AllListeners() {
		opt.Names = append(opt.Names, hostOf(l.Advertised))
	}
	opt.Names = append(opt.Names, hostOf(cfg.AdminAddr()), hostOf(cfg.Raft.Listen))
	if cfg.Admin.Security == "users" {
		opt.Access = view{b}
	}
	return opt
}

// newRegistryServer returns the server of registry.listen. It accepts logins whether the admin port does or not.
func (b *Broker) newRegistryServer() *admin.Server {
	opt := b.adminOptions()
	opt.Access = view{b}
	return admin.NewRegistryServer(opt, func() admin.Registry { return b.session().schemas })
}

func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr) // valid after Load
	return host
}
