package kafkaext

import "github.com/twmb/franz-go/pkg/kmsg"

// DescribeErasuresRequest asks for the erasures of those topics that the client may read.
type DescribeErasuresRequest struct {
	Versioned
	Topics []string
	// Known has the ids of the erasures to leave out, as they are where each was requested.
	Known []string
}

func (r *DescribeErasuresRequest) fields(c *coder) {
	array(c, &r.Topics, c.text)
	array(c, &r.Known, c.text)
}

// DescribeErasuresResponse has the oldest of them, each as the JSON of the metadata.
type DescribeErasuresResponse struct {
	Versioned
	Erasures [][]byte
}

func (r *DescribeErasuresResponse) fields(c *coder) { array(c, &r.Erasures, c.nullableBytes) }

// Key implements kmsg.Request.
func (*DescribeErasuresRequest) Key() int16 { return DescribeErasures.Int16() }

// AppendTo implements kmsg.Request.
func (r *DescribeErasuresRequest) AppendTo(dst []byte) []byte { return appendMessage(dst, r) }

// ReadFrom implements kmsg.Request.
func (r *DescribeErasuresRequest) ReadFrom(src []byte) error { return readMessage(src, r) }

// ResponseKind implements kmsg.Request.
func (r *DescribeErasuresRequest) ResponseKind() kmsg.Response {
	return &DescribeErasuresResponse{Versioned: r.Versioned}
}

// Key implements kmsg.Response.
func (*DescribeErasuresResponse) Key() int16 { return DescribeErasures.Int16() }

// AppendTo implements kmsg.Response.
func (r *DescribeErasuresResponse) AppendTo(dst []byte) []byte { return appendMessage(dst, r) }

// ReadFrom implements kmsg.Response.
func (r *DescribeErasuresResponse) ReadFrom(src []byte) error { return readMessage(src, r) }

// RequestKind implements kmsg.Response.
func (r *DescribeErasuresResponse) RequestKind() kmsg.Request {
	return &DescribeErasuresRequest{Versioned: r.Versioned}
}
