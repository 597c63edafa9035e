package api

import (
	"fmt"
	"strings"
	"time"
)

// StuckAfter is the shortest time after which a partition of a consumer group counts as stuck.
const StuckAfter = time.Minute

// The causes of a stuck partition. The first one that applies counts.
const (
	CauseRebalance       = "rebalance"        // a rebalance waits for members
	CausePendingOffsets  = "pending_offsets"  // an open transaction has the group's next offset
	CauseOpenTransaction = "open_transaction" // the next record is at or after the last stable offset
	CauseQuota           = "quota"            // a quota throttles the partition's consumer
	CauseNoMembers       = "no_members"       // the group has no members
	CauseRecord          = "record"           // none of these: a member has the records, and does not commit them
)

// Standstill is what the coordinator knows about a partition in which a consumer group does not advance.
type Standstill struct {
	// Seconds is the time for which the group has had lag there without moving its offset.
	Seconds int64 `json:"seconds,omitempty"`
	// Cause is empty unless the partition is stuck.
	Cause string `json:"cause,omitempty"`
	// ProducerID is that of a transaction with a pending offset there, or else that of CauseOpenTransaction.
	ProducerID *int64 `json:"producer_id,omitempty"`
}

// CauseText explains the cause of a stuck partition. transaction is a result of TransactionText.
func CauseText(cause, transaction string) string {
	switch cause {
	case CauseRebalance:
		return "a rebalance waits for members"
	case CausePendingOffsets:
		return "its next offset is pending in " + transaction
	case CauseOpenTransaction:
		return "consumers with read_committed wait for " + transaction
	case CauseQuota:
		return "a quota throttles its consumer"
	case CauseNoMembers:
		return "the group has no members: its consumers are stopped, fail at each start, or assign their partitions " +
			"themselves"
	}
	return "its consumer does not commit, and may fail at the next record or at a later one"
}

// TransactionText names an open transaction by what is known of it.
func TransactionText(transactionalID string, producer *int64) string {
	switch {
	case transactionalID != "":
		return fmt.Sprintf("the open transaction %q", transactionalID)
	case producer != nil:
		return fmt.Sprintf("the open transaction of producer %d", *producer)
	}
	return "an open transaction"
}

// GroupHoldups names the clients that hold a group up at present.
type GroupHoldups struct {
	// Awaited has up to 20 members for which a rebalance waits.
	Awaited []AwaitedMember `json:"awaited_members,omitempty"`
	// Throttled has up to 20 consumers that a quota has throttled in the last seconds, while the group had lag.
	Throttled []ThrottledConsumer `json:"throttled_consumers,omitempty"`
}

// GroupReport is what a coordinator adds to Kafka's description of a group.
type GroupReport struct {
	GroupEvents
	GroupHoldups
}

// The steps for which a rebalance waits.
const (
	StepJoin   = "join"   // the member must send JoinGroup
	StepAssign = "assign" // the leader of a classic group must send the assignment
	StepRevoke = "revoke" // the member must give partitions back
	StepReturn = "return" // a static member has stopped, and keeps its partitions until its session ends
)

// AwaitedMember is a member for which a rebalance waits.
type AwaitedMember struct {
	Member string `json:"member"`
	// ClientID and Host are empty for a new member that has only asked for its id.
	ClientID string `json:"client_id"`
	Host     string `json:"host"`
	// Step is join, assign, revoke or return.
	Step string `json:"step"`
	// SecondsLeft is the longest time until the coordinator goes on without the member.
	SecondsLeft int64 `json:"seconds_left"`
}

// String returns a sentence.
func (m AwaitedMember) String() string {
	who := fmt.Sprintf("member %q", m.Member)
	if m.Host != "" {
		who = clientText(m.ClientID, m.Host)
	}
	step := map[string]string{
		StepJoin: "join", StepAssign: "send the assignment", StepRevoke: "give partitions back", StepReturn: "return",
	}[m.Step]
	return fmt.Sprintf("the rebalance waits for %s to %s, for at most another %v", who, step,
		time.Duration(m.SecondsLeft)*time.Second)
}

// ThrottledConsumer is a client of a group that a quota slows.
type ThrottledConsumer struct {
	ClientID string `json:"client_id"`
	Host     string `json:"host"`
	// Quotas has the quotas that apply to it. It is missing without DescribeConfigs on the cluster.
	Quotas []Quota `json:"quotas,omitempty"`
}

// String returns a sentence without the quotas.
func (c ThrottledConsumer) String() string {
	return "a quota throttles " + clientText(c.ClientID, c.Host)
}

func clientText(id, host string) string {
	return fmt.Sprintf("client %q at %s", id, strings.TrimPrefix(host, "/"))
}
