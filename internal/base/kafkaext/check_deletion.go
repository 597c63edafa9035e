package kafkaext

import "github.com/twmb/franz-go/pkg/kmsg"

// CheckDeletionRequest asks whether a deletion would take records from a group, also from one that the client may not
// describe. It changes nothing. What the client may not delete is left out of the check.
type CheckDeletionRequest struct {
	Versioned
	// Groups are to be deleted. If there are Topics too, only the groups' offsets in these are.
	Groups []string
	// Topics are to be deleted. If there are Starts, only the records before these are.
	Topics []string
	Starts []LogStart

	TimeoutMillis int32
}

func (r *CheckDeletionRequest) fields(c *coder) {
	array(c, &r.Groups, c.text)
	array(c, &r.Topics, c.text)
	structures(c, &r.Starts)
	c.i32(&r.TimeoutMillis)
}

// LogStart is the log start offset that a partition shall get.
type LogStart struct {
	Partition int32
	Offset    int64
}

func (s *LogStart) fields(c *coder) {
	c.i32(&s.Partition)
	c.i64(&s.Offset)
}

// CheckDeletionResponse has an error if nothing may be deleted.
type CheckDeletionResponse struct {
	Versioned
	ErrorCode int16
	Failure   Failure
	Kept      []KeptGroup
}

func (r *CheckDeletionResponse) fields(c *coder) {
	c.i16(&r.ErrorCode)
	c.structure(&r.Failure)
	structures(c, &r.Kept)
}

// KeptGroup is a group of the request that must stay.
type KeptGroup struct {
	Group     string
	ErrorCode int16
	Failure   Failure
}

func (g *KeptGroup) fields(c *coder) {
	c.text(&g.Group)
	c.i16(&g.ErrorCode)
	c.structure(&g.Failure)
}

// Key implements kmsg.Request.
func (*CheckDeletionRequest) Key() int16 { return CheckDeletion.Int16() }

// Timeout implements kmsg.TimeoutRequest, so that a client waits this long for the response.
func (r *CheckDeletionRequest) Timeout() int32 { return r.TimeoutMillis }

// AppendTo implements kmsg.Request.
func (r *CheckDeletionRequest) AppendTo(dst []byte) []byte { return appendMessage(dst, r) }

// ReadFrom implements kmsg.Request.
func (r *CheckDeletionRequest) ReadFrom(src []byte) error { return readMessage(src, r) }

// ResponseKind implements kmsg.Request.
func (r *CheckDeletionRequest) ResponseKind() kmsg.Response {
	return &CheckDeletionResponse{Versioned: r.Versioned}
}

// Key implements kmsg.Response.
func (*CheckDeletionResponse) Key() int16 { return CheckDeletion.Int16() }

// AppendTo implements kmsg.Response.
func (r *CheckDeletionResponse) AppendTo(dst []byte) []byte { return appendMessage(dst, r) }

// ReadFrom implements kmsg.Response.
func (r *CheckDeletionResponse) ReadFrom(src []byte) error { return readMessage(src, r) }

// RequestKind implements kmsg.Response.
func (r *CheckDeletionResponse) RequestKind() kmsg.Request {
	return &CheckDeletionRequest{Versioned: r.Versioned}
}
