package api

// The states of a group in a partition.
const (
	LagCaughtUp     = "caught_up"    // no record waits
	LagBehind       = "lagging"      // records wait after the committed offset, or after the consumer's first fetch offset
	LagBeganAtEnd   = "began_at_end" // nothing is committed, and no record has arrived since the consumer began
	LagNotFetched   = "not_fetched"  // nothing is committed, and no consumer was seen to fetch, so all records wait
	LagBeyondEnd    = "beyond_end"   // the committed offset is above the high watermark
	LagUnsubscribed = "unsubscribed" // the group has members, and none subscribes to the topic
	LagUnassigned   = "unassigned"   // the group's consumers assign their partitions themselves, and none has this one
	LagUnknown      = "unknown"
)

// IsRead reports whether a group reads a partition in this state. Only such partitions are part of its lag.
func IsRead(state string) bool { return state != LagUnsubscribed && state != LagUnassigned }

// Values of a first fetch offset that are no offsets.
const (
	NoFetch      = -1 // no consumer of the group was seen to fetch
	UnknownFetch = -2 // the coordinator cannot tell yet
)

// LagFacts has the facts from which the state and the lag of a group in a partition follow.
type LagFacts struct {
	// Start and End are the log start and the high watermark. End is -1 if they are unknown. It must have been read
	// after Committed.
	Start, End int64
	// Committed is negative if there is no committed offset. Only then FirstFetch counts.
	Committed, FirstFetch int64
	Unsubscribed          bool
	// SelfAssigned: the group's consumers do not subscribe to the topic, but assign its partitions to themselves.
	SelfAssigned bool
	// Mirrored: the topic is a mirror, so a consumer of its source can be ahead of it.
	Mirrored bool
	// Unfinished is the lag of a share group, or -1 if that is unknown. It counts only with IsShare.
	IsShare    bool
	Unfinished int64
}

// Next returns the first offset that can wait for the group. Removed records never wait.
func (p LagFacts) Next() int64 {
	if p.Committed < 0 {
		return max(p.FirstFetch, p.Start)
	}
	return max(p.Committed, p.Start)
}

// Judge returns the state and the lag in records. The lag is -1 in the states that have none.
func (p LagFacts) Judge() (state string, lag int64) {
	lag = max(p.End-p.Next(), 0)
	if p.IsShare {
		lag = p.Unfinished
	}
	isUncommitted := !p.IsShare && p.Committed < 0 && p.Start < p.End

	switch {
	case p.Unsubscribed:
		return LagUnsubscribed, -1
	case p.SelfAssigned && p.Committed < 0 && p.FirstFetch == NoFetch:
		return LagUnassigned, -1
	case p.End >= 0 && p.Committed > p.End && !p.Mirrored:
		return LagBeyondEnd, -1
	case lag < 0, p.End < 0 && !p.IsShare, isUncommitted && p.FirstFetch == UnknownFetch:
		return LagUnknown, -1
	case isUncommitted && p.FirstFetch == NoFetch:
		return LagNotFetched, lag
	case lag > 0:
		return LagBehind, lag
	case isUncommitted:
		return LagBeganAtEnd, 0
	}
	return LagCaughtUp, 0
}

// TopicLag is what the coordinator knows about a group in a topic. Each list is empty, or has an element for each
// partition.
type TopicLag struct {
	// Offsets are the committed offsets or start offsets at the last sample, -1 for none.
	Offsets []int64 `json:"offsets"`
	// Seconds tell for how long the oldest record had waited then, -1 if that is unknown.
	Seconds []int64 `json:"seconds"`

	// These are the present values for LagFacts.
	FirstFetches []int64 `json:"first_fetches,omitempty"`
	Unsubscribed bool    `json:"unsubscribed,omitempty"`
	Mirrored     bool    `json:"mirrored,omitempty"`
	SelfAssigned bool    `json:"self_assigned,omitempty"`
	// Standstills has the partitions in which a consumer group does not advance. Nodes of release 0.10 send none.
	Standstills map[int32]Standstill `json:"standstills,omitempty"`
}
