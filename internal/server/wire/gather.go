package wire

import (
	"encoding/binary"
	"fmt"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// gather collects the bytes of one write: encoded responses, and references to their records. Records are most of the
// output of a node. They go from the buffer of the read, or from their file, to the socket without a copy.
type gather struct {
	out  []byte // all bytes except those of cuts
	cuts []cut  // in order
	// cutBytes is the total size of the records in cuts.
	cutBytes int
	// of is the request of the current response.
	of *pending
	// files are the attachments of the current response that have no cut yet.
	files []attachment
	// parts has all bytes of the write; vector and piece have those of one call. They are here to be used again.
	parts, vector [][]byte
	piece         net.Buffers
}

// cut is a position in gather.out at which records are inserted.
type cut struct {
	at      int
	records []byte
	of      *pending // holds the memory of records; may be nil
	extent  Extent   // in place of records
}

func (g *gather) size() int { return len(g.out) + g.cutBytes }

// reset empties g. dst is the buffer for the next encoded bytes.
func (g *gather) reset(dst []byte) {
	clear(g.cuts)
	clear(g.parts[:cap(g.parts)])
	clear(g.vector[:cap(g.vector)])
	g.out = dst[:0]
	g.cuts = g.cuts[:0]
	g.cutBytes = 0
	g.of, g.files = nil, nil
	g.parts = g.parts[:0]
}

func (g *gather) int16(v int16) { g.out = binary.BigEndian.AppendUint16(g.out, uint16(v)) }
func (g *gather) int32(v int32) { g.out = binary.BigEndian.AppendUint32(g.out, uint32(v)) }
func (g *gather) int64(v int64) { g.out = binary.BigEndian.AppendUint64(g.out, uint64(v)) }
func (g *gather) uvarint(v int) { g.out = binary.AppendUvarint(g.out, uint64(v)) }

// count writes the length of an array. It writes null if n < 0.
func (g *gather) count(n int, flexible bool) {
	if flexible {
		g.uvarint(n + 1)
		return
	}
	g.int32(int32(n))
}

func (g *gather) string(s string, flexible bool) {
	if flexible {
		g.uvarint(len(s) + 1)
	} else {
		g.int16(int16(len(s)))
	}
	g.out = append(g.out, s...)
}

// records writes records with their length.
func (g *gather) records(b []byte, flexible bool) {
	n := len(b)
	if b == nil {
		n = -1
	}
	g.count(n, flexible)
	if n < minCut {
		g.out = append(g.out, b...)
		return
	}
	g.cuts = append(g.cuts, cut{at: len(g.out), records: b, of: g.of})
	g.cutBytes += n
}

// extent writes the length of records that are in a file.
func (g *gather) extent(e Extent, flexible bool) {
	g.count(e.Len(), flexible)
	g.cuts = append(g.cuts, cut{at: len(g.out), extent: e})
	g.cutBytes += e.Len()
}

// fetch writes the body of a Fetch response as kmsg does, but does not copy the records.
// It does not write unknown tags.
func (g *gather) fetch(v *kmsg.FetchResponse) {
	flexible := v.Version >= 12
	if v.Version >= 1 {
		g.int32(v.ThrottleMillis)
	}
	if v.Version >= 7 {
		g.int16(v.ErrorCode)
		g.int32(v.SessionID)
	}
	g.count(len(v.Topics), flexible)
	for i := range v.Topics {
		t := &v.Topics[i]
		if v.Version >= 13 {
			g.out = append(g.out, t.TopicID[:]...)
		} else {
			g.string(t.Topic, flexible)
		}
		g.count(len(t.Partitions), flexible)
		for j := range t.Partitions {
			g.fetchPartition(&t.Partitions[j], v.Version)
		}
		if flexible {
			g.uvarint(0)
		}
	}
	if flexible {
		g.brokers(v.Brokers)
	}
}

func (g *gather) fetchPartition(p *kmsg.FetchResponseTopicPartition, version int16) {
	flexible := version >= 12
	g.int32(p.Partition)
	g.int16(p.ErrorCode)
	g.int64(p.HighWatermark)
	if version >= 4 {
		g.int64(p.LastStableOffset)
	}
	if version >= 5 {
		g.int64(p.LogStartOffset)
	}
	if version >= 4 {
		n := len(p.AbortedTransactions)
		if p.AbortedTransactions == nil {
			n = -1
		}
		g.count(n, flexible)
		for _, a := range p.AbortedTransactions {
			g.int64(a.ProducerID)
			g.int64(a.FirstOffset)
			if flexible {
				g.uvarint(0)
			}
		}
	}
	if version >= 11 {
		g.int32(p.PreferredReadReplica)
	}
	if len(g.files) > 0 && g.files[0].to == p {
		g.extent(g.files[0].Extent, flexible)
		g.files[0].to = nil // it would keep all records of the response in memory
		g.files = g.files[1:]
	} else {
		g.records(p.RecordBatches, flexible)
	}
	if flexible {
		g.fetchTags(p)
	}
}

// fetchTags writes the tags of a partition that differ from their default.
func (g *gather) fetchTags(p *kmsg.FetchResponseTopicPartition) {
	diverging := p.DivergingEpoch.Epoch != -1 || p.DivergingEpoch.EndOffset != -1
	leader := p.CurrentLeader.LeaderID != -1 || p.CurrentLeader.LeaderEpoch != -1
	snapshot := p.SnapshotID.EndOffset != -1 || p.SnapshotID.Epoch != -1
	n := 0
	for _, is := range []bool{diverging, leader, snapshot} {
		if is {
			n++
		}
	}
	g.uvarint(n)
	if diverging {
		g.tag(0, 4+8+1)
		g.int32(p.DivergingEpoch.Epoch)
		g.int64(p.DivergingEpoch.EndOffset)
		g.uvarint(0)
	}
	if leader {
		g.tag(1, 4+4+1)
		g.int32(p.CurrentLeader.LeaderID)
		g.int32(p.CurrentLeader.LeaderEpoch)
		g.uvarint(0)
	}
	if snapshot {
		g.tag(2, 8+4+1)
		g.int64(p.SnapshotID.EndOffset)
		g.int32(p.SnapshotID.Epoch)
		g.uvarint(0)
	}
}

// tag writes the header of a tag of size bytes.
func (g *gather) tag(n, size int) {
	g.uvarint(n)
	g.uvarint(size)
}

// brokers writes a tag with the addresses of the leaders in the response.
func (g *gather) brokers(bs []kmsg.FetchResponseBroker) {
	if len(bs) == 0 {
		g.uvarint(0)
		return
	}
	var t gather
	t.count(len(bs), true)
	for i := range bs {
		b := &bs[i]
		t.int32(b.NodeID)
		t.string(b.Host, true)
		t.int32(b.Port)
		if b.Rack == nil {
			t.uvarint(0)
		} else {
			t.string(*b.Rack, true)
		}
		t.uvarint(0)
	}
	g.uvarint(1)
	g.tag(0, len(t.out))
	g.out = append(g.out, t.out...)
}

// responses writes the responses of a batch. After an error, g must not be sent.
func (g *gather) responses(batch []*pending) error {
	for _, p := range batch {
		if err := g.response(p); err != nil {
			return err
		}
		p.resp = nil // its records are in g
	}
	return nil
}

// response writes a response with its header.
func (g *gather) response(p *pending) error {
	resp := p.resp
	if resp == nil {
		return nil
	}
	g.of = p
	at, before := len(g.out), g.size()
	g.int32(0)
	g.int32(p.id)
	if resp.IsFlexible() && p.key != keyAPIVersions {
		g.uvarint(0) // no tags
	}
	switch resp := resp.(type) {
	case *kmsg.FetchResponse:
		g.files = p.files
		g.fetch(resp)
	case *kmsg.ShareFetchResponse:
		g.shareFetch(resp)
	default:
		g.out = resp.AppendTo(g.out)
		if g.out == nil {
			return fmt.Errorf("response to %s: %w", kmsg.NameForKey(p.key), errLongString)
		}
	}
	binary.BigEndian.PutUint32(g.out[at:], uint32(g.size()-before-4))
	return nil
}

// each calls write with all bytes in order. A call has bytes in memory, and then perhaps an extent. Between two calls,
// the memory of the written records is released.
func (g *gather) each(write func(parts [][]byte, then Extent) error) error {
	at, from, bytes := 0, 0, 0
	g.parts = g.parts[:0]
	for i, c := range g.cuts {
		g.parts = append(g.parts, g.out[at:c.at], c.records)
		at, bytes = c.at, bytes+len(c.records)
		if c.extent == nil && (bytes < writeMost || i == len(g.cuts)-1) {
			continue
		}
		if err := write(g.parts, c.extent); err != nil {
			return err
		}
		g.release(g.cuts[from : i+1])
		from, bytes = i+1, 0
	}
	g.parts = append(g.parts, g.out[at:])
	return write(g.parts, nil)
}

// release gives up the records of written cuts, and all references to them.
func (g *gather) release(cuts []cut) {
	for _, c := range cuts {
		if c.of != nil {
			c.of.written(c.records)
		}
	}
	clear(cuts)
	clear(g.parts)
	clear(g.vector[:cap(g.vector)])
	g.parts = g.parts[:0]
}

// send writes up to n bytes from the front of parts, in one system call if the connection supports it.
func (g *gather) send(to net.Conn, parts [][]byte, n int) (int, error) {
	g.vector = g.vector[:0]
	for _, b := range parts {
		if len(b) == 0 {
			continue
		}
		b = b[:min(len(b), n)]
		g.vector = append(g.vector, b)
		n -= len(b)
		if n == 0 {
			break
		}
	}
	if len(g.vector) == 1 {
		return to.Write(g.vector[0])
	}
	g.piece = g.vector
	written, err := g.piece.WriteTo(to)
	return int(written), err
}
