package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/kafkaext"
	"chronik/internal/base/proxyproto"
)

const (
	keyProduce          = 0
	keySASLHandshake    = 17
	keyAPIVersions      = 18
	keySASLAuthenticate = 36

	errUnsupportedVersion = 35
)

// protocolError is a violation of the protocol. The connection is closed and the reason logged.
type protocolError struct{ reason string }

func (e *protocolError) Error() string { return e.reason }

func breach(format string, args ...any) error {
	return &protocolError{fmt.Sprintf(format, args...)}
}

// frame is one received request. Its header is parsed up to the correlation id.
type frame struct {
	size          int
	key, version  int16
	correlationID int32
	rest          []byte        // after the correlation id
	refusal       kmsg.Response // set when the version is not served
	held          int64         // bytes of Options.Memory
	buf           *[]byte       // the buffer of rest, if the frame may be released
}

// frames are the buffers of released Produce requests. Under load these requests are most of
// the input of a node, and have about the same size.
var frames = sync.Pool{New: func() any { return new([]byte) }}

// Release gives back the frame, which the next request may then overwrite. The handler must not read the
// body's byte slices afterwards. A call is optional, and a second one is not allowed.
func (r *Request) Release() {
	if r.buf != nil && cap(*r.buf) <= maxPooledBuffer {
		frames.Put(r.buf)
	}
	r.buf = nil
}

// GiveBack releases the request's bytes of Options.Memory before the response is
// written. It is optional, for a handler that answers much later and does not keep
// the body. Otherwise its large request would keep the node from reading others.
func (r *Request) GiveBack() {
	if r.p != nil {
		c := r.p.c
		c.mu.Lock()
		held := r.p.takeHeld()
		c.mu.Unlock()
		c.srv.opt.Memory.release(held)
	}
}

// Park is GiveBack for a Produce request that waits for something else than the disks. It also leaves the scheduler,
// so that other producers do not wait behind it.
func (r *Request) Park() {
	r.GiveBack()
	if r.p != nil {
		r.p.write.Drop()
	}
}

// readFrame reads the next frame. The body aliases the frame's buffer, which no other frame
// uses before the request is released.
func (c *Conn) readFrame() (f frame, err error) {
	var head [4]byte
	if err := c.readIdle(head[:]); err != nil {
		return f, err
	}
	c.awaitPause()
	size := int32(binary.BigEndian.Uint32(head[:]))
	maxFrame, firstStep := c.srv.opt.MaxFrame, growthStep
	if c.needsLogin() {
		maxFrame, firstStep = maxLoginFrame, firstBeforeLogin
	}
	if size < minFrame || int(size) > maxFrame {
		if isTLS(head) {
			c.refuseTLS()
		}
		return f, badSize(head, size, maxFrame)
	}
	f.size = int(size)
	var fixed [minFrame]byte
	if err := c.readFull(fixed[:]); err != nil {
		return f, err
	}
	be := binary.BigEndian
	f.key, f.version = int16(be.Uint16(fixed[:])), int16(be.Uint16(fixed[2:]))
	f.correlationID = int32(be.Uint32(fixed[4:]))
	if err := c.admit(f.key); err != nil {
		return f, err
	}
	if err := c.checkVersion(&f); err != nil {
		return f, err
	}
	var buf []byte
	first := min(f.size, firstStep) - minFrame
	if f.key == keyProduce {
		f.buf = frames.Get().(*[]byte)
		buf = *f.buf
	}
	if cap(buf) < first {
		buf = make([]byte, first)
	}
	buf = buf[:first]
	if err := c.readFull(buf); err != nil {
		return f, err
	}
	// Only large requests and Produce wait for memory. Small requests pass, because others depend on them to release
	// memory: fetches, heartbeats, and joins that complete a rebalance. So do those of a light producer.
	if (f.key == keyProduce && !c.standing.light) || f.size > growthStep {
		if !c.srv.opt.Memory.acquireNudging(int64(f.size), c.ctx.Done(),
			func() { c.srv.closeStalledSenders(time.Now()) }) {
			return f, net.ErrClosed
		}
	} else {
		c.srv.opt.Memory.add(int64(f.size))
	}
	f.held = int64(f.size)
	if buf, err = c.readRest(buf, f.size-minFrame); err != nil {
		c.srv.opt.Memory.release(f.held)
		return f, err
	}
	f.rest = buf
	if f.buf != nil {
		*f.buf = buf
	}
	return f, nil
}

// readRest reads the rest of a frame, until buf has size bytes. The client must keep sending
// while others wait for the memory that the frame holds.
func (c *Conn) readRest(buf []byte, size int) ([]byte, error) {
	if len(buf) == size {
		return buf, nil
	}
	defer c.reading.Store(0)
	c.reading.Store(time.Now().UnixNano())
	piece := len(buf) // the start of the current piece
	for len(buf) < size {
		if len(buf) == cap(buf) {
			// Double the bytes that have arrived: a false length costs the client as many bytes.
			grown := make([]byte, len(buf), min(size, 2*len(buf)))
			copy(grown, buf)
			buf = grown
		}
		n, err := c.readSome(buf[len(buf):min(size, cap(buf))])
		buf = buf[:len(buf)+n]
		if err != nil && len(buf) < size {
			return nil, err
		}
		if len(buf)-piece >= max(stallPiece, size/64) { // a large frame must arrive faster
			piece = len(buf)
			c.reading.Store(time.Now().UnixNano())
		}
	}
	return buf, nil
}

// KeepFor lets the client be silent for at least this long from now, whatever the idle timeout is.
func (c *Conn) KeepFor(d time.Duration) { c.keptUntil.Store(time.Now().Add(d).UnixNano()) }

// readIdle reads a frame's length. A connection may be silent while one of its requests is in flight, or it is kept.
func (c *Conn) readIdle(b []byte) error {
	for got := 0; got < len(b); {
		n, err := c.readSome(b[got:])
		got += n
		if err != nil && got < len(b) {
			kept := time.Now().UnixNano() < c.keptUntil.Load()
			if errors.Is(err, os.ErrDeadlineExceeded) && (kept || c.busy()) {
				continue
			}
			return err
		}
	}
	return nil
}

// readFull fills b. The idle timeout begins again with every piece.
func (c *Conn) readFull(b []byte) error {
	for len(b) > 0 {
		n, err := c.readSome(b)
		b = b[n:]
		if err != nil && len(b) > 0 {
			return err
		}
	}
	return nil
}

// readSome reads the available bytes, at least one.
func (c *Conn) readSome(b []byte) (int, error) {
	if c.br.Buffered() > 0 {
		return c.br.Read(b) // it does not wait, so it needs no timer
	}
	if err := c.setReadDeadline(); err != nil {
		return 0, err
	}
	return c.br.Read(b)
}

// checkVersion refuses keys and versions that are not served, before the body of a large frame is read.
func (c *Conn) checkVersion(f *frame) error {
	lo, hi, ok := c.srv.opt.Handler.Versions(f.key)
	if ok && f.version >= lo && f.version <= hi {
		return nil
	}
	if f.key != keyAPIVersions {
		if !ok {
			return breach("request of key %d (%s) is not served", f.key, kafkaext.NameForKey(f.key))
		}
		return breach("%s version %d is not served (%d to %d are)", kafkaext.NameForKey(f.key), f.version, lo, hi)
	}
	// The client does not know this server yet. It gets version 0, which every client can read, with
	// the range of the key, and asks again.
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.Version = 0
	resp.ErrorCode = errUnsupportedVersion
	if ok {
		k := kmsg.NewApiVersionsResponseApiKey()
		k.ApiKey, k.MinVersion, k.MaxVersion = keyAPIVersions, lo, hi
		resp.ApiKeys = append(resp.ApiKeys, k)
	}
	f.refusal = resp
	return nil
}

// isTLS reports whether a connection begins with a TLS handshake.
func isTLS(head [4]byte) bool { return head[0] == 0x16 && head[1] == 0x03 }

// noTLS is the TLS record of a fatal alert, handshake_failure. Any version of TLS understands it.
var noTLS = []byte{0x15, 0x03, 0x01, 0x00, 0x02, 0x02, 0x28}

// refuseTLS answers a TLS handshake, so that the client fails at once. After a connection that only
// ends, clients try again for a minute.
func (c *Conn) refuseTLS() {
	if c.busy() || c.secured != nil {
		return // it has spoken Kafka's protocol before, and the writer may be writing
	}
	if err := c.nc.SetDeadline(time.Now().Add(refusalTimeout)); err != nil {
		return
	}
	if _, err := c.nc.Write(noTLS); err == nil {
		// Unread bytes at the end would reset the connection, and the client might lose the alert.
		_, _ = io.CopyN(io.Discard, c.br, growthStep)
	}
}

// badSize explains an impossible length. Mostly the client speaks another protocol.
func badSize(head [4]byte, size int32, maxFrame int) error {
	switch string(head[:]) {
	case "GET ", "POST", "PUT ", "HEAD", "DELE", "OPTI", "PATC", "CONN", "PRI ":
		return breach("an HTTP request on the Kafka port (%q); the admin API has its own port, admin.listen", head)
	case "SSH-":
		return breach("an SSH client on the Kafka port")
	}
	if proxyproto.Begins(head[:]) {
		return breach(proxyproto.Refusal)
	}
	if isTLS(head) {
		return breach("a TLS handshake on a plaintext port; the client's security.protocol must be PLAINTEXT")
	}
	switch {
	case size < 0:
		return breach("negative frame length %d: not a Kafka client", size)
	case size < minFrame:
		return breach("frame of %d bytes, a request has at least %d", size, minFrame)
	}
	return breach("frame of %d bytes, the limit is %d", size, maxFrame)
}

// decode parses the rest of the header and the body into req. It adds the memory that decoding allocates to p.held.
func (f *frame) decode(req *Request, p *pending, opt *Options) (err error) {
	name := kafkaext.NameForKey(f.key)
	body := kafkaext.RequestForKey(f.key)
	if body == nil {
		return breach("request of key %d is unknown", f.key)
	}
	body.SetVersion(f.version)
	rest, ok := parseHeader(f.rest, body.IsFlexible(), req)
	if !ok {
		return breach("%s version %d: malformed request header", name, f.version)
	}
	rest, cost, err := checkBody(f.key, f.version, rest)
	if err != nil {
		return breach("%s version %d: malformed body: %v", name, f.version, err)
	}
	if cost.bytes > opt.MaxFrame {
		return breach("%s version %d: %d bytes would decode to %d, the limit is %d", name, f.version, f.size, cost.bytes,
			opt.MaxFrame)
	}
	if err := opt.Answers.checkRequest(cost); err != nil {
		return breach("%s version %d: %v", name, f.version, err)
	}
	if answers := cost.elements * answerPerElement; answers > mediumAnswer && !p.hasRecords() {
		cost.bytes += answers
	}
	opt.Memory.add(int64(cost.bytes))
	p.held += int64(cost.bytes)
	defer func() {
		if r := recover(); r != nil {
			err = breach("%s version %d: decoding panicked: %v", name, f.version, r)
		}
	}()
	if err := body.ReadFrom(rest); err != nil {
		return breach("%s version %d: malformed body: %v", name, f.version, err)
	}
	req.Body = body
	return nil
}

// parseHeader reads client id and tags and returns the body.
func parseHeader(b []byte, flexible bool, req *Request) (body []byte, ok bool) {
	if len(b) < 2 {
		return nil, false
	}
	n := int(int16(binary.BigEndian.Uint16(b)))
	b = b[2:]
	if n > len(b) {
		return nil, false
	}
	if n > 0 {
		req.ClientID = string(b[:n])
		b = b[n:]
	}
	if !flexible {
		return b, true
	}
	w := walker{b: b}
	if !w.tags() {
		return nil, false
	}
	return b[w.at:], true
}

var buffers = sync.Pool{New: func() any { return new([]byte) }}

// getBuffer returns a buffer with room for n bytes.
func getBuffer(n int) *[]byte {
	b := buffers.Get().(*[]byte)
	if cap(*b) < n {
		*b = make([]byte, 0, n)
	}
	return b
}

func putBuffer(b *[]byte) {
	if cap(*b) <= maxPooledBuffer {
		buffers.Put(b)
	}
}
