package groupconfig

import (
	"strings"
	"time"
)

// Settings are the values that hold for a group.
type Settings struct {
	// A member is removed if it sends no heartbeat for so long.
	ConsumerSession, ShareSession, StreamsSession time.Duration
	// The time between the heartbeats of a settled member. 0: it is not set, and the coordinator chooses it.
	ConsumerHeartbeat, ShareHeartbeat, StreamsHeartbeat time.Duration
	// The shortest time between two target assignments.
	ConsumerAssignmentInterval, ShareAssignmentInterval, StreamsAssignmentInterval time.Duration
	// The most members. These are settings of the node.
	ConsumerMaxSize, ShareMaxSize, StreamsMaxSize int

	// LockDuration is the time that a member of a share group has for a record.
	LockDuration time.Duration
	// DeliveryLimit is the number of deliveries of a record.
	DeliveryLimit int
	// MaxLocks limits the records of a partition that are in flight.
	MaxLocks int
	// Reset is the place at which a share group begins to read a partition.
	Reset Reset
	// ReadCommitted: a share group gets no records of open or aborted transactions.
	ReadCommitted bool
	// RenewAllowed: a member of a share group may renew its locks.
	RenewAllowed bool
	// BackoffMode, Backoff and MaxBackoff give the pause after a failed delivery.
	BackoffMode         BackoffMode
	Backoff, MaxBackoff time.Duration
	// Delay is the time from the timestamp of a record to its first delivery.
	Delay time.Duration
	// OrderByKey: a share group gets a record only after the end of the earlier ones with its key.
	OrderByKey bool

	// DeadLetterTopic gets the records that a share group gives up. "": the group has no such topic.
	DeadLetterTopic string
	// DeadLetterCopy: a dead-letter record has the key and the value of its record.
	DeadLetterCopy bool
	// DeadLetterPrefix must begin the name of a dead-letter topic. It is a cluster setting.
	DeadLetterPrefix string
	// DeadLetterAutoCreate: a missing dead-letter topic is created. It is a cluster setting.
	DeadLetterAutoCreate bool

	// StreamsInitialDelay is the time for which the first assignment of an empty Streams group waits for more members.
	// Negative: it is not set, and the coordinator chooses it.
	StreamsInitialDelay time.Duration
	// StandbyReplicas is the number of standby tasks for each task with state.
	StandbyReplicas int
	// RackAwareTags are the keys of the client tags that each member of a Streams group should have.
	RackAwareTags List
}

// BackoffMode says how the pause between the deliveries of a record grows.
type BackoffMode int8

// The values of share.release.backoff.mode.
const (
	BackoffOff BackoffMode = iota
	BackoffFixed
	BackoffExponential
)

// List is a list of texts with commas between them. It is not a slice, so that Settings can be compared.
type List string

// Members returns the texts of the list.
func (l List) Members() []string {
	return strings.FieldsFunc(string(l), func(r rune) bool { return r == ',' })
}

// Reset is the place at which a share group begins to read a partition.
type Reset struct {
	To ResetKind
	// Ago belongs to ByDuration: the group begins with the first record that is not older.
	Ago time.Duration
}

// ResetKind is a kind of Reset.
type ResetKind int8

// The kinds of Reset.
const (
	Latest ResetKind = iota
	Earliest
	ByDuration
)

// Default returns the settings of a group if neither it nor its node sets anything.
func Default() Settings { return DefaultNode.defaults }
