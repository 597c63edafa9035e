package transport

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// This file speaks with nodes of releases 0.4 and 0.5 during an upgrade. They use gRPC for control frames and calls,
// and refuse other streams for these. The file has as much of gRPC as they need, on the HTTP/2 of net/http. When no
// cluster is upgraded from these releases any more, it can be deleted, with all that is named older.

const (
	olderStream = "/chronik.Transport/Stream"
	olderCall   = "/chronik.Transport/Call"
	olderType   = "application/grpc+chronik"
	// olderRefusal is the text with which they refuse a stream that has no entries.
	olderRefusal = "a plain stream carries entries only"
	// olderPlain is the header by which a node announces that it accepts streams of entries without gRPC.
	olderPlain = "Chronik-Plain"
	// olderCode is the trailer with the code of a refusal, a decimal number.
	olderCode = "Chronik-Refusal"
	// olderHeader is the size of a message's header: a zero and the length.
	olderHeader = 5

	// The numbers of gRPC for the end of a call.
	olderOK       = "0"
	olderDeadline = "4"
	olderRefused  = "7"
	olderFailed   = "14"
)

// isOlder reports whether a peer has refused a stream because it is of release 0.4 or 0.5.
func isOlder(err error) bool {
	var r Refusal
	return errors.As(err, &r) && r.Text == olderRefusal
}

// olderMessage returns a message of the given parts.
func olderMessage(parts ...[]byte) []byte {
	b := append(make([]byte, olderHeader), bytes.Join(parts, nil)...)
	binary.BigEndian.PutUint32(b[1:], uint32(len(b)-olderHeader))
	return b
}

// olderRead returns the next message, of at most limit bytes.
func olderRead(src io.Reader, limit int) ([]byte, error) {
	var head [olderHeader]byte
	if _, err := io.ReadFull(src, head[:]); err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint32(head[1:])
	if head[0] != 0 || int64(n) > int64(limit) {
		return nil, fmt.Errorf("%w: it begins with %x", errMessage, head)
	}
	return readLarge(src, int(n), nil)
}

// olderFrames is the content of the messages of a stream, which are whole frames.
type olderFrames struct {
	src  io.Reader
	left uint32 // of the current message
}

// Read implements io.Reader.
func (f *olderFrames) Read(b []byte) (int, error) {
	for f.left == 0 {
		var head [olderHeader]byte
		if _, err := io.ReadFull(f.src, head[:]); err != nil {
			return 0, err
		}
		f.left = binary.BigEndian.Uint32(head[1:])
	}
	n, err := f.src.Read(b[:min(len(b), int(f.left))])
	f.left -= uint32(n)
	return n, err
}

// olderHTTP returns the settings of one end, which pings a silent connection after the given time. The answer may come
// behind megabytes of data.
func olderHTTP(ping time.Duration) (*http.Protocols, *http.HTTP2Config) {
	p := new(http.Protocols)
	p.SetUnencryptedHTTP2(true)
	return p, &http.HTTP2Config{
		MaxConcurrentStreams:          1 << 20,
		MaxReceiveBufferPerStream:     8 << 20,
		MaxReceiveBufferPerConnection: 16 << 20,
		SendPingTimeout:               ping,
		PingTimeout:                   10 * time.Second,
	}
}

// olderServer answers the nodes. It is the listener of its HTTP server, because the Transport accepts the connections.
type olderServer struct {
	net.Listener
	t     *Transport
	http  http.Server
	conns chan net.Conn
}

type olderConnKey struct{}

func newOlderServer(t *Transport) *olderServer {
	s := &olderServer{Listener: t.opt.Listen, t: t, conns: make(chan net.Conn)}
	s.http.Handler = s
	s.http.Protocols, s.http.HTTP2 = olderHTTP(keepaliveTime)
	s.http.ReadHeaderTimeout = helloTimeout
	s.http.ErrorLog = slog.NewLogLogger(t.log.Handler(), slog.LevelDebug)
	s.http.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(ctx, olderConnKey{}, c)
	}
	return s
}

// run serves connections until the Transport closes.
func (s *olderServer) run() {
	defer context.AfterFunc(s.t.ctx, func() { _ = s.http.Close() })()
	_ = s.http.Serve(s) // until Close
}

// serve passes an accepted connection to the HTTP server.
func (s *olderServer) serve(c *conn) {
	select {
	case s.conns <- c:
	case <-s.t.ctx.Done():
		c.close()
	}
}

// Accept implements net.Listener.
func (s *olderServer) Accept() (net.Conn, error) {
	select {
	case c := <-s.conns:
		return c, nil
	case <-s.t.ctx.Done():
		return nil, net.ErrClosed
	}
}

// ServeHTTP implements http.Handler.
func (s *olderServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !s.t.enter() {
		return
	}
	defer s.t.links.Done()
	c := r.Context().Value(olderConnKey{}).(*conn)
	w.Header().Set("Content-Type", olderType)
	var err error
	switch r.URL.Path {
	case olderStream:
		err = s.stream(c, w, r)
	case olderCall:
		err = s.call(c, w, r)
	default:
		s.t.logForeign(c.RemoteAddr(), fmt.Errorf("it asks for %q", r.URL.Path))
		err = errors.New("this is a chronik node's port for other nodes")
	}
	_ = http.NewResponseController(w).Flush() // separates the headers from the trailers
	end, text := olderOK, ""
	if err != nil {
		end, text = olderFailed, err.Error()
	}
	if errors.Is(err, context.DeadlineExceeded) {
		end = olderDeadline
	}
	if refused := (Refusal{}); errors.As(err, &refused) {
		end = olderRefused
		w.Header().Set(http.TrailerPrefix+olderCode, strconv.Itoa(int(refused.Code)))
	}
	w.Header().Set(http.TrailerPrefix+"Grpc-Status", end)
	w.Header().Set(http.TrailerPrefix+"Grpc-Message", url.PathEscape(text))
}

// enter counts a function that Close waits for. It returns false after Close.
func (t *Transport) enter() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if !t.closed {
		t.links.Add(1)
	}
	return !t.closed
}

// stream serves one stream of control frames, or the one that precedes calls, from its Hello to its end.
func (s *olderServer) stream(c *conn, w http.ResponseWriter, r *http.Request) error {
	first, err := olderRead(r.Body, preambleBytes+MaxHello)
	if err != nil {
		return err
	}
	a, err := s.t.admit(c, first)
	if err != nil {
		return err
	}
	defer a.leave()
	w.Header().Set(olderPlain, "1")
	_, _ = w.Write(olderMessage(a.reply)) // if it fails, the stream ends
	_ = http.NewResponseController(w).Flush()
	a.p.setLive(a.class, a.in)
	s.t.deliver(&olderFrames{src: r.Body}, a)
	return errors.New("the stream has ended")
}

// call answers one call.
func (s *olderServer) call(c *conn, w http.ResponseWriter, r *http.Request) error {
	from := c.peer.Load()
	if from == nil {
		return errors.New("no hello on this connection")
	}
	b, err := olderRead(r.Body, maxReceived)
	method, req, ok := splitCall(b)
	if err != nil || !ok {
		return errors.New("malformed call")
	}
	ctx, cancel := within(r.Context(), olderTimeout(r.Header.Get("Grpc-Timeout")))
	defer cancel()
	kind, answer, done := s.t.answer(ctx, *from, method, req)
	defer done()
	if ctx.Err() == nil {
		_, err = w.Write(olderMessage([]byte{kind}, answer))
		return err
	}
	return ctx.Err()
}

// olderTimeout decodes the time that a caller waits: a number and a unit. 0: no limit.
func olderTimeout(s string) time.Duration {
	for unit, d := range map[string]time.Duration{
		"H": time.Hour, "M": time.Minute, "S": time.Second, "m": time.Millisecond, "u": time.Microsecond, "n": 1,
	} {
		if digits, ok := strings.CutSuffix(s, unit); ok {
			n, _ := strconv.ParseUint(digits, 10, 32) // a malformed number is no limit
			return time.Duration(n) * d
		}
	}
	return 0
}

// olderSession is like session, for control frames and calls to a node of release 0.4 or 0.5.
func (l *link) olderSession(addr string) (accepted bool, err error) {
	ctx, cancel := context.WithCancel(l.p.ctx)
	defer cancel()
	raw, err := l.dial(ctx, addr)
	if err != nil {
		return false, err
	}
	context.AfterFunc(ctx, func() { _ = raw.Close() }) // a request whose body is open does not notice the end of ctx
	timer := time.AfterFunc(helloTimeout, cancel)
	dialer := &http.Transport{DisableCompression: true}
	dialer.Protocols, dialer.HTTP2 = olderHTTP(10 * time.Second) // the peer closes a connection that pings more often
	dialer.DialContext = func(context.Context, string, string) (net.Conn, error) { return raw, nil }
	cc, err := dialer.NewClientConn(ctx, "http", addr)
	if err != nil {
		return false, err
	}
	defer func() { _ = cc.Close() }()
	frames, out := io.Pipe()
	go func() { _, _ = out.Write(olderMessage(l.hello())) }() // if it fails, there is no answer
	in, err := olderAsk(ctx, cc, olderStream, frames)
	if err != nil {
		return false, noAnswer(err)
	}
	defer func() { _ = in.Body.Close() }()
	reply, err := olderRead(in.Body, preambleBytes+MaxHello)
	if err != nil {
		return false, olderEnd(in, err)
	}
	info, err := l.checkReply(reply)
	if err != nil {
		return false, err
	}
	s := &outStream{info: info, end: cancel, older: true, calls: olderConn{cc}}
	if !timer.Stop() || !l.p.setOut(l.class, s) {
		return false, errors.New("connection abandoned")
	}
	if l.class == Control {
		box := l.p.boxes[Control]
		token := box.attach()
		defer box.detach(token)
		l.p.t.links.Go(func() {
			defer cancel()
			l.drain(box, token, func(bufs net.Buffers) error {
				_, err := out.Write(olderMessage(bufs...))
				return err
			})
		})
	}
	_, _ = io.Copy(io.Discard, in.Body) // the peer sends only its Hello
	l.p.clearOut(l.class, s)
	return true, nil
}

// olderAsk sends a request and returns the beginning of the answer.
func olderAsk(ctx context.Context, cc *http.ClientConn, path string, body io.Reader) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://chronik"+path, body)
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", olderType)
	r.Header.Set("Te", "trailers")
	if left := millisecondsLeft(ctx); left > 0 {
		r.Header.Set("Grpc-Timeout", fmt.Sprintf("%dm", left))
	}
	return cc.RoundTrip(r)
}

// olderEnd returns the reason why an answer has no message, or err if the peer sends none.
func olderEnd(answer *http.Response, err error) error {
	_, _ = io.Copy(io.Discard, answer.Body) // then the trailers are there
	end := answer.Trailer
	if answer.Header.Get("Grpc-Status") != "" {
		end = answer.Header
	}
	text, _ := url.PathUnescape(end.Get("Grpc-Message")) // without a text, the code is left
	switch end.Get("Grpc-Status") {
	case "":
		return err
	case olderDeadline:
		return context.DeadlineExceeded
	case olderRefused:
		code, _ := strconv.ParseUint(end.Get(olderCode), 10, 8) // without it, the text is left
		return Refusal{Code: uint8(code), Text: text}
	}
	return errors.New(text)
}

// olderConn is a connection to a node on which calls can be made.
type olderConn struct{ *http.ClientConn }

// call implements callStream.
func (c olderConn) call(ctx context.Context, method string, req, _ []byte) (byte, []byte, error) {
	body := olderMessage([]byte{byte(len(method))}, []byte(method), req)
	resp, err := olderAsk(ctx, c.ClientConn, olderCall, bytes.NewReader(body))
	if err != nil {
		return 0, nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	defer func() { _ = resp.Body.Close() }()
	b, err := olderRead(resp.Body, maxReceived)
	if err == nil && len(b) > 0 {
		return b[0], b[1:], nil
	}
	if err = olderEnd(resp, err); errors.Is(err, context.DeadlineExceeded) {
		return 0, nil, err
	}
	return 0, nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
}
