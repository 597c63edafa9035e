package kafkamodel

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Call is a request that has arrived.
type Call struct {
	Broker   int32
	Conn     int // the connections of a cluster are numbered from 1
	ClientID string
	Request  kmsg.Request
}

// Action is the treatment of a request. The zero value is the normal one.
type Action struct {
	Delay       time.Duration       // passes before the request takes effect
	DropRequest bool                // closes the connection instead of handling the request
	Edit        func(kmsg.Response) // is called after the request took effect, and may change the answer
	DelayAnswer time.Duration       // passes after that
	DropAnswer  bool                // closes the connection instead of answering
}

// Hook sets the function that is called for each request, on the goroutine of its connection. It may block. nil
// removes it.
func (c *Cluster) Hook(hook func(Call) Action) {
	defer c.change()()
	c.hook = hook
}

// conn is a connection to a broker. Its handlers run under the lock of the cluster.
type conn struct {
	*Cluster
	ctx      context.Context // ends when the broker goes down
	broker   *broker
	number   int
	loggedIn bool
	loginEnd time.Time     // zero if the login does not end
	mute     time.Duration // passes after the answer
	closing  bool          // the connection ends after the answer
}

type api struct {
	oldest int16
	newest [2]int16 // by flavour
	handle func(*conn, kmsg.Request) kmsg.Response
}

func row[Q kmsg.Request, A kmsg.Response](oldest, in4, in22 int16, handle func(*conn, Q, A)) api {
	return api{oldest, [2]int16{in4, in22}, func(c *conn, req kmsg.Request) kmsg.Response {
		resp := req.ResponseKind()
		handle(c, req.(Q), resp.(A))
		return resp
	}}
}

var apis map[kmsg.Key]api

func init() { // apiVersions refers to the table
	apis = map[kmsg.Key]api{
		kmsg.Produce:                 row(3, 12, 7, (*conn).produce),
		kmsg.Fetch:                   row(4, 17, 10, (*conn).fetch),
		kmsg.ListOffsets:             row(1, 10, 5, (*conn).listOffsets),
		kmsg.Metadata:                row(1, 13, 7, (*conn).metadata),
		kmsg.OffsetCommit:            row(2, 9, 6, (*conn).offsetCommit),
		kmsg.OffsetFetch:             row(1, 9, 5, (*conn).offsetFetch),
		kmsg.FindCoordinator:         row(0, 6, 2, (*conn).findCoordinator),
		kmsg.DescribeGroups:          row(0, 6, 2, (*conn).describeGroups),
		kmsg.ListGroups:              row(0, 5, 2, (*conn).listGroups),
		kmsg.SASLHandshake:           row(1, 1, 1, (*conn).saslHandshake),
		kmsg.ApiVersions:             row(0, 4, 2, (*conn).apiVersions),
		kmsg.DeleteRecords:           row(0, 2, 1, (*conn).deleteRecords),
		kmsg.InitProducerID:          row(0, 5, 1, (*conn).initProducerID),
		kmsg.OffsetForLeaderEpoch:    row(2, 4, 2, (*conn).offsetForLeaderEpoch),
		kmsg.DescribeACLs:            row(1, 3, 1, (*conn).describeACLs),
		kmsg.DescribeConfigs:         row(1, 4, 2, (*conn).describeConfigs),
		kmsg.AlterConfigs:            row(0, 2, 1, (*conn).alterConfigs),
		kmsg.DescribeLogDirs:         row(1, 4, 1, (*conn).describeLogDirs),
		kmsg.SASLAuthenticate:        row(0, 2, 1, (*conn).saslAuthenticate),
		kmsg.IncrementalAlterConfigs: row(0, 1, -1, (*conn).incrementalAlterConfigs),
		kmsg.DescribeClientQuotas:    row(0, 1, -1, (*conn).describeClientQuotas),
		kmsg.DescribeProducers:       row(0, 0, -1, (*conn).describeProducers),
		kmsg.Heartbeat:               row(0, 4, 2, (*conn).heartbeat),
		kmsg.ListTransactions:        row(0, 1, -1, (*conn).listTransactions),
		kmsg.ConsumerGroupDescribe:   row(0, 1, -1, (*conn).consumerGroupDescribe),
		kmsg.StreamsGroupDescribe:    row(0, 0, -1, (*conn).streamsGroupDescribe),

		kmsg.ShareGroupDescribe:        row(1, 1, -1, (*conn).shareGroupDescribe),
		kmsg.DescribeShareGroupOffsets: row(0, 0, -1, (*conn).describeShareGroupOffsets),
		kmsg.AlterShareGroupOffsets:    row(0, 0, -1, (*conn).alterShareGroupOffsets),
	}
}

// Newest returns the newest version of an API that the brokers serve, or -1.
func (c *Cluster) Newest(key kmsg.Key) int16 {
	a, ok := apis[key]
	newest := a.newest[c.opt.Flavour]
	if limit, ok := c.opt.MaxVersions[key]; ok {
		newest = min(newest, limit)
	}
	if !ok || newest < a.oldest {
		return -1
	}
	return newest
}

func (c *Cluster) accept(ctx context.Context, b *broker, l net.Listener) {
	for {
		nc, err := l.Accept()
		if err != nil {
			return
		}
		c.mu.Lock()
		c.lastConn++
		served := &conn{Cluster: c, ctx: ctx, broker: b, number: c.lastConn}
		c.mu.Unlock()
		c.tasks.Go(func() {
			defer context.AfterFunc(ctx, func() { _ = nc.Close() })()
			for served.serveOne(nc) {
			}
			_ = nc.Close()
		})
	}
}

// ReadFrame reads a request or a response without its length.
func ReadFrame(r io.Reader) ([]byte, error) {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if size > 100<<20 {
		return nil, fmt.Errorf("a frame of %d bytes is too large", size)
	}
	frame := make([]byte, size)
	_, err := io.ReadFull(r, frame)
	return frame, err
}

// serveOne reads and answers a request. It returns false if the connection must be closed.
func (c *conn) serveOne(nc net.Conn) bool {
	frame, err := ReadFrame(nc)
	if err != nil {
		return false
	}
	r := kbin.Reader{Src: frame}
	key, version, correlation := kmsg.Key(r.Int16()), r.Int16(), r.Int32()
	call := Call{Broker: c.broker.id, Conn: c.number, Request: key.Request()}
	if id := r.NullableString(); id != nil {
		call.ClientID = *id
	}
	var resp kmsg.Response
	switch served := version >= apis[key].oldest && version <= c.Newest(key); {
	case served:
		call.Request.SetVersion(version)
		if call.Request.IsFlexible() {
			kmsg.SkipTags(&r)
		}
		if !r.Ok() || call.Request.ReadFrom(r.Src) != nil {
			return false
		}
		if resp = c.handle(call); resp == nil {
			return false
		}
	case key == kmsg.ApiVersions:
		resp = c.unsupportedVersion()
	default:
		return false
	}
	if produce, ok := call.Request.(*kmsg.ProduceRequest); ok && produce.Acks == 0 {
		return !c.closing
	}
	out := kbin.AppendInt32(make([]byte, 4), correlation)
	if resp.IsFlexible() && key != kmsg.ApiVersions {
		out = append(out, 0)
	}
	out = resp.AppendTo(out)
	binary.BigEndian.PutUint32(out, uint32(len(out)-4))
	_, err = nc.Write(out)
	return err == nil && !c.closing && c.sleep(c.mute)
}

// handle returns the answer, or nil if there is none.
func (c *conn) handle(call Call) kmsg.Response {
	var action Action
	c.mute = 0
	if hook := c.awaitBroker(); hook != nil {
		action = hook(call)
	}
	key := kmsg.Key(call.Request.Key())
	if !c.sleep(action.Delay) || action.DropRequest || !c.admits(key) {
		return nil
	}
	c.mu.Lock()
	resp := apis[key].handle(c, call.Request)
	c.mu.Unlock()
	if action.Edit != nil {
		action.Edit(resp)
	}
	c.awaitBroker()
	if !c.sleep(action.DelayAnswer) || action.DropAnswer {
		return nil
	}
	return resp
}

// awaitBroker waits while the broker hangs, and returns the hook.
func (c *conn) awaitBroker() func(Call) Action {
	defer c.read()()
	for c.broker.hangs && c.await(c.ctx) {
	}
	return c.hook
}

// sleep returns false if the broker is down.
func (c *conn) sleep(d time.Duration) bool {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-c.ctx.Done():
		}
	}
	return c.ctx.Err() == nil
}

func (c *conn) admits(key kmsg.Key) bool {
	switch {
	case c.opt.Users == nil, key == kmsg.SASLHandshake, key == kmsg.SASLAuthenticate:
		return true
	case !c.loggedIn:
		return key == kmsg.ApiVersions
	}
	return c.loginEnd.IsZero() || time.Now().Before(c.loginEnd)
}

func (c *conn) apiVersions(_ *kmsg.ApiVersionsRequest, resp *kmsg.ApiVersionsResponse) {
	for key := range kmsg.Key(kmsg.MaxKey + 1) {
		if newest := c.Newest(key); newest >= 0 {
			resp.ApiKeys = append(resp.ApiKeys,
				kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MinVersion: apis[key].oldest, MaxVersion: newest})
		}
	}
}

// unsupportedVersion answers an ApiVersions request that is too new. Kafka names its own range since 2.4.
func (c *conn) unsupportedVersion() kmsg.Response {
	resp := &kmsg.ApiVersionsResponse{ErrorCode: kerr.UnsupportedVersion.Code}
	if c.opt.Flavour == Kafka4 {
		resp.ApiKeys = []kmsg.ApiVersionsResponseApiKey{
			{ApiKey: kmsg.ApiVersions.Int16(), MaxVersion: c.Newest(kmsg.ApiVersions)},
		}
	}
	return resp
}

func (c *conn) saslHandshake(req *kmsg.SASLHandshakeRequest, resp *kmsg.SASLHandshakeResponse) {
	switch {
	case c.opt.Users == nil:
		resp.ErrorCode = kerr.IllegalSaslState.Code
		return
	case req.Mechanism != "PLAIN":
		resp.ErrorCode, c.closing = kerr.UnsupportedSaslMechanism.Code, true
	}
	resp.SupportedMechanisms = []string{"PLAIN"}
}

func (c *conn) saslAuthenticate(req *kmsg.SASLAuthenticateRequest, resp *kmsg.SASLAuthenticateResponse) {
	_, login, _ := strings.Cut(string(req.SASLAuthBytes), "\x00")
	user, password, _ := strings.Cut(login, "\x00")
	if want, ok := c.opt.Users[user]; !ok || password != want {
		resp.ErrorCode, c.closing = kerr.SaslAuthenticationFailed.Code, true
		resp.ErrorMessage = new("Authentication failed: Invalid username or password")
		return
	}
	c.loggedIn = true
	if life := c.opt.SessionLifetime; life > 0 {
		c.loginEnd, resp.SessionLifetimeMillis = time.Now().Add(life), life.Milliseconds()
	}
}
