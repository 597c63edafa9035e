// Package source talks to the cluster that a mirror copies, as a client of the Kafka protocol.
//
// Every connection begins here: TLS, the login, and the check of the cluster id (rule M24 in package mirror). Fetches
// and forwarded writes use a Conn, which keeps its buffers and its order. All other requests go through a client of
// franz-go, which finds leaders and coordinators. That one gets its connections after the login.
package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"chronik/internal/base/kafkaext"
	"chronik/internal/security/clientconfig"
)

// Options of a Client.
type Options struct {
	// Name is that of the mirror. The client id has it, so that the source can set a quota.
	Name  string
	Seeds []string
	// Cluster is the id that each broker must have; empty: any.
	Cluster string
	// Resolve has the hosts to connect to, by the host names of brokers. Certificates are checked against the names.
	Resolve map[string]string
	// Login returns the settings for TLS and the login, nil if there are none. It is called for each connection.
	Login func() (*clientconfig.File, error)
	// MayWrite returns why nothing in the source may be changed now, or nil. Without it, each request is sent.
	MayWrite func(context.Context) error
	// Dial opens a connection; nil: TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
}

// Client is a source. All methods may be called from any goroutine.
type Client struct {
	opt Options
	// Kafka sends requests to the brokers that they belong to.
	Kafka *kgo.Client
	// last has the versions of the broker that has answered last.
	last atomic.Pointer[Conn]
}

// New returns a Client. It connects when it is needed.
func New(opt Options) (c *Client, err error) {
	if opt.Dial == nil {
		opt.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "tcp", addr)
		}
	}
	if opt.MayWrite == nil {
		opt.MayWrite = func(context.Context) error { return nil }
	}
	c = &Client{opt: opt}
	versions := kafkaext.Versions()
	versions.SetMaxKeyVersion(kmsg.OffsetCommit.Int16(), 9) // later ones have no names of topics
	versions.SetMaxKeyVersion(kmsg.OffsetFetch.Int16(), 9)
	c.Kafka, err = kgo.NewClient(
		kgo.SeedBrokers(opt.Seeds...), kgo.ClientID(c.id()), kgo.Dialer(c.dialForKafka), kgo.DisableClientMetrics(),
		kgo.RequestRetries(len(opt.Seeds)+2), kgo.RetryTimeout(2*connectTimeout), kgo.MetadataMinAge(time.Second),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }), kgo.MaxVersions(versions),
	)
	return c, err
}

func (c *Client) id() string { return "chronik-mirror-" + c.opt.Name }

// Close ends the requests of c.Kafka. The owner of a Conn closes it.
func (c *Client) Close() { c.Kafka.Close() }

// Dial returns a connection to a broker, after the login. Errors of the connection name the address.
func (c *Client) Dial(ctx context.Context, addr string) (*Conn, error) {
	login, err := c.opt.Login()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	target := addr
	if host, port, err := net.SplitHostPort(addr); err == nil {
		target = net.JoinHostPort(cmp.Or(c.opt.Resolve[strings.ToLower(host)], host), port)
	}
	raw, err := c.opt.Dial(ctx, target)
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Addr != nil && op.Addr.String() == addr {
		return nil, err // it names the address already
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	conn := &Conn{Conn: raw, format: kmsg.NewRequestFormatter(kmsg.FormatterClientID(c.id())), mayWrite: c.opt.MayWrite}
	err = conn.handshake(ctx, addr, login)
	if err == nil && c.opt.Cluster != "" && conn.Cluster != c.opt.Cluster { // rule M24
		err = fmt.Errorf("%w: it has the id %s, the source has %s", ErrOtherCluster, conn.Cluster, c.opt.Cluster)
	}
	if err != nil {
		_ = raw.Close()
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	c.last.Store(&Conn{versions: conn.versions})
	return conn, nil
}

// dialForKafka returns a connection for c.Kafka. Its errors let that client try another broker.
func (c *Client) dialForKafka(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := c.Dial(ctx, addr)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: dialError{err}}
	}
	if err := conn.SetDeadline(time.Time{}); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	if conn.worn.IsZero() {
		return conn.Conn, nil
	}
	return &expiring{conn.Conn, time.AfterFunc(time.Until(conn.worn), func() { _ = conn.Close() })}, nil
}

// dialError is an error of Dial on its way through c.Kafka.
type dialError struct{ error }

func (e dialError) Unwrap() error { return e.error }

// cause removes the texts that c.Kafka has added to an error of Dial.
func cause(err error) error {
	if d, ok := errors.AsType[dialError](err); ok {
		return d.error
	}
	return err
}

// expiring is a connection that is closed before its login ends.
type expiring struct {
	net.Conn
	timer *time.Timer
}

func (e *expiring) Close() error {
	e.timer.Stop()
	return e.Conn.Close()
}

// Request implements kmsg.Requestor.
func (c *Client) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if changesSource(req) {
		if err := c.opt.MayWrite(ctx); err != nil {
			return nil, err
		}
	}
	resp, err := c.Kafka.Request(ctx, req)
	return resp, cause(err)
}

// changesSource reports whether a request is one of those with which a mirror changes its source.
func changesSource(req kmsg.Request) bool {
	switch r := req.(type) {
	case *kmsg.AlterConfigsRequest:
		return !r.ValidateOnly
	case *kmsg.IncrementalAlterConfigsRequest:
		return !r.ValidateOnly
	case *kmsg.ProduceRequest, *kmsg.OffsetCommitRequest, *kmsg.DeleteRecordsRequest, *kmsg.InitProducerIDRequest,
		*kmsg.AlterShareGroupOffsetsRequest:
		return true
	}
	return false
}

// Serves reports whether the broker that has answered last serves an API.
func (c *Client) Serves(key kmsg.Key) bool {
	last := c.last.Load()
	if last == nil {
		return false
	}
	_, newest := last.Serves(key)
	return newest >= 0
}

// Software names the program of the broker that has answered last. It is empty if none has.
func (c *Client) Software() string {
	switch last := c.last.Load(); {
	case last == nil:
		return ""
	case last.IsChronik():
		return "Chronik"
	default:
		guess := kversion.FromApiVersionsResponse(last.versions).VersionGuess()
		if version, ok := strings.CutPrefix(guess, "v"); ok {
			return "Apache Kafka " + version
		}
		return "Kafka protocol"
	}
}

// IsChronik reports whether the broker is a node of Chronik. Apache Kafka had dropped version 0 of Fetch before it got
// version 18.
func (c *Conn) IsChronik() bool {
	oldest, newest := c.Serves(kmsg.Fetch)
	return oldest == 0 && newest >= 18
}

// Usable returns why a mirror cannot copy from the broker, or nil.
func (c *Conn) Usable() error {
	// A new leader must not name an end that is too low (KIP-207). Kafka has kept this rule since 2.2, which brought
	// version 5 of ListOffsets. Sources with the Fetch of Kafka 2.3 may lack it: it adds only an error code.
	listOffsets := int16(5)
	if _, newest := c.Serves(kmsg.Fetch); newest >= 11 {
		listOffsets = 4
	}
	for _, need := range []struct {
		key     kmsg.Key
		version int16
	}{{kmsg.Fetch, 10}, {kmsg.ListOffsets, listOffsets}, {kmsg.Metadata, 7}, {kmsg.OffsetForLeaderEpoch, 2}} {
		_, newest := c.Serves(need.key)
		serves := fmt.Sprintf("serves %s only up to version %d", need.key.Name(), newest)
		if newest < 0 {
			serves = "does not serve " + need.key.Name()
		}
		if newest < need.version {
			return fmt.Errorf("%w: it %s, and a copy without version %d could miss records after a change of "+
				"leaders. This is so for Kafka before 2.2 and for Azure Event Hubs", ErrUnusable, serves, need.version)
		}
	}
	return nil
}

// ErrUnusable means that the source lacks requests that a mirror needs.
var ErrUnusable = errors.New("no mirror can copy this source")

// Layout has the brokers and topics of the source.
type Layout struct {
	// Brokers has the addresses by the brokers' ids.
	Brokers map[int32]string
	Topics  map[string]*Topic
}

// Topic is a topic of the source.
type Topic struct {
	Name string
	ID   [16]byte // zero if the source has no topic ids
	Err  error
	// Leaders has the leader of each partition.
	Leaders []Leader
	// Replicas is the highest number of replicas of a partition. Lagging is true if some are not in sync.
	Replicas int
	Lagging  bool
	// Permissions are known only after LayoutWithPermissions.
	Permissions Permissions
}

// Leader is the leader of a partition. Addr is empty if it has none. Epoch is -1 if it is unknown.
type Leader struct {
	Addr  string
	Epoch int32
}

// Layout asks for the named topics; nil: for all. It creates none (rule M21).
func (c *Client) Layout(ctx context.Context, topics []string) (Layout, error) {
	return c.layout(ctx, topics, false)
}

// LayoutWithPermissions is Layout with the user's permissions on each topic.
func (c *Client) LayoutWithPermissions(ctx context.Context, topics []string) (Layout, error) {
	return c.layout(ctx, topics, true)
}

func (c *Client) layout(ctx context.Context, topics []string, permissions bool) (Layout, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.IncludeTopicAuthorizedOperations = permissions
	if topics != nil {
		req.Topics = make([]kmsg.MetadataRequestTopic, len(topics))
	}
	for i := range topics {
		req.Topics[i].Topic = &topics[i]
	}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return Layout{}, err
	}
	l := Layout{Brokers: map[int32]string{}, Topics: map[string]*Topic{}}
	for _, b := range resp.Brokers {
		l.Brokers[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	if len(l.Brokers) == 0 {
		return Layout{}, errors.New("the source names no broker: it is starting")
	}
	for i := range resp.Topics {
		if t := &resp.Topics[i]; t.Topic != nil {
			l.Topics[*t.Topic] = l.topic(t)
		}
	}
	return l, nil
}

func (l *Layout) topic(from *kmsg.MetadataResponseTopic) *Topic {
	t := &Topic{Name: *from.Topic, ID: from.TopicID, Err: kerr.ErrorForCode(from.ErrorCode)}
	t.Leaders, t.Permissions = make([]Leader, len(from.Partitions)), Permissions(from.AuthorizedOperations)
	for i := range t.Leaders {
		t.Leaders[i].Epoch = -1
	}
	for _, p := range from.Partitions {
		t.Replicas, t.Lagging = max(t.Replicas, len(p.Replicas)), t.Lagging || len(p.ISR) < len(p.Replicas)
		if p.Partition >= 0 && int(p.Partition) < len(t.Leaders) {
			t.Leaders[p.Partition] = Leader{l.Brokers[p.Leader], p.LeaderEpoch}
		}
	}
	return t
}
