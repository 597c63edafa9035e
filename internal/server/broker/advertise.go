package broker

import (
	"fmt"
	"net"
	"net/http"

	"chronik/internal/base/hint"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/membership"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/server/wire"
)

// advertiser gives the node the addresses that a container engine has published for it.
type advertiser struct {
	node   *node
	audit  *audit.Log
	member *membership.Member
	ready  func() error
	server *kafkaServer
	// mainListener describes kafka.listen.
	mainListener *wire.Listener
}

// addAdvertise answers 'chronik advertise' on the control socket. No port has this route, so nobody in the network can
// redirect the clients.
func addAdvertise(
	n *node, mainListener *wire.Listener, auditLog *audit.Log, cl *cluster, server *kafkaServer, status *statusService,
) {
	a := &advertiser{
		node: n, audit: auditLog, member: cl.member, ready: status.view.Ready, server: server,
		mainListener: mainListener,
	}
	n.control.HandleFunc("POST /advertise", a.advertise)
}

func (a *advertiser) advertise(w http.ResponseWriter, r *http.Request) {
	n := a.node
	kafkaAddr, adminAddr := r.FormValue("kafka"), r.FormValue("admin")
	if err := n.cfg.CheckLateAddresses(kafkaAddr, adminAddr); err != nil {
		http.Error(w, fmt.Sprintf("%v\n%s%s", err, adminapi.HintPrefix, hint.Of(err)), http.StatusBadRequest)
		return
	}

	err := a.ready()
	if err == nil {
		err = a.member.Advertise(r.Context(), kafkaAddr, adminAddr)
		a.auditChange(kafkaAddr, adminAddr, err)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	a.server.advertised.Store(true)
	n.log.Info("advertising other addresses", "kafka", kafkaAddr, "admin", adminAddr)

	// Both servers close their listeners when they stop.
	if l := a.listenInside(kafkaAddr); l != nil && !n.Spawn(func() { _ = a.server.wire.ServeAs(l, a.mainListener) }) {
		_ = l.Close()
	}
	n.process.serveAdmin(a.listenInside(adminAddr))
}

// auditChange records new addresses. After an error, the metadata may still get them.
func (a *advertiser) auditChange(kafkaAddr, adminAddr string, err error) {
	change := audit.Change{
		Operation: "Advertise", Resource: audit.Node, Name: fmt.Sprint(a.node.id),
		Text: fmt.Sprintf("advertise kafka=%s admin=%s", kafkaAddr, adminAddr),
	}
	if err != nil {
		change.Outcome, change.Reason = audit.Unknown, err.Error()
	}
	a.audit.Changed(&acl.Client{Listener: "control", Local: true}, change)
}

// listenInside opens a published address of the host's loopback in the container, too. Commands in the container are
// sent to that address like all other clients. It returns nil for other addresses, and for one that is open already.
func (a *advertiser) listenInside(addr string) net.Listener {
	if host := hostOf(addr); host != "localhost" && !net.ParseIP(host).IsLoopback() {
		return nil
	}
	l, err := a.node.process.opt.Net.listen(addr)
	if err != nil {
		a.node.log.Info("the advertised address is not opened in the container", "err", err)
		return nil
	}
	return l
}
