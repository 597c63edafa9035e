package kafkaext

import "github.com/twmb/franz-go/pkg/kmsg"

// CopyRedriveStateRequest replaces redrive state with that of another cluster. A mirror sends it when it writes offsets
// back to its source. It needs the operation Read on the group of the notes and on each topic, as a dismissal does.
type CopyRedriveStateRequest struct {
	Versioned
	// Group is the share group.
	Group string
	// Offsets are committed offsets of the group of the notes, as the other cluster has stored them.
	Offsets []StoredOffset
}

func (r *CopyRedriveStateRequest) fields(c *coder) {
	c.text(&r.Group)
	structures(c, &r.Offsets)
}

// StoredOffset is a committed offset.
type StoredOffset struct {
	Topic     string
	Partition int32
	Offset    int64
	Metadata  string
}

func (o *StoredOffset) fields(c *coder) {
	c.text(&o.Topic)
	c.i32(&o.Partition)
	c.i64(&o.Offset)
	c.text(&o.Metadata)
}

// CopyRedriveStateResponse has one result, because all offsets are stored or none.
type CopyRedriveStateResponse struct {
	Versioned
	ErrorCode int16
	Failure   Failure
}

func (r *CopyRedriveStateResponse) fields(c *coder) {
	c.i16(&r.ErrorCode)
	c.structure(&r.Failure)
}

// Key implements kmsg.Request.
func (*CopyRedriveStateRequest) Key() int16 { return CopyRedriveState.Int16() }

// AppendTo implements kmsg.Request.
func (r *CopyRedriveStateRequest) AppendTo(dst []byte) []byte { return appendMessage(dst, r) }

// ReadFrom implements kmsg.Request.
func (r *CopyRedriveStateRequest) ReadFrom(src []byte) error { return readMessage(src, r) }

// ResponseKind implements kmsg.Request.
func (r *CopyRedriveStateRequest) ResponseKind() kmsg.Response {
	return &CopyRedriveStateResponse{Versioned: r.Versioned}
}

// Key implements kmsg.Response.
func (*CopyRedriveStateResponse) Key() int16 { return CopyRedriveState.Int16() }

// AppendTo implements kmsg.Response.
func (r *CopyRedriveStateResponse) AppendTo(dst []byte) []byte { return appendMessage(dst, r) }

// ReadFrom implements kmsg.Response.
func (r *CopyRedriveStateResponse) ReadFrom(src []byte) error { return readMessage(src, r) }

// RequestKind implements kmsg.Response.
func (r *CopyRedriveStateResponse) RequestKind() kmsg.Request {
	return &CopyRedriveStateRequest{Versioned: r.Versioned}
}
