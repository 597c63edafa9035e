package wire

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/bytepool"
	"chronik/internal/base/fairshare"
	"chronik/internal/base/invariant"
	"chronik/internal/base/kafkaext"
	"chronik/internal/base/vfs"
	"chronik/internal/security/acl"
)

// Conn is one client connection.
type Conn struct {
	srv      *Server
	listener *Listener
	hearing  *hearing
	nc       net.Conn // below TLS
	remote   string
	accepted time.Time
	number   uint64          // by order of acceptance
	ctx      context.Context // ends with the connection
	cancel   context.CancelFunc
	br       *bufio.Reader
	// client is the identity of the other end. A login replaces it.
	client atomic.Pointer[acl.Client]
	login  login
	seat   seat
	// introduced: the reader has seen the first request. refused: a limit has no room for the connection.
	introduced bool
	refused    atomic.Bool
	state      ConnState
	standing   standing
	// Observer is set before the first request, if the server has Options.Observe.
	Observer Observer

	// writing is when the client had taken the last stallPiece of the current write, or when the
	// write began, in Unix nanoseconds. It is 0 while there is no write.
	writing atomic.Int64
	// room is the number of bytes of Options.Responses that the connection holds.
	room atomic.Int64
	pace pace
	// reading is when the client had sent the last stallPiece of a frame that holds request
	// memory, or when the frame got the memory. It is 0 while no such frame is read.
	reading atomic.Int64
	// pauses is what the reader waits for before the next request; nil without a pause.
	pauses atomic.Pointer[pause]
	// keptUntil is the time of KeepFor in Unix nanoseconds.
	keptUntil atomic.Int64

	mu sync.Mutex
	// readable wakes the reader: there may be room for a request. writable wakes the writer:
	// the head may be answered, or the connection ends.
	readable, writable *sync.Cond
	// queue holds the requests without a written response, in arrival order.
	// The reader appends, the writer removes from the head.
	queue []*pending
	// waiting is the approximate size in bytes of the answers in queue.
	waiting int64
	// unsent has the answers that were in queue when the connection died.
	unsent []*pending
	// draining: no further request is read, and the connection closes when queue is empty.
	draining bool
	// drained is closed when draining is set.
	drained chan struct{}
	dead    bool
	// secured is the TLS connection on top of below, which is on top of nc. The reader sets both before the first
	// request; nil without TLS.
	secured *tls.Conn
	below   *belowTLS

	// noted is the client when note last looked, insecureClient is its result. See insecure.go.
	noted          atomic.Pointer[acl.Client]
	insecureClient atomic.Pointer[InsecureClient]
}

// ConnState is the part of a connection that only its reading goroutine may use. It has no lock. Handler.Serve gets it
// as a parameter, and neither a Request nor a Conn leads to it, so work that outlives Serve cannot reach it.
type ConnState struct {
	conn *Conn
	// Value belongs to the Handler.
	Value any
}

// pending is a request in progress. It has a slot in its connection's queue.
type pending struct {
	c       *Conn
	key     int16
	version int16
	id      int32
	held    int64 // bytes of Options.Memory; under c.mu once it is in the queue
	bytes   int64 // approximate size of the response, once it is answered
	resp    kmsg.Response
	// write is the place of a Produce request in Options.Scheduler, until it is answered.
	write *fairshare.Write
	// room is the number of bytes that resp has in half. It is under c.mu once the request is answered. granted is the
	// part that AwaitRoom has got, and that Room has not used yet.
	room, granted int64
	half          *Budget
	built         built
	// next is closed when the slot becomes the head of the queue; nil if nobody has asked. Under c.mu.
	next chan struct{}
	// records are those of resp in memory. nextHeld is where the writer looks first.
	records  []heldRecords
	nextHeld int
	// files and loans have the other records of resp. Once the request is answered, only the writer releases them.
	files []attachment
	loans []func()
	// answered: reply was called. Under c.mu.
	answered bool
}

func newConn(s *Server, nc net.Conn, l *Listener) *Conn {
	c := &Conn{srv: s, listener: l, nc: nc, remote: nc.RemoteAddr().String(), br: bufio.NewReaderSize(nc, 4<<10)}
	c.drained = make(chan struct{})
	client := &acl.Client{Listener: l.Name, Addr: addrOf(nc.RemoteAddr()), Local: isLocal(nc)}
	if s.opt.HiddenHost != nil {
		client.HiddenHost = s.opt.HiddenHost(client.Addr)
	}
	c.client.Store(client)
	if tcp, ok := tcpOf(nc); ok && addrOf(nc.RemoteAddr()).IsLoopback() {
		_ = tcp.SetWriteBuffer(loopbackBuffer) // without it, the connection is only slower
	}
	c.state.conn = c
	c.hearing = s.hearingOf(l)
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.readable, c.writable = sync.NewCond(&c.mu), sync.NewCond(&c.mu)
	return c
}

// tcpOf returns the socket of a connection, for all but reads. A node of 'chronik dev' wraps its sockets.
func tcpOf(nc net.Conn) (*net.TCPConn, bool) {
	if wrapped, ok := nc.(interface{ TCP() *net.TCPConn }); ok {
		return wrapped.TCP(), true
	}
	tcp, ok := nc.(*net.TCPConn)
	return tcp, ok
}

// RemoteAddr is the client's address. It is empty for the zero Conn.
func (c *Conn) RemoteAddr() net.Addr {
	if c.nc == nil {
		return &net.TCPAddr{}
	}
	return c.nc.RemoteAddr()
}

// Close ends the connection now and drops the answers that were not written. A handler calls it where the protocol has
// no other way to report an error: after a failed produce request with acks=0.
func (c *Conn) Close() {
	c.mu.Lock()
	if c.dead {
		c.mu.Unlock()
		return
	}
	c.dead = true
	var held int64
	for _, p := range c.queue {
		if p.answered { // the others release theirs in answer
			held += p.takeHeld()
			p.releaseRoom(p.room)
			c.unsent = append(c.unsent, p)
		}
	}
	c.queue, c.waiting = nil, 0
	c.readable.Broadcast()
	c.writable.Broadcast()
	secured, below := c.secured, c.below
	c.mu.Unlock()
	c.cancel()
	if secured != nil {
		below.closing.Store(true)
		_ = secured.Close() // closes nc; without an alert if a write is in progress
	} else {
		_ = c.nc.Close()
	}
	c.srv.opt.Memory.release(held)
	c.srv.pendingLogins.remove(c)
	c.srv.remove(c)
}

// Drain reads no further request, and closes the connection when those in flight are answered.
func (c *Conn) Drain() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.draining {
		c.draining = true
		close(c.drained)
	}
	_ = c.nc.SetReadDeadline(time.Unix(1, 0)) // a failure means it is closed
	c.readable.Broadcast()
	c.writable.Broadcast()
}

// Draining returns a channel that is closed when the connection only waits for its last answers, as during a stop. A
// request that waits for records should then be answered at once.
func (r *Request) Draining() <-chan struct{} {
	if r.Conn == nil {
		return nil
	}
	return r.Conn.drained
}

// awaitRoom blocks until the next request may be read. It returns false if the connection ends instead.
func (c *Conn) awaitRoom() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for !c.dead && !c.draining &&
		(len(c.queue) >= c.srv.opt.MaxInflight || c.waiting > int64(c.srv.opt.MaxPendingBytes)) {
		c.readable.Wait()
	}
	return !c.dead && !c.draining
}

// push reserves the next slot. It returns false if the connection is dead.
func (c *Conn) push(p *pending) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.dead {
		return false
	}
	c.queue = append(c.queue, p)
	return true
}

// reply is the callback of a handler: it answers the request.
func (r *Request) reply(resp kmsg.Response) {
	p := r.p
	if resp != nil {
		if resp.Key() != p.key {
			invariant.Check(false, "request key %d answered with key %d", p.key, resp.Key())
		}
		resp.SetVersion(p.version)
	}
	r.endWrite(resp)
	p.answer(resp)
}

// answer fills the slot.
func (p *pending) answer(resp kmsg.Response) {
	bytes := p.bytes // of the attachments
	if resp != nil {
		bytes += int64(sizeHint(resp))
	}
	c := p.c
	if !p.settleAnswer(bytes) {
		c.srv.logRefusal(c, fmt.Sprintf("the response to %s has %d MiB, which is too large for node.memory",
			kafkaext.NameForKey(p.key), bytes>>20))
		c.Close()
	}
	c.mu.Lock()
	if p.answered {
		c.mu.Unlock()
		invariant.Check(false, "request key %d version %d of %s answered twice", p.key, p.version, c.remote)
	}
	p.answered = true
	if c.dead {
		held := p.takeHeld()
		c.mu.Unlock()
		c.srv.opt.Memory.release(held)
		p.releaseRoom(p.room)
		p.releaseFiles()
		return
	}
	p.resp, p.bytes = resp, bytes
	c.waiting += bytes
	if c.queue[0] == p {
		c.writable.Signal()
	}
	c.mu.Unlock()
}

// takeHeld returns the bytes of Options.Memory that the request still holds. The
// caller must release them. c.mu is held.
func (p *pending) takeHeld() int64 {
	held := p.held
	p.held = 0
	return held
}

// take waits for an answer at the head of the queue and appends it to batch, with the answers that
// follow it without a gap. It appends none when the connection is dead or drained.
func (c *Conn) take(batch []*pending) ([]*pending, load) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		if c.dead || (c.draining && len(c.queue) == 0) {
			return batch, load{}
		}
		if len(c.queue) > 0 && c.queue[0].answered {
			break
		}
		c.writable.Wait()
	}
	var bytes int64
	for _, p := range c.queue {
		if !p.answered || bytes > maxWrite {
			break
		}
		bytes += p.bytes
		batch = append(batch, p)
	}
	return batch, c.loadOf(batch)
}

// done removes the written head of the queue.
func (c *Conn) done(batch []*pending) {
	var held int64
	for _, p := range batch { // written: the buffers are free
		for _, h := range p.records {
			bytepool.Put(h.buffer)
		}
		p.records = nil
		p.releaseFiles()
	}
	c.mu.Lock()
	if !c.dead { // otherwise Close has released the memory
		for _, p := range batch {
			held += p.takeHeld()
			p.releaseRoom(p.room)
			c.waiting -= p.bytes
		}
		n := copy(c.queue, c.queue[len(batch):])
		clear(c.queue[n:])
		c.queue = c.queue[:n]
		if n > 0 && c.queue[0].next != nil {
			close(c.queue[0].next)
		}
		c.readable.Signal()
	}
	c.mu.Unlock()
	c.srv.opt.Memory.release(held)
}

// writeLoop writes answers in order until the connection ends, and closes it.
func (c *Conn) writeLoop() {
	defer c.srv.wg.Done()
	defer func() {
		c.Close()
		for _, p := range c.unsent { // not in Close, which may run while a file is sent
			p.releaseFiles()
		}
	}()
	var batch []*pending
	var g gather
	for {
		var l load
		batch, l = c.take(batch[:0])
		if len(batch) == 0 {
			return
		}
		buf := getBuffer(minBuffer)
		g.reset(*buf)
		err := g.responses(batch)
		began := time.Now()
		if err == nil {
			err = c.write(&g, began)
		}
		*buf = g.out
		g.reset(nil)
		putBuffer(buf)
		if err != nil {
			// The garbage collector gets the buffers of the records: the connection may have been
			// closed while the write still read them.
			if errors.Is(err, errExtent) || errors.Is(err, errLongString) {
				c.srv.log.Warn("closed a connection", "peer", c.remote, "err", err)
			} else if !errors.Is(err, net.ErrClosed) {
				c.srv.log.Debug("connection lost", "peer", c.remote, "err", err)
			}
			return
		}
		c.pace.note(l, time.Since(began))
		c.done(batch)
		clear(batch)
	}
}

// write sends all of g. It fails if the client takes no byte for the idle timeout.
func (c *Conn) write(g *gather, now time.Time) error {
	p := c.newProgress(now)
	c.writing.Store(now.UnixNano())
	defer c.writing.Store(0)
	if c.secured != nil {
		return c.writeSecured(g)
	}
	return g.each(func(parts [][]byte, then Extent) error {
		for parts = vfs.Skip(parts, 0); len(parts) > 0; {
			n, err := p.turn(func() (int, error) { return g.send(c.nc, parts, writeMost) })
			if err != nil {
				return err
			}
			parts = vfs.Skip(parts, n)
		}
		if then == nil {
			return nil
		}
		return c.sendExtent(&p, then)
	})
}

// readLoop serves requests until the connection ends. When the server drains, the writer closes the connection.
func (c *Conn) readLoop() {
	defer c.srv.wg.Done()
	if observe := c.srv.opt.Observe; observe != nil {
		c.Observer = observe(c.client.Load)
		defer c.Observer.Closed()
	}
	c.awaitPause() // before the TLS handshake and the login, which cost the most
	err := c.secure()
	if err == nil {
		c.arrived()
	}
	for err == nil && c.awaitRoom() {
		err = c.serveOne()
	}
	var bad *protocolError
	switch {
	case err == nil, c.isDraining():
		return
	case errors.As(err, &bad):
		c.srv.protocolErrors.Add(1)
		c.srv.logRefusal(c, bad.reason)
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.srv.idleConnsGone.Add(1)
		c.srv.log.Debug("closed idle connection", "peer", c.remote, "took", c.srv.opt.IdleTimeout)
	case !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed):
		c.srv.log.Debug("connection lost", "peer", c.remote, "err", err)
	}
	c.Close()
}

func (c *Conn) isDraining() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.draining && !c.dead
}

// serveOne reads one request and gives it to the handler.
func (c *Conn) serveOne() error {
	if c.login.failed {
		return c.awaitReader()
	}
	if c.login.bare {
		return c.serveToken()
	}
	f, err := c.readFrame()
	if err != nil {
		return err
	}
	p := &pending{c: c, key: f.key, version: f.version, id: f.correlationID, held: f.held}
	if f.refusal != nil {
		if c.push(p) {
			p.answer(f.refusal)
		} else {
			c.srv.opt.Memory.release(p.held)
		}
		return nil
	}
	req := &Request{
		Conn: c, ConnNumber: c.number, Key: f.key, Version: f.version, CorrelationID: f.correlationID,
		Size: f.size, Received: time.Now(), client: c.client.Load(), p: p, buf: f.buf,
	}
	if err = f.decode(req, p, &c.srv.opt); err != nil {
		c.srv.opt.Memory.release(p.held)
		return err
	}
	if !c.introduced && !c.introduce(req.ClientID) {
		c.srv.opt.Memory.release(p.held)
		return c.refuseSlowly()
	}
	c.hearing.note(req)
	// The frame is complete, so a slow sender does not keep others waiting.
	if c.awaitTurn(req) != nil || !c.push(p) {
		p.write.Drop()
		c.srv.opt.Memory.release(p.held)
		return net.ErrClosed
	}
	c.srv.requests.Add(1)
	c.note(req)
	c.srv.opt.Handler.Serve(c.ctx, &c.state, req, req.reply)
	return nil
}

// setReadDeadline starts the idle timeout for the next bytes. It fails if the connection is draining.
func (c *Conn) setReadDeadline() error { return c.readWithin(c.srv.opt.IdleTimeout) }

// readWithin gives the client this time for the next bytes. It fails if the connection is draining.
func (c *Conn) readWithin(d time.Duration) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.draining {
		return net.ErrClosed // not a timeout, because readIdle goes on after those
	}
	return c.nc.SetReadDeadline(time.Now().Add(d))
}

// busy reports whether a request is in flight.
func (c *Conn) busy() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.queue) > 0
}
