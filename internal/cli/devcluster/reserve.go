package devcluster

import (
	"context"
	"fmt"
	"net"
	"syscall"
)

// reservations keep free ports for the nodes, also while a node does not run.
//
// A reservation is a connection from this process to a port whose listener is closed. The system gives that port to no
// program that asks for a free one, and to no outgoing connection. It refuses new connections to the port. A node can
// still listen there, like any server that starts again while its old connections exist. A socket that is only bound
// would not do: macOS lets no node share its address, and does not refuse connections to it.
type reservations []net.Conn

// forNodes reserves the ports of n nodes.
func (r *reservations) forNodes(n int) ([]ports, error) {
	all := make([]ports, n)
	for i := range all {
		p := &all[i]
		for _, port := range []*int{&p.kafka, &p.raft, &p.admin, &p.registry} {
			var err error
			if *port, err = r.add(); err != nil {
				return nil, fmt.Errorf("reserve a free port: %w", err)
			}
		}
	}
	return all, nil
}

// add reserves a port. It chooses the port without SO_REUSEADDR, with which macOS would overlook other reservations.
// It sets that option afterwards, because otherwise Linux would not let the node listen.
func (r *reservations) add() (int, error) {
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error { return reuseAddress(c, 0) }}
	l, err := config.Listen(context.Background(), "tcp4", loopback(0))
	if err != nil {
		return 0, err
	}
	defer func() { _ = l.Close() }()
	client, err := net.Dial("tcp4", l.Addr().String())
	if err != nil {
		return 0, err
	}
	*r = append(*r, client)
	for {
		server, err := l.Accept()
		if err != nil {
			return 0, err
		}
		if server.RemoteAddr().String() != client.LocalAddr().String() {
			_ = server.Close() // a client of the program that had the port before
			continue
		}
		*r = append(*r, server)
		raw, err := server.(*net.TCPConn).SyscallConn()
		if err != nil {
			return 0, err
		}
		return l.Addr().(*net.TCPAddr).Port, reuseAddress(raw, 1)
	}
}

func (r reservations) release() {
	for _, conn := range r {
		_ = conn.Close() // it has no data
	}
}
