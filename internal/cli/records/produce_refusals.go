package records

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/hint"
	"chronik/internal/schema/schemaclient"
)

// refusals finds the record for which a broker has refused a batch, and the cause. franz-go drops both from the
// response, so they are read from its connections. The client must write to only one topic.
type refusals struct {
	mu sync.Mutex
	// first has the first refusal of each partition.
	first map[int32]*refusal
	// explained is the error of the lowest line that is known to be invalid.
	explained error
	line      int64
}

type refusal struct {
	// before counts the records of the batch that come before the invalid one, and have not failed yet.
	before int32
	cause  string
}

// failed takes the records that got INVALID_RECORD. The client reports those of a partition in their order.
func (r *refusals) failed(topic string, partition int32, line int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	found := r.first[partition]
	if found == nil {
		return
	}
	if found.before == 0 && (r.explained == nil || line < r.line) {
		err := fmt.Errorf("produce to %s: line %d: %s: %s", topic, line, kerr.InvalidRecord.Message, found.cause)
		r.line = line
		r.explained = hint.With(err, "the other lines of its batch were not stored either. Depending on the cause, "+
			"see --encode, --key-separator or --deliver-at")
	}
	found.before--
}

// explain returns the error with the invalid line, or else err.
func (r *refusals) explain(err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return cmp.Or(r.explained, err)
}

func (r *refusals) note(p *kmsg.ProduceResponseTopicPartition) {
	if len(p.ErrorRecords) == 0 || r.first[p.Partition] != nil {
		return
	}
	bad := p.ErrorRecords[0]
	if cause := cmp.Or(bad.ErrorMessage, p.ErrorMessage); cause != nil {
		if r.first == nil {
			r.first = map[int32]*refusal{}
		}
		r.first[p.Partition] = &refusal{bad.RelativeOffset, schemaclient.Printable(*cause)}
	}
}

// watch returns a connection whose produce responses are read along.
func (r *refusals) watch(conn net.Conn) net.Conn {
	return &watchedConn{Conn: conn, refusals: r, versions: map[uint32]int16{}, repeats: map[int32]uint32{}}
}

// watchedConn is a connection of the client. The lock of refusals guards its fields.
type watchedConn struct {
	net.Conn
	refusals *refusals
	// versions has the produce requests in flight, by their correlation ids. last is the newest id.
	versions map[uint32]int16
	last     uint32
	// repeats has, by partition, the last request that was in flight at an error. The client ignores the responses up
	// to that one.
	repeats map[int32]uint32
	// unread is the beginning of a response. The client bounds its size.
	unread []byte
}

// Write gets one whole request: its size, key, version and correlation id come first.
func (c *watchedConn) Write(b []byte) (int, error) {
	header := kbin.Reader{Src: b}
	header.Int32()
	key, version, id := header.Int16(), header.Int16(), header.Uint32()
	if header.Ok() && key == kmsg.Produce.Int16() {
		c.refusals.mu.Lock()
		c.versions[id], c.last = version, id
		c.refusals.mu.Unlock()
	}
	return c.Conn.Write(b)
}

func (c *watchedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.refusals.mu.Lock()
	defer c.refusals.mu.Unlock()
	c.unread = append(c.unread, b[:n]...)
	for len(c.unread) >= 4 {
		end := 4 + int64(binary.BigEndian.Uint32(c.unread))
		if int64(len(c.unread)) < end {
			break
		}
		c.response(c.unread[4:end])
		c.unread = c.unread[end:]
	}
	return n, err
}

func (c *watchedConn) response(frame []byte) {
	in := kbin.Reader{Src: frame}
	id := in.Uint32()
	version, isProduce := c.versions[id]
	if !isProduce {
		return
	}
	delete(c.versions, id)
	resp := kmsg.ProduceResponse{Version: version}
	if resp.IsFlexible() {
		kmsg.SkipTags(&in)
	}
	if resp.ReadFrom(in.Src) != nil || len(resp.Topics) != 1 {
		return // the client reports that
	}
	for i := range resp.Topics[0].Partitions {
		p := &resp.Topics[0].Partitions[i]
		if upTo, failed := c.repeats[p.Partition]; p.ErrorCode == 0 || (failed && id <= upTo) {
			continue
		}
		c.repeats[p.Partition] = c.last
		if p.ErrorCode == kerr.InvalidRecord.Code {
			c.refusals.note(p)
		}
	}
}
