package broker

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/base/vfs"
	"chronik/internal/client/adminapi"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/server/auth"
	"chronik/internal/server/wire"
)

// The sockets in the data directory serve programs that may do everything, because they could also change the files
// there. The node works without these sockets.

// serveLocal serves Kafka clients on the socket for them.
func (s *session) serveLocal() {
	if s.b.fs != vfs.Default {
		return // a simulated disk has no sockets
	}
	l, err := auth.ListenLocal(s.cfg.Node.DataDir, auth.KafkaSocket)
	if err != nil {
		s.log.Warn("no local socket: 'chronik --local' cannot reach this node", "err", err)
		return
	}
	s.tasks.Go(func() {
		if err := s.wire.Serve(l); err != nil && !errors.Is(err, wire.ErrServerClosed) {
			s.log.Warn("local socket stopped", "err", err)
		}
		_ = l.Close()
	})
}

// serveControl answers 'chronik ready' and 'chronik advertise' until the node has stopped. No port has the route of
// advertise, so nobody in the network can redirect the clients.
func (b *Broker) serveControl() {
	if b.fs != vfs.Default {
		return
	}
	l, err := auth.ListenLocal(b.opt.Config.Node.DataDir, auth.ControlSocket)
	if err != nil {
		b.log.Warn("no local socket: 'chronik advertise' cannot reach this node", "err", err)
		return
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if err := b.Source().Ready(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	mux.HandleFunc("POST /advertise", func(w http.ResponseWriter, r *http.Request) { b.session().advertise(w, r) })
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second}
	b.wg.Go(func() { _ = server.Serve(l) }) // until Close
	b.wg.Go(func() {
		<-b.done
		_ = server.Close()
	})
}

// advertise gives the node the addresses that a container engine has published for it.
func (s *session) advertise(w http.ResponseWriter, r *http.Request) {
	kafkaAddr, adminAddr := r.FormValue("kafka"), r.FormValue("admin")
	if err := s.cfg.CheckLateAddresses(kafkaAddr, adminAddr); err != nil {
		http.Error(w, fmt.Sprintf("%v\n%s%s", err, adminapi.HintPrefix, hint.Of(err)), http.StatusBadRequest)
		return
	}
	err := s.observe.Ready()
	if err == nil {
		err = s.member.Advertise(r.Context(), kafkaAddr, adminAddr)
		s.auditAdvertise(kafkaAddr, adminAddr, err)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	s.log.Info("advertising other addresses", "kafka", kafkaAddr, "admin", adminAddr)
	if l := s.listenInside(kafkaAddr); l != nil {
		s.b.wg.Go(func() { _ = s.wire.ServeAs(l, s.ls.kafka[0].as) }) // until stop
	}
	s.b.serveHTTP("admin", s.b.admin, s.listenInside(adminAddr))
}

// auditAdvertise records new addresses. After an error, the metadata may still get them.
func (s *session) auditAdvertise(kafkaAddr, adminAddr string, err error) {
	change := audit.Change{
		Operation: "Advertise", Resource: audit.Node, Name: fmt.Sprint(s.node),
		Text: fmt.Sprintf("advertise kafka=%s admin=%s", kafkaAddr, adminAddr),
	}
	if err != nil {
		change.Outcome, change.Reason = audit.Unknown, err.Error()
	}
	s.audit.Changed(&acl.Client{Listener: "control", Local: true}, change)
}

// listenInside opens a published address of the host's loopback in the container, too. Commands in the container are
// sent to that address like all other clients. It returns nil for other addresses, and for one that is open already.
func (s *session) listenInside(addr string) net.Listener {
	if host := hostOf(addr); host != "localhost" && !net.ParseIP(host).IsLoopback() {
		return nil
	}
	l, err := s.b.opt.Net.listen(addr)
	if err != nil {
		s.log.Info("the advertised address is not opened in the container", "err", err)
		return nil
	}
	return l
}
