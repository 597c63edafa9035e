package testkit

import (
	"fmt"
	"net"
	"sync"
	"testing"
)

// Each process has a block of ports, because tests of several packages run at the same time. The process listens on the
// first port of its block until it ends, so that no other process takes the block. All blocks are below the ports of
// test/lib/harness, and below the range from which the system takes the ports of outgoing connections. So the port of a
// stopped node stays free until the node starts again.
const (
	firstPort = 3_000
	lastPort  = 9_000
	blockSize = 500
)

var (
	mu    sync.Mutex
	block net.Listener
	first int // port of the block
	next  int
)

// Addr returns a free address on this machine, host:port. It returns the same one again only after some hundred others.
func Addr(tb testing.TB) string {
	tb.Helper()
	mu.Lock()
	defer mu.Unlock()
	for port := firstPort; block == nil; port += blockSize {
		if port >= lastPort {
			tb.Fatalf("tests of other packages have all ports from %d to %d", firstPort, lastPort)
		}
		block, _ = listen(port)
		first = port
	}
	for range blockSize {
		next = next%(blockSize-1) + 1
		l, err := listen(first + next)
		if err != nil {
			continue
		}
		if err := l.Close(); err != nil {
			tb.Fatal(err)
		}
		return l.Addr().String()
	}
	tb.Fatalf("no port from %d to %d is free", first, first+blockSize)
	return ""
}

func listen(port int) (net.Listener, error) {
	return net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
}
