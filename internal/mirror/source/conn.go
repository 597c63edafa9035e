package source

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"chronik/internal/security/clientconfig"
)

const (
	// connectTimeout limits the time from the dial to the check of the cluster id.
	connectTimeout = 5 * time.Second
	// silence is how long a broker may send nothing while a request waits for its answer.
	silence = 20 * time.Second
	// maxAnswer lies far above the largest batch that Chronik stores, so that a larger one can be named.
	maxAnswer = 256 << 20
	// readStep is the part of an answer that gets its memory at once, and maxKept the largest buffer that is kept.
	readStep = 1 << 20
	maxKept  = 16 << 20
)

// ErrOtherCluster means that an address of the source leads to a cluster with another id.
var ErrOtherCluster = errors.New("another cluster answers there")

// newest has the newest versions that a Conn uses, where they are lower than those of package kmsg.
var newest = map[kmsg.Key]int16{
	kmsg.Produce:     11, // later ones add only transactions and topic ids
	kmsg.Fetch:       16,
	kmsg.ListOffsets: 7,
	kmsg.Metadata:    12,
	kmsg.ApiVersions: 0, // every broker knows it, and the others add nothing that is needed here
}

// Conn is a connection to a broker of the source. It has one request at a time. After an error it is closed.
type Conn struct {
	net.Conn
	// Cluster is the cluster id that the broker has named.
	Cluster string

	mayWrite func(context.Context) error
	format   *kmsg.RequestFormatter
	versions *kmsg.ApiVersionsResponse
	count    int32
	out, in  []byte
	// worn is the time from which the login may end soon; zero: it does not end.
	worn   time.Time
	failed bool
}

// handshake logs in and learns the broker's versions and cluster id. login may be nil.
func (c *Conn) handshake(ctx context.Context, addr string, login *clientconfig.File) (err error) {
	if login != nil && login.TLS != nil {
		config := login.TLS.Clone()
		if config.ServerName == "" {
			config.ServerName, _, _ = net.SplitHostPort(addr) // the dial has accepted the address
		}
		secure := tls.Client(c.Conn, config)
		if err := secure.HandshakeContext(ctx); err != nil {
			return fmt.Errorf("TLS: %w", err)
		}
		c.Conn = secure
	}
	if c.versions, err = kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, c); err != nil {
		return fmt.Errorf("%w; is it an address for Kafka clients, and does it want TLS?", err)
	}
	if login != nil && login.SASL() != nil {
		if err := c.logIn(ctx, addr, login.SASL()); err != nil {
			return fmt.Errorf("authentication at %s: %w", login.Path, err)
		}
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return fmt.Errorf("%w; does it require authentication?", err)
	}
	if resp.ClusterID == nil || *resp.ClusterID == "" {
		return errors.New("the broker has no cluster id")
	}
	c.Cluster = *resp.ClusterID
	return nil
}

func (c *Conn) logIn(ctx context.Context, addr string, m sasl.Mechanism) error {
	offer, err := (&kmsg.SASLHandshakeRequest{Mechanism: m.Name()}).RequestWith(ctx, c)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(offer.ErrorCode); err != nil {
		return fmt.Errorf("%s: the broker accepts %q: %w", m.Name(), offer.SupportedMechanisms, err)
	}
	session, token, err := m.Authenticate(ctx, addr)
	for done := false; err == nil && (!done || len(token) > 0); {
		var resp *kmsg.SASLAuthenticateResponse
		if resp, err = (&kmsg.SASLAuthenticateRequest{SASLAuthBytes: token}).RequestWith(ctx, c); err != nil {
			break
		}
		if err = withText(resp.ErrorCode, resp.ErrorMessage); err != nil || done {
			break
		}
		if ms := resp.SessionLifetimeMillis; ms > 0 && ms < 1<<40 {
			c.worn = time.Now().Add(time.Duration(ms) * time.Millisecond * 3 / 4)
		}
		done, token, err = session.Challenge(resp.SASLAuthBytes)
	}
	return err
}

// withText returns the error of a code, with the broker's text if it has sent one.
func withText(code int16, text *string) error {
	err := kerr.ErrorForCode(code)
	if err == nil || text == nil {
		return err
	}
	return &textError{err, *text}
}

type textError struct {
	error
	text string
}

func (e *textError) Error() string { return e.text }
func (e *textError) Unwrap() error { return e.error }

// Worn reports whether the login ends soon. The caller then takes a new connection.
func (c *Conn) Worn() bool { return !c.worn.IsZero() && time.Now().After(c.worn) }

// Failed reports whether an error has closed the connection.
func (c *Conn) Failed() bool { return c.failed }

// Serves returns the oldest and the newest version of an API that the broker serves; -1 if it has none.
func (c *Conn) Serves(key kmsg.Key) (oldest, newest int16) {
	for _, k := range c.versions.ApiKeys {
		if k.ApiKey == key.Int16() {
			return k.MinVersion, k.MaxVersion
		}
	}
	return -1, -1
}

// Request implements kmsg.Requestor. The bytes in the response are valid until the next request.
func (c *Conn) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return c.requestUpTo(ctx, req, req.MaxVersion())
}

// version returns the newest version of an API that both sides know, at most limit.
func (c *Conn) version(key kmsg.Key, limit int16) int16 {
	if own, ok := newest[key]; ok {
		limit = min(limit, own)
	}
	if c.versions == nil {
		return limit
	}
	_, served := c.Serves(key)
	return min(limit, served)
}

func (c *Conn) requestUpTo(ctx context.Context, req kmsg.Request, limit int16) (kmsg.Response, error) {
	key := kmsg.Key(req.Key())
	req.SetVersion(c.version(key, limit))
	if req.GetVersion() < 0 {
		return nil, fmt.Errorf("the broker does not serve %s", key.Name())
	}
	if changesSource(req) {
		if err := c.mayWrite(ctx); err != nil {
			_ = c.Close()
			c.failed = true
			return nil, err
		}
	}
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	defer stop()
	resp, err := c.exchange(req)
	if err != nil {
		_ = c.Close()
		c.failed = true
		if ctx.Err() != nil {
			err = ctx.Err()
		}
		return nil, fmt.Errorf("%s: %w", key.Name(), err)
	}
	return resp, nil
}

func (c *Conn) exchange(req kmsg.Request) (kmsg.Response, error) {
	c.count++
	c.out = c.format.AppendRequest(reuse(c.out), req, c.count)
	if err := c.SetWriteDeadline(time.Now().Add(silence)); err != nil {
		return nil, err
	}
	if _, err := c.Write(c.out); err != nil {
		return nil, err
	}
	if err := c.readFrame(); err != nil {
		return nil, err
	}
	resp, r := req.ResponseKind(), kbin.Reader{Src: c.in}
	if got := r.Int32(); got != c.count {
		return nil, fmt.Errorf("the response has the number %d, the request %d", got, c.count)
	}
	if resp.IsFlexible() {
		kmsg.SkipTags(&r)
	}
	if err := errors.Join(r.Complete(), resp.ReadFrom(r.Src)); err != nil {
		return nil, fmt.Errorf("malformed answer: %w", err)
	}
	return resp, nil
}

// reuse returns a buffer without its content, unless it is too large to keep.
func reuse(b []byte) []byte {
	if cap(b) > maxKept {
		return nil
	}
	return b[:0]
}

// readFrame reads the next answer into c.in. The buffer grows as the bytes arrive.
func (c *Conn) readFrame() error {
	c.in = reuse(c.in)
	if err := c.read(4); err != nil {
		return err
	}
	size := int(binary.BigEndian.Uint32(c.in))
	if size > maxAnswer {
		return fmt.Errorf("the response has %d bytes, at most %d are possible", size, maxAnswer)
	}
	for c.in = c.in[:0]; len(c.in) < size; {
		if err := c.read(min(size-len(c.in), readStep)); err != nil {
			return err
		}
	}
	return nil
}

// read appends n bytes to c.in.
func (c *Conn) read(n int) error {
	if err := c.SetReadDeadline(time.Now().Add(silence)); err != nil {
		return err
	}
	at := len(c.in)
	c.in = slices.Grow(c.in, n)[:at+n]
	_, err := io.ReadFull(c.Conn, c.in[at:])
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("the broker has closed the connection")
	}
	return err
}
