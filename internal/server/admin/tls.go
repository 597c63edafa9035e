package admin

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

// firstByteWait is how long a new connection may send nothing.
const firstByteWait = 10 * time.Second

// both accepts connections with and without TLS on one port. TLS begins with the byte 0x16, and HTTP with a letter.
type both struct {
	net.Listener
	config *tls.Config

	conns chan net.Conn
	done  chan struct{}
	once  sync.Once
	wg    sync.WaitGroup

	mu      sync.Mutex
	waiting map[net.Conn]struct{} // connections without a first byte
}

func newBoth(l net.Listener, config *tls.Config) *both {
	b := &both{
		Listener: l,
		config:   config,
		conns:    make(chan net.Conn),
		done:     make(chan struct{}),
		waiting:  map[net.Conn]struct{}{},
	}
	b.wg.Go(b.run)
	return b
}

// run accepts connections until the listener is closed.
func (b *both) run() {
	for {
		c, err := b.Listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			_ = b.stop()
			return
		}
		if err != nil { // such as no more file descriptors
			select {
			case <-time.After(10 * time.Millisecond):
				continue
			case <-b.done:
				return
			}
		}
		if b.wait(c) {
			b.wg.Go(func() { b.begin(c) })
		}
	}
}

// wait records a connection that has sent nothing. It closes the connection if the listener is closed.
func (b *both) wait(c net.Conn) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	select {
	case <-b.done:
		_ = c.Close()
		return false
	default:
		b.waiting[c] = struct{}{}
		return true
	}
}

// begin reads the first byte of a connection and passes the connection on.
func (b *both) begin(c net.Conn) {
	first := make([]byte, 1)
	_ = c.SetReadDeadline(time.Now().Add(firstByteWait))
	n, _ := c.Read(first)
	_ = c.SetReadDeadline(time.Time{})
	b.mu.Lock()
	delete(b.waiting, c)
	b.mu.Unlock()
	if n == 0 {
		_ = c.Close()
		return
	}
	next := net.Conn(&begun{Conn: c, first: first})
	if first[0] == 0x16 {
		next = tls.Server(next, b.config)
	}
	select {
	case b.conns <- next:
	case <-b.done:
		_ = c.Close()
	}
}

// Accept implements net.Listener.
func (b *both) Accept() (net.Conn, error) {
	select {
	case c := <-b.conns:
		return c, nil
	case <-b.done:
		return nil, fmt.Errorf("accept: %w", net.ErrClosed)
	}
}

// stop ends the connections that have sent nothing.
func (b *both) stop() error {
	err := b.Listener.Close()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.once.Do(func() { close(b.done) })
	for c := range b.waiting {
		_ = c.Close()
	}
	return err
}

// Close implements net.Listener.
func (b *both) Close() error {
	err := b.stop()
	b.wg.Wait()
	return err
}

// begun is a connection whose first byte is read again.
type begun struct {
	net.Conn
	first []byte
}

// Read implements net.Conn.
func (c *begun) Read(b []byte) (int, error) {
	if len(c.first) > 0 {
		n := copy(b, c.first)
		c.first = c.first[n:]
		return n, nil
	}
	return c.Conn.Read(b)
}
