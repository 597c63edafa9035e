package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chronik/internal/base/localsocket"
	"chronik/internal/server/wire"
)

// drainTimeout is how long the requests of all clients may take at a stop. The hand-over of leaderships needs the rest
// of stopTimeout.
const drainTimeout = 2 * time.Second

// addKafkaPorts serves Kafka clients on all addresses. At a stop they leave before any service does.
func addKafkaPorts(n *node, ports []kafkaListener, server *kafkaServer, gateway *kafkaGateway) {
	n.OnStart(func(context.Context) error {
		for _, l := range ports {
			n.Spawn(func() {
				if err := server.wire.ServeAs(l.Listener, l.as); err != nil && !errors.Is(err, wire.ErrServerClosed) {
					n.Fail(fmt.Errorf("kafka address %s stopped: %w", l.as.Name, err))
				}
			})
		}
		for _, l := range n.cfg.AllListeners()[1:] {
			n.log.Info("serving Kafka clients", "listener", l.Name, "accepts", l.Accepts, "addr", l.Listen,
				"advertised", l.Advertised)
		}

		serveLocalSocket(n, server.wire)
		n.Spawn(func() { _ = gateway.inside.server.Serve(gateway.inside) }) // until the stop
		return nil
	})

	n.OnStop(func(ctx context.Context) {
		// Connections that do not end in time are cut.
		ctx, cancel := context.WithTimeout(ctx, drainTimeout)
		defer cancel()
		_ = gateway.inside.Close()
		_ = gateway.inside.server.Close(ctx)
		_ = server.wire.Close(ctx)
		closeAll(ports)
	})
}

// serveLocalSocket serves Kafka clients on a socket in the data directory. They may do everything, because they could
// also change the files there. The node works without this socket.
func serveLocalSocket(n *node, server *wire.Server) {
	if n.process.simulated() {
		return // a simulated disk has no sockets
	}
	l, err := localsocket.Listen(n.cfg.Node.DataDir, localsocket.Kafka)
	if err != nil {
		n.log.Warn("no local socket: 'chronik --local' cannot reach this node", "err", err)
		return
	}

	n.Spawn(func() {
		if err := server.Serve(l); err != nil && !errors.Is(err, wire.ErrServerClosed) {
			n.log.Warn("local socket stopped", "err", err)
		}
		_ = l.Close()
	})
}
