package kafkaext

import "github.com/twmb/franz-go/pkg/kmsg"

// RedriveRequest starts or continues a run, which redrives or dismisses dead-letter records of a share group.
//
// The first request has no RunID and changes nothing. The client then repeats it with the RunID, to the same node,
// until a response is Done. Each of these requests lets the run send one batch. Package redrive has the design.
type RedriveRequest struct {
	Versioned
	// Group is the share group.
	Group string
	RunID int64
	// Stop ends the run after the batch that is on its way.
	Stop bool

	// The other fields count only in the first request.

	// Topic is empty for the group's present dead-letter topic.
	Topic string
	// IDs selects records, such as 0:17. It is empty for all pending ones.
	IDs     []string
	Dismiss bool
	DryRun  bool
	// Again allows the IDs of handled records.
	Again bool
	// Uncommitted allows records whose transaction is not committed.
	Uncommitted bool
	// Overwrite allows records of a compacted topic that are not the current value of their key.
	Overwrite bool
	// Resumed means that the client has lost an earlier run. The IDs of handled records are then left out.
	Resumed bool
	// TimeLimitMillis limits the whole run; 0 is no limit. A run that would exceed it ends early, with More.
	TimeLimitMillis int32
}

func (r *RedriveRequest) fields(c *coder) {
	c.text(&r.Group)
	c.i64(&r.RunID)
	c.flag(&r.Stop)
	c.text(&r.Topic)
	array(c, &r.IDs, c.text)
	c.flag(&r.Dismiss)
	c.flag(&r.DryRun)
	c.flag(&r.Again)
	c.flag(&r.Uncommitted)
	c.flag(&r.Overwrite)
	c.flag(&r.Resumed)
	c.i32(&r.TimeLimitMillis)
}

// RedriveResponse has the progress of a run since the last response. A response with an error is the last one, and may
// still have results.
//
// NOT_COORDINATOR means that the run is lost, and THROTTLING_QUOTA_EXCEEDED that the node has too many runs.
type RedriveResponse struct {
	Versioned
	ErrorCode int16
	Failure   Failure
	RunID     int64
	// Selected is the number of records of the run; -1 until they are selected and checked.
	Selected int32
	Results  []RedriveResult
	// Warnings has all warnings of the run so far.
	Warnings []string
	Done     bool
	// More means that the run has reached a limit, and has left pending records out.
	More bool
}

func (r *RedriveResponse) fields(c *coder) {
	c.i16(&r.ErrorCode)
	c.structure(&r.Failure)
	c.i64(&r.RunID)
	c.i32(&r.Selected)
	structures(c, &r.Results)
	array(c, &r.Warnings, c.text)
	c.flag(&r.Done)
	c.flag(&r.More)
}

// RedriveResult says what has become of a dead-letter record. adminapi.RetriedDeadLetter explains the fields.
type RedriveResult struct {
	ID                   string
	TimeMillis           int64
	Topic                string
	Partition            int32
	Offset, Tries        int64
	Rejected, Handled    bool
	Outcome, Transaction string
	Key, Value           []byte
	KeyBytes, ValueBytes int64
	NewOffset            int64
	Error                string
}

func (r *RedriveResult) fields(c *coder) {
	c.text(&r.ID)
	c.i64(&r.TimeMillis)
	c.text(&r.Topic)
	c.i32(&r.Partition)
	c.i64(&r.Offset)
	c.i64(&r.Tries)
	c.flag(&r.Rejected)
	c.flag(&r.Handled)
	c.text(&r.Outcome)
	c.text(&r.Transaction)
	c.nullableBytes(&r.Key)
	c.nullableBytes(&r.Value)
	c.i64(&r.KeyBytes)
	c.i64(&r.ValueBytes)
	c.i64(&r.NewOffset)
	c.text(&r.Error)
}

// Key implements kmsg.Request.
func (*RedriveRequest) Key() int16 { return Redrive.Int16() }

// AppendTo implements kmsg.Request.
func (r *RedriveRequest) AppendTo(dst []byte) []byte { return appendMessage(dst, r) }

// ReadFrom implements kmsg.Request.
func (r *RedriveRequest) ReadFrom(src []byte) error { return readMessage(src, r) }

// ResponseKind implements kmsg.Request.
func (r *RedriveRequest) ResponseKind() kmsg.Response {
	return &RedriveResponse{Versioned: r.Versioned}
}

// Key implements kmsg.Response.
func (*RedriveResponse) Key() int16 { return Redrive.Int16() }

// AppendTo implements kmsg.Response.
func (r *RedriveResponse) AppendTo(dst []byte) []byte { return appendMessage(dst, r) }

// ReadFrom implements kmsg.Response.
func (r *RedriveResponse) ReadFrom(src []byte) error { return readMessage(src, r) }

// RequestKind implements kmsg.Response.
func (r *RedriveResponse) RequestKind() kmsg.Request {
	return &RedriveRequest{Versioned: r.Versioned}
}
