package api

import "time"

// GroupEvents is the recent past of a group, as far as its present coordinator has seen it.
type GroupEvents struct {
	// Rebalances are the last ten, the newest first.
	Rebalances []GroupEvent `json:"rebalances,omitempty"`
	// Shutdown is the last request of a member to stop its Streams application.
	Shutdown *GroupEvent `json:"shutdown,omitempty"`
	// Removed has the topics that have lost records before the group read them.
	Removed []RemovedUnread `json:"removed_unread,omitempty"`
}

// GroupEvent is the beginning of a rebalance, or a request to shut down. Its texts are cut after 255 bytes.
type GroupEvent struct {
	Time time.Time `json:"time"`
	// Generation is the generation or group epoch to which it leads.
	Generation int32  `json:"generation"`
	Reason     string `json:"reason"`
	// Member, ClientID and Host are empty if no member has caused it.
	Member   string `json:"member,omitempty"`
	ClientID string `json:"client_id,omitempty"`
	Host     string `json:"host,omitempty"`
	// ClientReason is the client's own text (KIP-800). Only the classic protocol has one.
	ClientReason string `json:"client_reason,omitempty"`
}

// RemovedUnread counts the records of a topic that were removed before a group had committed or finished them.
type RemovedUnread struct {
	Topic   string `json:"topic"`
	Records int64  `json:"records"`
	// Time is when the number last rose.
	Time time.Time `json:"time"`
}
