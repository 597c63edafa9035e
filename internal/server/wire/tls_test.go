package wire

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/security/acl"
	"chronik/internal/security/certs"
	"chronik/internal/security/certs/certstest"
)

// listen adds an address to the server. wrap may change each accepted connection.
func (r *rig) listen(as *Listener, wrap func(net.Conn) net.Conn) {
	r.t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		r.t.Fatal(err)
	}
	r.addr = l.Addr().String()
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = r.srv.ServeAs(&wrapped{l, wrap}, as)
	}()
	r.t.Cleanup(func() {
		_ = l.Close()
		<-served
	})
}

type wrapped struct {
	net.Listener
	wrap func(net.Conn) net.Conn
}

func (w *wrapped) Accept() (net.Conn, error) {
	c, err := w.Listener.Accept()
	if err == nil && w.wrap != nil {
		c = w.wrap(c)
	}
	return c, err
}

// testTLS has the settings of a server and its clients.
type testTLS struct {
	ca             *certstest.CA
	server, client *tls.Config
}

func newTestTLS(t *testing.T) testTLS {
	t.Helper()
	ca := certstest.New(t)
	cert, key := ca.Node(1)
	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	pem, err := os.ReadFile(ca.File)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(pem)
	return testTLS{
		ca, &tls.Config{Certificates: []tls.Certificate{pair}, ClientCAs: pool},
		&tls.Config{RootCAs: pool, ServerName: "localhost"},
	}
}

// dialTLS connects and completes the handshake.
func (r *rig) dialTLS(conf *tls.Config) *client {
	r.t.Helper()
	c := r.dial()
	secured := tls.Client(c.Conn, conf)
	if err := secured.Handshake(); err != nil {
		r.t.Fatal(err)
	}
	return &client{secured, r.t}
}

// awaitLog waits until the server has logged text.
func (r *rig) awaitLog(text string) {
	r.t.Helper()
	for end := time.Now().Add(30 * time.Second); !strings.Contains(r.logs.String(),
		text); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			r.t.Fatalf("no %q in the log:\n%s", text, r.logs)
		}
	}
}

// One port serves clients with TLS and without it, and each request has the identity of its connection.
func TestBothOnOnePort(t *testing.T) {
	conf := newTestTLS(t)
	clients := make(chan *acl.Client, 1)
	r := start(t, Options{}, func(_ context.Context, req *Request, reply func(kmsg.Response)) {
		clients <- req.Client()
		reply(echo(req))
	})
	r.listen(&Listener{Name: "outside", Plaintext: true, TLS: conf.server}, nil)
	for _, secured := range []bool{false, true} {
		c := r.dial()
		if secured {
			c = r.dialTLS(conf.client)
		}
		for range 2 {
			c.send(1, metadata(1, "t"))
			if _, topic := c.recvMetadata(1); topic != "t" {
				t.Errorf("TLS %v: topic %q", secured, topic)
			}
			if got := <-clients; got.TLS != secured || got.Listener != "outside" || got.Addr.String() != "127.0.0.1" ||
				got.User != "" {
				t.Errorf("TLS %v: %+v", secured, got)
			}
		}
	}
}

// A client without TLS gets no byte, which it would take for the length of a response. The log names the cause.
func TestPlaintextIsRefused(t *testing.T) {
	conf := newTestTLS(t)
	r := start(t, Options{}, nil)
	r.listen(&Listener{Name: "outside", TLS: conf.server}, nil)
	const reason = " reason="
	for range 3 {
		c := r.dial()
		c.send(1, metadata(1, "t"))
		c.expectClosed()
		_ = c.Close()
		r.awaitLog(reason)
	}
	for end := time.Now().Add(30 * time.Second); r.srv.Stats().ProtocolErrors < 3 && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
	if n := strings.Count(r.logs.String(), reason); n != 1 {
		t.Errorf("a client that tries again and again gives %d lines in the log", n)
	}
	testkit.Golden(t, "log", r.logs.String(), maskLog)
}

// A28: the log has the listener, the address and the cause of a failed handshake.
func TestFailedHandshake(t *testing.T) {
	conf := newTestTLS(t)
	r := start(t, Options{}, nil)
	r.listen(&Listener{Name: "outside", TLS: conf.server, Explain: certs.Explain}, nil)
	c := r.dial()
	if err := tls.Client(c.Conn,
		&tls.Config{ServerName: "localhost", RootCAs: x509.NewCertPool()}).Handshake(); err == nil {
		t.Fatal("the client trusts an unknown CA")
	}
	r.awaitLog("peer=" + c.LocalAddr().String() + " reason=")
	testkit.Golden(t, "log", r.logs.String(), maskLog)
	if n := r.srv.Stats().HandshakesFailed; n != 1 {
		t.Errorf("%d failed handshakes are counted", n)
	}
}

// A client whose certificate is refused reads the reason, not a reset connection.
func TestClientReadsRefusal(t *testing.T) {
	conf := newTestTLS(t)
	conf.server.ClientAuth = tls.RequireAndVerifyClientCert
	r := start(t, Options{}, nil)
	r.listen(&Listener{Name: "outside", TLS: conf.server}, nil)
	c := r.dialTLS(conf.client) // with TLS 1.3 the client learns it after the handshake
	_, _ = c.Write(make([]byte, 1000))
	if _, err := c.Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "certificate required") {
		t.Errorf("the client reads: %v", err)
	}
}

// A certificate names the user, and the identity ends with it.
func TestCertificateNamesUser(t *testing.T) {
	conf := newTestTLS(t)
	conf.server.ClientAuth = tls.VerifyClientCertIfGiven
	clients := make(chan *acl.Client, 1)
	r := start(t, Options{}, func(_ context.Context, req *Request, reply func(kmsg.Response)) {
		clients <- req.Client()
		reply(echo(req))
	})
	r.listen(&Listener{Name: "outside", TLS: conf.server, User: func(c *x509.Certificate) (string, error) {
		if c.Subject.CommonName == "nobody" {
			return "", errors.New("no rule matches")
		}
		return c.Subject.CommonName, nil
	}}, nil)
	pair := func(user string) *tls.Config {
		p, err := tls.LoadX509KeyPair(conf.ca.Client(user))
		if err != nil {
			t.Fatal(err)
		}
		with := conf.client.Clone()
		with.Certificates = []tls.Certificate{p}
		return with
	}
	billing := pair("billing")
	c := r.dialTLS(billing)
	c.send(1, metadata(1, "t"))
	got := <-clients
	if leaf := billing.Certificates[0].Leaf; got.User != "billing" || !got.Until.Equal(leaf.NotAfter) ||
		got.Certificate != certs.Serial(leaf) {
		t.Errorf("%+v", got)
	}
	if n := r.srv.CloseIf(func(c *acl.Client) bool { return c.User == "billing" }); n != 1 {
		t.Errorf("%d connections were closed", n)
	}
	r.dialTLS(pair("nobody")).expectClosed()
	r.awaitLog("no rule matches")
	for line := range strings.Lines(r.logs.String()) {
		if strings.Contains(line, "no rule matches") {
			testkit.Golden(t, "no user", line, maskLog)
		}
	}

	c = r.dialTLS(conf.client)
	c.send(1, metadata(1, "t"))
	if got := <-clients; got.User != "" || got.Certificate != "" || !got.Until.IsZero() {
		t.Errorf("without a certificate: %+v", got)
	}
}

// slowConn takes half of each second write and then reports an expired deadline, as the socket of a slow client does.
type slowConn struct {
	net.Conn
	calls, expired atomic.Int64
}

func (s *slowConn) Write(b []byte) (int, error) {
	if s.calls.Add(1)%2 == 0 || len(b) < 2 {
		return s.Conn.Write(b)
	}
	s.expired.Add(1)
	n, err := s.Conn.Write(b[:len(b)/2])
	if err == nil {
		err = os.ErrDeadlineExceeded
	}
	return n, err
}

// A26: a client that takes its response slowly keeps its TLS connection.
func TestSlowClientKeepsTLS(t *testing.T) {
	conf := newTestTLS(t)
	var slow *slowConn
	r := start(t, Options{}, func(_ context.Context, req *Request, reply func(kmsg.Response)) {
		resp := req.Body.ResponseKind().(*kmsg.FetchResponse)
		topic, partition := kmsg.NewFetchResponseTopic(), kmsg.NewFetchResponseTopicPartition()
		partition.RecordBatches = make([]byte, 1<<20)
		topic.Partitions = append(topic.Partitions, partition)
		resp.Topics = append(resp.Topics, topic)
		reply(resp)
	})
	r.listen(&Listener{Name: "outside", TLS: conf.server}, func(c net.Conn) net.Conn {
		slow = &slowConn{Conn: c}
		return slow
	})
	c := r.dialTLS(conf.client)
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version = 4
	for id := range int32(3) {
		c.send(id, fetch)
		if got, b := c.recv(); got != id || len(b) < 1<<20 {
			t.Fatalf("response %d has %d bytes", got, len(b))
		}
	}
	if slow.expired.Load() < 10 {
		t.Errorf("only %d deadlines have expired", slow.expired.Load())
	}
}

// A server that stops ends its TLS connections properly. Clients report other ends as errors.
func TestCloseEndsTLS(t *testing.T) {
	conf := newTestTLS(t)
	r := start(t, Options{}, func(_ context.Context, req *Request, reply func(kmsg.Response)) { reply(echo(req)) })
	r.listen(&Listener{Name: "outside", TLS: conf.server}, nil)
	c := r.dialTLS(conf.client)
	c.send(1, metadata(1, "t"))
	c.recvMetadata(1)
	half := r.dial() // in the middle of its handshake
	half.raw([]byte{handshakeRecord, 3, 1})
	if err := r.srv.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("the client reads: %v", err)
	}
	half.expectClosed()
}

// The headers of the PROXY protocol. That of version 2 has the command LOCAL, as in a health check.
const (
	proxyV1 = "PROXY TCP4 127.0.0.1 127.0.0.1 5000 9092\r\n"
	proxyV2 = "\r\n\r\n\x00\r\nQUIT\n\x20\x00\x00\x00"
)

// The header comes before the TLS handshake, so the log must not blame the client's security.protocol.
func TestProxyHeaderBeforeTLS(t *testing.T) {
	conf := newTestTLS(t)
	for _, header := range []string{proxyV1, proxyV2} {
		r := start(t, Options{}, nil)
		r.listen(&Listener{Name: "outside", TLS: conf.server}, nil)

		c := r.dial()
		if _, err := c.Write([]byte(header)); err != nil {
			t.Fatal(err)
		}
		c.expectClosed()
		_ = c.Close()
		r.awaitLog(" reason=")
		testkit.Golden(t, "log", r.logs.String(), maskLog)
	}
}
