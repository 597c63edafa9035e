package nextgen

import (
	"encoding/binary"

	"chronik/internal/base/codec"
	"chronik/internal/coordinator/group/topology"
)

// This file encodes those parts of a Change that only Streams groups have.

func (c *Change) appendStreams(b []byte) []byte {
	b = appendNumbers(codec.AppendBytes(codec.AppendFlag(b, c.Unready), c.Shutdown), c.EndpointEpoch)
	b = codec.AppendFlag(b, c.Topology != nil)
	if c.Topology != nil {
		b = c.Topology.Append(b)
	}
	return b
}

func (r reader) streams(c *Change) {
	c.Unready, c.Shutdown = r.Flag("not ready"), r.str("member that asked for a shutdown")
	c.EndpointEpoch = r.number("endpoint epoch")
	switch at := r.Offset(); {
	case r.Flag("a topology follows"):
		t := topology.Decode(r.Reader)
		if !r.Failed() {
			c.Topology = NewTopology(t)
		}
	case c.Base == 0:
		r.Fail(at, "a whole Streams group without a topology")
	}
}

func (s *StreamsMember) append(b []byte) []byte {
	b = codec.AppendFlag(appendNumbers(codec.AppendBytes(b, s.Process), s.TopologyEpoch), s.Endpoint != nil)
	if s.Endpoint != nil {
		b = binary.BigEndian.AppendUint16(codec.AppendBytes(b, s.Endpoint.Host), s.Endpoint.Port)
	}
	b = binary.AppendUvarint(b, uint64(len(s.Tags)))
	for _, t := range s.Tags {
		b = codec.AppendBytes(codec.AppendBytes(b, t.Key), t.Value)
	}
	return appendPartitions(b, s.Stored)
}

// bytes returns an upper bound for the encoding.
func (s *StreamsMember) bytes() int {
	const fixed, lengths, task = 32, 8, 22
	n := fixed + len(s.Process) + task*len(s.Stored)
	if s.Endpoint != nil {
		n += len(s.Endpoint.Host)
	}
	for _, t := range s.Tags {
		n += lengths + len(t.Key) + len(t.Value)
	}
	return n
}

func (r reader) streamsMember() *StreamsMember {
	s := &StreamsMember{Process: r.str("process"), TopologyEpoch: r.number("topology epoch")}
	if r.Flag("an endpoint follows") {
		s.Endpoint = &Endpoint{Host: r.str("host"), Port: r.U16("port")}
	}
	s.Tags = make([]Tag, r.CountUvarint(2, "tags"))
	for i := range s.Tags {
		s.Tags[i] = Tag{Key: r.str("key of a tag"), Value: r.str("value of a tag")}
	}
	s.Stored = r.partitions()
	return s
}
