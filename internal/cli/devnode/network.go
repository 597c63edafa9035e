package devnode

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/server/broker"
)

// A connection holds back the bytes that arrive: for the delay, or until the node is not cut off any more. To other
// nodes, it also sends nothing while it is cut off. No byte is lost, as with TCP in a network that is down for a while.
// Without a fault, each call goes straight to the socket.

const (
	// lookEvery is how often a connection that holds bytes looks for more of them, and for a change of the faults.
	lookEvery = 5 * time.Millisecond
	// maxHeld bounds the bytes that a connection holds. The sender waits with further ones.
	maxHeld = 64 << 20
)

var errCutOff = errors.New("the node is isolated by 'chronik dev'")

// network has the faults that all connections of a node obey.
type network struct{ faults atomic.Pointer[Faults] }

// forBroker returns the functions that make a node's connections. The admin address has no faults, so that the console
// and the metrics show what the node sees.
func (n *network) forBroker(cfg *config.Config) broker.Net {
	return broker.Net{Dial: n.dial, Listen: func(addr string) (net.Listener, error) {
		l, err := net.Listen("tcp", addr)
		if err != nil || addr == cfg.Admin.Listen {
			return l, err
		}
		return &listener{l, n, addr == cfg.Raft.Listen}, nil
	}}
}

func (n *network) dial(ctx context.Context, addr string) (net.Conn, error) {
	if n.faults.Load().CutOff {
		return nil, errCutOff
	}
	c, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return n.wrap(c, true), nil
}

type listener struct {
	net.Listener
	network *network
	ofNodes bool
}

func (l *listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.network.wrap(c, l.ofNodes), nil
}

func (n *network) wrap(tcp net.Conn, toNode bool) net.Conn {
	c := &conn{TCPConn: tcp.(*net.TCPConn), network: n, toNode: toNode}
	c.raw, _ = c.SyscallConn() // it fails only for a nil connection
	if toNode {
		return nodeConn{c, c}
	}
	return c
}

// conn is a connection whose reads obey the faults. Only one goroutine reads at a time.
type conn struct {
	*net.TCPConn
	raw     syscall.RawConn
	network *network
	toNode  bool

	held     bytes.Buffer
	arrivals []arrival // of the held bytes, in order
}

// arrival is the result of one read of the socket. One with an error is the last, and has no bytes.
type arrival struct {
	at    time.Time
	bytes int
	err   error
}

// TCP returns the socket, so that records are sent from their files as on any other node.
func (c *conn) TCP() *net.TCPConn { return c.TCPConn }

// fault returns the present faults of this connection.
func (c *conn) fault() (cut bool, delay time.Duration) {
	f := c.network.faults.Load()
	return f.CutOffClients || (f.CutOff && c.toNode), f.delay()
}

func (c *conn) Read(b []byte) (int, error) {
	if len(c.arrivals) == 0 {
		n, err := c.TCPConn.Read(b) // a fault may begin during this call
		cut, delay := c.fault()
		if (!cut && delay == 0) || errors.Is(err, os.ErrDeadlineExceeded) || len(b) == 0 {
			return n, err
		}
		c.hold(b[:n], err)
	}
	for {
		cut, delay := c.fault()
		wait := time.Until(c.arrivals[0].at.Add(delay))
		if !cut && wait <= 0 {
			return c.release(b)
		}
		if err := c.collect(b); err != nil {
			return 0, err
		}
		if cut || wait > lookEvery {
			wait = lookEvery
		}
		time.Sleep(wait)
	}
}

func (c *conn) hold(b []byte, err error) {
	c.held.Write(b)
	c.arrivals = append(c.arrivals, arrival{time.Now(), len(b), err})
}

// release reads from the oldest arrival.
func (c *conn) release(b []byte) (int, error) {
	first := &c.arrivals[0]
	n, err := copy(b, c.held.Next(min(len(b), first.bytes))), first.err
	first.bytes -= n
	if first.bytes == 0 {
		c.arrivals = c.arrivals[1:]
	}
	if len(c.arrivals) == 0 {
		c.held = bytes.Buffer{} // frees the memory
	}
	return n, err
}

// collect holds the bytes that have arrived meanwhile, so that their delay runs at the same time. It uses b as memory,
// and does not wait. It fails if the connection is closed, or if its deadline has passed.
func (c *conn) collect(b []byte) error {
	return c.raw.Read(func(fd uintptr) bool {
		for c.held.Len() < maxHeld && c.arrivals[len(c.arrivals)-1].err == nil {
			switch n, err := readSocket(syscall.Read, fd, b); {
			case errors.Is(err, syscall.EAGAIN), errors.Is(err, syscall.EINTR):
				return true
			case err != nil:
				c.hold(nil, &net.OpError{Op: "read", Net: "tcp", Addr: c.RemoteAddr(), Err: err})
			case n == 0:
				c.hold(nil, io.EOF)
			default:
				c.hold(b[:n], nil)
			}
		}
		return true
	})
}

// readSocket calls read, whose first parameter has another type on Windows.
func readSocket[FD ~int | ~uintptr](read func(FD, []byte) (int, error), fd uintptr, b []byte) (int, error) {
	return read(FD(fd), b)
}

// nodeConn is a conn whose writes obey the faults, too. It hides the socket's other ways to write.
type nodeConn struct {
	net.Conn
	conn *conn
}

func (c nodeConn) Write(b []byte) (int, error) {
	if err := c.awaitNetwork(); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

// WriteBuffers writes all buffers with one system call.
func (c nodeConn) WriteBuffers(bufs net.Buffers) error {
	err := c.awaitNetwork()
	if err == nil {
		_, err = bufs.WriteTo(c.conn.TCPConn)
	}
	return err
}

// awaitNetwork waits while the node is cut off. It fails if the connection is closed, or if its deadline has passed.
func (c nodeConn) awaitNetwork() error {
	for c.conn.network.faults.Load().CutOff {
		if err := c.conn.raw.Write(func(uintptr) bool { return true }); err != nil {
			return err
		}
		time.Sleep(lookEvery)
	}
	return nil
}
