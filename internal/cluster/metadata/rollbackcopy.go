package metadata

// RollbackCopy describes the copy of a promoted topic's new records to its source. Package mirror has the steps.
type RollbackCopy struct {
	// Step is empty if the topic has never had a rollback.
	Step RollbackCopyStep `json:"step"`
	// Until is the date at which it ends, or has ended, ms.
	Until int64 `json:"until"`
	// Open: the source's topic may be closed, and shall be opened. It is cleared when that is done.
	Open bool `json:"open,omitempty"`
	// Accepted has, for each partition, the number of late offsets in the source that an operator has accepted.
	Accepted []int64 `json:"accepted,omitempty"`
	// RevertUntil is the date at which a revert gives up, ms. Failure is the reason why the last one has.
	RevertUntil int64  `json:"revert_until,omitempty"`
	Failure     string `json:"failure,omitempty"`
	// SourceEnds has the ends of the source's partitions after the rollback has ended.
	SourceEnds []int64 `json:"source_ends,omitempty"`
}

// RollbackCopyStep is the state of a rollback.
type RollbackCopyStep string

// The steps of a rollback. A revert goes from CatchingUp to Reverted, or returns to Copying.
const (
	Copying      RollbackCopyStep = "copying"
	CatchingUp   RollbackCopyStep = "catching up"   // the copy must be near the end, and the offsets of groups must arrive
	Draining     RollbackCopyStep = "draining"      // the partitions refuse writes, and copy the rest
	MovingGroups RollbackCopyStep = "moving groups" // commits are refused, too, and the last offsets go to the source
	Reverted     RollbackCopyStep = "reverted"      // the source owns the topic again
	Ended        RollbackCopyStep = "ended"         // nothing is copied any more, and the topic stays here
)

// Step returns the step of the topic's rollback. Like the following methods, it accepts nil.
func (c *Mirroring) Step() RollbackCopyStep {
	if c == nil {
		return ""
	}
	return c.Back.Step
}

// Reverting reports whether a revert has begun, and has not ended.
func (c *Mirroring) Reverting() bool {
	return c.Step() == CatchingUp || c.Step() == Draining || c.Step() == MovingGroups
}

// CopiesBack reports whether new records and offsets go to the source.
func (c *Mirroring) CopiesBack() bool { return c.Step() == Copying || c.Reverting() }

// RefusesWrites reports whether the partitions take no records, because of a revert.
func (c *Mirroring) RefusesWrites() bool { return c.Step() == Draining || c.RefusesCommits() }

// RefusesCommits reports whether consumer groups cannot commit offsets of the topic, because of a revert.
func (c *Mirroring) RefusesCommits() bool { return c.Step() == MovingGroups || c.Step() == Reverted }

// ClosesSource reports whether the source's topic shall be closed now. A rollback needs it open.
func (c *Mirroring) ClosesSource() bool {
	inUse := c.CopiesBack() || c.Step() == Reverted
	return c != nil && c.State == Promoted && c.Promotion.CloseSource && !inUse
}

// LateFrom returns, for each partition, the offset from which the source's records are late ones. It is empty if that
// is not known, and while the rollback watches for them.
func (c *Mirroring) LateFrom() []int64 {
	if c.Step() == "" {
		return c.Ends
	}
	return c.Back.SourceEnds
}

// Returned returns the error for a client of a topic that a revert has closed.
func (t *Topic) Returned() error {
	return ErrMirrored.with("%s was rolled back to the source of the mirror %s; use it there",
		t.Name, t.Mirroring.Mirror)
}
