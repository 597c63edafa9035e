package kafkaext

import (
	"cmp"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeRedriveStateRequest asks which dead-letter records of a share group are handled. It needs the operation
// Describe on the group of the notes. Topics that the client may not describe are left out.
type DescribeRedriveStateRequest struct {
	Versioned
	// Group is the share group, and Topic the dead-letter topic.
	Group, Topic string
}

func (r *DescribeRedriveStateRequest) fields(c *coder) {
	c.text(&r.Group)
	c.text(&r.Topic)
}

// DescribeRedriveStateResponse has all changes that were acknowledged before the request.
type DescribeRedriveStateResponse struct {
	Versioned
	ErrorCode int16
	Failure   Failure
	State     RedriveState
}

func (r *DescribeRedriveStateResponse) fields(c *coder) {
	c.i16(&r.ErrorCode)
	c.structure(&r.Failure)
	structures(c, &r.State.Notes)
	structures(c, &r.State.Unfinished)
}

// RedriveState is what redrives and dismissals have done with one dead-letter topic.
type RedriveState struct {
	// Notes is sorted by partition.
	Notes []Note
	// Unfinished has the partitions to which a redrive may have sent records that are not noted yet.
	Unfinished []TopicPartition
}

// Note tells which records in a partition of a dead-letter topic are handled, and how.
type Note struct {
	Partition int32
	// Handled also has offsets without a record of the share group.
	Handled   OffsetSet
	Dismissed OffsetSet
	// Since is the offset from which on Dismissed is complete.
	Since int64
}

func (n *Note) fields(c *coder) {
	c.i32(&n.Partition)
	structures(c, &n.Handled)
	structures(c, &n.Dismissed)
	c.i64(&n.Since)
}

// The outcomes of a handled record.
const (
	OutcomeRetried   = "retried"
	OutcomeDismissed = "dismissed"
)

// Outcome reports whether a record is handled. The outcome is empty if it is not, or if the note has forgotten how.
func (n Note) Outcome(offset int64) (handled bool, outcome string) {
	switch handled = n.Handled.Has(offset); {
	case !handled || offset < n.Since:
		return handled, ""
	case n.Dismissed.Has(offset):
		return true, OutcomeDismissed
	}
	return true, OutcomeRetried
}

// TopicPartition names a partition.
type TopicPartition struct {
	Topic     string
	Partition int32
}

func (p *TopicPartition) fields(c *coder) {
	c.text(&p.Topic)
	c.i32(&p.Partition)
}

// Compare orders partitions by topic, and then by number.
func (p TopicPartition) Compare(other TopicPartition) int {
	return cmp.Or(strings.Compare(p.Topic, other.Topic), cmp.Compare(p.Partition, other.Partition))
}

// Key implements kmsg.Request.
func (*DescribeRedriveStateRequest) Key() int16 { return DescribeRedriveState.Int16() }

// AppendTo implements kmsg.Request.
func (r *DescribeRedriveStateRequest) AppendTo(dst []byte) []byte { return appendMessage(dst, r) }

// ReadFrom implements kmsg.Request.
func (r *DescribeRedriveStateRequest) ReadFrom(src []byte) error { return readMessage(src, r) }

// ResponseKind implements kmsg.Request.
func (r *DescribeRedriveStateRequest) ResponseKind() kmsg.Response {
	return &DescribeRedriveStateResponse{Versioned: r.Versioned}
}

// Key implements kmsg.Response.
func (*DescribeRedriveStateResponse) Key() int16 { return DescribeRedriveState.Int16() }

// AppendTo implements kmsg.Response.
func (r *DescribeRedriveStateResponse) AppendTo(dst []byte) []byte { return appendMessage(dst, r) }

// ReadFrom implements kmsg.Response.
func (r *DescribeRedriveStateResponse) ReadFrom(src []byte) error { return readMessage(src, r) }

// RequestKind implements kmsg.Response.
func (r *DescribeRedriveStateResponse) RequestKind() kmsg.Request {
	return &DescribeRedriveStateRequest{Versioned: r.Versioned}
}
